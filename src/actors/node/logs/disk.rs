//! The keys of each log in the keyspace `meta`. Its latest changes may be in `segments` instead.
//!
//! ```text
//!   partition_log/ · partition · table · `e` · index    an entry
//!                                      · `h`            the base, and what is applied
//!                                      · `p`            the promised ballot
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use slipring_dynamo::leaders::log::{Ballot, Changes, Entry, Head, LogId, PartitionLog};
use slipring_dynamo::meta_keys;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableId;
use slipring_storage::{Batch, ReadError, ScanRange, Space, Storage};

const PREFIX: &[u8] = meta_keys::PARTITION_LOGS;
const ENTRY: u8 = b'e';
const HEAD: u8 = b'h';
const PROMISE: u8 = b'p';

fn key(id: LogId, rest: &[u8]) -> Vec<u8> {
    [PREFIX, &id.partition.0.to_be_bytes(), &id.table.0.to_be_bytes(), rest].concat()
}

fn entry_key(id: LogId, index: u64) -> Vec<u8> {
    let mut rest = [ENTRY; 9];
    rest[1..].copy_from_slice(&index.to_be_bytes());
    key(id, &rest)
}

/// The inverse of [`key`].
fn split(key: &[u8]) -> Option<(LogId, &[u8])> {
    let (partition, rest) = key.strip_prefix(PREFIX)?.split_first_chunk()?;
    let (table, rest) = rest.split_first_chunk()?;
    let (partition, table) = (PartitionId(u32::from_be_bytes(*partition)), TableId(u32::from_be_bytes(*table)));
    Some((LogId { partition, table }, rest))
}

pub(super) fn encode(value: &impl Serialize, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    rmp_serde::encode::write(&mut bytes, value).expect("a log is plain data");
    bytes
}

pub(super) fn write(id: LogId, changes: &Changes, batch: &mut Batch) {
    const SMALL_BYTES: usize = 48;
    if let Some(promised) = &changes.promised {
        batch.put(Space::Meta, key(id, &[PROMISE]), encode(promised, SMALL_BYTES));
        // A promise must survive a crash, whatever `storage.durability` says for records.
        batch.demand_sync();
    }
    if let Some(head) = &changes.head {
        batch.put(Space::Meta, key(id, &[HEAD]), encode(head, SMALL_BYTES));
    }
    for (index, entry) in &changes.added {
        batch.put(Space::Meta, entry_key(id, *index), encode(entry, entry.bytes()));
    }
    changes.removed.iter().for_each(|index| batch.delete(Space::Meta, entry_key(id, *index)));
}

/// Deletes a log whose stored entries are among these.
pub(super) fn delete(id: LogId, indexes: impl Iterator<Item = u64>, batch: &mut Batch) {
    let keys = indexes.map(|index| entry_key(id, index)).chain([key(id, &[HEAD]), key(id, &[PROMISE])]);
    keys.for_each(|key| batch.delete(Space::Meta, key));
}

/// Deletes all of a damaged log, including the parts that are still on their way to the disk.
pub(super) fn delete_damaged(storage: &dyn Storage, id: LogId, log: &PartitionLog, batch: &mut Batch) {
    // Whatever an unreadable block hides is found again at the next start.
    let _ = visit(storage, &key(id, &[]), |key, _| batch.delete(Space::Meta, key));
    delete(id, log.saved_indexes(), batch);
}

/// Reads the keys of the logs of the partitions for which `owns` holds.
pub(super) fn load_all(
    storage: &dyn Storage,
    owns: impl Fn(PartitionId) -> bool,
) -> Result<BTreeMap<LogId, Parts>, ReadError> {
    let mut logs: BTreeMap<LogId, Parts> = BTreeMap::new();
    visit(storage, PREFIX, |key, value| {
        if let Some((id, rest)) = split(&key).filter(|(id, _)| owns(id.partition)) {
            logs.entry(id).or_default().add(rest, value);
        }
    })?;
    Ok(logs)
}

/// Reads the keys of one log.
pub(super) fn load(storage: &dyn Storage, id: LogId) -> Parts {
    let prefix = key(id, &[]);
    let mut parts = Parts::default();
    let read = visit(storage, &prefix, |key, value| parts.add(&key[prefix.len()..], value));
    parts.is_damaged |= read.is_err();
    parts
}

/// Makes a log load as damaged until it is written anew.
pub(super) fn mark_damaged(id: LogId, batch: &mut Batch) {
    batch.put(Space::Meta, key(id, &[HEAD]), Bytes::new());
}

/// Visits all keys with this prefix. The value of a damaged one is `None`.
pub(super) fn visit(
    storage: &dyn Storage,
    prefix: &[u8],
    mut take: impl FnMut(Bytes, Option<Bytes>),
) -> Result<(), ReadError> {
    let (all, mut after) = (ScanRange::prefix(prefix), None::<Bytes>);
    loop {
        let page = storage.scan(Space::Meta, after.as_deref().map_or(all, |last| all.after(last)), usize::MAX)?;
        page.entries.into_iter().for_each(|(key, value)| take(key, Some(value)));
        page.corrupt.into_iter().for_each(|key| take(key, None));
        after = page.resume_after;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// The stored parts of one log.
#[derive(Default)]
pub(super) struct Parts {
    promised: Ballot,
    head: Head,
    entries: BTreeMap<u64, Entry>,
    is_damaged: bool,
}

impl Parts {
    fn add(&mut self, name: &[u8], value: Option<Bytes>) {
        self.is_damaged |= value.and_then(|value| self.decode(name, &value)).is_none();
    }

    fn decode(&mut self, name: &[u8], value: &[u8]) -> Option<()> {
        match name {
            [PROMISE] => self.promised = rmp_serde::from_slice(value).ok()?,
            [HEAD] => self.head = rmp_serde::from_slice(value).ok()?,
            [ENTRY, index @ ..] => {
                self.entries.insert(u64::from_be_bytes(index.try_into().ok()?), rmp_serde::from_slice(value).ok()?);
            }
            _ => return None,
        }
        Some(())
    }

    /// Applies changes that have not been written to the log's keys.
    pub(super) fn update(&mut self, changes: Changes) {
        self.head = changes.head.unwrap_or(self.head);
        self.entries.extend(changes.added);
        for index in changes.removed {
            self.entries.remove(&index);
        }
    }

    /// Returns `None` if the log is damaged.
    pub(super) fn join(self) -> Option<PartitionLog> {
        PartitionLog::load(self.promised, self.head, Vec::from_iter(self.entries)).filter(|_| !self.is_damaged)
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::leaders::log::{Append, Ballot, Entry, LogId, PartitionLog, Position, Tail};
    use slipring_dynamo::record_key::RecordKey;
    use slipring_dynamo::ring::PartitionId;
    use slipring_dynamo::versions::siblings::Siblings;
    use slipring_item::TableId;
    use slipring_storage::{Batch, MemoryStorage, Persist, Space, Storage as _};

    use super::{HEAD, PROMISE, delete_damaged, entry_key, key, load, load_all, write};

    const ID: LogId = LogId { partition: PartitionId(1), table: TableId(7) };
    const OTHER: LogId = LogId { partition: PartitionId(2), table: TableId(7) };

    /// Lets the leader of this fence send `count` entries that follow the index `after`.
    fn append(log: &mut PartitionLog, fence: u64, after: u64, count: usize) {
        let (ballot, previous) = (Ballot { fence, attempt: 1 }, log.position(after).unwrap());
        let write = Some((RecordKey::new(ID.partition, "table", b"key"), Siblings::default()));
        let entries = vec![Entry { ballot, write, captured: None }; count];
        log.accept(Append { ballot, previous, entries, committed: 0, trimmed: 0 }).unwrap();
    }

    /// Returns whether the batch demanded a sync.
    fn save(storage: &MemoryStorage, id: LogId, log: &mut PartitionLog) -> bool {
        let mut batch = Batch::default();
        write(id, &log.take_changes(), &mut batch);
        storage.commit(&batch, Persist::Sync).unwrap();
        batch.demands_sync()
    }

    /// Stores two equal logs, in which entry 1 is trimmed, 2 is applied, and 3 to 5 are undecided.
    fn stored() -> (MemoryStorage, PartitionLog) {
        let (storage, mut log) = (MemoryStorage::new(), PartitionLog::default());
        append(&mut log, 1, 0, 5);
        log.commit(2);
        log.release(1);
        log.apply(|_, _| true);
        assert_eq!((log.applied().index, log.trim().len()), (2, 1));
        save(&storage, OTHER, &mut log.clone());
        save(&storage, ID, &mut log);
        (storage, log)
    }

    #[test]
    fn a_log_is_loaded_as_it_was_saved() {
        let (storage, mut log) = stored();
        let state = |log: &PartitionLog| (log.promised(), log.tail(), log.applied(), log.complete_through());
        assert_eq!(state(&load(&storage, ID).join().unwrap()), state(&log));
        append(&mut log, 2, 3, 1);
        log.release(2);
        assert_eq!((log.trim().len(), log.last().index), (1, 4), "it has lost entries at both ends");
        save(&storage, ID, &mut log);
        assert_eq!(state(&load(&storage, ID).join().unwrap()), state(&log));
        let before_skip = log.base();
        log.adopt(Tail { base: Position { index: 9, ..log.last() }, entries: Vec::new() });
        log.fetched(before_skip);
        assert_eq!(log.complete_through(), None, "a fetch from before the skip completes nothing");
        save(&storage, ID, &mut log);
        assert_eq!(state(&load(&storage, ID).join().unwrap()), state(&log));
    }

    #[test]
    fn only_a_promise_demands_a_sync() {
        let (storage, mut log) = stored();
        append(&mut log, 1, 5, 1);
        assert!(!save(&storage, ID, &mut log));
        log.promise(Ballot { fence: 1, attempt: 2 }).unwrap();
        assert!(save(&storage, ID, &mut log));
    }

    #[test]
    fn an_unreadable_part_damages_only_its_own_log() {
        for part in [key(ID, &[PROMISE]), key(ID, &[HEAD]), entry_key(ID, 5)] {
            let (storage, _) = stored();
            assert!(storage.corrupt(Space::Meta, &part));
            let loaded: Vec<_> =
                load_all(&storage, |_| true).unwrap().into_iter().map(|(id, log)| (id, log.join().is_some())).collect();
            assert_eq!(loaded, [(ID, false), (OTHER, true)]);
        }
    }

    #[test]
    fn a_log_with_a_gap_is_damaged() {
        let ((storage, _), mut batch) = (stored(), Batch::default());
        batch.delete(Space::Meta, entry_key(ID, 3));
        storage.commit(&batch, Persist::Sync).unwrap();
        assert!(load(&storage, ID).join().is_none());
    }

    #[test]
    fn a_damaged_log_is_deleted_with_all_its_parts() {
        let ((storage, _), mut batch) = (stored(), Batch::default());
        assert!(storage.corrupt(Space::Meta, &entry_key(ID, 3)));
        delete_damaged(&storage, ID, &PartitionLog::default(), &mut batch);
        storage.commit(&batch, Persist::Sync).unwrap();
        assert_eq!(load_all(&storage, |_| true).unwrap().into_keys().collect::<Vec<_>>(), [OTHER]);
    }

    #[test]
    fn a_shard_loads_only_the_logs_of_its_partitions() {
        let (storage, _) = stored();
        let loaded = load_all(&storage, |partition| partition == ID.partition).unwrap();
        assert_eq!(loaded.into_keys().collect::<Vec<_>>(), [ID]);
    }
}
