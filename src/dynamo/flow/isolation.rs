//! Lowers a node's limit of work while a modest access key shares the node with a flood.
//!
//! Keys take turns only at the entrance. Behind it, every request waits in the same queues, so
//! these must be short. The flood then waits at the entrance instead, and loses little throughput.
//!
//! A shared queue slows every request down. So nothing is held back while some requests take about
//! as long as on an idle node, however slow the others are.
//!
//! The idle times can be wrong, such as when a disk has become slower. So before a flood is
//! throttled, a *trial* lets more of it in. The node has room unless requests then get much slower.

use std::time::Duration;

use super::idle_times::{Class, IdleTimes};
use super::work_limit::Finished;

/// Requests may take this many times as long as on an idle node. Twice as long is no sign of a
/// queue, because a write that finds a sync running waits for it and for the next one.
const SLOWDOWN: f64 = 2.5;

/// A trial also begins if requests stay this slow although the flood is held back.
const FUTILE_SLOWDOWN: f64 = 12.0;

/// A trial admits this many times the work in flight, and fails if the time grows as much.
const TRIAL_TIMES: f64 = 4.0;

/// The next trial begins no sooner than this after the last one.
const TRIAL_PERIOD: Duration = Duration::from_secs(10);

/// The protection ends this long after a modest key's last request, or after the last slowdown.
const LINGER: Duration = Duration::from_secs(2);

/// A request that meets no more work than this shows the time of an idle node.
const IDLE_BYTES: usize = 16 << 10;

/// Even the shortest queues take this long to pass on a busy processor.
const IDLE_MIN_S: f64 = 0.001;

/// The weight of a request in the averages.
const WEIGHT: f64 = 1.0 / 16.0;

/// A request that has ended, with its time at the entrance.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    pub class: Class,
    pub waited: Duration,
    pub finished: Finished,
    /// The work in flight when it ended, including its own.
    pub in_flight_at_end: usize,
    /// Whether requests of any kind were being held back when it ended.
    pub is_crowded: bool,
}

/// The averages of the last requests whose idle times are known.
#[derive(Clone, Copy, Debug)]
struct Queueing {
    in_flight: f64,
    /// The part of that work which the cluster does within an idle time. The rest is queued.
    unqueued: f64,
    seen_at: Duration,
}

impl Queueing {
    fn exceeds(self, slowdown: f64) -> bool {
        self.in_flight > slowdown * self.unqueued
    }
}

#[derive(Clone, Copy, Debug)]
struct Trial {
    /// It fails if the average time exceeds this.
    took_max_s: f64,
    /// The averages of the last requests.
    took_s: f64,
    in_flight: f64,
}

/// Times count from any fixed instant.
#[derive(Clone, Debug, Default)]
pub struct Isolation {
    /// The limit never falls below this, because requests in flight share messages and syncs.
    least_bytes: usize,
    /// Half of the time after which a waiting request is throttled.
    patience: Duration,
    idle_times: IdleTimes,
    queueing: Option<Queueing>,
    protects_until: Duration,
    slowed_until: Duration,
    futile_since: Option<Duration>,
    trial: Option<Trial>,
    next_trial_at: Duration,
}

impl Isolation {
    /// A request is throttled once it has waited at the entrance for `wait_max`.
    pub fn new(least_bytes: usize, wait_max: Duration) -> Self {
        Self { least_bytes, patience: wait_max / 2, ..Self::default() }
    }

    /// Records a request of a modest key.
    pub fn protect(&mut self, now: Duration) {
        self.protects_until = now + LINGER;
    }

    pub fn observe(&mut self, sample: Sample, now: Duration) {
        let Finished { work, in_flight, took } = sample.finished;
        let took_s = took.as_secs_f64().max(IDLE_MIN_S);
        // A flood's requests come in waves, whose first ones find nothing ahead of them. And a
        // crowded node may have little in flight only because its limit is low.
        match [in_flight, sample.in_flight_at_end].map(|bytes| bytes <= work + IDLE_BYTES) {
            [true, true] if !sample.is_crowded => self.idle_times.observe(sample.class, took_s),
            [true, _] => self.idle_times.guess(sample.class, took_s),
            [false, _] => {}
        }
        if let Some(idle_s) = self.idle_times.get(sample.class) {
            self.observe_queueing(in_flight as f64, took_s / idle_s, now);
        }
        if let Some(trial) = &mut self.trial {
            trial.took_s += WEIGHT * (took_s - trial.took_s);
            trial.in_flight += WEIGHT * (in_flight as f64 - trial.in_flight);
        }
        self.trial.take_if(|trial| trial.took_s > trial.took_max_s || now >= self.next_trial_at);
        if self.needs_trial(sample, now) {
            self.trial = Some(Trial { took_max_s: TRIAL_TIMES * took_s, took_s, in_flight: in_flight as f64 });
            self.next_trial_at = now + TRIAL_PERIOD;
        }
    }

    fn observe_queueing(&mut self, in_flight: f64, slowdown: f64, now: Duration) {
        let unqueued = in_flight / slowdown.max(1.0);
        let queueing = self.queueing.get_or_insert(Queueing { in_flight, unqueued, seen_at: now });
        queueing.in_flight += WEIGHT * (in_flight - queueing.in_flight);
        queueing.unqueued += WEIGHT * (unqueued - queueing.unqueued);
        queueing.seen_at = now;
        if queueing.exceeds(SLOWDOWN) {
            self.slowed_until = now + LINGER;
        }
    }

    /// Whether a trial begins with this request, with whose time it compares the later ones.
    fn needs_trial(&mut self, sample: Sample, now: Duration) -> bool {
        let Finished { work, in_flight, .. } = sample.finished;
        let is_held_back = self.bytes(now).is_some_and(|limit| in_flight < limit + limit / 2 + work);
        let is_futile = is_held_back && self.queueing.is_some_and(|queueing| queueing.exceeds(FUTILE_SLOWDOWN));
        self.futile_since = is_futile.then(|| self.futile_since.unwrap_or(now));
        let stays_futile = self.futile_since.is_some_and(|since| now >= since + self.patience);
        let has_waited = if stays_futile { !sample.waited.is_zero() } else { sample.waited > self.patience };
        now >= self.next_trial_at && is_held_back && has_waited
    }

    /// Whether requests have lately shown that the queues which they pass are short.
    pub fn sees_short_queues(&self, now: Duration) -> bool {
        self.queueing.is_some_and(|queueing| now < queueing.seen_at + LINGER && !queueing.exceeds(SLOWDOWN))
    }

    /// Returns the limit, if a key is being protected.
    pub fn bytes(&self, now: Duration) -> Option<usize> {
        let queueing = self.queueing.filter(|_| now < self.protects_until.min(self.slowed_until))?;
        let bytes = self.trial.map_or(SLOWDOWN * queueing.unqueued, |trial| TRIAL_TIMES * trial.in_flight);
        Some(self.least_bytes.max(bytes as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::idle_times::Kind;

    const LEAST: usize = 100_000;
    const WORK: usize = 5_000;
    const SECOND: Duration = Duration::from_secs(1);

    fn put(in_flight: usize, took_ms: u64) -> Sample {
        let finished = Finished { work: WORK, in_flight, took: Duration::from_millis(took_ms) };
        Sample {
            class: Class::new(0, Kind::Write, WORK),
            waited: Duration::ZERO,
            finished,
            in_flight_at_end: in_flight,
            is_crowded: false,
        }
    }

    fn observe(isolation: &mut Isolation, sample: Sample, now: Duration) {
        (0..100).for_each(|_| isolation.observe(sample, now));
    }

    fn idle_in(took_ms: u64) -> Isolation {
        let mut isolation = Isolation::new(LEAST, SECOND);
        observe(&mut isolation, put(WORK, took_ms), Duration::ZERO);
        isolation
    }

    #[test]
    fn a_flood_is_held_to_short_queues_only_while_a_modest_key_is_there() {
        let mut isolation = idle_in(2);
        observe(&mut isolation, put(400 * WORK, 150), SECOND);
        assert_eq!(isolation.bytes(SECOND), None);
        isolation.protect(SECOND);
        assert_eq!(isolation.bytes(SECOND), Some(LEAST));
        observe(&mut isolation, put(400 * WORK, 150), SECOND + LINGER);
        assert_eq!(isolation.bytes(SECOND + LINGER), None);
    }

    #[test]
    fn the_first_request_of_a_wave_does_not_show_the_idle_time() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        observe(&mut isolation, Sample { in_flight_at_end: 400 * WORK, ..put(WORK, 150) }, SECOND);
        observe(&mut isolation, put(400 * WORK, 150), SECOND);
        assert_eq!(isolation.bytes(SECOND), Some(LEAST));
    }

    #[test]
    fn the_few_requests_that_a_crowded_node_admits_do_not_show_the_idle_time() {
        let mut isolation = idle_in(2);
        observe(&mut isolation, Sample { is_crowded: true, ..put(2 * WORK, 300) }, SECOND);
        assert!(!isolation.sees_short_queues(SECOND));
    }

    #[test]
    fn a_flood_that_only_waits_for_running_syncs_is_not_held_back() {
        let mut isolation = idle_in(80);
        isolation.protect(SECOND);
        observe(&mut isolation, put(400 * WORK, 170), SECOND);
        assert_eq!(isolation.bytes(SECOND), None);
    }

    #[test]
    fn a_few_slow_requests_are_no_queue() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        for took_ms in [2, 2, 2_000].repeat(100) {
            isolation.observe(put(400 * WORK, took_ms), SECOND);
        }
        assert_eq!(isolation.bytes(SECOND), None);
    }

    #[test]
    fn a_flood_gets_more_before_it_is_throttled_unless_that_only_fills_the_queues() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        observe(&mut isolation, put(LEAST, 10), SECOND);
        assert_eq!(isolation.bytes(SECOND), Some(LEAST));
        observe(&mut isolation, Sample { waited: SECOND * 2 / 3, ..put(LEAST, 10) }, SECOND);
        assert!(isolation.bytes(SECOND) > Some(3 * LEAST));
        observe(&mut isolation, Sample { waited: SECOND * 2 / 3, ..put(6 * LEAST, 60) }, SECOND);
        assert_eq!(isolation.bytes(SECOND), Some(LEAST));
    }

    #[test]
    fn a_flood_is_let_go_if_holding_it_back_has_not_helped() {
        let mut isolation = idle_in(2);
        isolation.protect(SECOND);
        observe(&mut isolation, put(LEAST, 160), SECOND);
        assert_eq!(isolation.bytes(SECOND), Some(LEAST));
        observe(&mut isolation, Sample { waited: SECOND / 10, ..put(LEAST, 160) }, SECOND * 3 / 2);
        assert!(isolation.bytes(SECOND * 3 / 2) > Some(3 * LEAST));
    }
}
