//! Rate-limits background work. It has a budget per second, which shrinks while client requests are
//! slower than usual.

use crate::baselines::Baselines;
use crate::latency::Latencies;

/// The minimum share of the budget, so that background work slows down but never stops.
const LEAST_SHARE: f64 = 1.0 / 16.0;

/// The maximum share while clients are served. A higher limit would be probed by repeated
/// overshooting, and each overshoot delays requests.
const SERVED_SHARE: f64 = 1.0 / 10.0;

/// Without clients, the share grows by this factor with each observation.
const IDLE_GROWTH: f64 = 4.0;

/// The weight of a new observation in the usual latency. A higher latency counts only while
/// background work is idle or at its minimum share.
const LEARNING: f64 = 0.05;

/// The burst size, in seconds at the current rate.
const BURST_S: f64 = 0.05;

/// A budget per second for `K` resources, such as records and bytes.
#[derive(Clone, Debug)]
pub struct Pace<const K: usize> {
    per_s: [f64; K],
    /// The remaining budget. It is negative after overspending, which the caller waits off.
    left: [f64; K],
    at_ms: u64,
    share: f64,
    /// Whether anything was spent since the last observation.
    worked: bool,
    baselines: Baselines,
}

impl<const K: usize> Pace<K> {
    /// Returns a full budget. It assumes that clients are being served until it observes otherwise.
    pub fn new(per_s: [u64; K], now_ms: u64) -> Self {
        let per_s = per_s.map(|rate| (rate as f64).max(1.0));
        Self {
            per_s,
            left: per_s.map(|rate| rate * BURST_S),
            at_ms: now_ms,
            share: SERVED_SHARE,
            worked: false,
            baselines: Baselines::new(LEARNING),
        }
    }

    /// Spends from the budget and returns how many ms to wait before continuing. `at_most` is the
    /// share that the other side allows.
    pub fn spend(&mut self, spent: [u64; K], at_most: f64, now_ms: u64) -> u64 {
        self.worked = true;
        let share = self.share_within(at_most);
        let elapsed_s = now_ms.saturating_sub(self.at_ms) as f64 / 1_000.0;
        self.at_ms = self.at_ms.max(now_ms);
        let mut wait_s = 0.0_f64;
        for ((left, per_s), spent) in self.left.iter_mut().zip(self.per_s).zip(spent) {
            let rate = per_s * share;
            let refilled = (*left + elapsed_s * rate).min(rate * BURST_S);
            *left = refilled - spent as f64;
            wait_s = wait_s.max(-*left / rate);
        }
        (wait_s * 1_000.0).ceil().max(0.0) as u64
    }

    fn share_within(&self, at_most: f64) -> f64 {
        self.share.min(at_most).max(LEAST_SHARE)
    }

    /// Returns what may be spent in a second now.
    pub fn rates(&self, at_most: f64) -> [f64; K] {
        self.per_s.map(|rate| rate * self.share_within(at_most))
    }

    /// Records the current latencies of reads and writes. The share halves if either is above
    /// usual, and otherwise grows.
    pub fn observe(&mut self, latencies_s: Latencies) {
        self.adapt(latencies_s, false);
    }

    /// Like [`observe`](Self::observe). `serves_clients` tells of requests that have no latency
    /// here, such as queries, and those that another node coordinates.
    pub fn adapt(&mut self, latencies_s: Latencies, serves_clients: bool) {
        // If background work is nearly idle, slow requests have another cause.
        let undisturbed = !std::mem::take(&mut self.worked) || self.share <= LEAST_SHARE;
        self.baselines.assume(latencies_s);
        let slower = self.baselines.observe(latencies_s, undisturbed);
        self.share = if slower {
            (self.share / 2.0).max(LEAST_SHARE)
        } else if serves_clients || latencies_s.iter().any(Option::is_some) {
            (self.share * 1.25).min(SERVED_SHARE)
        } else {
            (self.share * IDLE_GROWTH).min(1.0)
        };
    }

    /// The part of the budget that may be spent now: 1 is all of it.
    pub fn share(&self) -> f64 {
        self.share
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{LEAST_SHARE, Pace, SERVED_SHARE};

    proptest! {
        /// A caller that waits as it is told never exceeds the budget by more than one burst and
        /// one step.
        #[test]
        fn the_budget_is_kept(steps in prop::collection::vec((0..200_u64, 0..5_000_u64), 1..100)) {
            let mut pace = Pace::new([100, 10_000], 0);
            let (mut now_ms, mut spent) = (0, [0_u64; 2]);
            for (records, bytes) in steps {
                let wait_ms = pace.spend([records, bytes], 1.0, now_ms);
                spent = [spent[0] + records, spent[1] + bytes];
                now_ms += wait_ms;
                let allowed = |rate: f64| rate * (now_ms as f64 / 1_000.0 + 0.25) + 1e-6;
                prop_assert!(spent[0] as f64 <= allowed(100.0) && spent[1] as f64 <= allowed(10_000.0), "{spent:?} at {now_ms}");
            }
        }

        #[test]
        fn repair_backs_off_while_client_latency_is_high(slow in 0.02..0.5_f64) {
            let mut pace = Pace::new([100], 0);
            (0..50).for_each(|_| pace.observe([Some(0.001), Some(0.01)]));
            prop_assert_eq!(pace.share(), SERVED_SHARE);
            (0..4).for_each(|_| pace.observe([None, Some(slow)]));
            prop_assert!(pace.share() <= LEAST_SHARE);
            (0..20).for_each(|_| pace.observe([None, None]));
            prop_assert_eq!(pace.share(), 1.0);
        }
    }

    /// Latency that the background work causes must not become the baseline, or the work would
    /// never back off.
    #[test]
    fn self_inflicted_latency_does_not_become_usual() {
        let mut pace = Pace::new([100], 0);
        (0..50).for_each(|_| pace.observe([Some(0.01), None]));
        for round in 0..200 {
            pace.spend([1], 1.0, round * 1_000);
            // Requests are slow whenever the work uses more than a tenth of its budget.
            let latency_s = if pace.share() > 0.1 { 0.02 } else { 0.01 };
            pace.observe([Some(latency_s), None]);
            assert!(round < 5 || pace.share() < 0.13, "{} in round {round}", pace.share());
        }
    }

    #[test]
    fn it_goes_no_faster_than_the_other_side_allows() {
        let mut pace = Pace::new([5_000], 0);
        pace.spend([25], 1.0, 0);
        assert_eq!(pace.spend([50], 1.0, 0), 100);
        assert_eq!(pace.spend([50], 0.01, 100), 220, "what was waited for counts a sixteenth, too");
    }

    #[test]
    fn lasting_latency_becomes_usual() {
        let mut pace = Pace::new([100], 0);
        (0..50).for_each(|_| pace.observe([Some(0.01), None]));
        (0..200).for_each(|_| pace.observe([Some(0.1), None]));
        assert_eq!(pace.share(), SERVED_SHARE);
    }
}
