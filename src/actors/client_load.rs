//! Whether this node serves clients. `LoadMonitor` finds that out, and background work slows down.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use prometheus_client::metrics::gauge::Gauge;

use crate::metrics::Metrics;

/// All clones share one state.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientLoad {
    serves_clients: Arc<AtomicBool>,
    published: Gauge,
}

impl ClientLoad {
    /// Begins without clients, and publishes to `slipring_background_yielding`.
    #[must_use]
    pub fn new(metrics: &Metrics) -> Self {
        Self { serves_clients: Arc::default(), published: metrics.load.yielding.clone() }
    }

    /// Whether background work must yield to requests.
    pub(crate) fn serves_clients(&self) -> bool {
        self.serves_clients.load(Ordering::Relaxed)
    }

    pub(crate) fn set_serves_clients(&self, serves_clients: bool) {
        self.serves_clients.store(serves_clients, Ordering::Relaxed);
        self.published.set(i64::from(serves_clients));
    }
}
