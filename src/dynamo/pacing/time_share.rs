//! Decides which share of the time a node gives to background work.
//!
//! ```text
//!   clients       none           as quick as usual        slower, in reads or in writes
//!   the share     rises to 1     grows up to a half       halves, down to a sixteenth
//! ```
//!
//! What is usual is learned while background work is idle or at its least share. So requests that
//! are slow for another reason do not hold it down for good.

use std::time::Duration;

use crate::baselines::Baselines;
use crate::latency::{Latencies, LatencyCounts, Served};

/// Background work slows down, but never stops.
const LEAST: f64 = 1.0 / 16.0;

/// The greatest share while the node has clients. It also protects those whose latency this node
/// cannot see, because they query, or because another node coordinates their requests.
const MOST_WITH_CLIENTS: f64 = 0.5;

const GROWTH: f64 = 1.25;

/// Requests count as slower if this quantile is this many times the usual one. A higher quantile
/// would be mostly noise with few clients.
const QUANTILE: f64 = 0.9;
const TOLERATED: f64 = 2.0;

/// No client suffers from a request that is this quick, however quick it usually is.
const HARMLESS_S: f64 = 0.001;

/// The weight of a higher latency in the usual one.
const LEARNING: f64 = 1.0 / 8.0;

/// Reads and writes are each judged once there are this many new ones.
const REQUESTS_MIN: u64 = 40;

/// Requests that are judged together are at most this many observations old, unless they are rare.
const WINDOW: u32 = 5;

/// Background work counts as idle if it takes less time than this between two observations.
const IDLE: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub struct TimeShare {
    share: f64,
    baselines: Baselines,
    /// The requests that have been judged.
    judged: Served,
    /// For how many observations there have been too few requests to judge.
    blind_for: u32,
    /// For how many observations background work has been idle.
    idle_for: u32,
}

impl Default for TimeShare {
    /// Assumes that the node has clients, until an observation shows otherwise.
    fn default() -> Self {
        Self {
            share: MOST_WITH_CLIENTS,
            baselines: Baselines::new(LEARNING, TOLERATED),
            judged: Served::default(),
            blind_for: 0,
            idle_for: WINDOW,
        }
    }
}

impl TimeShare {
    /// Returns the share, from 0 to 1. It is 1 only without clients.
    pub fn get(&self) -> f64 {
        self.share
    }

    /// Whether the share is reduced because requests have been slower than usual.
    pub fn is_throttled(&self) -> bool {
        self.share < MOST_WITH_CLIENTS
    }

    /// Takes the latencies of all requests so far, and the time that background work has taken
    /// since the last observation. It is called about once a second.
    pub fn observe(&mut self, served: &Served, has_clients: bool, worked: Duration) {
        self.idle_for = if worked < IDLE { self.idle_for.saturating_add(1) } else { 0 };
        if !has_clients {
            self.judged = served.clone();
            self.share = 1.0;
            return;
        }
        self.share = self.share.min(MOST_WITH_CLIENTS);
        let reads_s = take_quantile(&mut self.judged.reads, &served.reads);
        let writes_s = take_quantile(&mut self.judged.writes, &served.writes);
        self.blind_for += 1;
        if reads_s.is_some() || writes_s.is_some() || self.blind_for >= WINDOW {
            self.blind_for = 0;
            self.judge([reads_s, writes_s]);
        }
    }

    fn judge(&mut self, latencies_s: Latencies) {
        let is_idle = self.idle_for >= WINDOW;
        self.baselines.assume(latencies_s);
        let is_slower = self.baselines.observe(latencies_s, is_idle || self.share <= LEAST);
        let share = if is_slower && !is_idle { self.share / 2.0 } else { self.share * GROWTH };
        self.share = share.clamp(LEAST, MOST_WITH_CLIENTS);
    }
}

/// Returns the quantile of the requests that are not judged yet, once there are enough of them.
fn take_quantile(judged: &mut LatencyCounts, all: &LatencyCounts) -> Option<f64> {
    let new = all.since(judged);
    if new.total() < REQUESTS_MIN {
        return None;
    }
    *judged = all.clone();
    Some(new.quantile_s(QUANTILE)?.max(HARMLESS_S))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::latency::{BUCKETS, bucket_of};

    const BUSY: Duration = Duration::from_millis(300);

    /// A node whose requests and background work a test dictates.
    struct Node {
        share: TimeShare,
        counts: [[u64; BUCKETS]; 2],
        requests_per_s: u64,
    }

    impl Node {
        /// Returns a node that has learned how long its reads and writes take.
        fn used_to(latencies_ms: [f64; 2], requests_per_s: u64) -> Self {
            let mut node = Self { share: TimeShare::default(), counts: [[0; BUCKETS]; 2], requests_per_s };
            node.pass(10, latencies_ms, Duration::ZERO);
            node
        }

        /// Returns the share after these seconds.
        fn pass(&mut self, seconds: u32, latencies_ms: [f64; 2], worked: Duration) -> f64 {
            for _ in 0..seconds {
                for (counts, latency_ms) in self.counts.iter_mut().zip(latencies_ms) {
                    counts[bucket_of(Duration::from_secs_f64(latency_ms / 1_000.0))] += self.requests_per_s;
                }
                let [reads, writes] = self.counts.map(|counts| LatencyCounts::read(|bucket| counts[bucket]));
                self.share.observe(&Served { reads, writes }, true, worked);
            }
            self.share.get()
        }
    }

    #[test]
    fn background_work_has_all_the_time_only_without_clients() {
        let mut share = TimeShare::default();
        share.observe(&Served::default(), false, BUSY);
        assert_eq!(share.get(), 1.0);
        share.observe(&Served::default(), true, BUSY);
        assert_eq!(share.get(), MOST_WITH_CLIENTS);
        assert!(!share.is_throttled());
    }

    #[test]
    fn few_slow_requests_are_judged_once() {
        let mut node = Node::used_to([5.0, 5.0], REQUESTS_MIN / 5);
        assert_eq!(node.pass(9, [50.0, 50.0], BUSY), MOST_WITH_CLIENTS / 2.0);
        assert!(node.share.is_throttled());
    }

    #[test]
    fn requests_below_a_millisecond_never_slow_the_work_down() {
        assert_eq!(Node::used_to([0.1, 0.2], 100).pass(10, [0.9, 0.9], BUSY), MOST_WITH_CLIENTS);
    }

    #[test]
    fn the_share_recovers_when_no_latency_can_be_seen_any_more() {
        let mut node = Node::used_to([5.0, 5.0], 100);
        assert_eq!(node.pass(3, [50.0, 50.0], BUSY), LEAST);
        node.requests_per_s = 0;
        assert_eq!(node.pass(10 * WINDOW, [5.0, 5.0], BUSY), MOST_WITH_CLIENTS);
    }

    proptest! {
        #[test]
        fn the_share_keeps_its_bounds(seconds in prop::collection::vec((0.01_f64..5_000.0, any::<bool>()), 1..60)) {
            let mut node = Node::used_to([5.0, 5.0], 100);
            for (latency_ms, is_busy) in seconds {
                let share = node.pass(1, [latency_ms, 5.0], if is_busy { BUSY } else { Duration::ZERO });
                prop_assert!((LEAST..=MOST_WITH_CLIENTS).contains(&share));
            }
        }

        #[test]
        fn slower_reads_halve_the_share_beside_much_slower_writes(read_ms in 1.0_f64..20.0, times in 2.5_f64..10.0) {
            let mut node = Node::used_to([read_ms, 500.0], 100);
            prop_assert_eq!(node.pass(1, [read_ms * times, 500.0], BUSY), MOST_WITH_CLIENTS / 2.0);
            prop_assert_eq!(node.pass(2, [read_ms * times, 500.0], BUSY), LEAST);
            prop_assert_eq!(node.pass(10, [read_ms, 500.0], BUSY), MOST_WITH_CLIENTS);
        }

        #[test]
        fn another_cause_of_slow_requests_does_not_hold_it_down(usual_ms in 1.0_f64..100.0, times in 2.5_f64..20.0) {
            let slow_ms = [usual_ms * times; 2];
            prop_assert_eq!(Node::used_to([usual_ms; 2], 100).pass(3, slow_ms, Duration::ZERO), MOST_WITH_CLIENTS);
            prop_assert_eq!(Node::used_to([usual_ms; 2], 100).pass(30, slow_ms, BUSY), MOST_WITH_CLIENTS);
        }
    }
}
