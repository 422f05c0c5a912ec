//! Slows the copying of tables down to a budget, and to a tenth of it while this node has clients.

use std::time::Duration;

use slipring_dynamo::anti_entropy::pace::Pace;
use slipring_dynamo::latency::Served;
use slipring_messages::backup::HeldSlice;
use slipring_metrics::Metrics;
use slipring_util::calendar::millis;
use tokio::time::{Instant, sleep};

use crate::load::client_load::ClientLoad;

/// How often the throttle samples the client load.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Fewer reads or writes than this in one interval do not count as load.
const REQUESTS_MIN: u64 = 10;

/// How fast a table is copied while the node has no clients.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rates {
    pub(super) records_per_s: u64,
    pub(super) bytes_per_s: u64,
}

/// The budget of one copy.
pub(super) struct Throttle<'a> {
    client_load: ClientLoad,
    metrics: &'a Metrics,
    pace: Pace<2>,
    began: Instant,
    seen: (Instant, Served),
}

impl<'a> Throttle<'a> {
    pub(super) fn new(rates: Rates, client_load: ClientLoad, metrics: &'a Metrics) -> Self {
        let (began, pace) = (Instant::now(), Pace::new([rates.records_per_s, rates.bytes_per_s], 0));
        Self { client_load, metrics, pace, began, seen: (began, metrics.served()) }
    }

    /// Waits until the budget has paid for this slice.
    pub(super) async fn pay_for(&mut self, slice: &HeldSlice) {
        self.spend([slice.records.len() as u64, slice.bytes() as u64]).await;
    }

    async fn spend(&mut self, spent: [u64; 2]) {
        if self.seen.0.elapsed() >= POLL_INTERVAL {
            let served = self.metrics.served();
            let latencies_s = served.since(&self.seen.1).quantiles_s(0.99, REQUESTS_MIN);
            self.pace.adapt(latencies_s, self.client_load.serves_clients());
            self.seen = (Instant::now(), served);
        }
        let now_ms = millis(self.began.elapsed());
        let wait_ms = self.pace.spend(spent, 1.0, now_ms);
        if wait_ms > 0 {
            sleep(Duration::from_millis(wait_ms)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use slipring_metrics::Outcome;

    use super::*;

    /// The seconds that 100 seconds' worth of the budget take.
    async fn seconds(has_clients: bool) -> u64 {
        let (metrics, began) = (Metrics::new(), Instant::now());
        let mut throttle =
            Throttle::new(Rates { records_per_s: 1_000, bytes_per_s: u64::MAX }, ClientLoad::default(), &metrics);
        for _ in 0..1_000 {
            if has_clients {
                (0..REQUESTS_MIN).for_each(|_| metrics.request("put").finish(Outcome::Ok));
            }
            throttle.spend([100, 0]).await;
        }
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_has_its_whole_budget_only_without_clients() {
        let [alone, beside_clients] = [seconds(false).await, seconds(true).await];
        assert!((100..110).contains(&alone), "{alone}");
        assert!((990..1_700).contains(&beside_clients), "{beside_clients}");
    }
}
