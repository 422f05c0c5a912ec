//! Long polling: the intervals between reads, and the limit on concurrent polls.
//!
//! A node is not notified of writes that go through another node, so a long poll repeats an
//! ordinary quorum read. That read is cheap, because equal copies travel only as a digest. The
//! pauses double from 50 ms to one second. So a change to a busy key is seen quickly, and an idle
//! key costs one read per second for each waiter.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use slipring_dynamo::fair_share::is_within_share;
use slipring_memory::Tenant;
use slipring_messages::Overloaded;
use slipring_metrics::KvMetrics;

use super::failure::KvError;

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

/// Counts and limits the long polls of one worker. Each of several access keys gets a share.
pub(super) struct Waiters {
    waiting: Cell<usize>,
    by_key: RefCell<BTreeMap<u64, usize>>,
    max: usize,
    pub(super) metrics: KvMetrics,
}

/// The slot of one long poll. It is released on drop, when the poll ends or the client disconnects.
pub(super) struct Waiter {
    all: Rc<Waiters>,
    key: Option<u64>,
}

impl Waiters {
    pub(super) fn new(max: usize, metrics: KvMetrics) -> Rc<Self> {
        Rc::new(Self { waiting: Cell::new(0), by_key: RefCell::default(), max, metrics })
    }

    /// Takes a slot, or fails with [`KvError::Overloaded`] if none is free for this tenant.
    pub(super) fn enter(self: &Rc<Self>, tenant: Tenant) -> Result<Waiter, KvError> {
        let key = tenant.key();
        let mut by_key = self.by_key.borrow_mut();
        let held = key.and_then(|key| by_key.get(&key)).copied().unwrap_or(0);
        let free = self.max - self.waiting.get();
        if !is_within_share(held, 1, free) {
            let limit = if free == 0 { "limits.long_polls" } else { "this access key's share of limits.long_polls" };
            return Err(KvError::Overloaded(Overloaded { limit: limit.to_owned(), max: self.max as u64 }));
        }
        by_key.extend(key.map(|key| (key, held + 1)));
        self.waiting.set(self.waiting.get() + 1);
        self.metrics.waiters.inc();
        Ok(Waiter { all: Rc::clone(self), key })
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut by_key = self.all.by_key.borrow_mut();
        if let Some(key) = self.key
            && let Some(held @ 2..) = by_key.remove(&key)
        {
            by_key.insert(key, held - 1);
        }
        self.all.waiting.set(self.all.waiting.get() - 1);
        self.all.metrics.waiters.dec();
    }
}

#[cfg(test)]
mod tests {
    use slipring_metrics::Metrics;

    use super::{Pauses, Tenant, Waiters};

    #[test]
    fn pauses_grow_to_a_second() {
        let pauses: Vec<u128> = Pauses::begin().take(7).map(|pause| pause.as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1000, 1000]);
    }

    #[test]
    fn long_polls_are_limited_and_a_dropped_one_frees_its_slot() {
        let waiters = Waiters::new(2, Metrics::new().kv.clone());
        let (first, _second) = (waiters.enter(Tenant::default()).unwrap(), waiters.enter(Tenant::default()).unwrap());
        let refused = waiters.enter(Tenant::default()).map(|_| ()).unwrap_err();
        assert_eq!((refused.status(), refused.message().contains("limits.long_polls = 2")), (429, true));
        assert_eq!(waiters.metrics.waiters.get(), 2);
        drop(first);
        assert_eq!(waiters.metrics.waiters.get(), 1);
        assert!(waiters.enter(Tenant::default()).is_ok());
    }

    #[test]
    fn one_of_several_keys_leaves_slots_for_the_others() {
        let waiters = Waiters::new(100, Metrics::new().kv.clone());
        let poll = |key: &str, keys| waiters.enter(Tenant::of_key(key, keys, "orders")).ok();
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| poll("only", 1))).len(), 100);
        let flood = Vec::from_iter(std::iter::from_fn(|| poll("busy", 2)));
        assert_eq!((flood.len(), poll("quiet", 2).is_some()), (75, true));
        drop(flood);
        assert!(waiters.by_key.borrow().is_empty());
    }
}
