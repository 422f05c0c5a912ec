//! Metrics of this node's part in the metadata log.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

/// The log of metadata, as this node knows it.
#[derive(Clone, Default)]
pub struct MetadataMetrics {
    revision: Gauge,
    leads: Gauge,
    pub entries: Gauge,
    elections_won: Counter,
    pub feature_level: Gauge,
    pub peer_watermarks_saved: Counter,
    pub confirmation_rounds: Counter,
    pub unconfirmed: Counter,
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
        registry.register("metadata_leader", "1 if this node is the metadata leader", metrics.leads.clone());
        let entries = "Metadata log entries since the last snapshot";
        registry.register("metadata_log_entries", entries, metrics.entries.clone());
        let level = "The feature level that the cluster has recorded, or 0 if it has none";
        registry.register("feature_level", level, metrics.feature_level.clone());
        let saved = "Times that this node saved its peers' write watermarks, which detect a rolled-back disk";
        registry.register("peer_watermarks_saved", saved, metrics.peer_watermarks_saved.clone());
        let won = "Times that this node was elected metadata leader";
        registry.register("elections", won, metrics.elections_won.clone());
        let taken_over = "Times that this node adopted newer metadata from a peer because the leader was unreachable";
        registry.register("metadata_taken_over", taken_over, metrics.taken_over.clone());
        let rounds = "Times that this node asked the metadata leader whether its metadata is current";
        registry.register("metadata_confirmation_rounds", rounds, metrics.confirmation_rounds.clone());
        let unconfirmed = "Requests and tasks that failed because this node could not confirm its metadata";
        registry.register("metadata_unconfirmed", unconfirmed, metrics.unconfirmed.clone());
        let recoveries =
            "Times that an operator recreated the metadata log on this node without a majority of its voters";
        registry.register("metadata_recoveries", recoveries, metrics.recoveries.clone());
        let dropped = "Records deleted because their table was dropped or their partition moved to another node";
        registry.register("dropped_records", dropped, metrics.dropped_records.clone());
        metrics
    }

    /// Records the state of the log. `elected` says that this node has just won an election.
    pub fn record_state(&self, revision: u64, leads: bool, entries: usize, elected: bool) {
        self.revision.set(revision.cast_signed());
        self.leads.set(i64::from(leads));
        self.entries.set(i64::try_from(entries).unwrap_or(i64::MAX));
        self.elections_won.inc_by(u64::from(elected));
    }
}
