//! Metrics of this node's part in the metadata log.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

/// The log of metadata, as this node knows it.
#[derive(Clone, Default)]
pub struct MetadataMetrics {
    revision: Gauge,
    leads: Gauge,
    entries: Gauge,
    elections_won: Counter,
    pub(crate) feature_level: Gauge,
    pub(crate) peer_watermarks_saved: Counter,
    /// How often the metadata was fetched from a peer instead of coming from the leader.
    pub taken_over: Counter,
    /// How often the log was restarted at this node because most of its voters were lost.
    pub recoveries: Counter,
    /// Deleted records of dropped tables and of partitions that were handed over.
    pub dropped_records: Counter,
}

impl MetadataMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "metadata_epoch",
            "Changes of the metadata that this node has applied",
            metrics.revision.clone(),
        );
        registry.register("metadata_leader", "1 on the node that decides their order", metrics.leads.clone());
        let entries = "Entries of the log of metadata behind its last snapshot";
        registry.register("metadata_log_entries", entries, metrics.entries.clone());
        let level = "The feature level of the cluster, which is 0 until all members run version 0.4.0 or later";
        registry.register("feature_level", level, metrics.feature_level.clone());
        let saved = "How often this node has saved how far its peers have written, to detect a rolled-back disk";
        registry.register("peer_watermarks_saved", saved, metrics.peer_watermarks_saved.clone());
        let won = "How often this node was elected to decide the order";
        registry.register("elections", won, metrics.elections_won.clone());
        let taken_over = "How often what a peer goes by was taken over because the leader was not heard";
        registry.register("metadata_taken_over", taken_over, metrics.taken_over.clone());
        let recoveries = "How often an operator had the log begin anew at this node without most of its voters";
        registry.register("metadata_recoveries", recoveries, metrics.recoveries.clone());
        let dropped = "Records of dropped tables, and of partitions that were handed over, that were deleted";
        registry.register("dropped_records", dropped, metrics.dropped_records.clone());
        metrics
    }

    /// Records the state of the log. `elected` says that this node has just won an election.
    pub fn stands(&self, revision: u64, leads: bool, entries: usize, elected: bool) {
        self.revision.set(revision.cast_signed());
        self.leads.set(i64::from(leads));
        self.entries.set(i64::try_from(entries).unwrap_or(i64::MAX));
        self.elections_won.inc_by(u64::from(elected));
    }
}
