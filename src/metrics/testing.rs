//! Metrics of what tests ask of an in-memory node.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::registry::Registry;

#[derive(Clone, Debug, Default)]
pub struct TestingMetrics {
    faults: Family<[(&'static str, &'static str); 1], Counter>,
    pub resets: Counter,
}

impl TestingMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "Requests to an in-memory node that an injected fault has hit, by kind of fault";
        registry.register("injected_faults", help, own.faults.clone());
        registry.register("resets", "Resets of an in-memory node to its seed", own.resets.clone());
        own
    }

    pub fn count_fault(&self, kind: &'static str) {
        self.faults.get_or_create(&[("kind", kind)]).inc();
    }
}
