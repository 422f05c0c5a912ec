//! Metrics of the ring and of moving partitions.

use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

/// The ring, as this node knows it.
#[derive(Clone, Default)]
pub struct RingMetrics {
    epoch: Gauge,
    awaited: Gauge,
    stalled: Gauge,
    sidelined: Gauge,
    away_from_home: Gauge,
}

impl RingMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register("ring_epoch", "Latest ring epoch known to this node", metrics.epoch.clone());
        let awaited = "Partition copies still to be transferred to their new replicas, in the whole cluster";
        registry.register("partitions_awaited", awaited, metrics.awaited.clone());
        let stalled = "Nodes whose incoming partition transfers have made no progress for a minute";
        registry.register("tasks_stalled", stalled, metrics.stalled.clone());
        let sidelined = "Nodes replaced as sequencers because they were unreachable or resigned";
        registry.register("nodes_sidelined", sidelined, metrics.sidelined.clone());
        let away = "Partitions that the first home zone does not lead, in the whole cluster; 0 without a home";
        registry.register("partitions_away_from_home", away, metrics.away_from_home.clone());
        metrics
    }

    /// Records the newest ring epoch that this node knows.
    pub fn knows(&self, epoch: u64) {
        self.epoch.set(epoch.cast_signed());
    }

    /// Records the number of sidelined nodes, which act as no partition's sequencer.
    pub fn sidelines(&self, nodes: usize) {
        self.sidelined.set(i64::try_from(nodes).unwrap_or(i64::MAX));
    }

    /// Records the number of partitions that the first home zone does not lead.
    pub fn leads_away_from_home(&self, partitions: usize) {
        self.away_from_home.set(i64::try_from(partitions).unwrap_or(i64::MAX));
    }

    /// Records the partition copies that have not arrived yet, and the nodes whose fetching has
    /// stalled.
    pub fn moves(&self, awaited: usize, stalled: usize) {
        self.awaited.set(i64::try_from(awaited).unwrap_or(i64::MAX));
        self.stalled.set(i64::try_from(stalled).unwrap_or(i64::MAX));
    }
}
