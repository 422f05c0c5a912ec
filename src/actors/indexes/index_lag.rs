//! Measures how far indexes lag. Entries are written with their item, so a replica lacks only the
//! entries of writes that it has missed. Other nodes keep those writes as hints, and the age of the
//! hints is the lag.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slipring_item::{TableId, TableSchema};
use slipring_messages::cluster::View;
use slipring_messages::hints::HintsWaiting;
use slipring_metadata::Tables;
use slipring_metrics::{IndexLabels, IndexMetrics};

use super::index_register::IndexRegister;

/// Publishes the lag in the metrics and in the state of each index.
pub(crate) struct IndexLag {
    register: Arc<IndexRegister>,
    metrics: IndexMetrics,
    /// The view and the lags that the metrics show.
    view: Option<Arc<View>>,
    lags: BTreeMap<TableId, u64>,
}

impl IndexLag {
    pub(crate) fn new(register: Arc<IndexRegister>, metrics: IndexMetrics) -> Self {
        Self { register, metrics, view: None, lags: BTreeMap::new() }
    }

    /// Updates the lag from the hints that are waiting now. Each change of a table leads here, so
    /// only the tables with another definition or another lag are visited.
    pub(crate) fn note(&mut self, view: &Arc<View>, waiting: &[HintsWaiting], now_ms: u64) {
        let lags = lags(&view.tables, waiting, now_ms);
        let before = self.view.replace(Arc::clone(view));
        let mut names = match &before {
            Some(before) => view.definitions().changed_since(before.definitions()),
            None => view.tables.iter().map(|table| table.name.as_str()).collect(),
        };
        if lags != self.lags {
            let differing = view.tables.iter().filter(|table| lags.get(&table.id) != self.lags.get(&table.id));
            names.extend(differing.map(|table| table.name.as_str()));
        }
        for name in names {
            let present = labels_of(view, name);
            let former = before.as_deref().map(|before| labels_of(before, name)).unwrap_or_default();
            former.difference(&present).for_each(|gone| self.metrics.forget(gone));
            let lag_s = view.tables.named(name).and_then(|table| lags.get(&table.id)).copied().unwrap_or(0);
            present.iter().for_each(|labels| self.metrics.lags(labels, lag_s));
        }
        self.lags.clone_from(&lags);
        self.register.note_lags(lags);
    }
}

fn labels_of(view: &View, table: &str) -> BTreeSet<IndexLabels> {
    let indexes = view.tables.named(table).into_iter().flat_map(|table| view.indexes_of(table));
    indexes.map(|(index, _)| IndexLabels { table: table.to_owned(), index: index.to_owned() }).collect()
}

/// Returns the age of the oldest hint of each table that has any, in seconds.
fn lags(tables: &Tables, waiting: &[HintsWaiting], now_ms: u64) -> BTreeMap<TableId, u64> {
    let mut oldest: BTreeMap<&str, u64> = BTreeMap::new();
    for (table, since_ms) in waiting.iter().flat_map(|waiting| &waiting.oldest_by_table) {
        let known = oldest.entry(table).or_insert(*since_ms);
        *known = (*known).min(*since_ms);
    }
    let lag = |(stored, since_ms): (&str, u64)| {
        let table = tables.named(TableSchema::shown_name(stored)).filter(|table| table.storage_name() == stored)?;
        // Round up, so that a lag below one second does not show as zero.
        Some((table.id, now_ms.saturating_sub(since_ms).div_ceil(1_000).max(1)))
    };
    oldest.into_iter().filter_map(lag).collect()
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::node_id::NodeId;
    use slipring_item::{TableId, TableName, TableSchema};
    use slipring_messages::hints::{HintsPending, HintsWaiting};
    use slipring_metadata::Tables;

    use super::lags;

    fn waiting(oldest_by_table: &[(&str, u64)]) -> HintsWaiting {
        let target = NodeId::new("n1").expect("a name");
        HintsWaiting {
            pending: HintsPending { target, keys: 1, bytes: 1 },
            oldest_ms: 0,
            oldest_by_table: oldest_by_table.iter().map(|(table, since)| ((*table).to_owned(), *since)).collect(),
            partitions: Vec::new(),
        }
    }

    #[test]
    fn a_table_is_as_far_behind_as_its_oldest_write_that_waits() {
        let table = |id, name| TableSchema {
            id: TableId(id),
            name: TableName::new(name).expect("a name"),
            ..TableSchema::kv()
        };
        let tables = Tables::from(vec![table(3, "orders"), table(4, "people"), table(5, "quiet")]);
        let [orders, people] = [0, 1].map(|at: usize| tables[at].storage_name().into_owned());
        // `people#1` is a dropped table of the same name.
        let hints = [waiting(&[(&orders, 9_000), ("people#1", 10)]), waiting(&[(&orders, 7_500), (&people, 9_999)])];
        let found = lags(&tables, &hints, 10_000);
        assert_eq!(found.into_iter().collect::<Vec<_>>(), [(TableId(3), 3), (TableId(4), 1)]);
    }
}
