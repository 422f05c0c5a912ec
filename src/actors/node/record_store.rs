//! The one way in which a shard writes to its disk.
//!
//! ```text
//!   store, remove, put ──▶ the open batch ── submit ──▶ commit thread ──▶ settle
//! ```
//!
//! A record goes into one atomic batch with all that depends on it: its digest, its statistics, its
//! index entries, its entries in the garbage list and the change log, and the ceiling of the clock
//! that stamped it. Until the batch is settled, later writes see the record, but reads do not.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use slipring_dynamo::anti_entropy::tree_log::TreeLog;
use slipring_dynamo::meta_keys;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::stats::{self, CountedIndex, CountedIndexes, Replacement, ShardStats};
use slipring_dynamo::tombstones::garbage_list::GarbageEntry;
use slipring_dynamo::versions::hlc::HlcTime;
use slipring_dynamo::versions::minter::{Ground, Minter};
use slipring_dynamo::versions::siblings::{Mint, Siblings};
use slipring_dynamo::versions::version::ReplicaId;
use slipring_item::{TableSchema, VectorIndex};
use slipring_messages::batched::Answers;
use slipring_messages::cluster::WallClock;
use slipring_messages::index::{BuiltSlice, SweptEntries};
use slipring_messages::repair::{AuditProgress, RepairError};
use slipring_messages::replica::{ReadReplicaError, Slot, StorageRefusal, StoredRecord};
use slipring_metadata::{ChangedTables, Metadata};
use slipring_metrics::Metrics;
use slipring_storage::{Batch, CommitError, CommitOutcome, Committer, ReadError, ScanPage, ScanRange, Space, Storage};

use super::NodeLimits;
use super::change_log::ChangeLog;
use super::index_walk::{OldEntries, Walked};
use super::indexes::NodeIndexes;
use super::load::LoadCounts;
use super::node_parts::{Acknowledgement, CeilingWrite, Found, Pending, Record, RecordCache, StorageKey, Written};
use super::node_trees::{AuditSlice, NodeTrees};
use super::shard_index::ShardIndex;
use super::votes::Votes;
use crate::archive_backlog::ArchiveBacklog;
use crate::indexes::index_register::IndexRegister;

/// The key prefix of the ceilings of the hybrid logical clocks. Each shard has its own.
pub(super) const CEILING_KEY_PREFIX: &[u8] = meta_keys::CLOCK_CEILINGS;

/// What a write is applied to.
pub(super) struct WriteBase {
    pub(super) record: Rc<StoredRecord>,
    /// Whether the stored copy is unreadable, in which case `record` is a new, empty one.
    pub(super) is_damaged: bool,
}

/// The dependencies and settings of a [`RecordStore`].
pub(super) struct StoreParts {
    pub(super) shard: usize,
    pub(super) shards: usize,
    pub(super) replica: ReplicaId,
    pub(super) wall: WallClock,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) committer: Box<dyn Committer>,
    pub(super) limits: NodeLimits,
    pub(super) indexes: Arc<IndexRegister>,
    pub(super) votes: Votes,
    pub(super) archive_backlog: ArchiveBacklog,
    pub(super) metrics: Metrics,
}

/// The records and hints of one shard.
pub(super) struct RecordStore {
    shard: usize,
    shards: usize,
    storage: Arc<dyn Storage>,
    committer: Box<dyn Committer>,
    pending: Pending,
    /// Whether the whole open batch may use the reserve of a full disk.
    may_use_reserve: bool,
    cache: RecordCache,
    wall: WallClock,
    minter: Minter,
    ceiling_write: CeilingWrite,
    /// They include the pending records.
    trees: NodeTrees,
    stats: ShardStats,
    indexes: NodeIndexes,
    changes: ChangeLog,
    votes: Votes,
    load: LoadCounts,
    metrics: Metrics,
}

impl RecordStore {
    pub(super) fn open(parts: StoreParts) -> Result<Self, ReadError> {
        let StoreParts { shard, shards, replica, wall, storage, committer, limits, indexes, votes, metrics, .. } =
            parts;
        let disk = storage.as_ref();
        let stats = ShardStats::load(stored_stats(disk, shard), shard, shards, replica.epoch);
        Ok(Self {
            shard,
            shards,
            committer,
            pending: Pending::default(),
            may_use_reserve: false,
            cache: RecordCache::new(limits.cache_bytes, replica.epoch),
            minter: Minter::new(replica, stored_ceiling(disk)?, wall(), limits.max_clock_skew_ms),
            ceiling_write: CeilingWrite::default(),
            trees: NodeTrees::open(disk, shard, shards, replica.epoch, limits.keeps_trees)?,
            indexes: NodeIndexes::load(disk, [shard, shards], &stats, indexes)?,
            stats,
            changes: ChangeLog::load(disk, replica.epoch, shard, limits.change_log_bytes, parts.archive_backlog),
            load: LoadCounts::default(),
            storage,
            wall,
            votes,
            metrics,
        })
    }

    pub(super) fn shard(&self) -> usize {
        self.shard
    }

    pub(super) fn shards(&self) -> usize {
        self.shards
    }

    pub(super) fn owns(&self, partition: PartitionId) -> bool {
        partition.shard_of(self.shards) == self.shard
    }

    pub(super) fn storage(&self) -> &dyn Storage {
        self.storage.as_ref()
    }

    pub(super) fn pending(&self) -> &Pending {
        &self.pending
    }

    pub(super) fn trees(&self) -> Option<&TreeLog> {
        self.trees.log()
    }

    pub(super) fn stats(&self) -> &ShardStats {
        &self.stats
    }

    /// Whether the partition's tree agrees with its statistics.
    pub(super) fn has_proven_stats(&self, partition: PartitionId) -> bool {
        self.trees().is_some_and(|trees| trees.trusts(partition) && trees.root(partition) == self.stats.sum(partition))
    }

    pub(super) fn is_counted(&self, partition: PartitionId) -> bool {
        self.has_proven_stats(partition) || self.stats.is_recounted(partition)
    }

    pub(super) fn indexes(&self) -> &NodeIndexes {
        &self.indexes
    }

    pub(super) fn changes(&self) -> &ChangeLog {
        &self.changes
    }

    pub(super) fn votes(&self) -> &Votes {
        &self.votes
    }

    pub(super) fn load(&mut self) -> &mut LoadCounts {
        &mut self.load
    }

    pub(super) fn now_ms(&self) -> u64 {
        (self.wall)()
    }

    pub(super) fn mint(&mut self, ground: Ground<'_>) -> Mint {
        self.minter.mint(ground, (self.wall)())
    }

    /// Advances the clock past another replica's write.
    pub(super) fn hear(&mut self, written: &Siblings) {
        if let Some(latest) = written.latest() {
            self.minter.hear(latest, (self.wall)());
        }
    }

    /// Whether a timestamp is further ahead than the skew of correct clocks allows.
    pub(super) fn is_ahead(&self, time: HlcTime, now_ms: u64) -> bool {
        self.minter.is_ahead(time, now_ms)
    }

    /// Adds and drops indexes and archives.
    pub(super) fn follow(&mut self, changed: &ChangedTables<'_>) {
        self.indexes.follow(changed, &mut self.pending);
        for table in changed.gone() {
            self.stats.define(&table.storage_name(), CountedIndexes::new());
        }
        for table in &changed.present {
            self.stats.define(&table.storage_name(), counted_indexes(changed.metadata, table));
        }
        self.changes.follow(changed.metadata, &mut self.pending);
    }

    pub(super) fn cached(&mut self, at: &StorageKey) -> Option<Record> {
        let record = self.cache.get(at)?;
        self.metrics.reads.cache_hits.inc();
        Some(record)
    }

    /// Caches a record that was read from the disk, unless it is about to be replaced.
    pub(super) fn cache(&mut self, at: StorageKey, record: Record) {
        if !self.pending.contains(&at) {
            self.cache.insert(at, record);
        }
    }

    /// Returns the record that a write applies to. An unreadable copy counts as forgotten. The
    /// record then gets a new birth time, so that its next dot does not claim to cover the lost
    /// versions.
    pub(super) fn write_base(&mut self, latest: Found) -> Result<WriteBase, StorageRefusal> {
        let (found, is_damaged) = match latest {
            Err(ReadReplicaError::Corrupt) => (Ok(None), true),
            found => (found, false),
        };
        let found = found.map_err(|error| StorageRefusal::Failed { reason: error.to_string() })?;
        let record = found.unwrap_or_else(|| {
            let born = self.minter.born((self.wall)());
            Rc::new(StoredRecord { born, siblings: Siblings::default() })
        });
        Ok(WriteBase { record, is_damaged })
    }

    /// Adds a record that replaces `base` to the open batch. Returns its size on disk.
    pub(super) fn store(&mut self, at: StorageKey, base: &Siblings, record: StoredRecord) -> u64 {
        self.changes.add(&at, &record.siblings, (self.wall)(), self.pending.batch());
        self.store_unlogged(at, base, record)
    }

    /// Logs an entry of a leader's log for its archives, under the time at which it was made.
    pub(super) fn archive(&mut self, key: &RecordKey, written: &Siblings) {
        if !self.changes.is_kept() {
            return;
        }
        let made_ms = written.versions().iter().map(|version| version.dot.time.unix_ms()).max();
        let at_ms = made_ms.unwrap_or(u64::MAX).min((self.wall)());
        self.changes.add(&StorageKey::of(key, &Slot::Own), written, at_ms, self.pending.batch());
    }

    fn store_unlogged(&mut self, at: StorageKey, base: &Siblings, record: StoredRecord) -> u64 {
        if self.changes.keeps_replaced() && !base.is_empty() {
            self.changes.add_replaced(&at, base, (self.wall)(), self.pending.batch());
        }
        let bytes = record.to_bytes();
        let size = bytes.len() as u64;
        self.replace(&at, base, &record.siblings);
        self.pending.batch().put(at.space, at.key.clone(), bytes);
        self.pending.add(at, Some(Rc::new(record)));
        size
    }

    /// Merges a committed entry of a log into the record that is `committed` on disk.
    pub(super) fn apply(&mut self, key: &RecordKey, written: &Siblings, committed: Found) {
        self.load.count_write(key.partition(), written);
        self.hear(written);
        self.archive(key, written);
        let at = StorageKey::of(key, &Slot::Own);
        let latest = self.pending.latest(&at).map_or(committed, Ok);
        // The log cannot go on without this entry, so an unreadable copy is replaced.
        let WriteBase { record: base, is_damaged } = self.write_base(latest).unwrap_or_else(|_| {
            self.trees.distrust(&at);
            let record = StoredRecord { born: self.minter.born((self.wall)()), siblings: Siblings::default() };
            WriteBase { record: Rc::new(record), is_damaged: true }
        });
        if is_damaged {
            self.doubt_entries(&at);
            self.withhold_vote(key, &Slot::Own);
        }
        let mut siblings = base.siblings.clone();
        siblings.merge(written);
        siblings.keep_latest();
        // An equal copy that is still pending may yet be refused.
        if siblings != base.siblings || self.pending.contains(&at) {
            self.store_unlogged(at, &base.siblings, StoredRecord { born: base.born, siblings });
        }
    }

    /// Deletes a record. `stored` is `None` if it is unreadable, so that its digest is unknown.
    pub(super) fn remove(&mut self, at: StorageKey, stored: Option<&Siblings>) {
        match stored {
            Some(stored) => self.replace(&at, stored, &Siblings::default()),
            None => {
                self.trees.distrust(&at);
                self.doubt_entries(&at);
            }
        }
        self.pending.delete(at.space, at.key);
    }

    /// Updates a record's sums, index entries and garbage list entry in the open batch.
    fn replace(&mut self, at: &StorageKey, before: &Siblings, after: &Siblings) {
        let Some(key) = at.record() else { return };
        self.replace_in_sums(&key, before, after);
        self.indexes.replace_entries(&key, before, after, &mut self.pending);
        let (before, after) = (GarbageEntry::of(&at.key, before), GarbageEntry::of(&at.key, after));
        if let Some(before) = before.filter(|before| after.as_ref() != Some(before)) {
            self.pending.batch().delete(Space::Meta, before.to_key());
        }
        if let Some(after) = after {
            self.pending.batch().put(Space::Meta, after.to_key(), Bytes::new());
        }
    }

    /// Updates a record's Merkle tree and its statistics.
    fn replace_in_sums(&mut self, key: &RecordKey, before: &Siblings, after: &Siblings) {
        let change = Replacement::new(key, before, after);
        self.trees.replace(&change);
        self.stats.replace(&change);
    }

    /// Notes that the index entries of an unreadable record stay behind. The write that overwrites
    /// or deletes it must follow.
    pub(super) fn doubt_entries(&mut self, at: &StorageKey) {
        if let Some(key) = at.record() {
            self.indexes.doubt(key.partition(), &mut self.pending);
        }
    }

    /// Takes a damaged copy out of read quorums. The write that overwrites it must follow.
    pub(super) fn withhold_vote(&mut self, key: &RecordKey, slot: &Slot) {
        if *slot == Slot::Own {
            self.votes.withhold_damaged(key, self.pending.batch());
        }
    }

    /// Adds a value other than a record to the open batch.
    pub(super) fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        debug_assert_ne!(space, Space::Records);
        self.pending.put(space, key, value);
    }

    pub(super) fn delete(&mut self, space: Space, key: Bytes) {
        debug_assert_ne!(space, Space::Records);
        self.pending.delete(space, key);
    }

    /// Adds another part's own keys to the open batch, and returns their ticket.
    pub(super) fn append(&mut self, writes: Batch) -> u64 {
        debug_assert!(!writes.is_empty(), "the disk would never report this ticket");
        self.pending.batch().append(writes);
        self.pending.next_ticket()
    }

    pub(super) fn clear_entries(&mut self, index: &ShardIndex, old: OldEntries) {
        self.indexes.clear_entries(index, old, &mut self.pending);
    }

    pub(super) fn add_to_index(&mut self, index: &ShardIndex, walked: Walked) -> BuiltSlice {
        self.indexes.add_to_index(index, walked, &mut self.pending)
    }

    pub(super) fn rewrite_entries(&mut self, index: &ShardIndex, walked: Walked) -> BuiltSlice {
        self.indexes.rewrite_entries(index, walked, &mut self.pending)
    }

    pub(super) fn sweep_entries(&mut self, page: ScanPage) -> SweptEntries {
        self.indexes.sweep_entries(page, &mut self.pending)
    }

    /// Lets the open batch use the reserve of a full disk. The caller bounds its size.
    pub(super) fn allow_reserve(&mut self) {
        self.may_use_reserve = true;
    }

    /// Submits the open batch to the commit thread, which wakes once for all of it.
    pub(super) fn submit(&mut self) {
        let is_reserve_allowed = std::mem::take(&mut self.may_use_reserve);
        let mut batch = std::mem::take(self.pending.batch());
        if batch.is_empty() {
            return;
        }
        let may_use_reserve = is_reserve_allowed || batch.may_use_reserve();
        let bears_stamps = !batch.only_deletes();
        if bears_stamps {
            self.add_ceiling(&mut batch);
        }
        // A batch that only deletes hints and marks changes no tree.
        if bears_stamps || batch.writes().iter().any(|write| write.space() == Space::Records) {
            self.trees.join(&mut batch, self.pending.last_ticket());
            self.add_entries(&mut batch);
        }
        if may_use_reserve {
            batch.allow_reserve();
        }
        self.commit(batch);
    }

    /// Submits these writes as a batch of their own, and returns their ticket.
    pub(super) fn submit_alone(&mut self, writes: Batch) -> u64 {
        self.submit();
        let ticket = self.pending.next_ticket();
        self.commit(writes);
        ticket
    }

    fn commit(&self, mut batch: Batch) {
        self.indexes.delete_stale_marks(&mut batch);
        self.metrics.reads.write_batches.inc();
        self.metrics.reads.writes.inc_by(batch.len() as u64);
        self.committer.submit(self.pending.last_ticket(), batch);
    }

    fn add_entries(&mut self, batch: &mut Batch) {
        for (key, value) in self.stats.take_writes(self.pending.last_ticket()) {
            match value {
                Some(value) => batch.put_into_reserve(Space::Meta, key, value),
                None => batch.delete(Space::Meta, key),
            }
        }
    }

    fn add_ceiling(&mut self, batch: &mut Batch) {
        if self.minter.raise_ceiling().is_some() {
            self.ceiling_write = CeilingWrite::begun();
        }
        if self.ceiling_write.include_in(self.pending.last_ticket()) {
            let key = [CEILING_KEY_PREFIX, self.shard.to_string().as_bytes()].concat();
            batch.put(Space::Meta, key, self.minter.ceiling().as_u64().to_be_bytes().to_vec());
        }
    }

    /// Sends the acknowledgement once the disk has reported the write with this ticket.
    pub(super) fn acknowledge(&mut self, ticket: u64, acknowledgement: Acknowledgement) {
        self.pending.acknowledge(ticket, acknowledgement);
    }

    /// Tells `then` whether all writes that are pending now have reached the disk.
    pub(super) fn when_durable(&mut self, then: impl Fn(bool) + Send + Sync + 'static) {
        let refused = self.trees.refused_since_now();
        let settled = Answers::new(move |_, outcome: Result<(), _>| then(outcome.is_ok() && !refused()));
        self.pending.acknowledge(self.pending.last_ticket(), settled.to(0));
    }

    /// Takes the disk's report, and answers the writers. Returns the writes that it covers.
    pub(super) fn settle(&mut self, outcome: &CommitOutcome) -> Vec<Written> {
        let refusal = refusal_of(outcome);
        self.trees.settle(outcome.last, refusal.is_some());
        self.stats.settle(outcome.last, refusal.is_some());
        self.ceiling_write.settle(outcome.last, refusal.is_some());
        if refusal.is_some() {
            // Dots that were minted but not stored are forgotten here, yet may exist on other
            // replicas. So no later span may reach back over them.
            self.minter.forget((self.wall)());
            self.indexes.refused(outcome.first, &mut self.pending);
        } else {
            self.indexes.committed(outcome.last);
        }
        let mut settled = Vec::new();
        while let Some(mut written) = self.pending.next_up_to(outcome.last) {
            if refusal.is_some() && !written.superseded {
                self.take_back(&written.at, written.record.as_deref());
            }
            if written.at.space == Space::Records {
                self.indexes.settled(&written, refusal.is_none().then_some(outcome.last));
            }
            // Deletions come from background work, which must not evict hot records.
            if refusal.is_none() && written.record.is_some() {
                self.cache.insert(written.at.clone(), written.record.clone());
            } else {
                self.cache.remove(&written.at);
            }
            for acknowledgement in written.waiting.drain(..) {
                acknowledgement.give(refusal.clone().map_or(Ok(()), |refusal| Err(refusal.into())));
            }
            settled.push(written);
        }
        settled
    }

    /// Rolls the sums back after a refused write or deletion, because the old record is still
    /// stored.
    fn take_back(&mut self, at: &StorageKey, refused: Option<&StoredRecord>) {
        let Some(key) = at.record() else { return };
        let held = match self.storage.get(at.space, &at.key) {
            Ok(bytes) => bytes.and_then(|bytes| StoredRecord::from_bytes(&bytes)),
            Err(_) => {
                self.trees.distrust(at);
                None
            }
        };
        let held = held.map(|record| record.siblings).unwrap_or_default();
        let nothing = Siblings::default();
        self.replace_in_sums(&key, refused.map_or(&nothing, |record| &record.siblings), &held);
    }

    /// Tells anti-entropy of the damaged records that a read has met.
    pub(super) fn note_damaged(&mut self, partition: PartitionId, records: usize) {
        if records > 0 {
            self.metrics.corrupt_records.inc_by(records as u64);
            self.trees.distrust_partition(partition);
        }
    }

    /// Like [`note_damaged`](Self::note_damaged), for one record or hint.
    pub(super) fn note_damaged_copy(&mut self, at: &StorageKey) {
        self.metrics.corrupt_records.inc();
        self.trees.distrust(at);
    }

    pub(super) fn distrust_tree(&mut self, partition: PartitionId) {
        self.trees.distrust_partition(partition);
    }

    /// Returns the key after which the next slice of a partition's audit begins.
    pub(super) fn begin_audit(&mut self, partition: PartitionId) -> Result<Option<Bytes>, RepairError> {
        self.trees.begin_slice(&self.pending, partition)
    }

    pub(super) fn audited(
        &mut self,
        partition: PartitionId,
        slice: Result<AuditSlice, RepairError>,
    ) -> Result<AuditProgress, RepairError> {
        let progress = self.trees.end_slice(slice)?;
        if let Some(finding) = progress.finding {
            self.metrics.corrupt_records.inc_by(finding.corrupt);
            self.stats.doubt(partition);
            if finding.corrupt + finding.corrected > 0 {
                // The cache may still hold a record that the disk has lost. A repair write would
                // then look redundant and be skipped.
                self.cache.clear();
            }
            if finding.corrected > 0 && !finding.was_distrusted {
                self.indexes.doubt(partition, &mut self.pending);
            }
            self.submit();
            if let Some(batch) = self.trees.alone(&mut self.pending) {
                self.commit(batch);
            }
        }
        Ok(progress)
    }

    /// Returns the prefix of the records to recount next, and the key after which they begin.
    pub(super) fn begin_recount(&mut self, uncounted: Option<PartitionId>) -> Option<(Bytes, Option<Bytes>)> {
        self.stats.begin_slice(uncounted, |prefix| {
            let pending = self.pending.records(prefix).filter_map(|(key, record)| {
                let siblings = record.as_ref().map(|record| record.siblings.clone());
                Some((RecordKey::try_from(key.clone()).ok()?, siblings.unwrap_or_default()))
            });
            pending.collect()
        })
    }

    pub(super) fn abandon_recount(&mut self) {
        self.stats.abandon_recount();
    }

    /// Takes the records that were read up to `last`, or up to the end of their prefix.
    pub(super) fn recounted(&mut self, records: BTreeMap<RecordKey, Siblings>, last: Option<Bytes>) {
        self.submit();
        self.stats.end_slice(records, last);
        if self.stats.has_writes() {
            let mut batch = Batch::default();
            self.pending.next_ticket();
            self.add_entries(&mut batch);
            self.commit(batch);
        }
    }
}

/// What cannot be read is left out, which leads to a recount.
fn stored_stats(storage: &dyn Storage, shard: usize) -> impl Iterator<Item = (Bytes, Bytes)> {
    stats::stored_prefixes(shard).into_iter().flat_map(move |prefix| {
        let mut position = Some(Bytes::copy_from_slice(&prefix));
        let pages = std::iter::from_fn(move || {
            let page =
                storage.scan(Space::Meta, ScanRange::prefix(&prefix).after(&position.take()?), usize::MAX).ok()?;
            position = page.resume_after;
            Some(page.entries)
        });
        pages.flatten()
    })
}

fn counted_indexes(metadata: &Metadata, table: &TableSchema) -> CountedIndexes {
    let ordered = table.keys_of_indexes().into_iter().map(|keys| (keys.id(), CountedIndex::Ordered(keys)));
    let layouts = metadata.vector_indexes.of(table.id).iter().map(VectorIndex::layout);
    ordered.chain(layouts.map(|layout| (layout.id(), CountedIndex::Vectors(layout)))).collect()
}

/// Returns why the disk has refused these writes, if it has.
pub(super) fn refusal_of(outcome: &CommitOutcome) -> Option<StorageRefusal> {
    Some(match outcome.result.as_ref().err()? {
        &CommitError::DiskFull { free_bytes, reserve_bytes } => StorageRefusal::DiskFull { free_bytes, reserve_bytes },
        other => StorageRefusal::Failed { reason: other.to_string() },
    })
}

/// Returns the highest ceiling that any shard has stored.
fn stored_ceiling(storage: &dyn Storage) -> Result<HlcTime, ReadError> {
    let page = storage.scan(Space::Meta, ScanRange::prefix(CEILING_KEY_PREFIX), usize::MAX)?;
    let mut floor = HlcTime::default();
    for (_, value) in page.entries {
        if let Ok(bytes) = <[u8; 8]>::try_from(value.as_ref()) {
            floor = floor.max(HlcTime::from_u64(u64::from_be_bytes(bytes)));
        }
    }
    Ok(floor)
}
