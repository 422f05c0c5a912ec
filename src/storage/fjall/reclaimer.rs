//! Collects garbage and keeps journals within their limit, on a thread of its own.
//!
//! ```text
//! in rounds ─▶ journals too large: flush the keyspaces that pin them
//!           ├▶ drop the old versions that readers have kept
//!           ├▶ a reclaim is requested ─ ReclaimSchedule ─▶ flush, and merge_down each keyspace
//!           ├▶ an erasure is requested or due ─▶ `erasure`
//!           └▶ much garbage ─ CollectionSchedule, or little room ─▶ merge_down that keyspace
//! ```
//!
//! Reads continue meanwhile, and so do writes while there is space for them beside the merges.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Database, Keyspace};
use parking_lot::{Condvar, Mutex};
use slipring_util::calendar::millis;

use super::erasure::{Eraser, Erasures, Parts, UNUSED_KEY};
use super::garbage::{CollectionSchedule, Contents, Rounds};
use super::journal_tail::journal_bytes;
use super::levels::Merge;
use super::merge_down::{Step, merge_down};
use super::merges::{Merger, Obstacle};
use super::options::may_seal;
use super::reclaim::{ReclaimSchedule, Situation};
use super::rests::Rests;
use super::room::{Room, unmerged_bytes};
use super::value_files::Evacuation;

/// Journals are released once less than `1 / MARGIN` of their limit is left, because writes
/// continue until the next round and during the flush.
const MARGIN: u64 = 8;

/// Maintenance pauses this long after an error, because a full device would repeat it constantly.
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(30);

/// A collection that could not finish is repeated after this many times its duration.
const RETRY_TIMES: u32 = 4;

/// The timeout for the flushes before a reclaim, because a failed flush never ends.
const FLUSH_WAIT: Duration = Duration::from_secs(10);

/// The interval at which flushes and busy levels are polled.
const POLL: Duration = Duration::from_millis(5);

/// How much lower the priority of a collection is. On a saturated machine, it gets a third as much
/// CPU time as a thread that serves requests.
#[cfg(target_os = "linux")]
pub(super) const NICENESS: i32 = 5;

/// Looks after journals and garbage. Dropping it ends the running merges.
pub(crate) struct Reclaimer {
    collector: Arc<Collector>,
    thread: Option<JoinHandle<()>>,
}

/// The state that the maintenance thread shares.
struct Collector {
    database: Database,
    mergers: Arc<[Merger; 4]>,
    room: Arc<Room>,
    rests: Arc<Rests>,
    created_at: Instant,
    /// The engine's folder.
    path: PathBuf,
    /// Journals may take this many bytes.
    journal_limit: u64,
    is_requested: AtomicBool,
    /// Ends the pause between two rounds.
    woken: (Mutex<()>, Condvar),
}

/// When a keyspace is collected next.
struct Routine {
    schedule: CollectionSchedule,
    not_before: Instant,
}

impl Reclaimer {
    pub(crate) fn new(
        database: Database,
        mergers: Arc<[Merger; 4]>,
        room: Arc<Room>,
        rests: Arc<Rests>,
        erasures: Arc<Erasures>,
        path: &Path,
        journal_limit: u64,
    ) -> io::Result<Self> {
        let collector = Arc::new(Collector {
            database,
            mergers,
            room,
            rests,
            created_at: Instant::now(),
            path: path.to_path_buf(),
            journal_limit,
            is_requested: AtomicBool::new(false),
            woken: (Mutex::default(), Condvar::new()),
        });
        let maintainer = Arc::clone(&collector);
        let maintain = move || maintainer.run_maintenance(Eraser::new(erasures));
        let thread = std::thread::Builder::new().name("upkeep".to_owned()).spawn(maintain)?;
        Ok(Self { collector, thread: Some(thread) })
    }

    /// Asks for a reclaim, which collects all garbage however little there is.
    pub(crate) fn request(&self) {
        if !self.collector.is_requested.swap(true, Ordering::Relaxed) {
            self.collector.wake();
        }
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        self.collector.room.close();
        self.collector.wake();
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the storage maintenance thread panicked");
        }
    }
}

impl Collector {
    fn wake(&self) {
        let _guard = self.woken.0.lock();
        self.woken.1.notify_all();
    }

    /// Sleeps for `pause`, or until it is woken. Returns false if the engine is closing.
    fn pause(&self, pause: Duration) -> bool {
        let mut guard = self.woken.0.lock();
        if !self.room.is_closing() {
            self.woken.1.wait_for(&mut guard, pause);
        }
        !self.room.is_closing()
    }

    fn keyspaces(&self) -> [&Keyspace; 4] {
        self.mergers.each_ref().map(|merger| &merger.keyspace)
    }

    /// Runs maintenance rounds until the engine is closed or poisoned. A poisoned engine is
    /// reopened, with a new thread.
    fn run_maintenance(&self, mut eraser: Eraser) {
        yield_to_requests();
        let [records, ..] = self.keyspaces();
        let mut routines =
            [(); 4].map(|()| Routine { schedule: CollectionSchedule::new(), not_before: Instant::now() });
        let mut reclaims = ReclaimSchedule::default();
        let mut rounds = Rounds::default();
        let mut pause = rounds.pause(None, false);
        while self.pause(pause) {
            let mut round = || {
                self.bound_journals()?;
                self.room.drop_old_versions();
                self.reclaim_if_requested(&mut reclaims)?;
                self.erase_if_due(&mut eraser);
                self.collect_where_due(&mut routines)
            };
            pause = match round() {
                Ok(is_held_up) => rounds.pause(records.tree.get_highest_seqno(), is_held_up),
                Err(fjall::Error::Poisoned) => return,
                Err(error) => {
                    tracing::warn!(%error, "journal maintenance or garbage collection failed");
                    PAUSE_AFTER_ERROR
                }
            };
        }
    }

    /// Releases journals before they exceed their limit, or at once if space is short. fjall
    /// deletes its oldest journal once each keyspace with unflushed writes in it has a *table* with
    /// a later write. A keyspace whose entries were all deleted and compacted away has no table,
    /// and pins every journal until its next write is flushed. So this makes such a write.
    fn bound_journals(&self) -> fjall::Result<()> {
        if self.database.journal_count() == 1 {
            return Ok(());
        }
        let is_near_limit = journal_bytes(&self.path) > self.journal_limit - self.journal_limit / MARGIN;
        if !(is_near_limit || self.room.is_short()) || self.room.is_exhausted() {
            return Ok(());
        }
        for keyspace in self.keyspaces().into_iter().filter(|keyspace| may_seal(keyspace)) {
            keyspace.remove(UNUSED_KEY)?;
            keyspace.rotate_memtable()?;
        }
        Ok(())
    }

    /// Collects garbage where it is due. Returns whether some has to stay for now.
    fn collect_where_due(&self, routines: &mut [Routine; 4]) -> fjall::Result<bool> {
        let mut is_held_up = false;
        let budget = self.room.budget()?;
        for (merger, routine) in self.mergers.iter().zip(routines) {
            let keyspace = &merger.keyspace;
            let found = contents(keyspace);
            let has_much_garbage = routine.schedule.is_due(self.created_at.elapsed(), found);
            // Otherwise writes would soon be refused to leave room for merging these tables.
            let is_crowded = budget.is_short() && unmerged_bytes(keyspace) > budget.reserve_bytes / 2;
            if !(has_much_garbage || is_crowded) {
                continue;
            }
            let began_at = Instant::now();
            if began_at < routine.not_before || self.room.is_exhausted() {
                is_held_up = true;
                continue;
            }
            if !is_crowded && keyspace.tree.active_memtable().len() as u64 > found.newer_entries / 2 {
                // The entries that hide the garbage are still in memory. Flush them for the next
                // round.
                if may_seal(keyspace) {
                    keyspace.rotate_memtable()?;
                }
                continue;
            }
            let rests_before = self.rests.taken();
            if !self.collect(merger) {
                routine.not_before = Instant::now() + began_at.elapsed() * RETRY_TIMES;
                is_held_up = true;
                continue;
            }
            let left = contents(keyspace);
            routine.schedule.collected(found, left);
            let (keyspace, bytes) = (&**keyspace.name(), found.bytes);
            tracing::debug!(
                keyspace,
                bytes,
                left_bytes = left.bytes,
                stale_bytes = left.stale_bytes,
                rests = self.rests.taken() - rests_before,
                "collected garbage"
            );
        }
        Ok(is_held_up)
    }

    fn reclaim_if_requested(&self, schedule: &mut ReclaimSchedule) -> fjall::Result<()> {
        if !self.is_requested.load(Ordering::Relaxed) || !schedule.is_due(self.situation()?) {
            return Ok(());
        }
        self.is_requested.store(false, Ordering::Relaxed);
        self.flush()?;
        let before = self.situation()?;
        let mut has_finished = true;
        let [records, hints, meta, indexes] = &*self.mergers;
        for merger in [hints, meta, indexes, records].into_iter().filter(|merger| has_garbage(&merger.keyspace)) {
            has_finished &= self.collect(merger);
        }
        let after = self.situation()?;
        let (free_bytes, took_ms) = (after.free_bytes, millis(after.now - before.now));
        if schedule.ended(before, after) {
            tracing::info!(freed_bytes = free_bytes - before.free_bytes, free_bytes, took_ms, "garbage collected");
            // The next one has more room to work in.
            self.is_requested.fetch_or(self.room.is_short(), Ordering::Relaxed);
        } else if !has_finished && !self.room.is_closing() && self.room.is_short() {
            tracing::warn!(free_bytes, "not enough disk space to collect garbage");
        }
        Ok(())
    }

    fn erase_if_due(&self, eraser: &mut Eraser) {
        let Self { database, mergers, room, rests, path, .. } = self;
        let run = |merger: &Merger, merge, evacuation: &Arc<Evacuation>| self.take_step(merger, merge, evacuation);
        eraser.erase_if_due(&Parts { path, database, mergers, room, rests, run: &run });
    }

    /// Flushes the write buffers, because their entries may hide garbage.
    fn flush(&self) -> fjall::Result<()> {
        let is_flushing = |keyspace: &&Keyspace| keyspace.tree.sealed_memtable_count() > 0;
        let deadline = Instant::now() + FLUSH_WAIT;
        for keyspace in self.keyspaces() {
            if may_seal(keyspace) && !self.room.is_exhausted() {
                keyspace.rotate_memtable()?;
            }
        }
        for keyspace in self.keyspaces() {
            while is_flushing(&keyspace) && Instant::now() < deadline && self.pause(POLL) {}
        }
        Ok(())
    }

    /// Merges a keyspace down beside writes, and rests meanwhile. Returns whether it has finished.
    fn collect(&self, merger: &Merger) -> bool {
        if self.room.is_short() {
            self.rests.hurry();
        }
        let run = |merge, evacuation: &Arc<Evacuation>| self.take_step(merger, merge, evacuation);
        self.rests.during(|| merge_down(merger, run))
    }

    /// Runs one merge of a collection once its levels are free.
    fn take_step(&self, merger: &Merger, merge: Merge, evacuation: &Arc<Evacuation>) -> Step {
        let outcome = loop {
            if self.room.is_closing() {
                return Err(Obstacle::Paused);
            }
            match merger.claim(|_| [merge], evacuation) {
                Err(Obstacle::Busy) => self.pause(POLL),
                claim => break claim?.run(),
            };
        };
        // The round after the collection meets its error again, and reports it.
        drop(self.bound_journals());
        Ok(outcome)
    }

    fn situation(&self) -> io::Result<Situation> {
        // The metadata keyspace does not count, because even an idle node writes there.
        let [records, hints, _, indexes] = self.keyspaces();
        let last_write =
            [records, hints, indexes].iter().filter_map(|keyspace| keyspace.tree.get_highest_seqno()).max();
        Ok(Situation { now: self.created_at.elapsed(), free_bytes: self.room.budget()?.free_bytes, last_write })
    }
}

/// Lowers the priority of this thread. Only Linux has one for each thread.
fn yield_to_requests() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::nice(NICENESS) {
        tracing::debug!(%error, "garbage collection keeps the priority of requests");
    }
}

fn contents(keyspace: &Keyspace) -> Contents {
    let version = keyspace.tree.current_version();
    let last = version.level_count() - 1;
    let (mut newer_entries, mut last_entries) = (keyspace.tree.active_memtable().len() as u64, 0);
    let (mut deletion_bytes, mut valueless_entries) = (0, newer_entries);
    for (level, tables) in version.iter_levels().enumerate() {
        for table in tables.iter().flat_map(|run| run.iter()).map(|table| &table.metadata) {
            if level < last {
                newer_entries += table.item_count;
                valueless_entries += table.tombstone_count;
            } else {
                last_entries += table.item_count;
            }
            deletion_bytes += table.file_size / table.item_count.max(1) * table.tombstone_count;
        }
    }
    Contents {
        bytes: keyspace.disk_space(),
        stale_bytes: keyspace.tree.stale_blob_bytes(),
        deletion_bytes,
        newer_entries,
        valueless_entries,
        last_entries,
        last_write: keyspace.tree.get_highest_seqno(),
    }
}

/// Whether a compaction could find garbage. The last level alone holds each key only once.
fn has_garbage(keyspace: &Keyspace) -> bool {
    unmerged_bytes(keyspace) > 0 || keyspace.tree.stale_blob_bytes() > 0
}
