//! Decides when the next request is sent.
//!
//! ```text
//!   closed   as soon as one of K is answered          latency counts from the write
//!   open     at start + n / rate, answered or not     latency counts from that instant, even when
//!                                                     the write is late
//! ```
//!
//! A closed loop sends fewer requests to a slow store, which hides how long they would have waited
//! (coordinated omission). An open loop does not. Use the closed loop for throughput at a given
//! concurrency, and the open loop for latency at a given rate.

use std::time::{Duration, Instant};

/// Decides when a worker sends.
#[derive(Clone, Copy, Debug)]
pub enum Pacer {
    /// Send as soon as a slot is free.
    Closed,
    /// Send at a fixed rate.
    Open(Schedule),
}

/// Evenly spaced instants.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    start: Instant,
    rate_per_s: f64,
    taken: u64,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// Send now. Latency is measured from this instant.
    Send(Instant),
    /// Nothing is due before then.
    Wait(Instant),
}

impl Schedule {
    /// The first instant is `start`, the others follow at 1 / `rate_per_s`. The rate is positive.
    pub fn new(start: Instant, rate_per_s: f64) -> Self {
        Self { start, rate_per_s, taken: 0 }
    }

    /// Returns the share of one of several workers that take turns.
    pub fn of_worker(start: Instant, rate_per_s: f64, worker: usize, workers: usize) -> Self {
        let offset = Duration::from_secs_f64(worker as f64 / rate_per_s);
        Self::new(start + offset, rate_per_s / workers as f64)
    }

    /// Sleeps until the next instant, and returns it. Returns `None` if it is not before `until`.
    pub fn wait(&mut self, until: Instant) -> Option<Instant> {
        let due = Some(self.next_due()).filter(|due| *due < until)?;
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        self.taken += 1;
        Some(due)
    }

    /// Returns the next unused instant. It is computed from the start, so rounding errors do not
    /// add up.
    pub fn next_due(&self) -> Instant {
        let after_s = self.taken as f64 / self.rate_per_s;
        self.start + Duration::try_from_secs_f64(after_s).unwrap_or(Duration::MAX / 4)
    }
}

impl Pacer {
    /// Call this when a slot is free. `Send` consumes the scheduled instant.
    pub fn turn(&mut self, now: Instant) -> Turn {
        match self {
            Self::Closed => Turn::Send(now),
            Self::Open(schedule) => {
                let due = schedule.next_due();
                if due > now {
                    return Turn::Wait(due);
                }
                schedule.taken += 1;
                Turn::Send(due)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Pacer, Schedule, Turn};

    fn sends(pacer: &mut Pacer, now: Instant) -> Vec<Instant> {
        std::iter::from_fn(|| match pacer.turn(now) {
            Turn::Send(intended) => Some(intended),
            Turn::Wait(_) => None,
        })
        .collect()
    }

    #[test]
    fn an_open_loop_makes_up_for_a_stall_and_counts_it() {
        let start = Instant::now();
        let mut pacer = Pacer::Open(Schedule::new(start, 100.0));
        assert_eq!(sends(&mut pacer, start), [start]);
        // After a stall of half a second, 50 requests are due. Each keeps its scheduled instant.
        let late = start + Duration::from_millis(500);
        let caught_up = sends(&mut pacer, late);
        assert_eq!(caught_up.len(), 50);
        assert_eq!(caught_up[0], start + Duration::from_millis(10));
        assert_eq!(caught_up[49], late);
    }

    #[test]
    fn an_open_loop_says_when_the_next_one_is_due() {
        let start = Instant::now();
        let mut pacer = Pacer::Open(Schedule::new(start, 1000.0));
        assert_eq!(pacer.turn(start), Turn::Send(start));
        assert_eq!(pacer.turn(start), Turn::Wait(start + Duration::from_millis(1)));
    }

    #[test]
    fn the_rate_holds_over_a_long_time() {
        let start = Instant::now();
        let mut schedule = Schedule::new(start, 3.0);
        schedule.taken = 3 * 86_400;
        assert_eq!(schedule.next_due(), start + Duration::from_hours(24));
    }

    #[test]
    fn a_closed_loop_never_waits() {
        let now = Instant::now();
        assert_eq!(Pacer::Closed.turn(now), Turn::Send(now));
    }
}
