//! Collects the requests and the events that go into the node's history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use slipring_dynamo::alarm::{Fate, Fates};
use slipring_dynamo::history::counts::{Count, Histogram, OTHER, RequestKind, Series};
use slipring_dynamo::history::events::{Event, EventLog};
use slipring_dynamo::history::intervals::Reading;
use slipring_item::{TableBinding, TableName};

use super::registry::Registry;

/// A meter keeps this many tables apart between two readings, because clients can invent names.
const TABLES_MAX: usize = 256;

/// No name, binding or ARN of a table is longer.
const NAME_BYTES_MAX: usize = 400;

#[derive(Default)]
pub struct HistoryMetrics {
    meters: Mutex<Vec<RequestMeter>>,
    events: Mutex<EventLog>,
    events_by_kind: Family<[(&'static str, &'static str); 1], Counter>,
    pub(super) disk_used_bytes: AtomicU64,
}

impl HistoryMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "Events that this node has seen, by kind: node, leader, move, table or backup";
        registry.register("events", help, own.events_by_kind.clone());
        own
    }

    /// Returns a new meter. Each thread has its own, so that none waits for another's lock.
    pub fn meter(&self) -> RequestMeter {
        let meter = RequestMeter::default();
        lock(&self.meters).push(meter.clone());
        meter
    }

    /// Takes what all meters have counted since the previous call.
    pub fn take_reading(&self) -> Reading {
        let mut reading =
            Reading { disk_used_bytes: self.disk_used_bytes.load(Ordering::Relaxed), ..Reading::default() };
        for meter in lock(&self.meters).iter() {
            let Metered { by_table, latencies, fates } = std::mem::take(&mut *lock(&meter.0));
            reading.fates += fates;
            reading.latencies.add(&latencies);
            for (asked, counts) in by_table {
                let table = table_name(&asked);
                for (kind, count) in counts {
                    *reading.counts.entry(Series { table: table.clone(), kind }).or_default() += count;
                }
            }
        }
        reading
    }

    pub fn record(&self, event: Event) {
        self.events_by_kind.get_or_create(&[("kind", event.kind.name())]).inc();
        lock(&self.events).add(event);
    }

    /// Adds the events of this node's earlier processes.
    pub fn recall(&self, events: Vec<Event>) {
        lock(&self.events).merge(events);
    }

    pub fn events_since(&self, at_ms: u64) -> Vec<Event> {
        lock(&self.events).since(at_ms)
    }
}

/// Returns the name within what a client has asked for, or nothing if no table can have it.
pub(super) fn table_name(asked: &str) -> String {
    if let Some(binding) = TableBinding::parse(asked) {
        return binding.name.to_string();
    }
    let name = asked.split_once(":table/").map_or(asked, |(_, name)| name);
    if name == OTHER || TableName::new(name).is_ok() { name.to_owned() } else { String::new() }
}

/// Counts client requests. Clones share the counts.
#[derive(Clone, Default)]
pub struct RequestMeter(Arc<Mutex<Metered>>);

#[derive(Default)]
struct Metered {
    by_table: BTreeMap<String, BTreeMap<RequestKind, Count>>,
    latencies: Histogram,
    fates: Fates,
}

impl RequestMeter {
    pub fn count(&self, table: &str, kind: RequestKind, fate: Fate, took: Option<Duration>) {
        let Metered { by_table, latencies, fates } = &mut *lock(&self.0);
        fates.count(fate);
        let has_room = by_table.len() < TABLES_MAX && table.len() <= NAME_BYTES_MAX;
        let counts = match by_table.get_mut(table) {
            Some(counts) => counts,
            None => by_table.entry(if has_room { table } else { OTHER }.to_owned()).or_default(),
        };
        *counts.entry(kind).or_default() += Count::of_one(took);
        if let Some(took) = took {
            latencies.count(took);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
