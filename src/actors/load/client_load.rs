//! How far background work yields to clients. `LoadMonitor` finds out whether the node has any, and
//! `AntiEntropy` how much speed their latency leaves to repair.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use prometheus_client::metrics::gauge::Gauge;
use slipring_metrics::Metrics;

/// All clones share one state.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientLoad {
    serves_clients: Arc<AtomicBool>,
    /// It is 0 until repair has chosen a speed.
    repair_speed_percent: Arc<AtomicU8>,
    yielding_gauge: Gauge,
    repair_speed_gauge: Gauge,
}

impl ClientLoad {
    /// Begins without clients, and publishes to `slipring_background_yielding` and
    /// `slipring_aae_speed_percent`.
    #[must_use]
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            yielding_gauge: metrics.load.yielding.clone(),
            repair_speed_gauge: metrics.repair.speed_percent.clone(),
            ..Self::default()
        }
    }

    /// Whether background work must yield to requests.
    pub(crate) fn serves_clients(&self) -> bool {
        self.serves_clients.load(Ordering::Relaxed)
    }

    pub(crate) fn set_serves_clients(&self, serves_clients: bool) {
        self.serves_clients.store(serves_clients, Ordering::Relaxed);
        self.yielding_gauge.set(i64::from(serves_clients));
    }

    /// Returns the speed of repair on this node, in percent of its configured rates.
    pub(crate) fn repair_speed_percent(&self) -> u8 {
        match self.repair_speed_percent.load(Ordering::Relaxed) {
            0 => 100,
            percent => percent,
        }
    }

    /// Takes the speed of repair as a share of its configured rates.
    pub(crate) fn set_repair_speed(&self, share: f64) {
        let percent = (100.0 * share).ceil().clamp(1.0, 100.0) as u8;
        self.repair_speed_percent.store(percent, Ordering::Relaxed);
        self.repair_speed_gauge.set(i64::from(percent));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_speed_of_repair_is_published_but_never_read_from_its_gauge() {
        let metrics = Metrics::new();
        let client_load = ClientLoad::new(&metrics);
        assert_eq!(client_load.repair_speed_percent(), 100);
        client_load.clone().set_repair_speed(1.0 / 16.0);
        assert_eq!(metrics.repair.speed_percent.get(), 7);
        metrics.repair.speed_percent.set(50);
        assert_eq!(client_load.repair_speed_percent(), 7);
    }
}
