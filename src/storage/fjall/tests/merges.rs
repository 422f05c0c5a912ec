//! Tests that merges keep up with writes, and that large levels are merged in small steps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fjall::{AbstractTree as _, AnyTree, Database, Keyspace};
use lsm_tree::compaction::{MoveDown, PullDown};

use super::upkeep::eventually;
use super::{flush, random_value};
use crate::fjall::compactor::Compactor;
use crate::fjall::levels::{LAST, Merge, Scale};
use crate::fjall::merge_down::{Step, merge_down};
use crate::fjall::merges::Merger;
use crate::fjall::options::keyspace_options;
use crate::{Batch, CommitError, EngineOptions, FjallStorage, Persist, Space, SpaceProbe, SpaceReading, Storage};

fn open_with_small_buffers(folder: &Path, stall_limit: Duration) -> FjallStorage {
    let options = EngineOptions { write_buffer_bytes: 64 << 10, stall_limit, ..EngineOptions::default() };
    FjallStorage::open(folder, options).unwrap()
}

/// Commits 40 KB of new keys from all over the keyspace in each round.
fn commit(engine: &FjallStorage, rounds: Range<u32>) -> Result<(), CommitError> {
    let mut batch = Batch::default();
    for key in rounds.start * 50..rounds.end * 50 {
        batch.put(Space::Records, key.reverse_bits().to_be_bytes().to_vec(), random_value(key.into(), 800));
    }
    engine.commit(&batch, Persist::Buffer)
}

#[test]
fn commits_slow_down_behind_a_merge_that_is_held_up_and_go_on_after_it() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open_with_small_buffers(folder.path(), Duration::from_millis(200));
    let gate = engine.rests.last_level_gate.write().unwrap();
    let stalled =
        (0..1_000).find(|round| commit(&engine, *round..round + 1).is_err()).expect("level 0 cannot be merged");
    drop(gate);
    eventually("the commits have stopped for good", || commit(&engine, stalled..stalled + 1).is_ok());
    assert!(engine.usage().commit_delay > Duration::ZERO);
}

/// The merge that is held up takes nothing from level 0, and no flush follows it. So fjall would
/// never merge again by itself.
#[test]
fn a_full_level_zero_is_merged_although_no_flush_comes() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open_with_small_buffers(folder.path(), Duration::from_millis(200));
    let records = engine.keyspace(Space::Records);
    let AnyTree::Blob(tree) = &records.tree else { panic!("records keep their values apart") };
    for (round, level) in [(0, LAST), (1, 1)] {
        commit(&engine, round..round + 1).unwrap();
        flush(&engine);
        tree.compact(Arc::new(MoveDown(0, level as u8)), 0).unwrap();
    }
    let stalled = std::thread::scope(|scope| {
        let _gate = engine.rests.last_level_gate.write().unwrap();
        scope.spawn(|| tree.compact(Arc::new(PullDown(1, LAST as u8)), 0).unwrap());
        eventually("the merge does not begin", || tree.index.is_compacting());
        let is_stalled = |round: &u32| commit(&engine, *round..round + 1).is_err() && tree.l0_run_count() >= 20;
        let stalled = (2..1_000).find(is_stalled).expect("level 0 cannot be merged");
        eventually("the flushes do not end", || tree.sealed_memtable_count() == 0);
        // Each flush has queued merges of fjall's own, which must find the levels busy.
        std::thread::sleep(Duration::from_millis(100));
        stalled
    });
    eventually("the commits have stopped for good", || commit(&engine, stalled..stalled + 1).is_ok());
}

#[test]
fn no_commit_waits_for_a_merge_into_a_large_last_level() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open_with_small_buffers(folder.path(), Duration::from_secs(20));
    commit(&engine, 0..600).unwrap();
    flush(&engine);
    engine.keyspace(Space::Records).major_compact().unwrap();

    let gate = engine.rests.last_level_gate.write().unwrap();
    let last_level = || engine.keyspace(Space::Records).tree.current_version().level(LAST).unwrap().list_ids();
    let before = last_level();
    (600..900).for_each(|round| commit(&engine, round..round + 1).unwrap());
    assert_eq!(last_level(), before);
    drop(gate);
    eventually("the last level is not merged", || last_level() != before);
    for key in 0..900 * 50_u32 {
        let value = engine.get(Space::Records, &key.reverse_bits().to_be_bytes()).unwrap();
        assert_eq!(value.unwrap(), random_value(key.into(), 800));
    }
}

const SCALE: Scale = Scale { table_bytes: 64 << 10 };
const KEYS: u32 = 10_000;

/// Flushes a table of these keys, with 800 bytes for each.
fn flush_keys(keyspace: &Keyspace, keys: impl Iterator<Item = u32>) {
    for key in keys {
        keyspace.insert(key.to_be_bytes(), random_value(key.into(), 800)).unwrap();
    }
    keyspace.rotate_memtable_and_wait().unwrap();
}

/// Under a heavy load the other threads never find level 1 free, which is as if there were none.
#[test]
fn level_one_is_passed_on_even_if_only_level_zero_gets_its_turn() {
    let folder = tempfile::tempdir().unwrap();
    let database = EngineOptions::default().database(folder.path()).open().unwrap();
    let keyspace = |space: Space| database.keyspace(space.name(), || keyspace_options(space)).unwrap();
    let records = keyspace(Space::Records);
    flush_keys(&records, 0..KEYS);
    flush_keys(&records, 0..KEYS);
    records.tree.compact(Arc::new(PullDown(0, 1)), 0).unwrap();
    for _ in 0..4 {
        flush_keys(&records, 0..100);
    }
    let mergers = Arc::new(Space::ALL.map(|space| Merger::new(keyspace(space), SCALE)));
    let probe: SpaceProbe = Box::new(|| Ok(SpaceReading { free_bytes: 1 << 40, device_bytes: 1 << 40 }));
    let _compactor = Compactor::with_deep_threads(0, database.clone(), Arc::clone(&mergers), Arc::new(probe)).unwrap();
    eventually("level 0 is not merged", || records.tree.l0_run_count() == 0);
    assert_eq!(records.tree.level_table_count(1), Some(0));
}

/// A keyspace without threads of ours, and the values that it should have.
struct Filled {
    merger: Merger,
    database: Database,
    expected: BTreeMap<u32, Vec<u8>>,
    _folder: tempfile::TempDir,
}

impl Filled {
    /// The last level has many small tables. Level 5 overwrites a quarter of its keys, and deletes
    /// another.
    fn with_garbage(value_bytes: fn(u32) -> usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let database = EngineOptions::default().database(folder.path()).open().unwrap();
        let keyspace = database.keyspace("records", || keyspace_options(Space::Records)).unwrap();
        let mut expected = BTreeMap::new();
        for key in 0..KEYS {
            expected.insert(key, random_value(key.into(), value_bytes(key)));
            keyspace.insert(key.to_be_bytes(), &expected[&key][..]).unwrap();
            if key % 1_000 == 999 {
                keyspace.rotate_memtable_and_wait().unwrap();
            }
        }
        keyspace.tree.major_compact(SCALE.table_bytes, 0).unwrap();
        for first in (0..KEYS).step_by(800) {
            for key in (first..KEYS.min(first + 800)).filter(|key| key % 4 < 2) {
                if key % 4 == 0 {
                    expected.remove(&key);
                    keyspace.remove(key.to_be_bytes()).unwrap();
                } else {
                    expected.insert(key, random_value((key + KEYS).into(), value_bytes(key)));
                    keyspace.insert(key.to_be_bytes(), &expected[&key][..]).unwrap();
                }
            }
            keyspace.rotate_memtable_and_wait().unwrap();
        }
        keyspace.tree.compact(Arc::new(MoveDown(0, 5)), 0).unwrap();
        Self { merger: Merger::new(keyspace, SCALE), database, expected, _folder: folder }
    }

    /// Returns the merges of a collection, each with the number of tables that it has replaced.
    fn collect(&self) -> Vec<(Merge, usize)> {
        let tables =
            || Vec::from_iter(self.merger.keyspace.tree.current_version().iter_tables().map(|table| table.id()));
        let mut merges = Vec::new();
        let run = |merge| {
            let before = tables();
            let has_taken = self.merger.claim(|_| Some(merge)).unwrap().run(&self.database)?;
            let after = tables();
            merges.push((merge, before.iter().filter(|id| !after.contains(id)).count()));
            Ok(if has_taken { Step::Merged } else { Step::Fruitless })
        };
        assert!(merge_down(&self.merger, run).unwrap());
        for key in 0..KEYS {
            let found = self.merger.keyspace.get(key.to_be_bytes()).unwrap();
            assert_eq!(found.as_deref(), self.expected.get(&key).map(Vec::as_slice), "{key}");
        }
        merges
    }

    /// Returns the size of the files, in parts of the live values.
    fn amplification(&self) -> f64 {
        self.merger.keyspace.disk_space() as f64 / self.expected.values().map(Vec::len).sum::<usize>() as f64
    }
}

#[test]
fn values_that_are_stored_with_their_keys_are_collected_in_small_steps() {
    let filled = Filled::with_garbage(|_| 800);
    assert!(filled.amplification() > 1.6);
    let merges = filled.collect();
    assert!(merges.iter().all(|(merge, tables)| *merge == Merge::Part(5) && *tables < 20), "{merges:?}");
    assert!(filled.amplification() < 1.1, "{}", filled.amplification());
}

/// A level that counts as stuck is merged whole, which may rewrite all data.
#[test]
fn a_step_that_moves_a_new_table_instead_does_not_make_its_level_stuck() {
    let Filled { merger, database, _folder, .. } = Filled::with_garbage(|_| 800);
    let keyspace = &merger.keyspace;
    flush_keys(keyspace, 0..10);
    keyspace.tree.compact(Arc::new(PullDown(0, 4)), 0).unwrap();
    // This flush passes fjall by, which would move the table itself.
    keyspace.insert(KEYS.to_be_bytes(), "new").unwrap();
    keyspace.tree.flush_active_memtable(0).unwrap();
    merger.claim(|_| Some(Merge::Part(5))).unwrap().run(&database).unwrap();
    assert_eq!(keyspace.tree.l0_run_count(), 0);
    assert!(!merger.is_stuck(&merger.levels(), 5));
}

#[test]
fn values_that_are_kept_apart_are_collected_beside_the_others() {
    let filled = Filled::with_garbage(|key| if key / 4 % 8 == 0 { 8_000 } else { 800 });
    assert!(filled.amplification() > 1.6);
    for _ in 0..4 {
        filled.collect();
    }
    assert!(filled.amplification() < 1.15, "{}", filled.amplification());
}
