//! The warnings of `status` and what the cluster survives as metrics, for alerts.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::survival::Survival;
use slipring_messages::health::{Warning, WarningCode};

use super::registry::Registry;

#[derive(Clone, Default)]
pub struct HealthMetrics {
    warnings: Family<[(&'static str, &'static str); 1], Gauge>,
    survives_nodes: Gauge,
    survives_zone: Gauge,
}

impl HealthMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        registry.register("warnings", "The warnings that `status` shows for this node, by code", own.warnings.clone());
        let nodes = "How many more nodes, whichever they are, the cluster can lose without losing a quorum";
        registry.register("survives_nodes", nodes, own.survives_nodes.clone());
        let zone = "1 if the cluster has several zones, and can lose any one of them without losing a quorum";
        registry.register("survives_zone", zone, own.survives_zone.clone());
        own
    }

    pub fn show_survival(&self, survival: &Survival) {
        self.survives_nodes.set(survival.nodes as i64);
        self.survives_zone.set(i64::from(survival.any_zone));
    }

    pub fn show(&self, warnings: &[Warning]) {
        for code in WarningCode::ALL {
            let count = warnings.iter().filter(|warning| warning.code == *code).count();
            self.warnings.get_or_create(&[("code", code.name())]).set(count as i64);
        }
    }
}
