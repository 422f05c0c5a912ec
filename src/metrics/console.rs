//! Metrics of the console.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

#[derive(Clone, Debug, Default)]
pub struct ConsoleMetrics {
    requests: Family<[(&'static str, u16); 1], Counter>,
    address: Family<[(&'static str, String); 1], Gauge>,
    simulations: Family<[(&'static str, &'static str); 1], Counter>,
    pub failed_sign_ins: Counter,
}

impl ConsoleMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        registry.register("console_requests", "Console requests, by status", own.requests.clone());
        registry.register("console_address", "1 for the URL at which browsers reach this node", own.address.clone());
        let failed = own.failed_sign_ins.clone();
        registry.register("console_failed_sign_ins", "Sign-ins with an unknown key or a wrong secret", failed);
        let help = "Simulations that have ended: done, failed, timeout, memory or abandoned";
        registry.register("console_simulations", help, own.simulations.clone());
        own
    }

    pub fn simulated(&self, outcome: &'static str) {
        self.simulations.get_or_create(&[("outcome", outcome)]).inc();
    }

    pub fn answered(&self, status: u16) {
        self.requests.get_or_create(&[("status", status)]).inc();
    }

    /// The consoles of other members read this, to offer the same page here.
    pub fn publish(&self, url: String) {
        self.address.get_or_create(&[("url", url)]).set(1);
    }
}
