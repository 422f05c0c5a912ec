//! What this node stores of each table.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::stats::Count;

use super::registry::Registry;
use super::tables::{LABELLED_TABLES_MAX, OTHER_TABLES};

type Labels = [(&'static str, String); 1];

#[derive(Default)]
pub struct TableSizeMetrics {
    items: Family<Labels, Gauge>,
    bytes: Family<Labels, Gauge>,
    shown: Mutex<BTreeSet<Labels>>,
}

impl TableSizeMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let help = "Items of which this node stores a copy, by table. All but the 100 largest count as (other)";
        let items = registry.add("table_stored_items", help);
        let bytes = registry.add("table_stored_bytes", "The size of this node's items by DynamoDB's rules, by table");
        Self { items, bytes, shown: Mutex::default() }
    }

    /// Replaces the sizes of all tables, which are given by name.
    pub fn set(&self, sizes: BTreeMap<&str, Count>) {
        let mut largest = Vec::from_iter(sizes);
        largest.sort_by_key(|(_, count)| Reverse(count.bytes));
        let mut labelled: BTreeMap<Labels, Count> = BTreeMap::new();
        for (rank, (table, count)) in largest.into_iter().enumerate() {
            let table = if rank < LABELLED_TABLES_MAX { table } else { OTHER_TABLES };
            *labelled.entry([("table", table.to_owned())]).or_default() += count;
        }
        let mut shown = self.shown.lock();
        for labels in shown.extract_if(.., |labels| !labelled.contains_key(labels)) {
            self.items.remove(&labels);
            self.bytes.remove(&labels);
        }
        for (labels, count) in labelled {
            self.items.get_or_create(&labels).set(count.items.cast_signed());
            self.bytes.get_or_create(&labels).set(count.bytes.cast_signed());
            shown.insert(labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_tables_have_labels_until_they_are_gone() {
        let metrics = TableSizeMetrics::default();
        let items = |table: &str| metrics.items.get(&[("table", table.to_owned())]).map(|gauge| gauge.get());
        let names: Vec<String> = (0..1_000).map(|number| format!("t{number}")).collect();
        metrics.set((0..).zip(&names).map(|(bytes, name)| (name.as_str(), Count { items: 1, bytes })).collect());
        assert_eq!(["t899", "t900", OTHER_TABLES].map(items), [None, Some(1), Some(900)]);
        metrics.set([("t0", Count { items: 2, bytes: 9 })].into());
        assert_eq!(["t0", "t900", OTHER_TABLES].map(items), [Some(2), None, None]);
    }
}
