//! Merges a keyspace level by level while writes go on.
//!
//! fjall compacts new tables from level 0 into the first non-empty level. While that level is being
//! merged it compacts none, and commits wait once there are too many. They would time out, because
//! with ten million items a merge into the last level takes a minute. So this module moves them to
//! level 1 meanwhile, and fjall continues from there.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use fjall::{AbstractTree, Database, Keyspace};
use lsm_tree::SeqNo;
use lsm_tree::compaction::PullDown;

/// How often level 0 is checked during a merge.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// fjall merges level 0 by itself at this many runs, unless the next level is busy.
const WAITING_RUNS: usize = 6;

/// Merges each level into the next, down to the last. Unlike a major compaction, this blocks
/// neither flushes nor the compactions of other levels. Returns whether it finished. It stops at a
/// level that fjall is compacting itself.
///
/// Tables never skip a level, not even an empty one. fjall could put older entries there at the
/// same moment, and they would hide the newer ones below.
pub(crate) fn merge_down(database: &Database, keyspace: &Keyspace, is_stopping: &AtomicBool) -> fjall::Result<bool> {
    let tables_of =
        |level| keyspace.tree.current_version().level(level).map(|tables| tables.list_ids()).unwrap_or_default();
    let last = keyspace.tree.current_version().level_count() - 1;
    for level in 0..last {
        let tables = [tables_of(level), tables_of(level + 1)];
        // Merge into the last level even from an empty one, because that rewrites stale value
        // files.
        let is_last = level + 1 == last && keyspace.tree.stale_blob_bytes() > 0 && !tables[1].is_empty();
        if tables[0].is_empty() && !is_last {
            continue;
        }
        merge_beside_flushes(database, keyspace, level)?;
        let is_merged = tables_of(level).is_disjoint(&tables[0]) && tables_of(level + 1).is_disjoint(&tables[1]);
        if !is_merged || is_stopping.load(Ordering::Relaxed) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Merges a level into the next one, and keeps level 0 short meanwhile.
fn merge_beside_flushes(database: &Database, keyspace: &Keyspace, level: usize) -> fjall::Result<()> {
    let merge = || keyspace.tree.compact(Arc::new(PullDown(level as u8, level as u8 + 1)), oldest_read(database));
    if level < 2 {
        // Level 1 takes part in this merge, so it cannot take new tables. But it is small.
        return Ok(merge()?);
    }
    let (running, ended) = channel::<()>();
    std::thread::scope(|threads| {
        let opener = std::thread::Builder::new().name("upkeep-level-1".to_owned());
        let opener = opener.spawn_scoped(threads, move || {
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if is_held_up(keyspace, level)
                    && let Err(error) = keyspace.tree.compact(Arc::new(PullDown(0, 1)), oldest_read(database))
                {
                    return tracing::warn!(%error, "could not move new storage files out of level 0: they wait for the running compaction");
                }
            }
        });
        if let Err(error) = opener {
            tracing::warn!(%error, "the compaction thread could not be started");
        }
        let merged = merge();
        drop(running);
        Ok(merged?)
    })
}

/// Whether level 0 is piling up because the first non-empty level is being merged.
fn is_held_up(keyspace: &Keyspace, merged: usize) -> bool {
    let version = keyspace.tree.current_version();
    let has_way = (1..merged).any(|level| version.level(level).is_some_and(|tables| !tables.is_empty()));
    !has_way && keyspace.tree.l0_run_count() >= WAITING_RUNS
}

/// Returns the sequence number below which no reader needs old versions.
fn oldest_read(database: &Database) -> SeqNo {
    database.supervisor.snapshot_tracker.get_seqno_safe_to_gc()
}

#[cfg(test)]
mod tests {
    use std::sync::{Condvar, Mutex, MutexGuard};
    use std::time::Instant;

    use fjall::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};

    use super::*;
    use crate::fjall::options::keyspace_options;
    use crate::{EngineOptions, Space};

    /// Holds up merges into the last level.
    #[derive(Default)]
    struct Gate {
        state: Mutex<GateState>,
        changed: Condvar,
    }

    #[derive(Default)]
    struct GateState {
        is_shut: bool,
        waiting: usize,
    }

    impl Gate {
        fn state(&self) -> MutexGuard<'_, GateState> {
            self.state.lock().unwrap()
        }

        fn change(&self, change: impl Fn(&mut GateState)) {
            change(&mut self.state());
            self.changed.notify_all();
        }
    }

    /// Keeps a gate shut until it is dropped, so that the merge ends even if the test fails.
    struct Shut<'a>(&'a Gate);

    impl<'a> Shut<'a> {
        fn new(gate: &'a Gate) -> Self {
            gate.change(|state| state.is_shut = true);
            Self(gate)
        }
    }

    impl Drop for Shut<'_> {
        fn drop(&mut self) {
            self.0.change(|state| state.is_shut = false);
        }
    }

    struct Guarded(Arc<Gate>);

    impl Factory for Guarded {
        fn name(&self) -> &str {
            "gate"
        }

        fn make_filter(&self, context: &Context) -> Box<dyn CompactionFilter> {
            Box::new(Guard { gate: Arc::clone(&self.0), is_last_level: context.is_last_level })
        }
    }

    struct Guard {
        gate: Arc<Gate>,
        is_last_level: bool,
    }

    impl CompactionFilter for Guard {
        fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
            if self.is_last_level && self.gate.state().is_shut {
                self.gate.change(|state| state.waiting += 1);
                drop(self.gate.changed.wait_while(self.gate.state(), |state| state.is_shut).unwrap());
            }
            Ok(Verdict::Keep)
        }
    }

    fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
        let since = Instant::now();
        while !holds() {
            assert!(since.elapsed() < Duration::from_secs(60), "{what}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn new_tables_do_not_pile_up_while_the_last_level_is_merged() {
        let folder = tempfile::tempdir().unwrap();
        let gate = Arc::new(Gate::default());
        let guarded = Arc::clone(&gate);
        let factories = Arc::new(move |_: &str| Some(Arc::new(Guarded(Arc::clone(&guarded))) as Arc<dyn Factory>));
        let database = EngineOptions::default().database(folder.path());
        let database = database.with_compaction_filter_factories(factories).open().unwrap();
        let keyspace = database.keyspace("records", || keyspace_options(Space::Records)).unwrap();
        let is_stopping = AtomicBool::new(false);
        // Each round writes all keys, so that no table can simply be moved.
        let write = |round: u32| {
            (0..100_u32).for_each(|key| keyspace.insert(key.to_be_bytes(), round.to_be_bytes()).unwrap());
            keyspace.rotate_memtable_and_wait().unwrap();
        };
        write(0);
        assert!(merge_down(&database, &keyspace, &is_stopping).unwrap());
        write(1);
        std::thread::scope(|threads| {
            let shut = Shut::new(&gate);
            let merge = threads.spawn(|| merge_down(&database, &keyspace, &is_stopping));
            eventually("the last level is not merged", || gate.state().waiting > 0);
            (2..=3 * WAITING_RUNS as u32).for_each(write);
            eventually("the new tables wait", || keyspace.tree.l0_run_count() < WAITING_RUNS);
            drop(shut);
            merge.join().unwrap().unwrap();
        });
        for key in 0..100_u32 {
            let value = keyspace.get(key.to_be_bytes()).unwrap().unwrap();
            assert_eq!(&*value, (3 * WAITING_RUNS as u32).to_be_bytes());
        }
    }
}
