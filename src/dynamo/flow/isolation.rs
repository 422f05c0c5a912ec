//! Lowers a node's limit of work while a modest access key shares the node with a flood.
//!
//! Keys take turns only at the entrance. Behind it, every request waits in the same queues, so
//! these must be short. The flood then waits at the entrance instead, and loses little throughput.

use std::time::Duration;

use super::work_limit::{Average, Finished};

/// Requests may take this many times as long as on an idle node.
const SLOWDOWN: f64 = 2.0;

/// The protection ends this long after a modest key's last request.
const LINGER: Duration = Duration::from_secs(2);

/// A request that finds no more work than this ahead of it shows the time of an idle node.
const IDLE_BYTES: usize = 16 << 10;

/// The weight of such a request in that time.
const IDLE_WEIGHT: f64 = 1.0 / 32.0;

/// Even the shortest queues take this long to pass on a busy processor.
const IDLE_MIN_S: f64 = 0.001;

/// If requests take this many times the idle time at the lowest limit, for `FUTILE_AFTER`, then it
/// is not this node's queues that they wait for.
const FUTILE_SLOWDOWN: f64 = 12.0;
const FUTILE_AFTER: Duration = Duration::from_secs(1);

/// Times count from any fixed instant.
#[derive(Clone, Copy, Debug)]
pub struct Isolation {
    /// The limit never falls below this, because requests in flight share messages and syncs.
    least_bytes: usize,
    idle_s: Option<f64>,
    protects_until: Duration,
    futile_since: Option<Duration>,
}

impl Isolation {
    pub fn new(least_bytes: usize) -> Self {
        Self { least_bytes, idle_s: None, protects_until: Duration::ZERO, futile_since: None }
    }

    /// Records a request of a modest key.
    pub fn protect(&mut self, now: Duration) {
        self.protects_until = now + LINGER;
    }

    /// `recent` includes the finished request.
    pub fn observe(&mut self, finished: Finished, recent: Average, now: Duration) {
        // A flood's requests come in waves, whose first ones find nothing ahead of them.
        let in_flight = finished.in_flight.max(recent.in_flight as usize);
        if in_flight.saturating_sub(finished.work) <= IDLE_BYTES {
            let took_s = finished.took.as_secs_f64().max(IDLE_MIN_S);
            let idle_s = self.idle_s.get_or_insert(took_s);
            *idle_s += IDLE_WEIGHT * (took_s - *idle_s);
        }
        let is_at_least = recent.in_flight < 1.5 * self.least_bytes as f64 + finished.work as f64;
        if !is_at_least || self.idle_s.is_none_or(|idle_s| recent.took_s < FUTILE_SLOWDOWN * idle_s) {
            self.futile_since = None;
        } else if now >= *self.futile_since.get_or_insert(now) + FUTILE_AFTER {
            self.idle_s = Some(recent.took_s);
        }
    }

    /// Returns the limit, if a key is being protected.
    pub fn bytes(&self, recent: Average, now: Duration) -> Option<usize> {
        let idle_s = self.idle_s.filter(|_| now < self.protects_until)?;
        Some(self.least_bytes.max(recent.done_in(SLOWDOWN * idle_s) as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: usize = 100_000;
    const WORK: usize = 5_000;
    const SECOND: Duration = Duration::from_secs(1);

    fn observe(isolation: &mut Isolation, in_flight: usize, took_ms: u64, now: Duration) -> Average {
        let took = Duration::from_millis(took_ms);
        let recent = Average { in_flight: in_flight as f64, took_s: took.as_secs_f64() };
        isolation.observe(Finished { work: WORK, in_flight, took }, recent, now);
        recent
    }

    fn idle_in(took_ms: u64) -> Isolation {
        let mut isolation = Isolation::new(LEAST);
        observe(&mut isolation, WORK, took_ms, Duration::ZERO);
        isolation
    }

    #[test]
    fn a_flood_is_held_to_short_queues_only_while_a_modest_key_is_there() {
        let mut isolation = idle_in(2);
        let recent = observe(&mut isolation, 400 * WORK, 150, SECOND);
        assert_eq!(isolation.bytes(recent, SECOND), None);
        isolation.protect(SECOND);
        assert_eq!(isolation.bytes(recent, SECOND), Some(LEAST));
        assert_eq!(isolation.bytes(recent, SECOND + LINGER), None);
    }

    #[test]
    fn the_first_request_of_a_wave_does_not_show_the_idle_time() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        let recent = observe(&mut isolation, 400 * WORK, 150, SECOND);
        for _ in 0..100 {
            let took = Duration::from_millis(150);
            isolation.observe(Finished { work: WORK, in_flight: WORK, took }, recent, SECOND);
        }
        assert_eq!(isolation.bytes(recent, SECOND), Some(LEAST));
    }

    #[test]
    fn a_flood_that_slows_nothing_down_is_not_held_back() {
        let mut isolation = idle_in(160);
        isolation.protect(SECOND);
        let recent = observe(&mut isolation, 400 * WORK, 170, SECOND);
        assert!(isolation.bytes(recent, SECOND) > Some(700 * WORK));
    }

    #[test]
    fn a_flood_is_let_go_if_holding_it_back_has_not_helped() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        let recent = observe(&mut isolation, LEAST, 160, SECOND);
        assert_eq!(isolation.bytes(recent, SECOND), Some(LEAST));
        let recent = observe(&mut isolation, LEAST, 160, SECOND + FUTILE_AFTER);
        assert!(isolation.bytes(recent, SECOND + FUTILE_AFTER) > Some(LEAST * 3 / 2));
    }
}
