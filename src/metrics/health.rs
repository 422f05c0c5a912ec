//! The warnings of `status` as a metric, for alerts.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;
use crate::messages::health::{Warning, WarningCode};

#[derive(Clone, Default)]
pub(crate) struct HealthMetrics(Family<[(&'static str, &'static str); 1], Gauge>);

impl HealthMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        registry.register("warnings", "The warnings that `status` shows for this node, by code", own.0.clone());
        own
    }

    pub(crate) fn show(&self, warnings: &[Warning]) {
        for code in WarningCode::ALL {
            let count = warnings.iter().filter(|warning| warning.code == *code).count();
            self.0.get_or_create(&[("code", code.name())]).set(count as i64);
        }
    }
}
