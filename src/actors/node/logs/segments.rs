//! Stores the changes of many logs as one value, which spares the engine three operations for each
//! write: the entry, the head, and the entry's deletion.
//!
//! ```text
//!   log_segment/ · shards · shard · number    the changes of all logs in one batch
//! ```
//!
//! A log is its own keys (`disk`) plus its changes in the segments. A *checkpoint* writes the sum
//! of those changes to the logs' keys and deletes all segments, in one batch. Most entries have
//! been trimmed by then, and never get a key. Promises always go to their own keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use slipring_dynamo::leaders::log::{Changes, Entry, Head, LogId, PartitionLog};
use slipring_dynamo::meta_keys;
use slipring_dynamo::ring::PartitionId;
use slipring_storage::{Batch, Persist, ReadError, ScanRange, Space, Storage};

use super::disk;

const PREFIX: &[u8] = meta_keys::LOG_SEGMENTS;

/// A checkpoint follows after this many bytes or segments. That bounds its own size, which a full
/// disk must take, and the work of a start.
const BYTES_MAX: usize = 8 << 20;
const COUNT_MAX: usize = 2_048;

/// Entries that are larger on average go to their own keys, because a checkpoint would copy them.
const MEAN_ENTRY_BYTES_MAX: usize = 32 << 10;

/// About the size of a log's changes without its entries.
const UPDATE_BYTES: usize = 48;

/// The changes of the logs in one batch.
pub(super) type Updates = Vec<(LogId, Changes)>;

/// Logs as they were loaded. A damaged one is `None`.
pub(super) type Loaded = Vec<(LogId, Option<PartitionLog>)>;

/// The segments of one shard that are on disk.
pub(super) struct Segments {
    prefix: Vec<u8>,
    keys: Vec<Bytes>,
    bytes: usize,
    sums: BTreeMap<LogId, Sum>,
    /// The logs that a checkpoint must not make look sound.
    damaged: BTreeSet<LogId>,
}

/// What the segments change in one log.
struct Sum {
    head: Option<Head>,
    /// `None` deletes an entry.
    entries: BTreeMap<u64, Option<Entry>>,
    /// No later entry has a key of its own.
    last_with_key: u64,
}

/// A write of logs that the disk has not reported yet.
pub(super) enum Unsettled {
    Segment { key: Bytes, bytes: usize, updates: Updates },
    Checkpoint,
}

impl Sum {
    fn add(&mut self, changes: Changes) {
        self.head = changes.head.or(self.head);
        for (index, entry) in changes.added {
            self.entries.insert(index, Some(entry));
        }
        for index in changes.removed {
            if index <= self.last_with_key {
                self.entries.insert(index, None);
            } else {
                self.entries.remove(&index);
            }
        }
    }

    fn changes(&self) -> Changes {
        let mut changes = Changes { head: self.head, ..Changes::default() };
        for (&index, entry) in &self.entries {
            match entry {
                Some(entry) => changes.added.push((index, entry.clone())),
                None => changes.removed.push(index),
            }
        }
        changes
    }
}

impl Segments {
    /// Loads a shard's segments and its logs. One damaged segment damages all of them.
    pub(super) fn load(storage: &dyn Storage, shard: usize, shards: usize) -> Result<(Self, Loaded), ReadError> {
        if stored_shards(storage)?.is_some_and(|stored| stored != shards) {
            let source = io::Error::other("the logs were written with another node.workers");
            return Err(ReadError::Io { space: Space::Meta, source: source.into() });
        }
        let prefix = [PREFIX, &(shards as u64).to_be_bytes(), &(shard as u64).to_be_bytes()].concat();
        let mut segments = Self {
            prefix: prefix.clone(),
            keys: Vec::new(),
            bytes: 0,
            sums: BTreeMap::new(),
            damaged: BTreeSet::new(),
        };
        let mut is_sound = true;
        disk::visit(storage, &prefix, |key, value| {
            let value = value.unwrap_or_default();
            let updates = rmp_serde::from_slice(&value);
            is_sound &= updates.is_ok() && key == segments.next_key();
            segments.committed(Unsettled::Segment { key, bytes: value.len(), updates: updates.unwrap_or_default() });
        })?;
        let mut all = disk::load_all(storage, |partition| partition.shard_of(shards) == shard)?;
        for (id, sum) in &segments.sums {
            all.entry(*id).or_default().update(sum.changes());
        }
        let logs: Loaded = all.into_iter().map(|(id, parts)| (id, parts.join().filter(|_| is_sound))).collect();
        for (id, _) in logs.iter().filter(|(_, log)| log.is_none()) {
            segments.sums.remove(id);
            segments.damaged.insert(*id);
        }
        Ok((segments, logs))
    }

    /// Returns a log as the disk holds it, or `None` if it is damaged.
    pub(super) fn reload(&self, storage: &dyn Storage, id: LogId) -> Option<PartitionLog> {
        let mut parts = disk::load(storage, id);
        if let Some(sum) = self.sums.get(&id) {
            parts.update(sum.changes());
        }
        parts.join().filter(|_| !self.damaged.contains(&id))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the writes that delete some logs and then update others. They make a checkpoint
    /// unless `may_combine` is set. The previous ones must have been reported.
    pub(super) fn write(&self, deletions: Batch, mut updates: Updates, may_combine: bool) -> (Batch, Unsettled) {
        updates
            .retain(|(_, changes)| *changes != Changes { previous_last: changes.previous_last, ..Changes::default() });
        let entries = updates.iter().flat_map(|(_, changes)| &changes.added);
        let entry_bytes: usize = entries.clone().map(|(_, entry)| entry.bytes()).sum();
        let bytes = entry_bytes + updates.len() * UPDATE_BYTES;
        let has_room = self.bytes + bytes <= BYTES_MAX && self.keys.len() < COUNT_MAX;
        let pays = (updates.len() > 1 || !self.is_empty()) && entry_bytes <= entries.count() * MEAN_ENTRY_BYTES_MAX;
        if may_combine && has_room && pays && deletions.is_empty() && self.damaged.is_empty() {
            return self.segment(updates, bytes);
        }
        let mut batch = self.checkpoint();
        batch.append(deletions);
        for (id, changes) in &updates {
            disk::write(*id, changes, &mut batch);
        }
        (batch, Unsettled::Checkpoint)
    }

    fn segment(&self, mut updates: Updates, bytes: usize) -> (Batch, Unsettled) {
        let mut batch = Batch::default();
        for (id, changes) in &mut updates {
            disk::write(*id, &Changes { promised: changes.promised.take(), ..Changes::default() }, &mut batch);
        }
        let key = self.next_key();
        if !updates.is_empty() {
            batch.put(Space::Meta, key.clone(), disk::encode(&updates, bytes));
        }
        (batch, Unsettled::Segment { key, bytes, updates })
    }

    fn checkpoint(&self) -> Batch {
        let mut batch = Batch::default();
        for (id, sum) in &self.sums {
            disk::write(*id, &sum.changes(), &mut batch);
        }
        for id in &self.damaged {
            disk::mark_damaged(*id, &mut batch);
        }
        for key in &self.keys {
            batch.delete(Space::Meta, key.clone());
        }
        batch
    }

    /// Records that a batch of [`write`](Self::write) is on disk. An empty one is never reported.
    pub(super) fn committed(&mut self, written: Unsettled) {
        let Unsettled::Segment { key, bytes, updates } = written else {
            self.keys.clear();
            self.bytes = 0;
            self.sums.clear();
            self.damaged.clear();
            return;
        };
        self.keys.push(key);
        self.bytes += bytes;
        for (id, changes) in updates {
            let unchanged = Sum { head: None, entries: BTreeMap::new(), last_with_key: changes.previous_last };
            self.sums.entry(id).or_insert(unchanged).add(changes);
        }
    }

    fn next_key(&self) -> Bytes {
        [&self.prefix[..], &(self.keys.len() as u64).to_be_bytes()].concat().into()
    }
}

/// Returns the number of shards that have written the segments on disk, if there are any.
fn stored_shards(storage: &dyn Storage) -> Result<Option<usize>, ReadError> {
    let page = storage.scan(Space::Meta, ScanRange::prefix(PREFIX), 1)?;
    let first = page.entries.first().map(|(key, _)| key).or(page.corrupt.first());
    Ok(first.and_then(|key| usize::try_from(u64::from_be_bytes(*key[PREFIX.len()..].first_chunk()?)).ok()))
}

/// Prepares the logs of leader tables for this many shards.
pub(crate) fn regroup_logs(storage: &dyn Storage, shards: usize) -> io::Result<()> {
    let stored = stored_shards(storage).map_err(io::Error::other)?;
    let Some(before) = stored.filter(|before| *before != shards) else { return Ok(()) };
    for shard in 0..before {
        let (segments, _) = Segments::load(storage, shard, before).map_err(io::Error::other)?;
        let mut batch = segments.checkpoint();
        batch.allow_reserve();
        storage.commit(&batch, Persist::Sync).map_err(|error| {
            io::Error::other(format!("node.workers cannot be changed from {before} to {shards} now: {error}"))
        })?;
    }
    Ok(())
}

/// Makes the logs of these partitions apply their entries again. Call it before any other write.
pub(crate) fn rewind_logs(storage: &dyn Storage, partitions: &BTreeSet<PartitionId>) -> io::Result<()> {
    let shards = stored_shards(storage).map_err(io::Error::other)?.unwrap_or(1);
    for shard in 0..shards {
        let (segments, logs) = Segments::load(storage, shard, shards).map_err(io::Error::other)?;
        let mut batch = segments.checkpoint();
        for (id, log) in logs.iter().filter(|(id, _)| partitions.contains(&id.partition)) {
            log.iter().for_each(|log| disk::write(*id, &log.rewound(), &mut batch));
        }
        batch.allow_reserve();
        storage.commit(&batch, Persist::Buffer).map_err(io::Error::other)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::leaders::log::{Append, Ballot, Position, Tail};
    use slipring_dynamo::ring::PartitionId;
    use slipring_item::TableId;
    use slipring_storage::MemoryStorage;

    use super::*;

    const LOGS: u32 = 3;

    #[derive(Clone, Copy, Debug)]
    enum Change {
        Append,
        /// A new leader replaces the undecided entries.
        Replace,
        Trim,
        Skip,
    }

    /// Logs and their disk.
    struct Shard {
        storage: MemoryStorage,
        segments: Segments,
        logs: BTreeMap<LogId, PartitionLog>,
    }

    fn state(log: &PartitionLog) -> (Ballot, Tail, Option<Position>) {
        (log.promised(), log.tail(), log.complete_through())
    }

    impl Shard {
        fn new() -> Self {
            let storage = MemoryStorage::new();
            let (segments, _) = Segments::load(&storage, 0, 1).unwrap();
            let mut shard = Self { storage, segments, logs: BTreeMap::new() };
            for log in 0..LOGS {
                shard.change(log, Change::Replace);
            }
            shard.flush(true, true);
            shard
        }

        fn change(&mut self, partition: u32, change: Change) {
            let log = self.logs.entry(LogId { partition: PartitionId(partition), table: TableId(1) }).or_default();
            match change {
                Change::Append => drop(log.push(Entry::empty(log.promised()))),
                Change::Replace => {
                    let ballot = Ballot { fence: log.promised().fence + 1, attempt: 1 };
                    let previous = log.position(log.committed()).unwrap();
                    log.accept(Append {
                        ballot,
                        previous,
                        entries: vec![Entry::empty(ballot)],
                        committed: 0,
                        trimmed: 0,
                    })
                    .unwrap();
                }
                Change::Trim => {
                    log.commit(log.committed() + 1);
                    log.release(log.committed());
                    log.apply(|_, _| true);
                    log.trim();
                }
                Change::Skip => {
                    drop(log.adopt(Tail {
                        base: Position { index: log.last().index + 2, ..log.last() },
                        entries: Vec::new(),
                    }))
                }
            }
        }

        /// Returns the number of the engine's operations.
        fn flush(&mut self, may_combine: bool, is_accepted: bool) -> usize {
            let updates = self.logs.iter_mut().map(|(id, log)| (*id, log.take_changes())).collect();
            let (batch, written) = self.segments.write(Batch::default(), updates, may_combine);
            if !is_accepted {
                for (id, log) in &mut self.logs {
                    *log = self.segments.reload(&self.storage, *id).unwrap();
                }
            } else if !batch.is_empty() {
                self.storage.commit(&batch, Persist::Sync).unwrap();
                self.segments.committed(written);
            }
            batch.len()
        }

        fn assert_loads_with(&self, shards: usize) {
            let loaded = (0..shards).flat_map(|shard| Segments::load(&self.storage, shard, shards).unwrap().1);
            let loaded: BTreeMap<_, _> = loaded.map(|(id, log)| (id, state(&log.unwrap()))).collect();
            assert_eq!(loaded, self.logs.iter().map(|(id, log)| (*id, state(log))).collect());
        }
    }

    proptest! {
        #[test]
        fn logs_load_as_they_were_saved_despite_refusals_checkpoints_and_restarts(
            flushes in prop::collection::vec((
                prop::collection::vec((0..LOGS, prop::sample::select(&[Change::Append, Change::Append, Change::Replace, Change::Trim, Change::Trim, Change::Skip][..])), 0..8),
                prop::array::uniform3(prop::bool::weighted(0.8)),
            ), 0..25),
        ) {
            let mut shard = Shard::new();
            for (changes, [may_combine, is_accepted, keeps_running]) in flushes {
                for (log, change) in changes {
                    shard.change(log, change);
                }
                shard.flush(may_combine, is_accepted);
                shard.assert_loads_with(1);
                if !keeps_running {
                    shard.segments = Segments::load(&shard.storage, 0, 1).unwrap().0;
                }
            }
            regroup_logs(&shard.storage, 2).unwrap();
            shard.assert_loads_with(2);
        }
    }

    #[test]
    fn a_flush_of_many_logs_is_one_operation() {
        let mut shard = Shard::new();
        for log in 0..LOGS {
            shard.change(log, Change::Append);
            shard.change(log, Change::Trim);
        }
        assert_eq!(shard.flush(true, true), 1);
        assert!(Segments::load(&shard.storage, 0, 2).is_err(), "another number of shards would miss the segments");
    }

    #[test]
    fn a_damaged_segment_damages_all_logs_even_after_a_checkpoint() {
        let shard = Shard::new();
        assert!(shard.storage.corrupt(Space::Meta, &shard.segments.keys[0]));
        for _ in 0..2 {
            let (segments, logs) = Segments::load(&shard.storage, 0, 1).unwrap();
            assert_eq!(logs.iter().filter(|(_, log)| log.is_none()).count(), LOGS as usize);
            shard.storage.commit(&segments.checkpoint(), Persist::Sync).unwrap();
        }
    }
}
