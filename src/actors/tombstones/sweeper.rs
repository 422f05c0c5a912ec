//! Deletes leftover records: those of dropped tables, and of partitions that were handed over.
//!
//! It has this node's `Node` shards sweep a few records at a time. They know whether there is
//! anything to sweep. Afterwards the engine reclaims the disk space.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::pacing::batch_size::BatchSize;
use slipring_dynamo::purge::Stage;
use slipring_messages::cluster::View;
use slipring_messages::garbage::SweepRecords;
use slipring_storage::Usage;
use slipring_system::boxed_task::spawn_boxed;
use slipring_util::backoff::Backoff;
use tokio::time::{Instant, sleep};

use crate::background::{self, BackgroundJob, JobError, Outcome};
use crate::cluster::Cluster;

/// The most records that are read at once.
const SLICE_MAX: u32 = 512;

/// The shortest pause between two slices.
const SLICE_PAUSE: Duration = Duration::from_millis(2);

/// A sweep that found leftovers is repeated after this pause, because a full disk may have refused
/// some of its deletions.
const REPEAT_PAUSE: Duration = Duration::from_secs(2);

/// A reclaim rewrites all files, so it waits until this fraction of their size has been deleted.
const DELETED_PART_MIN: f64 = 0.1;

/// It also waits for this many deleted bytes.
const DELETED_BYTES_MIN: u64 = 1 << 20;

/// The pause before the engine is asked again.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);

/// How many times the engine is asked. After that, it reclaims the space by itself.
const RECLAIM_ATTEMPTS: u32 = 60;

pub(super) fn start(cluster: &Cluster) {
    let interval = Duration::from_secs(cluster.config().garbage.walk_interval_s);
    let space =
        Rc::new(Space { cluster: cluster.clone(), deleted_bytes: Cell::new(0), is_reclaiming: Cell::new(false) });
    for shard in 0..cluster.shards() {
        let sweeper =
            Sweeper { cluster: cluster.clone(), shard, interval, sweep: Sweep::default(), space: Rc::clone(&space) };
        background::start_after(interval, cluster, sweeper);
    }
}

/// Sweeps one shard again and again.
struct Sweeper {
    cluster: Cluster,
    shard: usize,
    interval: Duration,
    sweep: Sweep,
    space: Rc<Space>,
}

/// How far one sweep has come.
#[derive(Default)]
struct Sweep {
    after: Option<Bytes>,
    size: BatchSize,
    deleted_bytes: u64,
}

impl Sweeper {
    /// Returns whether the sweep has deleted anything.
    async fn end_sweep(&mut self) -> bool {
        let Sweep { deleted_bytes, .. } = std::mem::take(&mut self.sweep);
        if deleted_bytes > 0 {
            self.space.note_deletion(deleted_bytes).await;
        }
        deleted_bytes > 0
    }
}

impl BackgroundJob for Sweeper {
    const NAME: &str = "sweep";

    fn backoff(&self) -> Backoff {
        Backoff::between(self.interval, self.interval)
    }

    async fn step(&mut self) -> Result<Outcome, JobError> {
        let began = Instant::now();
        let Sweep { after, size, deleted_bytes } = &mut self.sweep;
        let request = SweepRecords { after: after.take(), limit: size.records() as usize };
        let slice = match self.cluster.send_to(self.shard, request).await? {
            Ok(slice) => slice,
            Err(error) => {
                self.end_sweep().await;
                return Err(error.into());
            }
        };
        *deleted_bytes += slice.left_over_bytes;
        *after = slice.resume_after;
        if after.is_some() {
            *size = size.after(began.elapsed(), self.cluster.context().client_load.share()).at_most(SLICE_MAX);
            return Ok(Outcome::Worked { kind: Job::Cleanup, bytes: slice.read_bytes, rest: SLICE_PAUSE });
        }
        let has_deleted = self.end_sweep().await;
        let is_awaited = self.cluster.view().purges.running().is_some_and(|purge| purge.stage >= Stage::Collecting);
        Ok(Outcome::Idle(if has_deleted || is_awaited { REPEAT_PAUSE.min(self.interval) } else { self.interval }))
    }

    /// A move has ended, a table is gone, or a purge has come further.
    fn is_news(before: &View, now: &View) -> bool {
        let has_moved = now.topology.transition().is_none() && before.topology.last_step() != now.topology.last_step();
        has_moved || before.purges != now.purges || !now.tables.gone_since(&before.tables).is_empty()
    }
}

/// The disk space that the sweeps of all shards free.
struct Space {
    cluster: Cluster,
    /// The size of the records that have been deleted since the last reclaim.
    deleted_bytes: Cell<u64>,
    is_reclaiming: Cell<bool>,
}

impl Space {
    async fn note_deletion(self: &Rc<Self>, bytes: u64) {
        self.deleted_bytes.update(|earlier| earlier + bytes);
        let context = self.cluster.context();
        let storage = Arc::clone(&context.storage);
        let usage = context.aside.run(move || storage.usage()).await;
        if usage.is_some_and(|usage| is_worth_a_reclaim(self.deleted_bytes.get(), &usage)) {
            self.deleted_bytes.set(0);
            spawn_boxed(Rc::clone(self).reclaim());
        }
    }

    /// Asks the engine to reclaim disk space, with retries, because it needs a little free space to
    /// flush the deletions.
    async fn reclaim(self: Rc<Self>) {
        if self.is_reclaiming.replace(true) {
            return;
        }
        let context = self.cluster.context();
        for _ in 0..RECLAIM_ATTEMPTS {
            let storage = Arc::clone(&context.storage);
            if context.aside.run(move || storage.collect_garbage()).await == Some(true) {
                break;
            }
            sleep(RECLAIM_INTERVAL).await;
        }
        self.is_reclaiming.set(false);
    }
}

fn is_worth_a_reclaim(deleted_bytes: u64, usage: &Usage) -> bool {
    let file_bytes = usage.used_bytes.saturating_sub(usage.journal_bytes);
    let needed_bytes = (file_bytes as f64 * DELETED_PART_MIN) as u64;
    usage.refuses_puts || deleted_bytes >= needed_bytes.max(DELETED_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_a_small_table_rewrites_a_large_one_only_on_a_full_disk() {
        let usage = Usage {
            used_bytes: 10 << 30,
            free_bytes: 1 << 30,
            write_buffer_bytes: 0,
            refuses_puts: false,
            journal_bytes: 0,
            reopenings: 0,
            scan_cache_bytes: 0,
            verified_bytes: 0,
            merge_rests: 0,
            commit_delay: Duration::ZERO,
        };
        assert!(!is_worth_a_reclaim(100 << 20, &usage));
        assert!(is_worth_a_reclaim(2 << 30, &usage));
        assert!(is_worth_a_reclaim(100 << 20, &Usage { refuses_puts: true, ..usage }));
    }
}
