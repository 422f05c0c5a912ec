//! The threads that merge the levels of all keyspaces for as long as any is over its share.
//!
//! fjall itself merges only after a flush, and only the fullest level. If that one is busy, level 0
//! grows until commits wait, and then nothing is flushed any more. Here one thread serves levels 0
//! and 1 alone, so no commit waits for a deeper merge.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use fjall::{AbstractTree as _, Database};

use super::levels::{Levels, Merge};
use super::merges::{Claim, Merger};
use super::old_versions::drop_old_versions;
use super::reclaim::fits;
use crate::SpaceProbe;

/// Two, so that a long merge of the last level holds up no other.
const DEEP_THREADS: usize = 2;

/// While writes come in, their flushes leave a tree no more old versions than this.
const OLD_VERSIONS_MAX: usize = 3;

/// How often level 0 is checked while a flush is under way, because fjall announces none.
const FLUSH_POLL: Duration = Duration::from_millis(10);

/// How often the levels are checked otherwise.
const IDLE_POLL: Duration = Duration::from_secs(1);

/// Dropping it waits for the running merges.
pub(crate) struct Compactor {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    database: Database,
    mergers: Arc<[Merger; 4]>,
    probe: Arc<SpaceProbe>,
    /// Counts the events after which a merge may be due.
    events: Mutex<u64>,
    changed: Condvar,
    is_stopping: AtomicBool,
    has_failed: AtomicBool,
}

/// Chooses a merge in a keyspace.
type Choice = fn(&Shared, &Merger, &Levels) -> Option<Merge>;

impl Compactor {
    pub(crate) fn start(database: Database, mergers: Arc<[Merger; 4]>, probe: Arc<SpaceProbe>) -> io::Result<Self> {
        Self::with_deep_threads(DEEP_THREADS, database, mergers, probe)
    }

    pub(super) fn with_deep_threads(
        deep_threads: usize,
        database: Database,
        mergers: Arc<[Merger; 4]>,
        probe: Arc<SpaceProbe>,
    ) -> io::Result<Self> {
        let (events, changed, is_stopping, has_failed) = Default::default();
        let shared = Arc::new(Shared { database, mergers, probe, events, changed, is_stopping, has_failed });
        let mut compactor = Self { shared, threads: Vec::new() };
        compactor.spawn("merge-new", &[Shared::relief_of_level_one, Shared::merge_of_level_zero])?;
        for _ in 0..deep_threads {
            compactor.spawn("merge-deep", &[Shared::deep_merge])?;
        }
        Ok(compactor)
    }

    fn spawn(&mut self, name: &str, choices: &'static [Choice]) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        self.threads.push(std::thread::Builder::new().name(name.to_owned()).spawn(move || shared.work(choices))?);
        Ok(())
    }

    /// Call it when a write buffer has been sealed.
    pub(crate) fn wake(&self) {
        self.shared.announce();
    }

    /// Whether a merge has failed. The engine must then be reopened, which deletes its remains.
    pub(crate) fn has_failed(&self) -> bool {
        self.shared.has_failed.load(Ordering::Relaxed)
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        self.shared.announce();
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread that merges storage files panicked");
            }
        }
    }
}

impl Shared {
    fn work(&self, choices: &[Choice]) {
        loop {
            let seen = *self.events();
            if self.is_stopping.load(Ordering::Relaxed) {
                return;
            }
            let is_flushing = self.mergers.iter().any(|merger| merger.keyspace.tree.sealed_memtable_count() > 0);
            let mut has_merged = false;
            for merger in self.mergers.iter() {
                has_merged |= self.run_first_of(choices, merger).unwrap_or_else(|error| {
                    tracing::error!(%error, "storage files could not be merged");
                    self.has_failed.store(true, Ordering::Relaxed);
                    false
                });
            }
            if self.has_failed.load(Ordering::Relaxed) {
                return;
            }
            if has_merged {
                self.announce();
            } else {
                let pause = if is_flushing { FLUSH_POLL } else { IDLE_POLL };
                drop(self.changed.wait_timeout_while(self.events(), pause, |events| *events == seen));
            }
        }
    }

    /// Tries the choices in their order, until one has taken a table. Returns whether one has.
    fn run_first_of(&self, choices: &[Choice], merger: &Merger) -> fjall::Result<bool> {
        for choice in choices {
            let Some(claim) = merger.claim(|levels| choice(self, merger, levels)) else { continue };
            if self.run(merger, claim)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn run(&self, merger: &Merger, claim: Claim<'_>) -> fjall::Result<bool> {
        let is_large = merger.levels().written_by(claim.merge, merger.scale) >= merger.scale.table_bytes;
        let has_merged = claim.run(&self.database)?;
        if is_large && merger.keyspace.tree.version_free_list_len() > OLD_VERSIONS_MAX {
            let [_, _, meta, _] = &*self.mergers;
            drop_old_versions(&meta.keyspace)?;
        }
        Ok(has_merged)
    }

    /// On a device that is nearly full, level 0 goes to level 1, which needs the least space.
    fn merge_of_level_zero(&self, merger: &Merger, levels: &Levels) -> Option<Merge> {
        let merges = [levels.merge_of_level_zero()?, Merge::Whole(0)];
        merges.into_iter().find(|merge| self.has_room_for(merger, levels, *merge))
    }

    fn relief_of_level_one(&self, merger: &Merger, levels: &Levels) -> Option<Merge> {
        let merge = merger.unstuck(levels, levels.relief_of_level_one(merger.scale)?);
        self.has_room_for(merger, levels, merge).then_some(merge)
    }

    fn deep_merge(&self, merger: &Merger, levels: &Levels) -> Option<Merge> {
        let mut merges = levels.due_merges(merger.scale).into_iter().map(|merge| merger.unstuck(levels, merge));
        merges.find(|merge| self.has_room_for(merger, levels, *merge))
    }

    fn has_room_for(&self, merger: &Merger, levels: &Levels, merge: Merge) -> bool {
        let needed_bytes = levels.written_by(merge, merger.scale);
        (self.probe)().is_ok_and(|space| fits(needed_bytes, space.free_bytes, self.database.write_buffer_size()))
    }

    fn events(&self) -> MutexGuard<'_, u64> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn announce(&self) {
        *self.events() += 1;
        self.changed.notify_all();
    }
}
