//! Tests that the filters and indexes of tables take next to no memory beside the cache.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;

use bytes::Bytes;
use fjall::config::{BlockSizePolicy, PartitioningPolicy};
use fjall::{AbstractTree as _, Database};

use super::{flush, open, random_value};
use crate::fjall::options::keyspace_options;
use crate::{Batch, FjallStorage, Persist, ScanRange, Space, Storage};

/// The keys are in the order of their numbers.
fn key(number: u32, bytes: usize) -> Bytes {
    [&number.to_be_bytes()[..], &random_value(number.into(), bytes - 4)].concat().into()
}

fn fill(engine: &FjallStorage, space: Space, items: u32, key_bytes: usize) {
    let mut batch = Batch::default();
    for number in 0..items {
        batch.put(space, key(number, key_bytes), random_value((items + number).into(), 900));
    }
    engine.commit(&batch, Persist::Buffer).unwrap();
    flush(engine);
}

/// Returns the memory that tables take for good, in parts of their size.
fn pinned_part(engine: &FjallStorage, space: Space) -> f64 {
    let tree = &engine.keyspace(space).tree;
    (tree.pinned_filter_size() + tree.pinned_block_index_size()) as f64 / tree.disk_space() as f64
}

fn create_as_version_0_6(folder: &Path) {
    let database = Database::builder(folder).open().unwrap();
    for space in Space::ALL {
        let options = keyspace_options(space)
            .data_block_size_policy(BlockSizePolicy::all(4_096))
            .filter_block_partitioning_policy(PartitioningPolicy::all(false))
            .index_block_partitioning_policy(PartitioningPolicy::all(false));
        database.keyspace(space.name(), || options).unwrap();
    }
}

#[test]
fn tables_keep_little_in_memory_also_in_the_keyspaces_of_an_earlier_release() {
    for is_released in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        if is_released {
            create_as_version_0_6(folder.path());
        }
        let engine = open(folder.path());
        for (space, key_bytes, part_max) in [(Space::Records, 30, 0.000_3), (Space::Hints, 1_000, 0.01)] {
            fill(&engine, space, 5_000, key_bytes);
            let flushed = pinned_part(&engine, space);
            engine.keyspace(space).major_compact().unwrap();
            let merged = pinned_part(&engine, space);
            assert!(flushed.max(merged) < part_max, "{space:?}: {flushed} and {merged}");
        }
    }
}

/// Long keys make the blocks of an index short, so most ranges end near the end of one. The
/// snapshot keeps several versions of each key in the table.
#[test]
fn reads_find_every_key_across_the_blocks_of_an_index() {
    const KEYS: u32 = 200;
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path());
    let _snapshot = engine.view();
    let mut expected = BTreeMap::new();
    for round in 0..3 {
        let mut batch = Batch::default();
        for number in (0..KEYS).step_by(2) {
            let value = Bytes::from(random_value((round * KEYS + number).into(), 900));
            batch.put(Space::Indexes, key(number, 1_000), value.clone());
            expected.insert(key(number, 1_000), value);
        }
        engine.commit(&batch, Persist::Buffer).unwrap();
    }
    flush(&engine);
    for number in 0..KEYS {
        let low = key(number, 1_000);
        assert_eq!(engine.get(Space::Indexes, &low).unwrap().as_ref(), expected.get(&low));
        for width in [0, 1, 7, 30] {
            let high = key(number + width, 1_000);
            let range = ScanRange::all().between(Bound::Included(&low), Bound::Included(&high));
            let within = expected.range(low.clone()..=high.clone());
            let mut entries: Vec<_> = within.map(|(key, value)| (key.clone(), value.clone())).collect();
            assert!(engine.scan(Space::Indexes, range, usize::MAX).unwrap().entries == entries, "{number}, {width}");
            entries.reverse();
            let descending = engine.scan(Space::Indexes, range.descending(), usize::MAX).unwrap();
            assert!(descending.entries == entries, "{number}, {width}");
        }
    }
}
