//! A `Node`'s in-memory state: the pending writes and the record cache.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, DefaultHasher, Hasher as _};
use std::ops::Range;
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::batched::ReplyTo;
use slipring_messages::replica::{ReadReplicaError, Slot, StoredRecord, WriteReplicaError};
use slipring_storage::{Batch, Space};
use smallvec::SmallVec;

/// A key's record, or `None` if the key has none.
pub(crate) type Record = Option<Rc<StoredRecord>>;

/// The result of looking a record up.
pub(crate) type Found = Result<Record, ReadReplicaError>;

/// Where a copy is stored: a record under its own key, a hint under its target and key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct StorageKey {
    pub(crate) space: Space,
    pub(crate) key: Bytes,
}

impl StorageKey {
    pub(crate) fn of(key: &RecordKey, slot: &Slot) -> Self {
        match slot {
            Slot::Own => Self { space: Space::Records, key: key.as_bytes().clone() },
            Slot::HintFor(target) => Self { space: Space::Hints, key: hint_key(target, key) },
        }
    }

    /// Returns the key if it is that of this node's own record.
    pub(crate) fn record(&self) -> Option<RecordKey> {
        RecordKey::try_from(self.key.clone()).ok().filter(|_| self.space == Space::Records)
    }
}

/// Where to reply once a write is on disk or has been refused.
pub(crate) type Acknowledgement = ReplyTo<Result<(), WriteReplicaError>>;

/// The acknowledgements that wait for a write. Most writes have one.
type Waiting = SmallVec<Acknowledgement, 1>;

/// A write that has been taken out of [`Pending`] because the disk has reported it.
pub(crate) struct Written {
    pub(crate) at: StorageKey,
    /// The record that was written. `None` for a deletion or a mark.
    pub(crate) record: Record,
    pub(crate) waiting: Waiting,
    /// Whether a later write of the same key is pending.
    pub(crate) superseded: bool,
}

/// The ticket and the record of a key's latest pending write.
type LatestWrite = (u64, Record);

/// Writes that are not on disk yet, in ticket order.
#[derive(Default)]
pub(crate) struct Pending {
    /// The writes that have not been submitted yet.
    batch: Batch,
    last_ticket: u64,
    latest: BTreeMap<StorageKey, LatestWrite>,
    in_order: VecDeque<(u64, StorageKey, Record, Waiting)>,
    bytes: usize,
}

/// Returns about how much memory a pending write takes.
fn pending_bytes(record: &Record) -> usize {
    const OVERHEAD_BYTES: usize = 512;
    record.as_ref().map_or(0, |record| record.siblings.payload_bytes() + OVERHEAD_BYTES)
}

impl Pending {
    pub(crate) fn add(&mut self, at: StorageKey, record: Record) -> u64 {
        self.last_ticket += 1;
        self.bytes += pending_bytes(&record);
        self.latest.insert(at.clone(), (self.last_ticket, record.clone()));
        self.in_order.push_back((self.last_ticket, at, record, Waiting::new()));
        self.last_ticket
    }

    /// Adds a value other than a record to the open batch, and returns its ticket.
    pub(crate) fn put(&mut self, space: Space, key: Bytes, value: Bytes) -> u64 {
        self.batch.put(space, key.clone(), value);
        self.add(StorageKey { space, key }, None)
    }

    pub(crate) fn delete(&mut self, space: Space, key: Bytes) -> u64 {
        self.batch.delete(space, key.clone());
        self.add(StorageKey { space, key }, None)
    }

    /// Returns a ticket for writes whose keys nothing looks up.
    pub(crate) fn next_ticket(&mut self) -> u64 {
        self.add(StorageKey { space: Space::Meta, key: Bytes::new() }, None)
    }

    /// The open batch, for writes that share the ticket of another one.
    pub(crate) fn batch(&mut self) -> &mut Batch {
        &mut self.batch
    }

    /// Returns what the key will hold, or `None` if it has no pending write.
    pub(crate) fn latest(&self, at: &StorageKey) -> Option<Record> {
        self.latest.get(at).map(|(_, record)| record.clone())
    }

    /// Returns the pending records whose keys begin with `prefix`.
    pub(crate) fn records(&self, prefix: &[u8]) -> impl Iterator<Item = (&Bytes, &Record)> {
        let from_there = self.latest.range(StorageKey { space: Space::Records, key: Bytes::copy_from_slice(prefix) }..);
        let within = from_there.take_while(move |(at, _)| at.space == Space::Records && at.key.starts_with(prefix));
        within.map(|(at, (_, record))| (&at.key, record))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The ticket given out last.
    pub(crate) fn last_ticket(&self) -> u64 {
        self.last_ticket
    }

    /// The tickets that the disk has not reported yet.
    pub(crate) fn tickets(&self) -> Range<u64> {
        let next = self.last_ticket + 1;
        self.in_order.front().map_or(next, |(first, ..)| *first)..next
    }

    pub(crate) fn contains(&self, at: &StorageKey) -> bool {
        self.latest.contains_key(at)
    }

    /// Returns the ticket of the key's latest pending write, if any.
    pub(crate) fn ticket(&self, at: &StorageKey) -> Option<u64> {
        self.latest.get(at).map(|(ticket, _)| *ticket)
    }

    /// Sends the acknowledgement once the disk has reported the write with this ticket.
    pub(crate) fn acknowledge(&mut self, ticket: u64, acknowledgement: Acknowledgement) {
        let first = self.in_order.front().map_or(0, |(first, ..)| *first);
        assert!(ticket <= self.last_ticket, "an unknown ticket would be acknowledged at once");
        let place = usize::try_from(ticket.saturating_sub(first)).unwrap_or(usize::MAX);
        match self.in_order.get_mut(place) {
            Some((.., waiting)) => waiting.push(acknowledgement),
            None => acknowledgement.give(Ok(())),
        }
    }

    /// Takes out the next write whose ticket is at most `last`.
    pub(crate) fn next_up_to(&mut self, last: u64) -> Option<Written> {
        assert!(last <= self.last_ticket, "the disk reports only what was submitted");
        if self.in_order.front()?.0 > last {
            return None;
        }
        let (ticket, at, record, waiting) = self.in_order.pop_front()?;
        self.bytes -= pending_bytes(&record);
        let latest = self.latest.remove_entry(&at);
        let later = latest.filter(|(_, (latest, _))| *latest != ticket);
        let superseded = later.is_some();
        self.latest.extend(later);
        Some(Written { at, record, waiting, superseded })
    }
}

/// Tracks a clock's ceiling until it is on disk. Every batch includes the ceiling until one
/// commits, because one batch may be refused and the next accepted.
#[derive(Default)]
pub(crate) struct CeilingWrite {
    /// Whether the ceiling may not be on disk yet.
    is_open: bool,
    /// The pending batches that include the ceiling.
    tickets: Vec<u64>,
}

impl CeilingWrite {
    /// A new ceiling, which is in no batch yet.
    pub(crate) fn begun() -> Self {
        Self { is_open: true, tickets: Vec::new() }
    }

    /// Returns whether the batch with this ticket, which is about to be submitted, must include the
    /// ceiling.
    pub(crate) fn include_in(&mut self, ticket: u64) -> bool {
        if self.is_open {
            self.tickets.push(ticket);
        }
        self.is_open
    }

    /// Records that the disk has committed or refused the outstanding batches up to ticket `last`.
    pub(crate) fn settle(&mut self, last: u64, refused: bool) {
        let settled = self.tickets.extract_if(.., |ticket| *ticket <= last).count();
        self.is_open &= settled == 0 || refused;
    }
}

/// A cache of recently used records, bounded in bytes. It also remembers that a key has none.
pub(crate) struct RecordCache {
    records: quick_cache::unsync::Cache<StorageKey, Record, ByPayload, Salted>,
}

/// The cache's evictions depend on the hashes of its keys. With the default hasher, which is
/// random, a simulation would not repeat itself.
struct Salted(u64);

impl BuildHasher for Salted {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

#[derive(Clone)]
struct ByPayload;

impl quick_cache::Weighter<StorageKey, Record> for ByPayload {
    fn weight(&self, at: &StorageKey, record: &Record) -> u64 {
        const OVERHEAD_BYTES: usize = 256;
        let siblings = record.as_ref().map(|record| &record.siblings);
        let bytes = siblings.map_or(0, |siblings| siblings.payload_bytes() + size_of_val(siblings.context().spans()));
        (at.key.len() + bytes + OVERHEAD_BYTES) as u64
    }
}

impl RecordCache {
    pub(crate) fn new(bytes: u64, salt: u64) -> Self {
        let lifecycle = quick_cache::unsync::DefaultLifecycle::default();
        Self { records: quick_cache::unsync::Cache::with(bytes, ByPayload, Salted(salt), lifecycle) }
    }

    pub(crate) fn get(&mut self, at: &StorageKey) -> Option<Record> {
        self.records.get(at).cloned()
    }

    pub(crate) fn insert(&mut self, at: StorageKey, record: Record) {
        self.records.insert(at, record);
    }

    pub(crate) fn remove(&mut self, at: &StorageKey) {
        self.records.remove(at);
    }

    pub(crate) fn clear(&mut self) {
        self.records.clear();
    }
}

/// The storage key of a hint: the node that it waits for, and its record.
pub fn hint_key(target: &NodeId, key: &RecordKey) -> Bytes {
    let mut bytes = BytesMut::with_capacity(target.as_str().len() + 1 + key.as_bytes().len());
    bytes.extend_from_slice(target.as_str().as_bytes());
    bytes.put_u8(0);
    bytes.extend_from_slice(key.as_bytes());
    bytes.freeze()
}

/// Returns the bytes that the storage keys of a node's hints in this partition begin with.
pub(crate) fn hint_prefix(target: &NodeId, partition: PartitionId) -> Vec<u8> {
    [target.as_str().as_bytes(), &[0], &partition.0.to_be_bytes()].concat()
}

/// The inverse of [`hint_key`].
pub(crate) fn hint_parts(key: &Bytes) -> Option<(NodeId, RecordKey)> {
    let end = key.iter().position(|byte| *byte == 0)?;
    let target = NodeId::new(std::str::from_utf8(&key[..end]).ok()?).ok()?;
    Some((target, RecordKey::try_from(key.slice(end + 1..)).ok()?))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::{CeilingWrite, RecordCache, Space, StorageKey};

    #[test]
    fn a_full_cache_misses_the_same_reads_in_every_run() {
        let misses = || {
            let mut cache = RecordCache::new(1 << 18, 1);
            let mut rng = StdRng::seed_from_u64(0);
            let mut misses = Vec::new();
            for read in 0..20_000 {
                let key = rng.random_range(0..2_000_u32).to_be_bytes();
                let at = StorageKey { space: Space::Records, key: Bytes::copy_from_slice(&key) };
                if cache.get(&at).is_none() {
                    cache.insert(at, None);
                    misses.push(read);
                }
            }
            misses
        };
        let first = misses();
        assert!(first.len() > 2_000, "the cache has evicted nothing");
        assert!(first == misses(), "a simulation would not repeat itself");
    }

    #[test]
    fn every_batch_includes_the_ceiling_until_one_commits() {
        let mut ceiling_write = CeilingWrite::begun();
        assert!(ceiling_write.include_in(1));
        ceiling_write.settle(1, true);
        // A batch with only deletes, which the full disk accepts.
        ceiling_write.settle(1, false);
        assert!(ceiling_write.include_in(2) && ceiling_write.include_in(3));
        ceiling_write.settle(2, false);
        assert!(!ceiling_write.include_in(4));
    }
}
