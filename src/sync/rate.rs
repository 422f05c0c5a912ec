//! Limits the capacity units that a job uses per second on one side, and lowers that limit while
//! the server throttles.

use std::time::Duration;

use tokio::time::Instant;

/// Throttling never lowers the rate below this, unless the user's limit is lower.
const RATE_MIN: f64 = 25.0;

/// After throttling, the rate doubles in this time.
const DOUBLING: Duration = Duration::from_secs(5);

/// The use is measured over this time. Requests that are throttled within it halve the rate once.
const WINDOW: Duration = Duration::from_secs(1);

/// The stream does not wait for a scan, but a scan waits for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Stream,
    Scan,
}

/// One side's limit.
pub(super) struct Rate {
    /// The user's limit, or infinity.
    limit: f64,
    /// When the rate was last halved, and to what.
    halved: Option<(Instant, f64)>,
    /// When all units so far are paid for, and when those of the stream are.
    all_paid_at: Instant,
    stream_paid_at: Instant,
    window_start: Instant,
    /// The units of the last window, and of the present one.
    used: [f64; 2],
}

impl Rate {
    pub(super) fn new(limit: Option<u32>, now: Instant) -> Self {
        let limit = limit.map_or(f64::INFINITY, f64::from);
        Self { limit, halved: None, all_paid_at: now, stream_paid_at: now, window_start: now, used: [0.0; 2] }
    }

    /// Returns the units per second that are allowed now, which may be infinite.
    pub(super) fn allowed(&self, now: Instant) -> f64 {
        let Some((at, rate)) = self.halved else { return self.limit };
        self.limit.min(rate * 2_f64.powf(now.duration_since(at).div_duration_f64(DOUBLING)))
    }

    /// Takes units, and returns when their request may be sent.
    pub(super) fn book(&mut self, lane: Lane, units: f64, now: Instant) -> Instant {
        if now.duration_since(self.window_start) >= WINDOW {
            (self.window_start, self.used) = (now, [self.used[1], 0.0]);
        }
        self.used[1] += units;
        let cost = Duration::try_from_secs_f64(units / self.allowed(now)).unwrap_or_default();
        let all_free_at = self.all_paid_at.max(now);
        self.all_paid_at = all_free_at + cost;
        if lane == Lane::Scan {
            return all_free_at;
        }
        let start = self.stream_paid_at.max(now);
        self.stream_paid_at = start + cost;
        start
    }

    pub(super) fn throttled(&mut self, now: Instant) {
        if self.halved.is_none_or(|(at, _)| now.duration_since(at) >= WINDOW) {
            let present = self.allowed(now).min(self.used[0].max(self.used[1]));
            self.halved = Some((now, (present / 2.0).max(RATE_MIN)));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::time::Instant;

    use super::{DOUBLING, Lane, Rate};

    proptest! {
        #[test]
        fn a_scan_waits_for_all_units_and_the_stream_only_for_its_own(
            limit in 1..5_000_u32,
            bookings in prop::collection::vec((any::<bool>(), 1..200_u32), 1..50),
        ) {
            let now = Instant::now();
            let (mut rate, mut all, mut of_stream) = (Rate::new(Some(limit), now), 0, 0);
            for (is_stream, units) in bookings {
                let (lane, before) = if is_stream { (Lane::Stream, of_stream) } else { (Lane::Scan, all) };
                let waited = rate.book(lane, units.into(), now) - now;
                prop_assert!((waited.as_secs_f64() - f64::from(before) / f64::from(limit)).abs() < 1e-6);
                all += units;
                of_stream += if is_stream { units } else { 0 };
            }
        }
    }

    #[test]
    fn throttling_halves_the_rate_once_and_it_grows_back_to_the_limit() {
        let now = Instant::now();
        let mut rate = Rate::new(Some(1_000), now);
        rate.book(Lane::Scan, 800.0, now);
        rate.throttled(now);
        rate.throttled(now);
        assert_eq!([0, 1, 2].map(|times| rate.allowed(now + DOUBLING * times).round()), [400.0, 800.0, 1_000.0]);
    }
}
