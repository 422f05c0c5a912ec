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

/// Debts are kept in units, so they are paid off sooner as the rate grows back.
#[derive(Clone, Copy, Default)]
struct Account {
    booked: f64,
    paid: f64,
}

/// A request's place in the queue: the units that must be paid for before it is sent.
#[derive(Clone, Copy)]
pub(super) struct Ticket(Lane, f64);

/// One side's limit.
pub(super) struct Rate {
    /// The user's limit, or infinity.
    limit: f64,
    /// When the rate was last halved, and to what.
    halved: Option<(Instant, f64)>,
    all: Account,
    stream: Account,
    paid_until: Instant,
    window_start: Instant,
    /// The units of the last window, and of the present one.
    used: [f64; 2],
}

impl Rate {
    pub(super) fn new(limit: Option<u32>, now: Instant) -> Self {
        let limit = limit.map_or(f64::INFINITY, f64::from);
        let empty = Account::default();
        Self { limit, halved: None, all: empty, stream: empty, paid_until: now, window_start: now, used: [0.0; 2] }
    }

    /// Returns the units per second that are allowed now, which may be infinite.
    pub(super) fn allowed(&self, now: Instant) -> f64 {
        let Some((at, rate)) = self.halved else { return self.limit };
        self.limit.min(rate * 2_f64.powf(now.duration_since(at).div_duration_f64(DOUBLING)))
    }

    pub(super) fn book(&mut self, lane: Lane, units: f64, now: Instant) -> Ticket {
        self.pay(now);
        if now.duration_since(self.window_start) >= WINDOW {
            (self.window_start, self.used) = (now, [self.used[1], 0.0]);
        }
        self.used[1] += units;
        let ticket = Ticket(lane, self.account(lane).booked);
        self.all.booked += units;
        if lane == Lane::Stream {
            self.stream.booked += units;
        }
        ticket
    }

    /// Returns how long a request still has to wait at the present rate.
    pub(super) fn wait(&mut self, Ticket(lane, before): Ticket, now: Instant) -> Duration {
        self.pay(now);
        Duration::try_from_secs_f64((before - self.account(lane).paid) / self.allowed(now)).unwrap_or_default()
    }

    /// Returns the rate if throttling has lowered it so far that work waits for this long.
    pub(super) fn holding_up_for(&mut self, time: Duration, now: Instant) -> Option<f64> {
        let wait = self.wait(Ticket(Lane::Scan, self.all.booked), now);
        Some(self.allowed(now)).filter(|rate| *rate < self.limit && wait >= time)
    }

    fn account(&self, lane: Lane) -> Account {
        if lane == Lane::Stream { self.stream } else { self.all }
    }

    fn pay(&mut self, now: Instant) {
        let rate = self.allowed(self.paid_until);
        let units = if rate.is_finite() { rate * now.duration_since(self.paid_until).as_secs_f64() } else { rate };
        for account in [&mut self.all, &mut self.stream] {
            account.paid = account.booked.min(account.paid + units);
        }
        self.paid_until = now;
    }

    pub(super) fn throttled(&mut self, now: Instant) {
        self.pay(now);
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
                let ticket = rate.book(lane, units.into(), now);
                let waited = rate.wait(ticket, now);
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

    #[test]
    fn a_debt_shrinks_as_the_rate_grows_back_and_is_reported_meanwhile() {
        let now = Instant::now();
        let mut rate = Rate::new(None, now);
        rate.throttled(now);
        rate.book(Lane::Stream, 5_000.0, now);
        let ticket = rate.book(Lane::Stream, 1.0, now);
        assert_eq!(rate.holding_up_for(DOUBLING, now), Some(super::RATE_MIN));
        assert!((1..=6).any(|times| rate.wait(ticket, now + DOUBLING * times).is_zero()));
    }
}
