//! Metrics of the node's budget of memory.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_messages::health::MemoryReport;

use super::registry::Registry;

type Use = [(&'static str, String); 1];

#[derive(Clone, Default)]
pub struct MemoryMetrics {
    /// The shards add up the logs that they lead here.
    pub log_bytes: Gauge,
    budget: Gauge,
    resident: Gauge,
    limits: Family<Use, Gauge>,
    used: Family<Use, Gauge>,
    throttled: Family<Use, Counter>,
}

impl MemoryMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        registry.register("memory_budget_bytes", "The memory that the node stays within", own.budget.clone());
        registry.register("memory_resident_bytes", "The memory that the process occupies", own.resident.clone());
        registry.register("memory_limit_bytes", "The share of the memory budget, by use", own.limits.clone());
        registry.register("memory_used_bytes", "The memory that is reserved now, by use", own.used.clone());
        registry.register("memory_throttled", "Requests refused for lack of memory, by use", own.throttled.clone());
        own
    }

    pub fn show(&self, report: &MemoryReport) {
        self.budget.set(report.budget_bytes.cast_signed());
        self.resident.set(report.resident_bytes.unwrap_or(0).cast_signed());
        for part in &report.uses {
            let label = [("use", part.name.clone())];
            self.limits.get_or_create(&label).set(part.limit_bytes.cast_signed());
            if let Some(used) = part.used_bytes {
                self.used.get_or_create(&label).set(used.cast_signed());
                let throttled = self.throttled.get_or_create(&label);
                throttled.inc_by(part.throttled.saturating_sub(throttled.get()));
            }
        }
    }
}
