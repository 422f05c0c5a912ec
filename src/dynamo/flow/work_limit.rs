//! Decides how much work of its clients a node may have in flight.
//!
//! A request that found `n` bytes of work ahead of it and took the time `t` shows that the cluster
//! works off at least `n / t`, wherever its bottleneck is. The limit is what it works off in the
//! *target* time. So it is far above the load until requests take about that long.

use std::time::Duration;

/// What an item counts for beside the bytes of its request.
const ITEM_BYTES: usize = 4 << 10;

/// Each node may have this much in flight beyond what it has shown to be possible. That lets it
/// begin, and lets nodes that share a bottleneck converge on equal parts.
const HEADROOM_BYTES: usize = 256 << 10;

/// Returns the work of a request, in bytes.
pub fn work_of(items: usize, request_bytes: usize) -> usize {
    items.max(1) * ITEM_BYTES + request_bytes
}

/// A request that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Finished {
    pub work: usize,
    /// The work in flight when it was admitted, including its own.
    pub in_flight: usize,
    pub took: Duration,
}

#[derive(Clone, Copy, Debug)]
pub struct WorkLimit {
    target_s: f64,
    /// No request counts as slower than this. The requests that wait for a dead node would
    /// otherwise throttle the majority that does not need it.
    slowest_s: f64,
    /// The average of about as many requests as are in flight together.
    recent: Option<Average>,
}

/// The average of some finished requests.
#[derive(Clone, Copy, Debug)]
pub struct Average {
    pub(super) in_flight: f64,
    pub(super) took_s: f64,
}

impl Average {
    /// Returns the work that the cluster is known to do in this many seconds.
    pub(super) fn done_in(self, seconds: f64) -> f64 {
        self.in_flight * seconds / self.took_s
    }
}

impl WorkLimit {
    /// Creates the limit for requests that fail after this time.
    pub fn new(timeout: Duration) -> Self {
        Self { target_s: timeout.as_secs_f64() / 5.0, slowest_s: timeout.as_secs_f64() / 2.0, recent: None }
    }

    pub fn target(&self) -> Duration {
        Duration::from_secs_f64(self.target_s)
    }

    /// Returns the new average.
    pub fn observe(&mut self, finished: Finished) -> Average {
        let in_flight = finished.in_flight as f64;
        // A clock may be too coarse to time a request.
        let took_s = finished.took.as_secs_f64().max(1e-6).min(self.slowest_s);
        let recent = self.recent.get_or_insert(Average { in_flight, took_s });
        // A single large request must not decide alone.
        let weight = (finished.work as f64 / in_flight.max(HEADROOM_BYTES as f64)).min(0.5);
        recent.in_flight += weight * (in_flight - recent.in_flight);
        recent.took_s += weight * (took_s - recent.took_s);
        *recent
    }

    pub fn bytes(&self) -> usize {
        let Some(recent) = self.recent else { return HEADROOM_BYTES };
        // The headroom shrinks fast, because on a slow cluster it alone can be too much.
        let headroom = HEADROOM_BYTES as f64 * (self.target_s / recent.took_s).min(1.0).powi(2);
        (recent.done_in(self.target_s) + headroom) as usize
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    /// Keeps one node at its limit for 20 s. Returns the requests a second and the longest time in
    /// the second half. `end_of` gets the number of a request and the time.
    fn flood(work: usize, mut end_of: impl FnMut(u64, Duration) -> Duration) -> (u64, Duration) {
        let mut limit = WorkLimit::new(TIMEOUT);
        let mut running = BTreeMap::new();
        let (mut now, mut number, mut served, mut longest) = (Duration::ZERO, 0, 0, Duration::ZERO);
        while now < Duration::from_secs(20) {
            while running.len() * work < limit.bytes() && running.len() < 2_000 {
                number += 1;
                running.insert((end_of(number, now), number), (now, (running.len() + 1) * work));
            }
            let ((end, _), (began, in_flight)) = running.pop_first().unwrap();
            now = end;
            limit.observe(Finished { work, in_flight, took: now - began });
            if now >= Duration::from_secs(10) {
                served += 1;
                longest = longest.max(now - began);
            }
        }
        (served / 10, longest)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn a_bottleneck_stays_busy_and_its_requests_end_in_time(
            per_s in 30..4_000_u32,
            request_bytes in 0..400_000_usize,
            round_trip_ms in 0..200_u64,
        ) {
            let mut idle_at = Duration::ZERO;
            let (served, longest) = flood(work_of(1, request_bytes), |_, now| {
                idle_at = idle_at.max(now) + Duration::from_secs(1) / per_s;
                idle_at + Duration::from_millis(round_trip_ms)
            });
            prop_assert!(served >= u64::from(per_s) * 9 / 10, "{served} a second");
            prop_assert!(longest < TIMEOUT / 2, "{longest:?}");
        }
    }

    #[test]
    fn requests_that_wait_for_a_dead_node_do_not_throttle_the_others() {
        let took = |number| if number % 4 == 0 { TIMEOUT } else { Duration::from_millis(2) };
        let (served, _) = flood(work_of(1, 100), |number, now| now + took(number));
        // The 2,000 clients are the only limit.
        assert!(served > 3_000, "{served}");
    }

    #[test]
    fn a_light_load_leaves_room_for_a_hundred_times_as_much() {
        let mut limit = WorkLimit::new(TIMEOUT);
        let work = work_of(1, 1_000);
        limit.observe(Finished { work, in_flight: work, took: Duration::from_millis(2) });
        assert!(limit.bytes() > 100 * work);
    }
}
