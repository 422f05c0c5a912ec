//! Metrics of anti-entropy.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

/// The metrics whose names begin with `slipring_aae_`.
#[derive(Clone, Default)]
pub struct RepairMetrics {
    /// Comparisons of a partition with a peer that ended with two equal copies.
    pub ranges_verified: Counter,
    /// Records copied to this node or to a peer.
    pub keys_repaired: Counter,
    /// The size of those records, in bytes.
    pub bytes_repaired: Counter,
    /// Records read and checked against their digest.
    pub records_audited: Counter,
    /// Leaves of trees that disagreed with the records.
    pub leaves_corrected: Counter,
    /// Trees that had to be rebuilt from the records.
    pub trees_rebuilt: Counter,
    /// The seconds since the least recently verified range was verified.
    pub oldest_unverified_s: Gauge,
    /// Ranges that differ or may differ.
    pub ranges_dirty: Gauge,
    /// Partitions that this node lost with its disk and has not fetched yet.
    pub partitions_unfilled: Gauge,
    /// 1 while an operator has paused anti-entropy.
    pub paused: Gauge,
    /// The percentage of full speed at which anti-entropy works now. Peers learn this value and go
    /// no faster.
    pub speed_percent: Gauge,
}

impl RepairMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let counters = [
            (
                "aae_ranges_verified",
                "Comparisons of a partition with a peer that ended with equal copies",
                &metrics.ranges_verified,
            ),
            (
                "aae_keys_repaired",
                "Records that anti-entropy repaired on this node or on a peer",
                &metrics.keys_repaired,
            ),
            ("aae_repaired_bytes", "Bytes of the records that anti-entropy repaired", &metrics.bytes_repaired),
            ("aae_records_audited", "Records read and checked against their digest", &metrics.records_audited),
            (
                "aae_leaves_corrected",
                "Merkle tree leaves corrected because they did not match the records",
                &metrics.leaves_corrected,
            ),
            ("aae_trees_rebuilt", "Merkle trees rebuilt from the records", &metrics.trees_rebuilt),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
        let gauges = [
            (
                "aae_oldest_unverified_seconds",
                "Time since the least recently verified range was last known to be equal",
                &metrics.oldest_unverified_s,
            ),
            ("aae_ranges_dirty", "Ranges known or suspected to differ between replicas", &metrics.ranges_dirty),
            (
                "aae_speed_percent",
                "Percentage of the time that repair and all other background work may take; it falls to protect client requests",
                &metrics.speed_percent,
            ),
            (
                "aae_partitions_unfilled",
                "Partitions that this node lost with its disk and has not fetched yet; it answers no reads of them",
                &metrics.partitions_unfilled,
            ),
            ("aae_paused", "1 while an operator has paused anti-entropy", &metrics.paused),
        ];
        for (name, help, gauge) in gauges {
            registry.register(name, help, gauge.clone());
        }
        metrics
    }
}
