//! `slipring-bench workload`: YCSB's core workloads and single operations over the DynamoDB API.
//!
//! ```text
//!   mix ── Operation ──▶ clients ◀──▶ sockets
//!    │                      │
//!   zipfian: which item    table: the request of an operation, and what its reply must hold
//! ```

mod clients;
mod mix;
mod setup;
mod table;
#[cfg(test)]
mod tests;
mod zipfian;

use std::thread;
use std::time::{Instant, SystemTime};

use clients::{Clients, Script};
use mix::Mix;
pub use table::BLOCK_ITEMS;
use table::{Operation, Table};

use super::args::{Workload, WorkloadName};
use super::dynamodb::{RETURN_PAUSE, RETURNS_MAX};
use super::failure::Failure;
use super::item_requests::BATCH_MAX;
use super::pacer::{Pacer, Schedule};
use super::peers::{connect, report};
use super::report::Report;
use super::run::NEVER;
use super::tally::{Kind, Tally};

/// Loads the table or runs a workload, and prints. Returns how many operations failed.
pub fn run(options: &Workload) -> Result<u64, Failure> {
    options.check()?;
    let Some(name) = options.name else {
        setup::create_if_missing(options)?;
        return load(options);
    };
    setup::check_exists(options)?;
    measure(name, options)
}

fn measure(name: WorkloadName, options: &Workload) -> Result<u64, Failure> {
    // Each run differs from the last one, whose items are cached and whose inserts exist.
    let now_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
    let mut mix = Mix::new(name, options.peer.keys as u64, now_us);
    let clients = clients(options, now_us)?;
    report(&options.peer, |count_from, until| {
        let pacer = options.rate.map_or(Pacer::Closed, |rate| Pacer::Open(Schedule::new(Instant::now(), rate)));
        clients.run(&mut mix, pacer, count_from..until)
    })
}

/// Writes every item. Batches that fail are sent again, because a busy server refuses some.
fn load(options: &Workload) -> Result<u64, Failure> {
    let batch = |first| Operation::Batch((first..).take(BATCH_MAX).collect());
    let batches = (0..options.peer.keys as u64).step_by(BATCH_MAX).map(batch);
    let mut loading = Loading { waiting: batches.collect(), failed: Vec::new() };
    let (begun, mut tally) = (Instant::now(), Tally::default());
    for attempt in 0..=RETURNS_MAX {
        let sent = clients(options, attempt as u64)?.run(&mut loading, Pacer::Closed, begun..begun + NEVER);
        tally.merge(&sent.map_err(Failure::io("loading the table"))?);
        if loading.failed.is_empty() || attempt == RETURNS_MAX || tally.first_error() == Some("Status400") {
            break;
        }
        tally.count_errors_as_repeated(Kind::Put);
        loading.waiting.append(&mut loading.failed);
        thread::sleep(RETURN_PAUSE);
    }
    Report::of(&tally, begun.elapsed(), None).print(options.peer.json)?;
    Ok(tally.failed())
}

fn clients(options: &Workload, seed: u64) -> Result<Clients<'_>, Failure> {
    let table = Table::new(options, seed);
    let streams = connect(&options.peer.connect, options.peer.outstanding)?;
    Ok(Clients { table, streams })
}

/// The batches that are not written yet.
struct Loading {
    waiting: Vec<Operation>,
    failed: Vec<Operation>,
}

impl Script for Loading {
    fn next(&mut self) -> Option<Operation> {
        self.waiting.pop()
    }

    fn failed(&mut self, batch: Operation) {
        self.failed.push(batch);
    }
}
