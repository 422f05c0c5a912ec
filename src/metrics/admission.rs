//! Metrics of the gates at which requests wait during an overload.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_messages::health::GateUse;

use super::registry::Registry;

type Gate = [(&'static str, &'static str); 1];

#[derive(Clone, Default)]
pub struct AdmissionMetrics {
    limits: Family<Gate, Gauge>,
    used: Family<Gate, Gauge>,
    throttled: Family<Gate, Counter>,
}

impl AdmissionMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = "The work that the node admits at once, by gate: reads or writes";
        registry.register("admission_limit_bytes", help, own.limits.clone());
        registry.register("admission_used_bytes", "The work of the running requests, by gate", own.used.clone());
        let help = "Requests refused because they could not have finished in time, by gate";
        registry.register("admission_throttled", help, own.throttled.clone());
        own
    }

    pub fn show(&self, gates: &[GateUse]) {
        for gate in gates {
            let label = [("gate", gate.name)];
            self.limits.get_or_create(&label).set(gate.limit_bytes.cast_signed());
            self.used.get_or_create(&label).set(gate.used_bytes.cast_signed());
            let throttled = self.throttled.get_or_create(&label);
            throttled.inc_by(gate.throttled.saturating_sub(throttled.get()));
        }
    }
}
