//! Metrics of secondary indexes.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Unit;

use super::registry::Registry;

#[derive(Clone, Default)]
pub struct IndexMetrics {
    /// Records that were examined to build indexes.
    pub records_built: Counter,
    /// Entries that a check has found wrong.
    pub wrong_entries: Counter,
    pub pages: Counter,
    pub nodes_asked: Counter,
    pub items_loaded: Counter,
    pub records_read: Counter,
    pub vectors_compared: Counter,
    lags: Family<IndexLabels, Gauge>,
}

/// The labels that identify an index.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord, EncodeLabelSet)]
pub struct IndexLabels {
    pub table: String,
    pub index: String,
}

impl IndexMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let built = "Records that this node scanned to build new indexes";
        registry.register("index_records_built", built, metrics.records_built.clone());
        let wrong = "Incorrect index entries that `index verify` or `index repair` found on this node";
        registry.register("index_wrong_entries", wrong, metrics.wrong_entries.clone());
        registry.register(
            "index_pages",
            "Pages of index queries and scans that this node has coordinated",
            metrics.pages.clone(),
        );
        let asked = "Requests to nodes, this one included, for the index pages that this node has coordinated";
        registry.register("index_nodes_asked", asked, metrics.nodes_asked.clone());
        let loaded = "Items that nodes have loaded for the index pages that this node has coordinated";
        registry.register("index_items_loaded", loaded, metrics.items_loaded.clone());
        let read = "Records that this node has read for index queries, because their entries did not hold enough";
        registry.register("index_records_read", read, metrics.records_read.clone());
        let compared = "Vectors that this node has compared for searches of vector indexes";
        registry.register("index_vectors_compared", compared, metrics.vectors_compared.clone());
        let lag =
            "How long this node has held writes of the table that other replicas, and so their indexes, are missing";
        registry.register_with_unit("index_lag", lag, Unit::Seconds, metrics.lags.clone());
        metrics
    }

    /// Records how long writes have been kept for replicas whose index lacks them.
    pub fn lags(&self, index: &IndexLabels, lag_s: u64) {
        self.lags.get_or_create(index).set(i64::try_from(lag_s).unwrap_or(i64::MAX));
    }

    /// Removes the metrics of a dropped index.
    pub fn forget(&self, index: &IndexLabels) {
        self.lags.remove(index);
    }
}
