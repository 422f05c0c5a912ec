//! Collects garbage and keeps journals within their limit, on threads of its own.
//!
//! ```text
//! in rounds ─▶ journals too large: flush what holds them back
//!           └▶ CollectionSchedule ─▶ merge level by level ─ let go          while there is room
//! commit refused, or asked to; all flushed
//!           ─▶ ReclaimSchedule ─▶ thread: let go ─ compact all ─ let go
//! ```
//!
//! Reads go on meanwhile, and writes while there is room for them beside the compaction. What is
//! there to collect: values that were overwritten or deleted in tables that were never merged;
//! value files in which nothing is in use any more, which fjall drops one compaction later than it
//! could; and files of superseded versions, see `let_go`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Database, Keyspace};

use super::garbage::{CollectionSchedule, Contents, Rounds};
use super::journal_tail::journal_bytes;
use super::merge_down::merge_down;
use super::options::MAX_SEALED_BUFFERS;
use super::reclaim::{ReclaimSchedule, Situation, ValueFile, has_room, room_needed};
use crate::calendar::millis;
use crate::storage::space_gate::{SpaceProbe, SpaceReading};

/// A key that no one uses, for a delete that deletes nothing.
const NOTHING: &[u8] = b"reclaim";

/// Journals are let go once less than one part in this many is left of their limit: writes go on
/// until the next round, and until the flush is done.
const MARGIN: u64 = 8;

/// Journals and garbage are not looked at for so long after an error, which a full device brings
/// again and again.
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(30);

/// fjall begins a new journal with the first flush after the present one holds 64 million bytes.
/// Its last block counts whole here.
const FULL_JOURNAL_BYTES: u64 = 64_000_000 + 64 * 1024;

/// Room that the small write buffers take which are flushed to let journals go, in bytes.
const FLUSH_BYTES: u64 = 2 * 1024 * 1024;

/// How often a reclaim flushes to let journals go.
const FLUSH_TRIES: usize = 8;

/// How long it waits for one of these flushes. One that has failed never ends.
const FLUSH_WAIT: Duration = Duration::from_secs(10);

/// How often it looks whether the flush is done.
const FLUSH_POLL: Duration = Duration::from_millis(5);

/// Starts reclaims, and looks after journals and garbage. Dropping it waits for a running
/// compaction.
pub(crate) struct Reclaimer {
    collector: Arc<Collector>,
    thread: Mutex<Option<JoinHandle<()>>>,
    rounds: Option<JoinHandle<()>>,
}

/// What the thread works with.
struct Collector {
    database: Database,
    records: Keyspace,
    hints: Keyspace,
    meta: Keyspace,
    indexes: Keyspace,
    probe: Arc<SpaceProbe>,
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
        [records, hints, meta, indexes]: [Keyspace; 4],
        probe: Arc<SpaceProbe>,
        path: &Path,
        journal_limit: u64,
    ) -> io::Result<Self> {
        let collector = Arc::new(Collector {
            database,
            records,
            hints,
            meta,
            indexes,
            probe,
            created_at: Instant::now(),
            schedule: Mutex::default(),
            claimed_bytes: AtomicU64::new(0),
            path: path.to_path_buf(),
            journal_limit,
            is_stopping: AtomicBool::new(false),
            stopped: (Mutex::default(), Condvar::new()),
        });
        let goes_round = Arc::clone(&collector);
        let rounds = std::thread::Builder::new().name("upkeep".to_owned()).spawn(move || goes_round.go_round())?;
        Ok(Self { collector, thread: Mutex::default(), rounds: Some(rounds) })
    }

    /// Starts a reclaim, unless one is running or it would be of no use. Returns whether it has.
    pub(crate) fn start(&self) -> bool {
        let Ok(situation) = self.collector.situation() else {
            return false;
        };
        if !self.collector.schedule().start(self.collector.created_at.elapsed(), situation) {
            return false;
        }
        let collector = Arc::clone(&self.collector);
        let started = std::thread::Builder::new().name("reclaim".to_owned()).spawn(move || collector.run(situation));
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

    /// Free bytes that are not for others, because the running compaction may take them.
    pub(crate) fn claimed_bytes(&self) -> u64 {
        self.collector.claimed_bytes.load(Ordering::Relaxed)
    }

    /// Waits for the thread before, which has reported its end if there is a new one, but may not
    /// yet have let go of the engine.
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
    }

    /// Until the engine is closed, or one of fjall's threads has failed: then the engine is opened
    /// anew.
    fn go_round(&self) {
        let mut schedules = [const { CollectionSchedule::new() }; 4];
        let mut rounds = Rounds::default();
        let mut pause = rounds.pause(None, false);
        while self.pause(pause) {
            let journals = self.bound_journals();
            match journals.and_then(|()| self.collect_while_there_is_room(&mut schedules)) {
                Ok(is_held_up) => pause = rounds.pause(self.records.tree.get_highest_seqno(), is_held_up),
                Err(fjall::Error::Poisoned) => return,
                Err(error) => {
                    tracing::warn!(%error, "maintenance of journals and garbage has failed");
                    self.pause(PAUSE_AFTER_ERROR);
                }
            }
        }
    }

    /// Waits for the next round. Returns whether there is one.
    fn pause(&self, pause: Duration) -> bool {
        let guard = self.stopped.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |_: &mut ()| !self.is_stopping.load(Ordering::Relaxed);
        drop(self.stopped.1.wait_timeout_while(guard, pause, is_running));
        !self.is_stopping.load(Ordering::Relaxed)
    }

    /// Lets journals go before they exceed their limit. fjall deletes its oldest journal once each
    /// keyspace that had unflushed writes in it has a *table* with a later write. A keyspace whose
    /// entries have all been deleted and compacted away has none, and holds every journal back
    /// until its next write is flushed: so here is one.
    fn bound_journals(&self) -> fjall::Result<()> {
        let sealed = self.database.journal_count() - 1;
        if sealed == 0 || journal_bytes(&self.path) <= self.journal_limit - self.journal_limit / MARGIN {
            return Ok(());
        }
        if has_room(FLUSH_BYTES, self.situation()?) { self.flush_all() } else { Ok(()) }
    }

    /// On a full device a journal may take the room that a collection needs. fjall lets go only of
    /// full ones, and without puts the present one would never be full. So one that is more than
    /// half full is filled with zeros. They need room twice, because they pass through a table.
    fn let_journals_go(&self) -> fjall::Result<()> {
        let is_full = self.database.journal_count() > 1;
        let missing = if is_full { 0 } else { FULL_JOURNAL_BYTES.saturating_sub(journal_bytes(&self.path)) };
        let needed_bytes = FLUSH_BYTES + 2 * missing;
        // With more sealed buffers fjall would wait for flushes, for ever if they fail.
        let is_stalled = self.meta.tree.sealed_memtable_count() >= MAX_SEALED_BUFFERS;
        if missing > FULL_JOURNAL_BYTES / 2 || is_stalled || !has_room(needed_bytes, self.situation()?) {
            return Ok(());
        }
        self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
        let filled = if is_full { Ok(()) } else { self.meta.insert(NOTHING, vec![0; missing as usize]) };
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

    /// Has each keyspace write a table that is newer than all journals.
    fn flush_all(&self) -> fjall::Result<()> {
        for keyspace in self.keyspaces() {
            // With more sealed buffers fjall would wait for flushes, for ever if they fail.
            if keyspace.tree.sealed_memtable_count() < MAX_SEALED_BUFFERS {
                keyspace.remove(NOTHING)?;
                keyspace.rotate_memtable()?;
            }
        }
        Ok(())
    }

    /// Returns whether garbage has to stay for now: its collection would take more room than there
    /// is, or the engine is at work there itself.
    fn collect_while_there_is_room(&self, schedules: &mut [CollectionSchedule; 4]) -> fjall::Result<bool> {
        let mut is_held_up = false;
        for (keyspace, schedule) in self.keyspaces().into_iter().zip(schedules) {
            let found = contents(keyspace);
            if !schedule.is_due(self.created_at.elapsed(), found) || self.database.active_compactions() > 0 {
                continue;
            }
            if keyspace.tree.active_memtable().len() as u64 > found.newer_entries / 2 {
                // What hides the garbage is still in memory: the next round finds it in a table.
                keyspace.rotate_memtable()?;
                continue;
            }
            let situation = self.situation()?;
            let needed_bytes = compaction_bytes(keyspace)?;
            if !has_room(needed_bytes, situation) || !self.schedule().start_beside_writes(situation) {
                is_held_up = true;
                continue;
            }
            self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
            let merged = merge_down(&self.database, keyspace, &self.is_stopping);
            let merged = merged.and_then(|is_merged| if is_merged { self.let_go().map(|()| true) } else { Ok(false) });
            self.claimed_bytes.store(0, Ordering::Relaxed);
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
                "collected garbage"
            );
        }
        Ok(is_held_up)
    }

    fn run(&self, situation: Situation) {
        tracing::info!(free_bytes = situation.free_bytes, "collecting garbage");
        let started_at = Instant::now();
        if let Err(error) = self.collect() {
            tracing::error!(%error, "garbage could not be collected");
        }
        // A device that cannot be asked any more counts as one on which nothing was freed.
        let situation = self.situation().unwrap_or(situation);
        let freed_bytes = self.schedule().end(self.created_at.elapsed(), situation);
        let took_ms = millis(started_at.elapsed());
        tracing::info!(freed_bytes, free_bytes = situation.free_bytes, took_ms, "garbage collected");
    }

    fn collect(&self) -> fjall::Result<()> {
        self.let_journals_go()?;
        self.let_go()?;
        for keyspace in [&self.hints, &self.meta, &self.indexes, &self.records] {
            // The first compaction finds out what is not in use any more; files with separated
            // values that it finds are dropped and rewritten by the second.
            let times = if keyspace.is_kv_separated() { 2 } else { 1 };
            for _ in 0..times {
                if has_garbage(keyspace) {
                    let needed_bytes = compaction_bytes(keyspace)?;
                    self.claimed_bytes.store(needed_bytes, Ordering::Relaxed);
                    let compacted = self.compact(keyspace, needed_bytes);
                    self.claimed_bytes.store(0, Ordering::Relaxed);
                    compacted?;
                }
            }
        }
        Ok(())
    }

    /// Deletes the files of superseded versions. fjall keeps a version of a tree, with all its
    /// files, until a write that came later has been sealed, and no longer looks when writes stop:
    /// so this is such a write.
    fn let_go(&self) -> fjall::Result<()> {
        // With more sealed buffers fjall would wait for flushes, for ever if they fail.
        if self.meta.tree.sealed_memtable_count() < MAX_SEALED_BUFFERS {
            self.meta.remove(NOTHING)?;
            self.meta.rotate_memtable()?;
        }
        Ok(())
    }

    fn compact(&self, keyspace: &Keyspace, needed_bytes: u64) -> fjall::Result<()> {
        let situation = self.situation()?;
        if !has_room(needed_bytes, situation) {
            let (keyspace, free_bytes) = (&**keyspace.name(), situation.free_bytes);
            tracing::warn!(keyspace, needed_bytes, free_bytes, "too little room to collect garbage");
        } else if !self.is_stopping.load(Ordering::Relaxed) {
            keyspace.major_compact()?;
            self.let_go()?;
        }
        Ok(())
    }

    fn situation(&self) -> io::Result<Situation> {
        let SpaceReading { free_bytes, .. } = (self.probe)()?;
        // Not of the metadata: `let_go` writes there.
        let last_write = self.records.tree.get_highest_seqno().max(self.hints.tree.get_highest_seqno());
        Ok(Situation {
            free_bytes,
            unflushed_bytes: self.database.write_buffer_size(),
            is_compacting: self.database.active_compactions() > 0,
            last_write,
        })
    }

    fn schedule(&self) -> MutexGuard<'_, ReclaimSchedule> {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner)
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

/// Whether there is something that a compaction could find: the last level holds each key once.
fn has_garbage(keyspace: &Keyspace) -> bool {
    let version = keyspace.tree.current_version();
    let above_last_level = version.level_count() - 1;
    version.iter_levels().take(above_last_level).any(|level| !level.is_empty()) || keyspace.tree.stale_blob_bytes() > 0
}

/// The most that a compaction of the whole keyspace takes before it gives anything back.
fn compaction_bytes(keyspace: &Keyspace) -> fjall::Result<u64> {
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
    let table_bytes = version.iter_levels().map(|level| level.size()).sum();
    Ok(room_needed(table_bytes, &files))
}
