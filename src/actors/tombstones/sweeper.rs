//! Deletes leftover records: those of dropped tables, and of partitions that were handed over.
//!
//! It has this node's `Node` shards sweep a few records at a time. They know whether there is
//! anything to sweep. Afterwards the engine reclaims the disk space.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::actors::backup::blocking::Blocking;
use crate::messages::garbage::SweepRecords;
use crate::storage::Storage;
use crate::system::boxed_task::spawn_boxed;

/// How many records are read at once. They block a shard for about a millisecond.
const SLICE: usize = 64;

/// The pause between two slices.
const SLICE_PAUSE: Duration = Duration::from_millis(12);

/// The fewest deleted records for which the engine is asked to reclaim disk space.
const LEFT_OVER_MIN: u64 = 1_000;

/// The pause before the engine is asked again.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);

/// How many times the engine is asked. If it is never idle, it reclaims the space by itself.
const RECLAIM_ATTEMPTS: u32 = 60;

/// What the sweeps of all shards share.
pub(super) struct Sweeper {
    shards: Vec<Recipient<SweepRecords>>,
    storage: Arc<dyn Storage>,
    aside: Blocking,
    interval: Duration,
    /// Wakes each shard's task when there is something to sweep.
    news: Vec<Notify>,
    /// Whether a task that reclaims disk space is running.
    is_reclaiming: Cell<bool>,
}

impl Sweeper {
    pub(super) fn new(
        shards: Vec<Recipient<SweepRecords>>,
        storage: Arc<dyn Storage>,
        aside: Blocking,
        interval: Duration,
    ) -> Self {
        let news = shards.iter().map(|_| Notify::new()).collect();
        Self { shards, storage, aside, interval, news, is_reclaiming: Cell::new(false) }
    }

    /// Starts a sweep of every shard without waiting for the interval.
    pub(super) fn sweep_now(&self) {
        self.news.iter().for_each(Notify::notify_one);
    }

    /// Sweeps a shard repeatedly, until the shard stops.
    pub(super) async fn sweep_for_ever(self: Rc<Self>, shard: usize) {
        loop {
            let _ = timeout(self.interval, self.news[shard].notified()).await;
            match self.sweep(shard).await {
                Ok(left_over) if left_over >= LEFT_OVER_MIN => drop(spawn_boxed(Rc::clone(&self).reclaim_space())),
                Ok(_) => {}
                Err(_) => return,
            }
        }
    }

    /// Returns how many leftover records were deleted.
    async fn sweep(&self, shard: usize) -> Result<u64, actix::MailboxError> {
        let (mut after, mut left_over) = (None, 0);
        loop {
            match self.shards[shard].send(SweepRecords { after, limit: SLICE }).await? {
                Ok(slice) => {
                    left_over += slice.left_over;
                    after = slice.resume_after;
                }
                Err(error) => {
                    debug!(%error, "a sweep through the records has stopped early");
                    return Ok(left_over);
                }
            }
            if after.is_none() {
                return Ok(left_over);
            }
            sleep(SLICE_PAUSE).await;
        }
    }

    /// Asks the engine to reclaim disk space, with retries, because it can do so only after it has
    /// flushed the deletions.
    async fn reclaim_space(self: Rc<Self>) {
        if self.is_reclaiming.replace(true) {
            return;
        }
        for _ in 0..RECLAIM_ATTEMPTS {
            let storage = Arc::clone(&self.storage);
            if self.aside.run(move || storage.collect_garbage()).await == Some(true) {
                break;
            }
            sleep(RECLAIM_INTERVAL).await;
        }
        self.is_reclaiming.set(false);
    }
}
