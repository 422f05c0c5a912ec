//! Long polling: the intervals between reads, and the limit on concurrent polls.
//!
//! A node is not notified of writes that go through another node, so a long poll repeats an
//! ordinary quorum read. That read is cheap, because equal copies travel only as a digest. The
//! pauses double from 50 ms to one second. So a change to a busy key is seen quickly, and an idle
//! key costs one read per second for each waiter.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::failure::KvError;
use crate::messages::Overloaded;
use crate::metrics::KvMetrics;

/// The pause after the first read.
const PAUSE_FIRST: Duration = Duration::from_millis(50);

const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The sequence of pauses between reads.
pub(super) struct Pauses(Duration);

impl Pauses {
    pub(super) fn begin() -> Self {
        Self(PAUSE_FIRST)
    }
}

impl Iterator for Pauses {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let pause = self.0;
        self.0 = (pause * 2).min(PAUSE_MAX);
        Some(pause)
    }
}

/// Counts and limits the long polls of one worker.
pub(super) struct Waiters {
    waiting: Cell<usize>,
    max: usize,
    pub(super) metrics: KvMetrics,
}

/// The slot of one long poll. It is released on drop, when the poll ends or the client disconnects.
pub(super) struct Waiter(Rc<Waiters>);

impl Waiters {
    pub(super) fn new(max: usize, metrics: KvMetrics) -> Rc<Self> {
        Rc::new(Self { waiting: Cell::new(0), max, metrics })
    }

    /// Takes a slot, or fails with [`KvError::Overloaded`] if none is free.
    pub(super) fn enter(self: &Rc<Self>) -> Result<Waiter, KvError> {
        if self.waiting.get() >= self.max {
            let limit = "limits.long_polls".to_owned();
            return Err(KvError::Overloaded(Overloaded { limit, max: self.max as u64 }));
        }
        self.waiting.set(self.waiting.get() + 1);
        self.metrics.waiters.inc();
        Ok(Waiter(Rc::clone(self)))
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.waiting.set(self.0.waiting.get().saturating_sub(1));
        self.0.metrics.waiters.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::{Pauses, Waiters};
    use crate::metrics::Metrics;

    #[test]
    fn pauses_grow_to_a_second() {
        let pauses: Vec<u128> = Pauses::begin().take(7).map(|pause| pause.as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1000, 1000]);
    }

    #[test]
    fn long_polls_are_limited_and_a_dropped_one_frees_its_slot() {
        let waiters = Waiters::new(2, Metrics::new().kv.clone());
        let (first, _second) = (waiters.enter().unwrap(), waiters.enter().unwrap());
        let refused = waiters.enter().map(|_| ()).unwrap_err();
        assert_eq!((refused.status(), refused.message().contains("limits.long_polls = 2")), (429, true));
        assert_eq!(waiters.metrics.waiters.get(), 2);
        drop(first);
        assert_eq!(waiters.metrics.waiters.get(), 1);
        assert!(waiters.enter().is_ok());
    }
}
