//! Metrics of the exchanges of owners that balance the load.

use prometheus_client::metrics::counter::Counter;

use super::registry::Registry;

/// The metrics whose names begin with `slipring_balancer_`.
#[derive(Clone, Default)]
pub struct BalancingMetrics {
    proposed: Counter,
    committed: Counter,
}

impl BalancingMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let proposed = "Rebalances that this node recommended to an operator instead of starting them";
        registry.register("balancer_exchanges_proposed", proposed, metrics.proposed.clone());
        let committed = "Rebalances that this node started automatically";
        registry.register("balancer_exchanges_committed", committed, metrics.committed.clone());
        metrics
    }

    /// Counts an exchange that was proposed to an operator.
    pub fn proposed(&self) {
        self.proposed.inc();
    }

    /// Counts an exchange that this node has started by itself.
    pub fn committed(&self) {
        self.committed.inc();
    }
}
