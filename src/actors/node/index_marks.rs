//! What a node stores about its indexes: each shard's progress, and the doubted partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::indexes::entry::IndexOwner;
use slipring_dynamo::indexes::projection::EntryProjection;
use slipring_dynamo::meta_keys::{DOUBTED_ENTRIES, INDEX_BUILDS};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_item::vector::VectorLayout;
use slipring_item::{IndexId, IndexKeys, TableId, TableSchema};
use slipring_storage::{Batch, Hole, ReadError, ScanRange, Space, Storage};

use super::index_walk::Cursor;

/// The stored build state of an index on one shard. `ShardIndex` explains the fields.
#[derive(Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) keys: IndexKeys,
    pub(super) table: String,
    /// The shard count. A different count divides the records differently, which voids `next`.
    pub(super) shards: usize,
    pub(super) next: Option<Cursor>,
    #[serde(default)]
    pub(super) vectors: Option<VectorLayout>,
    #[serde(default)]
    pub(super) projection: Option<Arc<EntryProjection>>,
    #[serde(default)]
    pub(super) rewrite: Option<Cursor>,
}

impl Mark {
    /// Returns the mark of a shard that has not begun this index.
    pub(super) fn at_start(self) -> Self {
        Self { next: Some(Cursor::default()), rewrite: None, ..self }
    }

    /// The fields have their names, so that a version that lacks some can read the others.
    pub(super) fn to_bytes(&self) -> Bytes {
        rmp_serde::to_vec_named(self).expect("a mark is plain data").into()
    }
}

pub(super) fn owner_of(table: TableId, keys: &IndexKeys, vectors: Option<&VectorLayout>) -> IndexOwner {
    let IndexId(index) = vectors.map_or_else(|| keys.id(), VectorLayout::id);
    IndexOwner { table: table.0, index }
}

pub(super) fn mark_key(shard: usize, owner: IndexOwner) -> Bytes {
    [INDEX_BUILDS, shard.to_string().as_bytes(), b"/", &owner.to_bytes()].concat().into()
}

/// Returns the readable marks of all shards, each with its key and its index.
pub(super) fn stored_marks(storage: &dyn Storage) -> Result<Vec<(Bytes, IndexOwner, Mark)>, ReadError> {
    let decode = |(key, value): (Bytes, Bytes)| {
        let mark: Mark = rmp_serde::from_slice(&value).ok()?;
        let table = TableSchema::stored_id(&mark.table)?;
        Some((key, owner_of(table, &mark.keys, mark.vectors.as_ref()), mark))
    };
    let mut marks = Vec::new();
    let mut position = Some(Bytes::from_static(INDEX_BUILDS));
    while let Some(last) = position {
        let page = storage.scan(Space::Meta, ScanRange::prefix(INDEX_BUILDS).after(&last), usize::MAX)?;
        marks.extend(page.entries.into_iter().filter_map(decode));
        position = page.resume_after;
    }
    Ok(marks)
}

/// Returns the indexes that all shards have finished building, according to the marks on disk.
pub fn built_on(storage: &dyn Storage, shards: usize) -> Result<BTreeSet<IndexOwner>, ReadError> {
    let mut built: BTreeMap<IndexOwner, usize> = BTreeMap::new();
    for (_, owner, mark) in stored_marks(storage)? {
        *built.entry(owner).or_default() += usize::from(mark.next.is_none() && mark.shards == shards);
    }
    Ok(built.into_iter().filter(|(_, built)| *built == shards).map(|(owner, _)| owner).collect())
}

/// Returns the writes that replace the marks of other shard counts. A complete index stays so. Any
/// other one is cleared and built anew, because its progress is that of other shards.
pub(super) fn regroup_marks(storage: &dyn Storage, shards: usize) -> Result<Batch, ReadError> {
    let mut batch = Batch::default();
    let mut complete: BTreeMap<(IndexOwner, usize), Vec<Mark>> = BTreeMap::new();
    for (key, owner, mark) in stored_marks(storage)?.into_iter().filter(|(.., mark)| mark.shards != shards) {
        batch.delete(Space::Meta, key);
        if mark.next.is_none() {
            complete.entry((owner, mark.shards)).or_default().push(mark);
        }
    }
    for ((owner, _), mut marks) in complete.into_iter().filter(|((_, before), marks)| marks.len() == *before) {
        let is_rewritten = marks.iter().all(|mark| mark.rewrite.is_none() && mark.projection == marks[0].projection);
        let mark = Mark { shards, rewrite: (!is_rewritten).then(Cursor::default), ..marks.swap_remove(0) }.to_bytes();
        (0..shards).for_each(|shard| batch.put_into_reserve(Space::Meta, mark_key(shard, owner), mark.clone()));
    }
    Ok(batch)
}

/// Adds the deletion of the marks of those indexes that may be wrong after these holes. An older
/// record that shows again lacks its entries. A single lost record only leaves its entries behind.
pub(crate) fn forget_builds(
    storage: &dyn Storage,
    holes: &[Hole],
    doubtful: &BTreeSet<PartitionId>,
    batch: &mut Batch,
) -> Result<(), ReadError> {
    let mut doubted = BTreeSet::new();
    for (key, owner, mark) in stored_marks(storage)? {
        let mut is_affected = holes.iter().any(|hole| hole.space == Space::Indexes && hole.touches(&owner.to_bytes()));
        for hole in holes.iter().filter(|hole| hole.space == Space::Records) {
            let records = |partition: &PartitionId| RecordKey::new(*partition, &mark.table, &[]);
            let mut touched = doubtful.iter().copied().filter(|partition| hole.touches(records(partition).as_bytes()));
            if hole.is_one_key() {
                doubted.extend(touched);
            } else {
                is_affected |= touched.next().is_some();
            }
        }
        if is_affected {
            batch.delete(Space::Meta, key);
        }
    }
    doubted.into_iter().for_each(|partition| doubt_entries(partition, batch));
    Ok(())
}

/// Adds the mark that a partition may have entries which no record accounts for.
pub(super) fn doubt_entries(partition: PartitionId, batch: &mut Batch) {
    batch.put_into_reserve(Space::Meta, [DOUBTED_ENTRIES, &partition.0.to_be_bytes()].concat(), Bytes::new());
}

/// Returns the partitions that have such a mark.
pub fn doubted_partitions(storage: &dyn Storage) -> Result<BTreeSet<PartitionId>, ReadError> {
    let page = storage.scan(Space::Meta, ScanRange::prefix(DOUBTED_ENTRIES), usize::MAX)?;
    let keys = page.entries.into_iter().map(|(key, _)| key).chain(page.corrupt);
    Ok(keys.filter_map(|key| Some(PartitionId(u32::from_be_bytes(*key.last_chunk()?)))).collect())
}
