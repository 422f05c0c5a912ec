//! Metrics of PartiQL.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::registry::Registry;

#[derive(Clone, Debug, Default)]
pub struct StatementMetrics {
    requests: Family<[(&'static str, &'static str); 2], Counter>,
}

impl StatementMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "Requests with PartiQL statements, by operation and outcome: ok, refused or failed";
        registry.register("statement_requests", help, own.requests.clone());
        own
    }

    pub fn answered(&self, operation: &'static str, outcome: &'static str) {
        self.requests.get_or_create(&[("operation", operation), ("outcome", outcome)]).inc();
    }
}
