//! A controller for the rate of hinted handoff, which released programs may use. Nodes pace their
//! hints with [`pacing`](crate::pacing) instead.
//!
//! ```text
//!   p99 of requests   no requests   <= 1.25 x baseline   above, of reads or of writes
//!   rate              doubles       + cap / 200          halves
//!
//!   The rate stays within floor..=cap. A baseline is learned while handoff is idle or at the
//!   floor. At higher rates it can only fall, because handoff inflates the latencies.
//! ```
//!
//! The controller uses additive increase and multiplicative decrease (Chiu and Jain, 1989), once
//! per tick. The floor guarantees that hints drain even if requests are slow for another reason. At
//! the floor the baseline adapts, so that the rate recovers.

use crate::baselines::Baselines;
use crate::latency::Latencies;

/// The rate halves when requests take this many times their baseline.
pub const TOLERATED: f64 = 1.25;

/// One increase, as a share of the cap. Larger steps overshoot, because the measuring window of a
/// few seconds shows their effect late.
const STEP_SHARE: f64 = 1.0 / 200.0;

/// The weight of a higher measurement in the baseline.
const RISING_SHARE: f64 = 1.0 / 8.0;

/// A batch holds this many seconds' worth of hints at the current rate.
const BATCH_S: f64 = 0.05;

/// The maximum batch size while clients are served, because requests wait while the receiver stores
/// a batch. A quick read took four times as long with batches of 64, and twice with 8.
const SERVED_BATCH_MAX: usize = 2;

/// The bounds of the rate, in hints per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateBounds {
    floor: f64,
    cap: f64,
}

impl RateBounds {
    /// Never slower than `floor` (at least one hint per second), never faster than `cap`; a cap
    /// below the floor counts as the floor.
    pub fn new(floor: u32, cap: u32) -> Self {
        let floor = f64::from(floor.max(1));
        Self { floor, cap: f64::from(cap).max(floor) }
    }
}

/// The controller.
#[derive(Clone, Debug)]
pub struct HandoffRate {
    bounds: RateBounds,
    /// Hints per second, always within the bounds.
    rate: f64,
    baselines: Baselines,
    /// Whether there were requests recently.
    serving: bool,
    throttled: bool,
}

impl HandoffRate {
    /// Starts at the floor, without baselines.
    pub fn new(bounds: RateBounds) -> Self {
        Self {
            bounds,
            rate: bounds.floor,
            baselines: Baselines::new(RISING_SHARE, TOLERATED),
            serving: false,
            throttled: false,
        }
    }

    /// Adjusts the rate to the p99 latencies since about the last tick.
    pub fn observe(&mut self, p99s_s: Latencies, handing_over: bool) {
        let p99s_s = p99s_s.map(|p99_s| p99_s.filter(|seconds| seconds.is_finite() && *seconds > 0.0));
        let undisturbed = !handing_over || self.rate <= self.bounds.floor;
        let is_slower = self.baselines.observe(p99s_s, undisturbed);
        self.throttled = handing_over && is_slower;
        self.serving = p99s_s.iter().any(Option::is_some);
        let next = if !handing_over {
            self.bounds.floor
        } else if self.throttled {
            self.rate / 2.0
        } else if self.serving {
            self.rate + self.bounds.cap * STEP_SHARE
        } else {
            self.rate * 2.0
        };
        self.rate = next.clamp(self.bounds.floor, self.bounds.cap);
    }

    /// Hints per second.
    pub fn rate(&self) -> f64 {
        self.rate
    }

    /// Whether the last measurement was above what is tolerated.
    pub fn is_throttled(&self) -> bool {
        self.throttled
    }

    /// Returns the p99 of reads and writes without handoff, in seconds, if known.
    pub fn baselines_s(&self) -> Latencies {
        self.baselines.seconds()
    }

    /// Returns the batch size, at most `max`.
    pub fn batch(&self, max: usize) -> usize {
        let max = if self.serving { max.min(SERVED_BATCH_MAX) } else { max };
        ((self.rate * BATCH_S) as usize).clamp(1, max.max(1))
    }
}

/// Spaces batches evenly over time, across all senders that share it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    /// The earliest time for the next batch.
    free_at_s: f64,
}

impl Pace {
    /// Reserves time for `count` hints at `rate` per second, and returns the seconds to wait before
    /// sending them. Unused time is not saved up.
    pub fn reserve(&mut self, count: usize, rate: f64, now_s: f64) -> f64 {
        let begin = self.free_at_s.max(now_s);
        self.free_at_s = begin + count as f64 / rate.max(1.0);
        begin - now_s
    }
}

/// Laws of the controller: bounded, quick to yield, certain to come back, and certain to make
/// progress.
#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{HandoffRate, Pace, RateBounds, TOLERATED};

    /// Any measurement, including invalid ones.
    fn measurement() -> impl Strategy<Value = Option<f64>> {
        prop_oneof![
            3 => (0.000_1_f64..10.0).prop_map(Some),
            1 => Just(None),
            1 => prop_oneof![Just(f64::NAN), Just(f64::INFINITY), Just(0.0), Just(-1.0)].prop_map(Some),
        ]
    }

    fn bounds() -> impl Strategy<Value = (u32, u32)> {
        (1_u32..1_000, 1_000_u32..100_000)
    }

    /// How many halvings lead from the cap to the floor.
    fn halvings(floor: u32, cap: u32) -> usize {
        std::iter::successors(Some(f64::from(cap)), |rate| Some(rate / 2.0))
            .take_while(|rate| *rate > f64::from(floor))
            .count()
    }

    /// A controller that has seen requests of this p99 before hints are handed over.
    fn knowing(floor: u32, cap: u32, base_s: f64) -> HandoffRate {
        let mut rate = HandoffRate::new(RateBounds::new(floor, cap));
        (0..10).for_each(|_| rate.observe([Some(base_s), None], false));
        rate
    }

    /// Returns the baseline of reads.
    fn baseline_s(rate: &HandoffRate) -> f64 {
        rate.baselines_s()[0].expect("learned")
    }

    proptest! {
        #[test]
        fn quick_reads_are_not_hidden_by_slow_writes(
            (floor, cap) in bounds(), read in 0.000_1_f64..0.001, write in 0.01_f64..1.0, times in 1.26_f64..9.0, which in 0..2_usize,
        ) {
            let mut rate = HandoffRate::new(RateBounds::new(floor, cap));
            let usual = [Some(read), Some(write)];
            (0..10).for_each(|_| rate.observe(usual, false));
            (0..201).for_each(|_| rate.observe(usual, true));
            prop_assert!(!rate.is_throttled());
            let mut disturbed = usual;
            disturbed[which] = usual[which].map(|usual| usual * times);
            rate.observe(disturbed, true);
            prop_assert!(rate.is_throttled());
        }

        #[test]
        fn batches_are_small_while_clients_are_served((floor, cap) in bounds(), p99 in 0.001_f64..1.0) {
            let mut rate = HandoffRate::new(RateBounds::new(floor, cap.max(10_000)));
            (0..60).for_each(|_| rate.observe([None, None], true));
            prop_assert_eq!(rate.batch(64), 64);
            rate.observe([None, Some(p99)], true);
            prop_assert!(rate.batch(64) <= 2);
        }

        #[test]
        fn the_rate_keeps_its_bounds_whatever_is_measured(
            (floor, cap) in (any::<u32>(), any::<u32>()),
            seen in prop::collection::vec(([measurement(), measurement()], any::<bool>()), 0..200),
        ) {
            let mut rate = HandoffRate::new(RateBounds::new(floor, cap));
            let least = f64::from(floor.max(1));
            for (p99s, handing_over) in seen {
                rate.observe(p99s, handing_over);
                prop_assert!(rate.rate() >= least && rate.rate() <= f64::from(cap).max(least), "{}", rate.rate());
                prop_assert!(rate.baselines_s().iter().flatten().all(|base| base.is_finite() && *base > 0.0));
                prop_assert!((1..=64).contains(&rate.batch(64)));
            }
        }

        #[test]
        fn calm_requests_let_it_rise_to_the_cap((floor, cap) in bounds(), base in 0.001_f64..1.0, above in 0.5_f64..1.4) {
            let mut rate = knowing(floor, cap, base);
            (0..201).for_each(|_| rate.observe([Some(base * above.min(1.0)), None], true));
            prop_assert!(rate.rate() >= f64::from(cap) * 0.999);
            prop_assert!(!rate.is_throttled());
        }

        #[test]
        fn without_clients_the_rate_rises_quickly((floor, cap) in bounds()) {
            let mut rate = HandoffRate::new(RateBounds::new(floor, cap));
            let ticks = halvings(floor, cap);
            (0..ticks).for_each(|_| rate.observe([None, None], true));
            prop_assert!(rate.rate() >= f64::from(cap) * 0.999);
        }

        #[test]
        fn it_yields_at_the_first_measurement_above_and_is_soon_at_the_floor((floor, cap) in bounds(), base in 0.001_f64..1.0, times in 1.26_f64..20.0) {
            let mut rate = knowing(floor, cap, base);
            (0..201).for_each(|_| rate.observe([Some(base), None], true));
            let before = rate.rate();
            rate.observe([Some(base * times), None], true);
            prop_assert!(rate.is_throttled());
            prop_assert!(rate.rate() <= (before / 2.0).max(f64::from(floor)));
            // Stop on reaching the floor, where the baseline would start to adapt.
            (1..halvings(floor, cap)).for_each(|_| rate.observe([Some(base * times), None], true));
            prop_assert_eq!(rate.rate(), f64::from(floor));
        }

        #[test]
        fn the_baseline_never_rises_from_what_is_measured_while_handing_over_above_the_floor(
            (floor, cap) in bounds(), base in 0.001_f64..1.0, seen in prop::collection::vec(0.000_1_f64..10.0, 1..50),
        ) {
            let mut rate = knowing(floor, cap, base);
            rate.observe([Some(base), None], true);
            for p99 in seen {
                let (known, at_floor) = (baseline_s(&rate), rate.rate() <= f64::from(floor));
                rate.observe([Some(p99), None], true);
                prop_assert!(at_floor || baseline_s(&rate) <= known);
            }
        }

        #[test]
        fn requests_that_are_slow_for_another_reason_do_not_hold_it_down_for_ever((floor, cap) in bounds(), base in 0.001_f64..1.0, times in 2.0_f64..20.0) {
            let mut rate = knowing(floor, cap, base);
            (0..200).for_each(|_| rate.observe([Some(base * times), None], true));
            prop_assert!(baseline_s(&rate) * TOLERATED >= base * times);
            (0..260).for_each(|_| rate.observe([Some(base * times), None], true));
            prop_assert!(rate.rate() >= f64::from(cap) * 0.999);
        }

        #[test]
        fn a_busy_time_before_does_not_count_for_long((floor, cap) in bounds(), base in 0.001_f64..1.0, times in 2.0_f64..20.0) {
            let mut rate = knowing(floor, cap, base * times);
            (0..8).for_each(|_| rate.observe([Some(base), None], false));
            prop_assert!(baseline_s(&rate) <= base * 1.1);
        }

        #[test]
        fn batches_keep_to_the_rate(rate in 1.0_f64..10_000.0, counts in prop::collection::vec(1_usize..64, 1..50), late_s in prop::collection::vec(0.0_f64..0.1, 50)) {
            let (mut pace, mut now_s, mut sent) = (Pace::default(), 5.0, 0);
            let begin_s = now_s;
            for (count, late_s) in counts.into_iter().zip(late_s) {
                now_s += pace.reserve(count, rate, now_s);
                prop_assert!(sent as f64 <= (now_s - begin_s) * rate + 1e-6, "{sent} after {} s", now_s - begin_s);
                now_s += late_s;
                sent += count;
            }
        }
    }
}
