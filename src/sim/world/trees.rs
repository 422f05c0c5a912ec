//! Checks that the Merkle trees that a node will load at its next start match the records on its
//! disk.
//!
//! ```text
//!   metadata ── as a starting node reads it ──▶ trusted trees ─┐
//!   records  ── the sum of their digests ──────────────────────┴▶ equal, bucket by bucket
//! ```

use std::collections::{BTreeMap, BTreeSet};

use slipring_actors::node::node_trees::recover_from;
use slipring_dynamo::anti_entropy::merkle::{Digest, LEAVES, leaf_of};
use slipring_dynamo::anti_entropy::tree_log::TreeLog;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::replica::StoredRecord;
use slipring_storage::{MemoryStorage, ReadError, ScanRange, Space, Storage as _};

/// The bucket digests of each partition that has records.
type Sums = BTreeMap<PartitionId, [Digest; LEAVES]>;

/// Returns those of `partitions` whose tree is trusted but wrong. The caller must leave out
/// partitions with a damaged record, because they prove nothing.
pub(crate) fn mismatched_trees(
    disk: &MemoryStorage,
    partitions: impl Iterator<Item = PartitionId>,
) -> Result<BTreeSet<PartitionId>, ReadError> {
    // Reading as a single shard that owns everything gives the same trees as several shards would.
    let log = TreeLog::new(u64::MAX, 0, recover_from(disk, 0, 1)?);
    let sums = sums_of_records(disk)?;
    let is_wrong = |at: &PartitionId| log.leaves(*at) != *sums.get(at).unwrap_or(&[Digest::EMPTY; LEAVES]);
    Ok(partitions.filter(|at| log.trusts(*at)).filter(is_wrong).collect())
}

fn sums_of_records(disk: &MemoryStorage) -> Result<Sums, ReadError> {
    let mut sums = Sums::new();
    let mut page = disk.scan(Space::Records, ScanRange::all(), usize::MAX)?;
    let mut records = page.entries;
    while let Some(last) = page.resume_after {
        page = disk.scan(Space::Records, ScanRange::all().after(&last), usize::MAX)?;
        records.extend(page.entries);
    }
    for (key, value) in records {
        let (Ok(place), Some(record)) = (RecordKey::try_from(key.clone()), StoredRecord::from_bytes(&value)) else {
            continue;
        };
        let leaves = sums.entry(place.partition()).or_insert([Digest::EMPTY; LEAVES]);
        let leaf = &mut leaves[usize::from(leaf_of(&key))];
        *leaf = leaf.replaced(Digest::EMPTY, Digest::of_record(&key, &record.siblings));
    }
    Ok(sums)
}
