//! Collects garbage and keeps journals within their limit, on threads of its own.
//!
//! ```text
//! in rounds ─▶ journals too large: flush the keyspaces that pin them
//!           ├▶ writes have stopped: drop old versions
//!           └▶ CollectionSchedule ─▶ merge_down, dropping old versions after each step
//! after a refused commit or on request, once all is flushed
//!           ─▶ ReclaimSchedule ─▶ thread: drop old versions ─ compact everything ─ drop them again
//! ```
//!
//! Reads continue meanwhile, and so do writes while there is space for them beside the compaction.
//! A reclaim collects overwritten or deleted values in tables that were never merged. It also
//! collects unused value files, which fjall drops one compaction later than it could, and the files
//! of superseded versions (see `old_versions`).

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Database, Keyspace};
use slipring_util::calendar::millis;

use super::garbage::{CollectionSchedule, Contents, Rounds};
use super::journal_tail::journal_bytes;
use super::levels::{LAST, Merge};
use super::merge_down::{Step, merge_down};
use super::merges::Merger;
use super::old_versions::{UNUSED_KEY, drop_old_versions};
use super::options::MAX_SEALED_BUFFERS;
use super::reclaim::{ReclaimSchedule, Situation, ValueFile, has_room, room_needed};
use super::rests::Rests;
use crate::space_gate::{SpaceProbe, SpaceReading};

/// Journals are released once less than `1 / MARGIN` of their limit is left, because writes
/// continue until the next round and during the flush.
const MARGIN: u64 = 8;

/// Maintenance pauses this long after an error, because a full device would repeat it constantly.
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(30);

/// fjall begins a new journal with the first flush after the present one holds 64 million bytes.
/// Its last block counts whole here.
const FULL_JOURNAL_BYTES: u64 = 64_000_000 + 64 * 1024;

/// The disk space for the small flushes that release journals.
const FLUSH_BYTES: u64 = 2 * 1024 * 1024;

/// How many times a reclaim flushes to release journals.
const FLUSH_TRIES: usize = 8;

/// The timeout for one of these flushes, because a failed flush never ends.
const FLUSH_WAIT: Duration = Duration::from_secs(10);

/// The interval at which the flush is polled.
const FLUSH_POLL: Duration = Duration::from_millis(5);

/// How much lower the priority of a collection beside writes is. On a saturated machine, it gets a
/// third as much CPU time as a thread that serves requests.
#[cfg(target_os = "linux")]
pub(super) const NICENESS: i32 = 5;

/// How a reclaim compacts a keyspace.
#[derive(Clone, Copy)]
pub(crate) enum Compaction {
    /// In one step, if the keyspace is small. It blocks all other merges, and so in the end writes.
    Major,
    /// Beside writes.
    LevelByLevel,
}

/// Starts reclaims, and looks after journals and garbage. Dropping it waits for a running
/// compaction.
pub(crate) struct Reclaimer {
    collector: Arc<Collector>,
    thread: Mutex<Option<JoinHandle<()>>>,
    rounds: Option<JoinHandle<()>>,
}

/// The state that the maintenance thread and the reclaim thread share.
struct Collector {
    database: Database,
    mergers: Arc<[Merger; 4]>,
    records: Keyspace,
    hints: Keyspace,
    meta: Keyspace,
    indexes: Keyspace,
    probe: Arc<SpaceProbe>,
    rests: Arc<Rests>,
    created_at: Instant,
    schedule: Mutex<ReclaimSchedule>,
    /// Room that the running compaction may take, with what it has already taken.
    claimed_bytes: AtomicU64,
    /// The engine's folder.
    path: PathBuf,
    /// Journals may take this many bytes.
    journal_limit: u64,
    is_stopping: AtomicBool,
    /// Ends the pause between two rounds.
    stopped: (Mutex<()>, Condvar),
}

impl Reclaimer {
    pub(crate) fn new(
        database: Database,
        mergers: Arc<[Merger; 4]>,
        probe: Arc<SpaceProbe>,
        rests: Arc<Rests>,
        path: &Path,
        journal_limit: u64,
    ) -> io::Result<Self> {
        let [records, hints, meta, indexes] = mergers.each_ref().map(|merger| merger.keyspace.clone());
        let collector = Arc::new(Collector {
            database,
            mergers,
            records,
            hints,
            meta,
            indexes,
            probe,
            rests,
            created_at: Instant::now(),
            schedule: Mutex::default(),
            claimed_bytes: AtomicU64::new(0),
            path: path.to_path_buf(),
            journal_limit,
            is_stopping: AtomicBool::new(false),
            stopped: (Mutex::default(), Condvar::new()),
        });
        let maintainer = Arc::clone(&collector);
        let rounds =
            std::thread::Builder::new().name("upkeep".to_owned()).spawn(move || maintainer.run_maintenance())?;
        Ok(Self { collector, thread: Mutex::default(), rounds: Some(rounds) })
    }

    /// Starts a reclaim, unless one is running or it would be useless. Returns whether it started.
    pub(crate) fn start(&self, compaction: Compaction) -> bool {
        let Ok(situation) = self.collector.situation() else {
            return false;
        };
        if !self.collector.schedule().start(self.collector.created_at.elapsed(), situation) {
            return false;
        }
        let collector = Arc::clone(&self.collector);
        let started =
            std::thread::Builder::new().name("reclaim".to_owned()).spawn(move || collector.run(situation, compaction));
        match started {
            Ok(thread) => {
                self.keep(Some(thread));
                true
            }
            Err(error) => {
                tracing::error!(%error, "the garbage collection thread could not be started");
                self.collector.schedule().end(self.collector.created_at.elapsed(), situation);
                false
            }
        }
    }

    /// The free bytes that are reserved for the running compaction.
    pub(crate) fn claimed_bytes(&self) -> u64 {
        self.collector.claimed_bytes.load(Ordering::Relaxed)
    }

    /// Stores the new thread and joins the previous one, which may still use the engine after it
    /// has reported its end.
    fn keep(&self, thread: Option<JoinHandle<()>>) {
        let before = std::mem::replace(&mut *self.thread.lock().unwrap_or_else(PoisonError::into_inner), thread);
        if before.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the reclaim thread panicked");
        }
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        self.collector.stop();
        if self.rounds.take().is_some_and(|rounds| rounds.join().is_err()) {
            tracing::error!("the storage maintenance thread panicked");
        }
        self.keep(None);
    }
}

impl Collector {
    fn stop(&self) {
        let _guard = self.stopped.0.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_stopping.store(true, Ordering::Relaxed);
        self.stopped.1.notify_all();
        self.rests.hurry();
    }

    /// Merges a keyspace beside writes, and rests meanwhile. Returns whether it has finished.
    fn merge_gently(&self, merger: &Merger) -> fjall::Result<bool> {
        self.rests.during(|| merge_down(merger, |merge| self.take_step(merger, merge)))
    }

    /// Runs one merge of a collection once its levels are free, and deletes the files that it
    /// supersedes.
    fn take_step(&self, merger: &Merger, merge: Merge) -> fjall::Result<Step> {
        let claim = loop {
            if self.is_stopping.load(Ordering::Relaxed) {
                return Ok(Step::Refused);
            }
            match merger.claim(|_| Some(merge)) {
                Some(claim) => break claim,
                None => self.pause(FLUSH_POLL),
            };
        };
        let table_bytes = merger.levels().written_by(merge, merger.scale);
        let rewrites_values = merge == Merge::Whole(LAST - 1);
        let needed_bytes = if rewrites_values { compaction_bytes(&merger.keyspace, table_bytes)? } else { table_bytes };
        if !has_room(needed_bytes, self.situation()?) {
            return Ok(Step::Refused);
        }
        self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
        let has_taken = claim.run(&self.database);
        self.claimed_bytes.store(0, Ordering::Relaxed);
        let step = if has_taken? { Step::Merged } else { Step::Fruitless };
        if merge.target() == LAST || table_bytes > merger.scale.table_bytes {
            drop_old_versions(&self.meta)?;
        }
        Ok(step)
    }

    /// Runs maintenance rounds until the engine is closed or poisoned. A poisoned engine is
    /// reopened, with a new thread.
    fn run_maintenance(&self) {
        yield_to_requests();
        let mut schedules = [const { CollectionSchedule::new() }; 4];
        let mut rounds = Rounds::default();
        let mut pause = rounds.pause(None, false);
        let mut last_write = None;
        while self.pause(pause) {
            let journals = self.bound_journals();
            let tidied = journals.and_then(|()| self.drop_old_versions_at_rest(&mut last_write));
            match tidied.and_then(|()| self.collect_while_there_is_room(&mut schedules)) {
                Ok(is_held_up) => pause = rounds.pause(self.records.tree.get_highest_seqno(), is_held_up),
                Err(fjall::Error::Poisoned) => return,
                Err(error) => {
                    tracing::warn!(%error, "journal maintenance or garbage collection failed");
                    self.pause(PAUSE_AFTER_ERROR);
                }
            }
        }
    }

    /// Sleeps for `pause`. Returns false if the engine is closing.
    fn pause(&self, pause: Duration) -> bool {
        let guard = self.stopped.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |_: &mut ()| !self.is_stopping.load(Ordering::Relaxed);
        drop(self.stopped.1.wait_timeout_while(guard, pause, is_running));
        !self.is_stopping.load(Ordering::Relaxed)
    }

    /// Releases journals before they exceed their limit. fjall deletes its oldest journal once each
    /// keyspace with unflushed writes in it has a *table* with a later write. A keyspace whose
    /// entries were all deleted and compacted away has no table, and pins every journal until its
    /// next write is flushed. So this makes such a write.
    fn bound_journals(&self) -> fjall::Result<()> {
        let sealed = self.database.journal_count() - 1;
        if sealed == 0 || journal_bytes(&self.path) <= self.journal_limit - self.journal_limit / MARGIN {
            return Ok(());
        }
        if has_room(FLUSH_BYTES, self.situation()?) { self.flush_all() } else { Ok(()) }
    }

    /// Releases journals on a full device, where they may take the space that a collection needs.
    /// fjall deletes only full journals, and without puts the current one never fills. So a journal
    /// that is more than half full is padded with zeros. These need their space twice, because they
    /// also pass through a table.
    fn release_journals(&self) -> fjall::Result<()> {
        let is_full = self.database.journal_count() > 1;
        let missing = if is_full { 0 } else { FULL_JOURNAL_BYTES.saturating_sub(journal_bytes(&self.path)) };
        let needed_bytes = FLUSH_BYTES + 2 * missing;
        // With more sealed buffers fjall would wait for flushes, for ever if they fail.
        let is_stalled = self.meta.tree.sealed_memtable_count() >= MAX_SEALED_BUFFERS;
        if missing > FULL_JOURNAL_BYTES / 2 || is_stalled || !has_room(needed_bytes, self.situation()?) {
            return Ok(());
        }
        self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
        let filled = if is_full { Ok(()) } else { self.meta.insert(UNUSED_KEY, vec![0; missing as usize]) };
        let flushed = filled.and_then(|()| self.flush_until_journals_are_gone());
        self.claimed_bytes.store(0, Ordering::Relaxed);
        flushed
    }

    /// fjall deletes a journal only if the tables of [`Self::flush_all`] are all there at once. A
    /// compaction may drop one before the others are written, because it holds nothing but a
    /// delete. So the reclaim waits for them, and flushes again if fjall itself has compacted.
    fn flush_until_journals_are_gone(&self) -> fjall::Result<()> {
        for _ in 0..FLUSH_TRIES {
            self.flush_all()?;
            let deadline = Instant::now() + FLUSH_WAIT;
            while self.keyspaces().iter().any(|keyspace| keyspace.tree.sealed_memtable_count() > 0) {
                if Instant::now() >= deadline || !self.pause(FLUSH_POLL) {
                    return Ok(());
                }
            }
            if self.database.journal_count() == 1 {
                break;
            }
        }
        Ok(())
    }

    const fn keyspaces(&self) -> [&Keyspace; 4] {
        [&self.records, &self.hints, &self.meta, &self.indexes]
    }

    /// Makes each keyspace write a table that is newer than all journals.
    fn flush_all(&self) -> fjall::Result<()> {
        for keyspace in self.keyspaces() {
            // With more sealed buffers fjall would wait for flushes, for ever if they fail.
            if keyspace.tree.sealed_memtable_count() < MAX_SEALED_BUFFERS {
                keyspace.remove(UNUSED_KEY)?;
                keyspace.rotate_memtable()?;
            }
        }
        Ok(())
    }

    /// Collects garbage where it is due. Returns whether some has to stay for now, because there is
    /// too little space.
    fn collect_while_there_is_room(&self, schedules: &mut [CollectionSchedule; 4]) -> fjall::Result<bool> {
        let mut is_held_up = false;
        for (merger, schedule) in self.mergers.iter().zip(schedules) {
            let keyspace = &merger.keyspace;
            let found = contents(keyspace);
            if !schedule.is_due(self.created_at.elapsed(), found) {
                continue;
            }
            if keyspace.tree.active_memtable().len() as u64 > found.newer_entries / 2 {
                // The entries that hide the garbage are still in memory. Flush them for the next
                // round.
                keyspace.rotate_memtable()?;
                continue;
            }
            let situation = self.situation()?;
            if !self.schedule().start_beside_writes(situation) {
                is_held_up = true;
                continue;
            }
            let rests_before = self.rests.taken();
            let merged = self.merge_gently(merger);
            self.schedule().end(self.created_at.elapsed(), self.situation()?);
            if !merged? {
                is_held_up = true;
                continue;
            }
            let left = contents(keyspace);
            schedule.collected(found, left);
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

    fn run(&self, situation: Situation, compaction: Compaction) {
        tracing::info!(free_bytes = situation.free_bytes, "collecting garbage");
        if let Compaction::LevelByLevel = compaction {
            yield_to_requests();
        }
        let started_at = Instant::now();
        if let Err(error) = self.collect(compaction) {
            tracing::error!(%error, "garbage could not be collected");
        }
        // If the probe fails, count nothing as freed.
        let situation = self.situation().unwrap_or(situation);
        let freed_bytes = self.schedule().end(self.created_at.elapsed(), situation);
        let took_ms = millis(started_at.elapsed());
        tracing::info!(freed_bytes, free_bytes = situation.free_bytes, took_ms, "garbage collected");
    }

    fn collect(&self, compaction: Compaction) -> fjall::Result<()> {
        self.release_journals()?;
        drop_old_versions(&self.meta)?;
        let [records, hints, meta, indexes] = &*self.mergers;
        for merger in [hints, meta, indexes, records] {
            if has_garbage(&merger.keyspace) {
                self.compact(merger, compaction)?;
            }
            // The first compaction finds the unused values. The second drops or rewrites their
            // value files.
            if merger.keyspace.tree.stale_blob_bytes() > 0 {
                self.compact(merger, compaction)?;
            }
        }
        Ok(())
    }

    /// Drops the versions that compactions have left since the last flush, if no record was
    /// written since `last_write`. Their files count as no garbage, so no collection would come.
    fn drop_old_versions_at_rest(&self, last_write: &mut Option<u64>) -> fjall::Result<()> {
        let newest = self.records.tree.get_highest_seqno();
        let is_at_rest = std::mem::replace(last_write, newest) == newest;
        // The metadata keyspace does not count, because dropping versions gives it a new one.
        let keyspaces = [&self.records, &self.hints, &self.indexes];
        let has_old_versions = keyspaces.iter().any(|keyspace| keyspace.tree.version_free_list_len() > 0);
        if is_at_rest && has_old_versions && has_room(FLUSH_BYTES, self.situation()?) {
            drop_old_versions(&self.meta)?;
        }
        Ok(())
    }

    fn compact(&self, merger: &Merger, compaction: Compaction) -> fjall::Result<()> {
        let keyspace = &merger.keyspace;
        let table_bytes = merger.levels().bytes.iter().sum();
        let needed_bytes = compaction_bytes(keyspace, table_bytes)?;
        let is_small = table_bytes <= merger.scale.whole_max_bytes();
        if self.is_stopping.load(Ordering::Relaxed) {
            return Ok(());
        }
        if matches!(compaction, Compaction::Major) && is_small && has_room(needed_bytes, self.situation()?) {
            self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
            let compacted = keyspace.major_compact();
            self.claimed_bytes.store(0, Ordering::Relaxed);
            return compacted.and_then(|()| drop_old_versions(&self.meta));
        }
        if !self.merge_gently(merger)? && !self.is_stopping.load(Ordering::Relaxed) {
            let (keyspace, free_bytes) = (&**keyspace.name(), self.situation()?.free_bytes);
            tracing::warn!(keyspace, needed_bytes, free_bytes, "not enough disk space to collect garbage");
        }
        Ok(())
    }

    fn situation(&self) -> io::Result<Situation> {
        let SpaceReading { free_bytes, .. } = (self.probe)()?;
        // The metadata keyspace does not count, because `drop_old_versions` writes there.
        let last_write = self.records.tree.get_highest_seqno().max(self.hints.tree.get_highest_seqno());
        Ok(Situation {
            free_bytes,
            unflushed_bytes: self.database.write_buffer_size(),
            is_compacting: self.database.active_compactions() > 0 || self.mergers.iter().any(Merger::is_merging),
            last_write,
        })
    }

    fn schedule(&self) -> MutexGuard<'_, ReclaimSchedule> {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner)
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
    let mut deletion_bytes = 0;
    for (level, tables) in version.iter_levels().enumerate() {
        for table in tables.iter().flat_map(|run| run.iter()).map(|table| &table.metadata) {
            *(if level < last { &mut newer_entries } else { &mut last_entries }) += table.item_count;
            deletion_bytes += table.file_size / table.item_count.max(1) * table.tombstone_count;
        }
    }
    Contents {
        bytes: keyspace.disk_space(),
        stale_bytes: keyspace.tree.stale_blob_bytes(),
        deletion_bytes,
        newer_entries,
        last_entries,
        last_write: keyspace.tree.get_highest_seqno(),
    }
}

/// Whether a compaction could find garbage. The last level alone holds each key only once.
fn has_garbage(keyspace: &Keyspace) -> bool {
    let version = keyspace.tree.current_version();
    let above_last_level = version.level_count() - 1;
    version.iter_levels().take(above_last_level).any(|level| !level.is_empty()) || keyspace.tree.stale_blob_bytes() > 0
}

/// Returns the most extra space that a merge of the whole last level needs before it frees any.
fn compaction_bytes(keyspace: &Keyspace, table_bytes: u64) -> fjall::Result<u64> {
    let version = keyspace.tree.current_version();
    let mut live_bytes = BTreeMap::<_, u64>::new();
    for table in version.iter_tables() {
        for file in table.list_blob_file_references()?.unwrap_or_default() {
            *live_bytes.entry(file.blob_file_id).or_default() += file.on_disk_bytes;
        }
    }
    // Ids grow, so the oldest comes first.
    let mut files = Vec::new();
    for (id, live_bytes) in live_bytes {
        if let Some(file) = version.blob_files.get(id) {
            files.push(ValueFile { bytes: std::fs::metadata(file.path())?.len(), live_bytes });
        }
    }
    Ok(room_needed(table_bytes, &files))
}
