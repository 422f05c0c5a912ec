//! Metrics of the KV API.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    status: u16,
}

/// The requests of the KV API, including long polling.
#[derive(Clone)]
pub struct KvMetrics {
    requests: Family<RequestLabels, Counter>,
    /// The reads that are long polling now.
    pub waiters: Gauge,
    /// The quorum reads that were made for long polling.
    pub looks: Counter,
}

impl KvMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let requests = Family::default();
        registry.register("kv_requests", "KV API requests, by method and status", requests.clone());
        let waiters = Gauge::default();
        registry.register("kv_waiters", "KV API long polls currently waiting", waiters.clone());
        let looks = Counter::default();
        registry.register("kv_looks", "Quorum reads made by long polls", looks.clone());
        Self { requests, waiters, looks }
    }

    /// A request has been answered.
    pub fn answered(&self, method: &'static str, status: u16) {
        self.requests.get_or_create(&RequestLabels { method, status }).inc();
    }
}
