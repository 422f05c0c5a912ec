//! Metrics of this node's load. They are totals, so neither keys nor partitions are labels.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::load::{Balance, LoadRates};
use slipring_dynamo::pacing::Slice;
use slipring_messages::TraceId;

use super::balancing::BalancingMetrics;
use super::registry::Registry;

type Rate = Gauge<f64, AtomicU64>;

type ByJob<M> = Family<[(&'static str, &'static str); 1], M>;

/// The metrics whose names begin with `slipring_partition_load_`, and related ones.
#[derive(Clone, Default)]
pub struct LoadMetrics {
    requests_per_s: Rate,
    bytes_per_s: Rate,
    hottest_share: Rate,
    share: Rate,
    of_mean: Rate,
    cpu_percent: Rate,
    /// What this node has done for clients as a replica, apart from applying its logs.
    pub(super) replica_operations: Counter,
    pub yielding: Gauge,
    background_seconds: ByJob<Counter<f64, AtomicU64>>,
    background_bytes: ByJob<Counter>,
    pub balancing: BalancingMetrics,
}

impl LoadMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self { balancing: BalancingMetrics::new(registry), ..Self::default() };
        let gauges = [
            (
                "partition_load_requests_per_second",
                "Requests per second to this node's partition replicas",
                &metrics.requests_per_s,
            ),
            (
                "partition_load_bytes_per_second",
                "Bytes per second read from and written to this node's partition replicas",
                &metrics.bytes_per_s,
            ),
            (
                "partition_load_hottest_share",
                "Share of this node's replica requests that go to its busiest partition",
                &metrics.hottest_share,
            ),
            ("partition_load_share", "This node's share of the load of all reachable members", &metrics.share),
            (
                "partition_load_of_mean",
                "This node's load divided by the mean of all reachable members, adjusted for weight; 1 is balanced",
                &metrics.of_mean,
            ),
            ("cpu_percent", "CPU usage of this process; 100 is one core", &metrics.cpu_percent),
        ];
        for (name, help, gauge) in gauges {
            registry.register(name, help, gauge.clone());
        }
        let help = "1 while background work slows down, because this node serves clients as a coordinator or a replica";
        registry.register("background_yielding", help, metrics.yielding.clone());
        let help = "Time that background work has taken without its pauses, by kind of work";
        registry.register("background_seconds", help, metrics.background_seconds.clone());
        let help = "Bytes that background work has counted toward its ceiling, by kind of work";
        registry.register("background_bytes", help, metrics.background_bytes.clone());
        metrics
    }

    /// Counts a slice of background work.
    pub fn count_slice(&self, slice: &Slice) {
        let label = [("work", slice.job.name())];
        self.background_seconds.get_or_create(&label).inc_by(slice.took().as_secs_f64());
        self.background_bytes.get_or_create(&label).inc_by(slice.spent.bytes);
    }

    /// Counts a read or a write of this node's replicas, unless it is background work.
    pub fn count_replica_operation(&self, trace: TraceId) {
        if trace != TraceId::BACKGROUND {
            self.replica_operations.inc();
        }
    }

    /// Records the load on this node, and on its most loaded partition.
    pub fn asked(&self, all: LoadRates, hottest: LoadRates) {
        self.requests_per_s.set(all.requests_per_s());
        self.bytes_per_s.set(all.bytes_per_s);
        let share = if all.requests_per_s() > 0.0 { hottest.requests_per_s() / all.requests_per_s() } else { 0.0 };
        self.hottest_share.set(share);
    }

    /// Records how this node's load compares with that of the others.
    pub fn balance(&self, balance: Balance) {
        self.share.set(balance.share);
        self.of_mean.set(balance.of_mean);
    }

    /// Records the processor usage of this process, where 100 is one core.
    pub fn cpu_percent(&self, percent: f64) {
        self.cpu_percent.set(percent);
    }
}
