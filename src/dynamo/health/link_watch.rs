//! Turns the pings and the outages of the connections to one peer into [`LinkVitals`].

use std::time::Duration;

use super::load_samples::LoadSamples;
use super::relapses::Relapses;
use super::vitals::{LinkVitals, Samples};

/// A link that has never been faster is long rather than slow, up to this round trip.
const DISTANCE_MAX: Duration = Duration::from_millis(200);

/// Losses that follow each other as closely as this are one outage.
const OUTAGE_GAP_MS: u64 = 600;

/// A link counts as down after this time. By then the cluster has noticed if the peer is dead.
const DOWN_AFTER_MS: u64 = 8_000;

/// A peer that has been away for this long is down rather than flapping.
const GONE_AFTER_MS: u64 = 30_000;

/// The recent history of the link to one peer. All times must be monotonic.
#[derive(Clone, Debug, Default)]
pub struct LinkWatch {
    /// The shortest round trip that this process has seen.
    shortest: Option<Duration>,
    sample: Sample,
    network: LoadSamples,
    queue: Samples,
    /// Whether the connections of all threads are up.
    is_connected: bool,
    /// Whether the peer is connected and not silent, and when that last changed.
    answers: bool,
    since_ms: u64,
    /// Since when the peer has been alive without this link.
    missing_since_ms: Option<u64>,
    outages: Relapses,
    is_flapping: bool,
}

/// What the pings have shown since the last report.
#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    slowest_of_control: Duration,
    slowest_of_workers: Duration,
    bytes: u64,
}

impl LinkWatch {
    pub fn connected(&mut self, now_ms: u64) {
        self.is_connected = true;
        self.set_answers(true, now_ms);
        // The pings that a single outage has swallowed say nothing about the new connection.
        if !self.is_flapping {
            self.network.clear();
            self.queue = Samples::default();
        }
    }

    /// `is_planned` says that the peer has taken leave, which is no outage.
    pub fn disconnected(&mut self, is_planned: bool, now_ms: u64) {
        if is_planned {
            *self = Self { shortest: self.shortest, ..Self::default() };
        }
        self.is_connected = false;
        self.set_answers(false, now_ms);
    }

    pub fn control_pinged(&mut self, took: Duration, is_silent: bool, now_ms: u64) {
        self.shortest = Some(self.shortest.unwrap_or(took).min(took));
        self.sample.slowest_of_control = self.sample.slowest_of_control.max(took);
        self.set_answers(self.is_connected && !is_silent, now_ms);
    }

    /// `bytes` is what the worker's connection has carried since its last ping.
    pub fn worker_pinged(&mut self, took: Duration, bytes: u64) {
        self.sample.slowest_of_workers = self.sample.slowest_of_workers.max(took);
        self.sample.bytes += bytes;
    }

    /// Ends a sample. `is_alive` is the cluster's verdict on the peer, without which a lost link
    /// says nothing.
    pub fn report(&mut self, is_alive: bool, now_ms: u64) -> Option<LinkVitals> {
        let usual = self.shortest.unwrap_or(DISTANCE_MAX).min(DISTANCE_MAX);
        let sample = std::mem::take(&mut self.sample);
        if self.is_connected {
            self.network.add(sample.slowest_of_control.saturating_sub(usual), sample.bytes);
            self.queue.add(sample.slowest_of_workers.saturating_sub(usual), sample.bytes);
        }
        self.pass_time(now_ms);
        self.missing_since_ms = (is_alive && !self.is_connected).then(|| self.missing_since_ms.unwrap_or(now_ms));
        let is_down = self.missing_since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= DOWN_AFTER_MS);
        let vitals = LinkVitals {
            distance: self.shortest,
            network: self.network.reading(),
            queue: self.queue.reading(),
            is_flapping: self.is_flapping,
            is_down,
        };
        (self.is_connected || self.is_flapping || is_down).then_some(vitals)
    }

    fn set_answers(&mut self, answers: bool, now_ms: u64) {
        if answers == self.answers {
            return;
        }
        self.pass_time(now_ms);
        (self.answers, self.since_ms) = (answers, now_ms);
        if answers {
            self.is_flapping = self.outages.is_on_probation();
        } else {
            self.outages.failed(now_ms);
        }
    }

    /// A link is trusted almost at once after a single outage, and after a wait if it flaps.
    fn pass_time(&mut self, now_ms: u64) {
        let lasted_ms = now_ms.saturating_sub(self.since_ms);
        let wait_ms = if self.is_flapping { self.outages.wait_ms() } else { OUTAGE_GAP_MS };
        if self.answers && lasted_ms >= wait_ms {
            self.outages.trusted(now_ms);
            self.is_flapping = false;
        } else if !self.answers && lasted_ms >= GONE_AFTER_MS {
            self.is_flapping = false;
        }
    }
}
