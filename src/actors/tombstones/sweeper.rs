//! Has the records deleted that are left over: those of dropped tables, and of partitions that were
//! handed over.
//!
//! It asks this node's `Node` shards, which know whether there is anything to sweep, for a few
//! records at a time. Then the engine gives the room back.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::messages::garbage::SweepRecords;
use crate::storage::Storage;

/// Records looked at together: reading them keeps a shard from everything else for about a
/// millisecond.
const SLICE: usize = 64;

/// The pause behind them.
const SLICE_PAUSE: Duration = Duration::from_millis(12);

/// For fewer records that were deleted the engine is not asked to give room back.
const LEFT_OVER_MIN: u64 = 1_000;

/// The pause before it is asked again.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

/// How often it is asked: where it never comes to rest, it collects by itself.
const ROOM_ATTEMPTS: u32 = 60;

/// What the sweeps of all shards share.
pub(super) struct Sweeper {
    shards: Vec<Recipient<SweepRecords>>,
    storage: Arc<dyn Storage>,
    interval: Duration,
    /// For each shard: there is something to sweep.
    news: Vec<Notify>,
    /// Whether a task is running that gives room back.
    makes_room: Cell<bool>,
}

impl Sweeper {
    pub(super) fn new(shards: Vec<Recipient<SweepRecords>>, storage: Arc<dyn Storage>, interval: Duration) -> Self {
        let news = shards.iter().map(|_| Notify::new()).collect();
        Self { shards, storage, interval, news, makes_room: Cell::new(false) }
    }

    /// What is left over need not take up room until the next turn.
    pub(super) fn sweep_now(&self) {
        self.news.iter().for_each(Notify::notify_one);
    }

    /// Ends when the shard does.
    pub(super) async fn sweep_for_ever(self: Rc<Self>, shard: usize) {
        loop {
            let _ = timeout(self.interval, self.news[shard].notified()).await;
            match self.sweep(shard).await {
                Ok(left_over) if left_over >= LEFT_OVER_MIN => drop(actix::spawn(Rc::clone(&self).make_room())),
                Ok(_) => {}
                Err(_) => return,
            }
        }
    }

    /// How many records were left over.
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

    /// The engine gives room back only once what was deleted has been written into its tables,
    /// which takes it a moment.
    async fn make_room(self: Rc<Self>) {
        if self.makes_room.replace(true) {
            return;
        }
        for _ in 0..ROOM_ATTEMPTS {
            if self.storage.collect_garbage() {
                break;
            }
            sleep(ROOM_INTERVAL).await;
        }
        self.makes_room.set(false);
    }
}
