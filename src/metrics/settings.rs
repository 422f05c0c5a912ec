//! The cluster's settings as metrics.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

#[derive(Clone, Default)]
pub struct SettingMetrics {
    values: Family<[(&'static str, &'static str); 1], Gauge>,
}

impl SettingMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "The value of each of the cluster's settings that is in force on this node, by name";
        registry.register("setting", help, metrics.values.clone());
        metrics
    }

    pub fn show(&self, name: &'static str, value: u64) {
        self.values.get_or_create(&[("name", name)]).set(i64::try_from(value).unwrap_or(i64::MAX));
    }
}
