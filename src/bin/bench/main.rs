//! `slipring-bench`: measures the throughput and latency of a node under load.
//!
//! ```text
//!   args ─▶ run ── one thread per connection ──▶ worker ◀──▶ socket
//!                                                  │ ▲
//!              pacer: when to send the next one  ◀──┤ ├── requests: builds the next request,
//!                                                  ▼               interprets its reply
//!                                               tally ── merged ──▶ report: table or JSON
//! ```
//!
//! A worker is one thread with one blocking socket. It encodes every request that is due into one
//! buffer, writes once, reads once, and decodes only as much of each reply as it needs. There is no
//! task, channel or timer per request, because the load generator shares the machine with the
//! server.
//!
//! | module | contents |
//! |---|---|
//! | `args`, `checks`, `ignored`, `failure` | the command line, its validation, and exit codes |
//! | `distribution`, `pacer`, `keys` | which key to use, when to send, and each key's context |
//! | `requests`, `frames`, `worker`, `tally` | sending requests, reading and counting replies |
//! | `target`, `route`, `run`, `report` | connecting, routing keys, running, and reporting |
//! | `plot` | the results as an SVG figure |
//! | `etcd`, `mongodb`, `peers` | the same load on other stores, for comparison |
//! | `connections` | the loop that drives the sockets for other stores and for HTTP |
//! | `dynamodb`, `http` | load on the DynamoDB API of a node or another server |
//! | `steady` | DynamoDB load at a fixed rate, for long runs with node restarts |
//! | `workload` | YCSB's workloads, queries, scans and batches over the DynamoDB API |
//! | `cpu` | the CPU time of the server and of this program |

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};
use slipring_config::Invocation;

mod args;
mod checks;
mod connections;
mod cpu;
mod distribution;
mod dynamodb;
mod etcd;
mod failure;
mod frames;
mod http;
mod ignored;
mod item_requests;
mod keys;
mod mongodb;
mod pacer;
mod peers;
mod plot;
mod report;
mod requests;
mod route;
mod run;
mod steady;
mod stream;
mod tally;
mod target;
mod worker;
mod workload;

use args::{Arguments, Command};
use failure::Failure;

#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let matches = Arguments::command().get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let mut near_misses = Invocation::of_process().misses_of_flags(&Arguments::command());
    near_misses.extend(ignored::address_of_admin(&matches));
    if let Some(miss) = near_misses.first() {
        eprintln!("slipring-bench: {miss}");
        return ExitCode::from(2);
    }
    for warning in ignored::warnings(&arguments, &matches) {
        eprintln!("slipring-bench: warning: {warning}");
    }
    match run(arguments) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::from(10),
        Err(failure) => {
            eprintln!("slipring-bench: {failure}");
            failure.exit_code()
        }
    }
}

/// Runs the command, and returns how many requests failed.
fn run(arguments: Arguments) -> Result<u64, Failure> {
    match arguments.command {
        None => run::load(&arguments.load),
        Some(Command::Etcd(options)) => etcd::run(&options),
        Some(Command::Mongodb(options)) => mongodb::run(&options),
        Some(Command::Dynamodb(options)) => dynamodb::run(&options),
        Some(Command::Workload(options)) => workload::run(&options),
    }
}
