//! Metrics of the choice of replicas for reads.

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Unit;
use slipring_dynamo::node_id::NodeId;

use super::PeerLabel;
use super::registry::Registry;

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct FirstLabel {
    first: &'static str,
}

/// Which replicas reads choose. A batch of reads counts as one choice.
#[derive(Clone)]
pub struct RoutingMetrics {
    /// Choices whose first replica was the one that is nearest on the ring.
    pub nearest_first: Counter,
    /// Choices whose first replica was another.
    pub other_first: Counter,
    pub cross_zone_reads: Counter,
    expected: Family<PeerLabel, Gauge<f64, AtomicU64>>,
    passed_over: Family<PeerLabel, Counter>,
}

/// The routing metrics of one peer, looked up once.
#[derive(Clone)]
pub struct PeerRouting {
    /// The peer's expected response time, in seconds.
    pub expected_s: Gauge<f64, AtomicU64>,
    /// Choices that skipped the peer because another was expected to reply sooner.
    pub passed_over: Counter,
}

impl RoutingMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let choices: Family<FirstLabel, Counter> = Family::default();
        let help = "Replica selections for reads, by whether the first choice was the nearest on the ring";
        registry.register("read_choices", help, choices.clone());
        let expected = Family::default();
        let help = "Expected read latency of a peer";
        registry.register_with_unit("replica_answer", help, Unit::Seconds, expected.clone());
        let passed_over = Family::default();
        let help = "Replica selections for reads that skipped a peer because it was expected to be slower";
        registry.register("replica_passed_over", help, passed_over.clone());
        let cross_zone_reads = Counter::default();
        let help = "Reads of an item or a slice that were sent to a replica in another zone, including consistent \
                    reads and hedges";
        registry.register("cross_zone_reads", help, cross_zone_reads.clone());
        let first = |first| choices.get_or_create(&FirstLabel { first }).clone();
        Self { nearest_first: first("nearest"), other_first: first("other"), cross_zone_reads, expected, passed_over }
    }

    /// Returns the routing metrics of one peer.
    pub fn of_peer(&self, peer: &NodeId) -> PeerRouting {
        let label = PeerLabel { peer: peer.to_string() };
        let expected_s = self.expected.get_or_create(&label).clone();
        PeerRouting { expected_s, passed_over: self.passed_over.get_or_create(&label).clone() }
    }
}
