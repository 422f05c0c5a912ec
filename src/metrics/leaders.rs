//! Metrics of leader tables.

use std::collections::BTreeMap;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::node_id::NodeId;

use super::registry::Registry;

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct FollowerLabel {
    follower: String,
}

/// The logs of leader tables on this node.
#[derive(Clone, Default)]
pub struct LeaderMetrics {
    pub takeovers: Counter,
    pub messages: Counter,
    pub applied_writes: Counter,
    pub undecided_writes: Counter,
    pub late_writes: Counter,
    pub skips: Counter,
    pub contradictions: Counter,
    pub majority_reads: Counter,
    pub waiting_reads: Counter,
    pub single_replica_reads: Counter,
    pub partitions: Gauge,
    pub substitutes: Gauge,
    pub term: Gauge,
    pub uncommitted: Gauge,
    pub conversions: Gauge,
    follower_lag: Family<FollowerLabel, Gauge>,
}

impl LeaderMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let counters = [
            ("leader_takeovers", "Logs of leader tables that this node has taken over", &metrics.takeovers),
            (
                "leader_messages",
                "Messages that this node has sent for the logs of leader tables. One message can serve many logs",
                &metrics.messages,
            ),
            ("leader_applied_writes", "Committed writes that this node has applied", &metrics.applied_writes),
            (
                "leader_undecided_writes",
                "Writes whose outcome this leader could not determine",
                &metrics.undecided_writes,
            ),
            ("leader_late_writes", "Writes that timed out while this node was their leader", &metrics.late_writes),
            ("leader_skips", "Times that this node fell so far behind a log that it skipped entries", &metrics.skips),
            (
                "leader_contradictions",
                "Times that a leader contradicted a committed entry, which may have lost acknowledged writes",
                &metrics.contradictions,
            ),
            ("leader_majority_reads", "Writes for which this leader had to read a majority", &metrics.majority_reads),
            ("leader_waiting_reads", "Reads that waited for a write in flight", &metrics.waiting_reads),
            (
                "leader_single_replica_reads",
                "Eventually consistent reads that needed only one replica, because all were up to date",
                &metrics.single_replica_reads,
            ),
        ];
        counters.into_iter().for_each(|(name, help, counter)| registry.register(name, help, counter.clone()));
        let gauges = [
            ("leader_partitions", "Partitions that this node leads; 0 without leader tables", &metrics.partitions),
            ("leader_term", "The highest term among the partitions that this node leads", &metrics.term),
            (
                "leader_substitutes",
                "Partitions of the cluster that another replica leads, because their leader is cut off",
                &metrics.substitutes,
            ),
            ("leader_uncommitted_entries", "Log entries that no majority has stored yet", &metrics.uncommitted),
            ("leader_conversions", "Tables that are being converted to leader tables", &metrics.conversions),
        ];
        gauges.into_iter().for_each(|(name, help, gauge)| registry.register(name, help, gauge.clone()));
        let help = "Entries of this leader's logs that a follower has not stored yet";
        registry.register("leader_follower_lag_entries", help, metrics.follower_lag.clone());
        metrics
    }

    /// Replaces the lags of all followers.
    pub fn set_lags(&self, lags: &BTreeMap<NodeId, u64>) {
        self.follower_lag.clear();
        for (follower, lag) in lags {
            self.follower_lag.get_or_create(&FollowerLabel { follower: follower.to_string() }).set(lag.cast_signed());
        }
    }
}
