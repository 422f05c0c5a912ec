//! The figures of each access key. `/metrics` has them only with `http.key_metrics`.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::registry::Registry;

type Labels = [(&'static str, String); 1];

/// The figures of one key. The default ones are not published.
#[derive(Clone, Debug, Default)]
pub struct KeyCounters {
    pub requests: Counter,
    pub denied: Counter,
    pub throttled: Counter,
    pub received_bytes: Counter,
    pub sent_bytes: Counter,
    pub connections: Gauge,
}

#[derive(Clone, Debug, Default)]
pub struct KeyMetrics {
    requests: Family<Labels, Counter>,
    denied: Family<Labels, Counter>,
    throttled: Family<Labels, Counter>,
    received_bytes: Family<Labels, Counter>,
    sent_bytes: Family<Labels, Counter>,
    connections: Family<Labels, Gauge>,
}

impl KeyMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let own = Self::default();
        let help = |what: &str| format!("{what}, by access key, with http.key_metrics");
        for (name, what, family) in own.counters() {
            registry.register(name, help(what), family.clone());
        }
        registry.register("key_connections", help("Open HTTP connections"), own.connections.clone());
        own
    }

    fn counters(&self) -> [(&'static str, &'static str, &Family<Labels, Counter>); 5] {
        [
            ("key_requests", "Authenticated requests", &self.requests),
            ("key_denied", "Denied requests", &self.denied),
            ("key_throttled", "Throttled requests", &self.throttled),
            ("key_received_bytes", "The bodies of requests", &self.received_bytes),
            ("key_sent_bytes", "The bodies of replies", &self.sent_bytes),
        ]
    }

    pub fn publish(&self, key: &str) -> KeyCounters {
        let labels = labels(key);
        KeyCounters {
            requests: self.requests.get_or_create_owned(&labels),
            denied: self.denied.get_or_create_owned(&labels),
            throttled: self.throttled.get_or_create_owned(&labels),
            received_bytes: self.received_bytes.get_or_create_owned(&labels),
            sent_bytes: self.sent_bytes.get_or_create_owned(&labels),
            connections: self.connections.get_or_create_owned(&labels),
        }
    }

    pub fn remove(&self, key: &str) {
        let labels = labels(key);
        for (_, _, family) in self.counters() {
            family.remove(&labels);
        }
        self.connections.remove(&labels);
    }
}

/// The encoder escapes nothing, and an id may have any character but blanks.
fn labels(key: &str) -> Labels {
    [("key", key.replace('\\', "\\\\").replace('"', "\\\""))]
}
