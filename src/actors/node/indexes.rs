//! The indexes of a `Node` shard. Entries are written in the same batch as their records.
//!
//! ```text
//!   a record changes     its old entries are deleted and its new ones written
//!   an index is added    the shard clears its old entries, and then indexes its records, slice by
//!                        slice; concurrent writes add their own entries
//!   a projection changes the shard rewrites the entries, slice by slice, while queries go on
//!   an index is dropped  its entries are deleted, slice by slice
//! ```
//!
//! The id of an index follows from its keys. So a new index may find the entries of a dropped one,
//! which have not followed the writes since the drop.
//!
//! A mark on disk records the progress of a build, and is written with the entries. So a build
//! resumes after a restart, and a restarted shard knows its indexes before it receives the
//! metadata.
//!
//! A query believes an entry that holds its item, so no write may leave an old entry behind. The
//! entries of a damaged record are unknown. Its partition is therefore *doubted* for good, and
//! queries read the records of all its entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::indexes::entry::IndexOwner;
use slipring_dynamo::indexes::projection::EntryProjection;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::stats::ShardStats;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::due_list::DueList;
use slipring_item::{TableId, TableSchema, VectorIndex};
use slipring_messages::index::{BuiltSlice, SweptEntries};
use slipring_messages::replica::StoredRecord;
use slipring_metadata::{ChangedTables, LiveTables};
use slipring_storage::{Batch, ReadError, ScanPage, Space, Storage};
use tokio::time::Instant;

use super::index_marks::{Mark, doubt_entries, doubted_partitions, mark_key, owner_of, stored_marks};
use super::index_walk::{Clearing, Cursor, OldEntries, OwnPartitions, Walked};
use super::node_parts::{Pending, StorageKey, Written};
use super::shard_index::ShardIndex;
use crate::indexes::index_register::{IndexRegister, Progress};
use crate::indexes::upcoming::{Announcement, UpcomingEntries};

/// Builds rest for this long after the disk has refused one of their batches.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// What a shard knows of its indexes.
pub(super) struct NodeIndexes {
    shard: usize,
    shards: usize,
    /// The number of partitions in the ring, or 0 until the metadata arrives.
    partitions: u32,
    tables: LiveTables,
    by_table: BTreeMap<TableId, Vec<ShardIndex>>,
    /// The indexes that are only due lists. They are built last, because no client waits for them.
    lists: BTreeSet<IndexOwner>,
    /// When the disk last refused a batch that a build relied on.
    refused_at: Option<Instant>,
    /// Tables that have records here, although the shard has not received their metadata. After a
    /// crash, the first metadata may be older than the records.
    unheard_of: BTreeSet<TableId>,
    /// Indexes whose marks on disk may overstate the progress, each with the ticket that deletes
    /// the mark.
    stale_marks: BTreeMap<IndexOwner, u64>,
    /// The entries that the pending writes of each record delete, each with its first ticket. The
    /// disk may refuse one write and take the next, so each repeats the deletions before it.
    unsettled: BTreeMap<Bytes, BTreeMap<Bytes, u64>>,
    /// The partitions that this shard has doubted since its start. Each write there repeats that,
    /// for the same reason.
    doubted: BTreeSet<PartitionId>,
    /// Whether the shard has received the metadata since the process started.
    has_metadata: bool,
    /// No build has a higher number than this.
    builds: u64,
    register: Arc<IndexRegister>,
}

impl NodeIndexes {
    /// Loads the build marks. Any shard's mark proves that an index exists. Only this shard's mark
    /// gives its progress.
    pub(super) fn load(
        storage: &dyn Storage,
        [shard, shards]: [usize; 2],
        stats: &ShardStats,
        register: Arc<IndexRegister>,
    ) -> Result<Self, ReadError> {
        let mut by_table: BTreeMap<TableId, Vec<ShardIndex>> = BTreeMap::new();
        for (key, owner, mark) in stored_marks(storage)? {
            let is_own = key == mark_key(shard, owner) && mark.shards == shards;
            let of_table = by_table.entry(TableId(owner.table)).or_default();
            if is_own || of_table.iter().all(|known| known.owner != owner) {
                of_table.retain(|known| known.owner != owner);
                of_table.push(ShardIndex::from_mark(owner, if is_own { mark } else { mark.at_start() }));
            }
        }
        doubted_partitions(storage)?.into_iter().for_each(|partition| register.doubt(partition));
        Ok(Self {
            shard,
            shards,
            partitions: 0,
            tables: LiveTables::default(),
            by_table,
            lists: BTreeSet::new(),
            refused_at: None,
            unheard_of: stats.totals().of_tables().filter_map(|(table, _)| TableSchema::stored_id(table)).collect(),
            stale_marks: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            doubted: BTreeSet::new(),
            has_metadata: false,
            builds: 0,
            register,
        })
    }

    pub(super) fn index(&self, owner: IndexOwner) -> Option<&ShardIndex> {
        self.by_table.get(&TableId(owner.table))?.iter().find(|index| index.owner == owner)
    }

    /// Returns the index if all shards of this node have built it.
    pub(super) fn built(&self, owner: IndexOwner) -> Option<&ShardIndex> {
        self.index(owner).filter(|_| self.register.is_built(owner))
    }

    /// Returns the present state of an index, unless it has been dropped or begun anew since
    /// `earlier` was copied.
    pub(super) fn still(&self, earlier: &ShardIndex) -> Option<&ShardIndex> {
        self.index(earlier.owner).filter(|index| index.build == earlier.build)
    }

    pub(super) fn register(&self) -> Arc<IndexRegister> {
        Arc::clone(&self.register)
    }

    pub(super) fn upcoming(&self) -> &UpcomingEntries {
        &self.register.upcoming
    }

    /// Tells queries that a log is about to store or to replace these versions of a record.
    pub(super) fn announce(&self, table: TableId, key: &RecordKey, siblings: &Siblings) -> Announcement {
        let indexes = self.by_table.get(&table).into_iter().flatten();
        self.register.upcoming.announce(indexes.flat_map(|index| index.entry_keys(key, siblings)).collect())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &ShardIndex> {
        self.by_table.values().flatten()
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut ShardIndex> {
        self.by_table.values_mut().flatten()
    }

    /// Reports this shard's progress to the register. It means nothing until the ring is known.
    fn note(&self, index: &ShardIndex) {
        let partitions = self.partitions;
        let owned = |upto: u32| (upto + self.shards as u32 - 1 - self.shard as u32) / self.shards as u32;
        let done = index.next.as_ref().map_or(partitions, |next| next.partition.min(partitions));
        let total = owned(partitions);
        // The current partition is not finished yet.
        let done = if index.next.is_some() { owned(done).min(total.saturating_sub(1)) } else { total };
        let since = index.next.is_some().then(|| (Instant::now(), done));
        self.register.note(index.owner, [self.shard, self.shards], Progress { done, total, since });
    }
}

/// The next step of a shard's builds.
pub(super) enum BuildStep {
    Done,
    Wait,
    /// The next old entries of this index are due.
    Clear(Box<ShardIndex>),
    /// The records at `from` are due. After the last of them, the build goes on at `end`.
    Read {
        index: Box<ShardIndex>,
        from: Cursor,
        end: Option<Cursor>,
    },
    /// The entries of the records at `from` are due to get the index's projection.
    Rewrite {
        index: Box<ShardIndex>,
        from: Cursor,
    },
}

impl NodeIndexes {
    /// Adds the index changes for a replaced record to the current batch. Its write must take the
    /// next ticket.
    pub(super) fn replace_entries(
        &mut self,
        record: &RecordKey,
        before: &Siblings,
        after: &Siblings,
        pending: &mut Pending,
    ) {
        let Some(table) = TableSchema::stored_id(record.table()) else { return };
        if self.tables.is_unheard_of(table) {
            self.unheard_of.insert(table);
        }
        let Some(indexes) = self.by_table.get(&table) else { return };
        let is_settled = !pending.contains(&StorageKey { space: Space::Records, key: record.as_bytes().clone() });
        let ticket = pending.last_ticket() + 1;
        let mut gone = self.unsettled.remove(record.as_bytes()).unwrap_or_default();
        for index in indexes.iter().filter(|index| index.clearing.is_none()) {
            gone.extend(index.entry_keys(record, before).into_iter().map(|entry| (entry, ticket)));
            let lasting = if is_settled { index.lasting_entries(record, before) } else { BTreeMap::new() };
            for (entry, value) in index.entries(record, after) {
                gone.remove(&entry);
                if lasting.get(&entry) != Some(&value) {
                    pending.batch().put(Space::Indexes, entry, value);
                }
            }
        }
        if !gone.is_empty() {
            gone.keys().for_each(|entry| pending.batch().delete(Space::Indexes, entry.clone()));
            self.unsettled.insert(record.as_bytes().clone(), gone);
        }
        if self.doubted.contains(&record.partition()) {
            doubt_entries(record.partition(), pending.batch());
        }
    }

    /// Takes the disk's report on a write of a record. If that is not refused, `committed` is the
    /// last ticket on disk.
    pub(super) fn settled(&mut self, written: &Written, committed: Option<u64>) {
        if !written.superseded {
            self.unsettled.remove(&written.at.key);
        } else if let Some(gone) = self.unsettled.get_mut(&written.at.key) {
            gone.retain(|_, ticket| Some(*ticket) > committed);
        }
    }

    /// Doubts the entries of a partition, one of whose records is damaged or lost.
    pub(super) fn doubt(&mut self, partition: PartitionId, pending: &mut Pending) {
        self.register.doubt(partition);
        self.doubted.insert(partition);
        doubt_entries(partition, pending.batch());
        pending.next_ticket();
    }

    /// Adds and drops indexes to match the changed tables.
    pub(super) fn follow(&mut self, changed: &ChangedTables<'_>, pending: &mut Pending) {
        let metadata = changed.metadata;
        self.partitions = metadata.topology().ring().partitions();
        let mut tables = changed.ids();
        // The first table of transactions need not be listed in the metadata.
        tables.insert(TableId::TRANSACTIONS);
        if !self.has_metadata {
            // The marks on disk may belong to tables that are gone.
            tables.extend(self.by_table.keys());
        }
        let mut before: BTreeMap<_, _> = tables.iter().filter_map(|id| self.by_table.remove_entry(id)).collect();
        let mut marks = Vec::new();
        // An earlier version would change a record without the item in its entry.
        let may_project = metadata.feature_level() >= FeatureLevel::SAFE_DEFAULTS;
        self.lists.retain(|owner| !tables.contains(&TableId(owner.table)));
        let listed = changed.present.iter().copied().filter(|table| table.transaction_generation().is_none());
        for schema in listed.chain(metadata.tables().of_transactions().all()) {
            let mut present: Vec<ShardIndex> = Vec::new();
            let mut ordered = schema.keys_of_indexes();
            for keys in DueList::ALL.into_iter().filter_map(|list| list.keys_in(schema)) {
                if !ordered.contains(&keys) {
                    self.lists.insert(owner_of(schema.id, &keys, None));
                    ordered.push(keys);
                }
            }
            let ordered = ordered.into_iter().map(|keys| (keys, None));
            let layouts = metadata.vector_indexes.of(schema.id).iter().map(VectorIndex::layout);
            for (keys, vectors) in ordered.chain(layouts.map(|layout| (layout.keys(), Some(layout)))) {
                let owner = owner_of(schema.id, &keys, vectors.as_ref());
                if present.iter().any(|index| index.owner == owner) {
                    continue;
                }
                let projection = (may_project && vectors.is_none()).then(|| EntryProjection::of(schema, &keys));
                let projection = projection.flatten().map(Arc::new);
                let of_table = before.entry(schema.id).or_default();
                if let Some(at) = of_table.iter().position(|index| index.owner == owner) {
                    present.push(of_table.swap_remove(at).with_projection(projection));
                    continue;
                }
                // A table that has just been created has no records.
                let is_new = self.has_metadata && self.tables.is_unheard_of(schema.id);
                let is_empty = is_new && !self.unheard_of.contains(&schema.id);
                let next = (!is_empty).then(Cursor::default);
                let table = schema.storage_name().into_owned();
                let mark = Mark { keys, table, shards: self.shards, next, vectors, projection, rewrite: None };
                self.builds += 1;
                let index = ShardIndex { build: self.builds, ..ShardIndex::from_mark(owner, mark) };
                marks.push((owner, index.to_mark(self.shards)));
                present.push(index);
            }
            present.iter_mut().for_each(|index| index.lists_transactions = schema.transaction_generation().is_some());
            if !present.is_empty() {
                self.by_table.insert(schema.id, present);
            }
        }
        for gone in before.into_values().flatten() {
            self.register.forget(gone.owner);
            self.delete_mark(gone.owner, pending);
        }
        self.tables.follow(changed);
        self.unheard_of.retain(|table| self.tables.is_unheard_of(*table));
        self.has_metadata = true;
        for (owner, mark) in marks {
            let ticket = self.put_mark(owner, mark, pending);
            let of_table = self.by_table.get_mut(&TableId(owner.table)).into_iter().flatten();
            of_table.filter(|index| index.owner == owner).for_each(|index| index.uncertain_up_to = ticket);
        }
        tables.iter().filter_map(|id| self.by_table.get(id)).flatten().for_each(|index| self.note(index));
    }

    /// No client asks for a list, so its mark must not make a full disk refuse a batch.
    fn put_mark(&self, owner: IndexOwner, mark: Bytes, pending: &mut Pending) -> u64 {
        let key = mark_key(self.shard, owner);
        if !self.lists.contains(&owner) {
            return pending.put(Space::Meta, key, mark);
        }
        pending.batch().put_into_reserve(Space::Meta, key.clone(), mark);
        pending.add(StorageKey { space: Space::Meta, key }, None)
    }

    fn delete_mark(&mut self, owner: IndexOwner, pending: &mut Pending) {
        let key = mark_key(self.shard, owner);
        let ticket = pending.delete(Space::Meta, key);
        self.stale_marks.insert(owner, ticket);
    }

    /// Adds the deletion of the stale marks to a batch. Every batch repeats it until one commits,
    /// because a full disk may refuse some. Otherwise a recreated index would count as built after
    /// a restart.
    pub(super) fn delete_stale_marks(&self, batch: &mut Batch) {
        self.stale_marks.keys().for_each(|owner| batch.delete(Space::Meta, mark_key(self.shard, *owner)));
    }

    /// Records that the batch with ticket `last` is on disk.
    pub(super) fn committed(&mut self, last: u64) {
        self.stale_marks.retain(|_, ticket| *ticket > last);
    }

    /// Restarts the builds that relied on the refused batches, which begin at ticket `first`.
    pub(super) fn refused(&mut self, first: u64, pending: &mut Pending) {
        let mut begun_anew = Vec::new();
        self.builds += 1;
        let build = self.builds;
        for index in self.all_mut().filter(|index| index.uncertain_up_to >= first) {
            // A build leaves its start only after the deletions of its clearing are on disk.
            index.clearing = index.is_at_start().then(Clearing::default);
            index.build = build;
            index.next = Some(Cursor::default());
            index.uncertain_up_to = 0;
            begun_anew.push(index.owner);
        }
        for owner in begun_anew {
            self.refused_at = Some(Instant::now());
            self.delete_mark(owner, pending);
            self.index(owner).into_iter().for_each(|index| self.note(index));
        }
    }

    pub(super) fn own_partitions(&self) -> OwnPartitions {
        OwnPartitions { shard: self.shard, shards: self.shards, partitions: self.partitions }
    }

    /// Returns what the build of the first unfinished index does next.
    pub(super) fn next_step(&self, pending: &Pending) -> BuildStep {
        let unfinished = self.by_table.values().flatten().filter(|index| index.next.is_some());
        let unfinished = unfinished.min_by_key(|index| self.lists.contains(&index.owner));
        let may_build = self.partitions > 0 && self.refused_at.is_none_or(|at| at.elapsed() >= REFUSAL_PAUSE);
        if !may_build {
            return BuildStep::Done;
        }
        let Some(index @ ShardIndex { owner, next: Some(next), .. }) = unfinished else {
            let due = self.by_table.values().flatten().find_map(|index| Some((index, index.rewrite.clone()?)));
            return due
                .map_or(BuildStep::Done, |(index, from)| BuildStep::Rewrite { index: index.clone().into(), from });
        };
        // The clearing and the walk must each see all earlier writes, so wait for the mark before
        // them: the writes are on disk once it is. Wait at the end too, because the build skipped
        // records with pending writes, and those writes may still be refused.
        let is_first = index.is_at_start();
        let is_last = next.partition >= self.partitions;
        let mark = StorageKey { space: Space::Meta, key: mark_key(self.shard, *owner) };
        if (is_first || is_last) && pending.contains(&mark) {
            return BuildStep::Wait;
        }
        if index.clearing.is_some() {
            return BuildStep::Clear(Box::new(index.clone()));
        }
        let end = (!is_last).then_some(Cursor::at(self.partitions));
        BuildStep::Read { index: Box::new(index.clone()), from: next.clone(), end }
    }

    /// Deletes the entries that were read at the position of `index`, unless it has another by now.
    pub(super) fn clear_entries(&mut self, index: &ShardIndex, old: OldEntries, pending: &mut Pending) {
        if self.still(index).is_none_or(|present| present.clearing != index.clearing) {
            return;
        }
        let owner = index.owner;
        let mut ticket = index.uncertain_up_to;
        for key in old.keys {
            ticket = pending.delete(Space::Indexes, key);
        }
        if old.next.is_none() {
            // The mark is unchanged, but the walk through the records waits for it.
            ticket = self.put_mark(owner, index.to_mark(self.shards), pending);
        }
        for index in self.all_mut().filter(|index| index.owner == owner) {
            index.clearing.clone_from(&old.next);
            index.uncertain_up_to = ticket;
        }
    }

    /// Indexes the records that were read at the position of `index`, unless it has another by now.
    pub(super) fn add_to_index(
        &mut self,
        index: &ShardIndex,
        (records, next): Walked,
        pending: &mut Pending,
    ) -> BuiltSlice {
        let Some(present) = self.still(index).filter(|present| present.next == index.next) else {
            return BuiltSlice::default();
        };
        let (owner, built) = (index.owner, put_entries(present, &records, pending.batch()));
        let mark = ShardIndex { next: next.clone(), ..present.clone() }.to_mark(self.shards);
        let ticket = self.put_mark(owner, mark, pending);
        for index in self.all_mut().filter(|index| index.owner == owner) {
            index.next = next.clone();
            index.uncertain_up_to = ticket;
        }
        self.index(owner).into_iter().for_each(|index| self.note(index));
        built
    }

    /// Like [`add_to_index`](Self::add_to_index), for a built index whose projection has changed.
    /// An entry that a full disk leaves as it was only makes queries read its record.
    pub(super) fn rewrite_entries(
        &mut self,
        index: &ShardIndex,
        (records, rewrite): Walked,
        pending: &mut Pending,
    ) -> BuiltSlice {
        let is_unchanged = |present: &&ShardIndex| {
            present.next.is_none() && present.rewrite == index.rewrite && present.projection == index.projection
        };
        let Some(present) = self.still(index).filter(is_unchanged) else { return BuiltSlice::default() };
        let built = put_entries(present, &records, pending.batch());
        let mark = ShardIndex { rewrite: rewrite.clone(), ..present.clone() }.to_mark(self.shards);
        self.put_mark(index.owner, mark, pending);
        self.all_mut().filter(|present| present.owner == index.owner).for_each(|index| index.rewrite = rewrite.clone());
        built
    }

    /// Deletes this shard's entries in a page, if the index of the first one has been dropped.
    pub(super) fn sweep_entries(&self, mut page: ScanPage, pending: &mut Pending) -> SweptEntries {
        let owner = page.entries.first().and_then(|(first, _)| IndexOwner::of_entry(first));
        let Some(owner) = owner.filter(|_| self.has_metadata) else { return SweptEntries::default() };
        let prefix = owner.to_bytes();
        if self.index(owner).is_some() || self.tables.is_unheard_of(TableId(owner.table)) {
            // No entry continues with 0xFF, so this key skips the whole index.
            let behind = [&prefix[..], &[u8::MAX]].concat();
            return SweptEntries { deleted: 0, resume_after: Some(behind.into()) };
        }
        page.entries.retain(|(key, _)| key.starts_with(&prefix));
        let mut swept = SweptEntries { deleted: 0, resume_after: page.entries.last().map(|(key, _)| key.clone()) };
        for (key, _) in page.entries {
            if self.own_partitions().contains_entry(&key) {
                pending.delete(Space::Indexes, key);
                swept.deleted += 1;
            }
        }
        swept
    }
}

/// Adds the entries of stored records to a batch.
fn put_entries(index: &ShardIndex, records: &[(Bytes, Bytes)], batch: &mut Batch) -> BuiltSlice {
    for (key, value) in records {
        let record = RecordKey::try_from(key.clone()).ok().zip(StoredRecord::from_bytes(value));
        let entries = record.map(|(key, record)| index.entries(&key, &record.siblings)).unwrap_or_default();
        entries.into_iter().for_each(|(entry, value)| batch.put(Space::Indexes, entry, value));
    }
    let bytes = records.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
    BuiltSlice { records: records.len() as u64, bytes, is_done: false }
}
