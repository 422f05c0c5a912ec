//! Counts the requests of both HTTP APIs by table, operation and outcome.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::registry::Registry;

/// Only the first tables that get requests have a label of their own.
const LABELLED_TABLES_MAX: usize = 100;

/// The label of all further tables. No table can have this name.
const OTHER_TABLES: &str = "(other)";

#[derive(Clone, Default)]
pub(crate) struct TableMetrics {
    requests: Family<[(&'static str, String); 3], Counter>,
    labelled: Arc<Mutex<BTreeSet<String>>>,
    /// The throttled requests of all tables.
    pub(crate) throttled: Counter,
}

impl TableMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "HTTP requests by table, operation and outcome: ok, refused, throttled or failed. Tables beyond the \
                    first 100 count as (other), and a batch counts for its first table";
        registry.register("table_requests", help, own.requests.clone());
        own
    }

    /// `table` is empty unless it exists, so that clients cannot invent labels.
    pub(crate) fn counter(&self, table: &str, operation: &str, outcome: &str) -> Counter {
        let mut labelled = self.labelled.lock().unwrap_or_else(PoisonError::into_inner);
        if labelled.len() < LABELLED_TABLES_MAX && !table.is_empty() {
            labelled.insert(table.to_owned());
        }
        let table = if table.is_empty() || labelled.contains(table) { table } else { OTHER_TABLES };
        let labels = [("table", table), ("operation", operation), ("outcome", outcome)];
        self.requests.get_or_create_owned(&labels.map(|(name, value)| (name, value.to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_tables_share_one_label() {
        let metrics = TableMetrics::default();
        for number in 0..LABELLED_TABLES_MAX + 50 {
            metrics.counter(&format!("table-{number}"), "GetItem", "ok").inc();
        }
        assert_eq!(metrics.counter("table-0", "GetItem", "ok").get(), 1);
        assert_eq!(metrics.counter("one-more", "GetItem", "ok").get(), 50);
    }
}
