//! What a `Node` keeps in memory: the writes on their way to disk, and the records read last.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use smallvec::SmallVec;

use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::messages::replica::{Slot, StoredRecord, WriteReplicaError};
use crate::messages::together::Answers;
use crate::storage::Space;

/// Where a copy lies on disk: a record under its own key, a hint under its target and key.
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
}

/// Whom to tell when a write is on disk, or has been refused.
pub(crate) struct Acknowledgement {
    pub(crate) answers: Answers<Result<(), WriteReplicaError>>,
    pub(crate) at: usize,
}

impl Acknowledgement {
    pub(crate) fn give(self, outcome: Result<(), WriteReplicaError>) {
        self.answers.give(self.at, outcome);
    }
}

/// Most writes have one.
type Waiting = SmallVec<[Acknowledgement; 1]>;

/// A write the disk has not reported yet.
pub(crate) struct Written {
    pub(crate) at: StorageKey,
    /// What the key holds once it is there; `None`: nothing.
    pub(crate) record: Option<Rc<StoredRecord>>,
    pub(crate) waiting: Waiting,
    /// Whether a later write of the same key is on its way.
    pub(crate) superseded: bool,
}

/// The latest write of a key on its way: its ticket, and what the key holds then.
type LatestWrite = (u64, Option<Rc<StoredRecord>>);

/// Writes on their way to disk, in the order of their tickets.
#[derive(Default)]
pub(crate) struct Pending {
    last_ticket: u64,
    latest: BTreeMap<StorageKey, LatestWrite>,
    in_order: VecDeque<(u64, StorageKey, Waiting)>,
}

impl Pending {
    pub(crate) fn add(&mut self, at: StorageKey, record: Option<Rc<StoredRecord>>) -> u64 {
        self.last_ticket += 1;
        self.latest.insert(at.clone(), (self.last_ticket, record));
        self.in_order.push_back((self.last_ticket, at, Waiting::new()));
        self.last_ticket
    }

    /// What the key will hold; `None`: nothing of it is on its way.
    pub(crate) fn latest(&self, at: &StorageKey) -> Option<Option<Rc<StoredRecord>>> {
        self.latest.get(at).map(|(_, record)| record.clone())
    }

    /// The records on their way whose keys begin with `prefix`, behind `after` and up to `upto`.
    pub(crate) fn records_after(&self, prefix: &[u8], after: Option<&Bytes>, upto: Option<&Bytes>) -> Vec<Bytes> {
        let start = after.map_or_else(|| Bytes::copy_from_slice(prefix), Bytes::clone);
        let behind = self.latest.range(StorageKey { space: Space::Records, key: start }..);
        let in_range = behind.map(|(at, _)| at).take_while(|at| {
            at.space == Space::Records && at.key.starts_with(prefix) && upto.is_none_or(|upto| at.key <= *upto)
        });
        in_range.filter(|at| Some(&at.key) != after).map(|at| at.key.clone()).collect()
    }

    /// The ticket given out last.
    pub(crate) fn last_ticket(&self) -> u64 {
        self.last_ticket
    }

    pub(crate) fn contains(&self, at: &StorageKey) -> bool {
        self.latest.contains_key(at)
    }

    /// The ticket of the latest write of this key, if one is on its way.
    pub(crate) fn ticket(&self, at: &StorageKey) -> Option<u64> {
        self.latest.get(at).map(|(ticket, _)| *ticket)
    }

    /// Told when the ticket is on disk.
    pub(crate) fn acknowledge(&mut self, ticket: u64, acknowledgement: Acknowledgement) {
        let first = self.in_order.front().map_or(0, |(first, _, _)| *first);
        let place = usize::try_from(ticket.saturating_sub(first)).unwrap_or(usize::MAX);
        match self.in_order.get_mut(place) {
            Some((_, _, waiting)) => waiting.push(acknowledgement),
            None => acknowledgement.give(Ok(())),
        }
    }

    /// Takes out the next write whose ticket is at most `last`.
    pub(crate) fn next_up_to(&mut self, last: u64) -> Option<Written> {
        if self.in_order.front()?.0 > last {
            return None;
        }
        let (ticket, at, waiting) = self.in_order.pop_front()?;
        let superseded = self.ticket(&at).is_some_and(|latest| latest != ticket);
        let record = if superseded { None } else { self.latest.remove(&at).and_then(|(_, record)| record) };
        Some(Written { at, record, waiting, superseded })
    }
}

/// The way of a clock's ceiling to the disk. It rides in every batch until one of them is there:
/// one may be refused, and the next one taken.
#[derive(Default)]
pub(crate) struct CeilingWrite {
    /// Whether it is not known to be on the disk.
    is_open: bool,
    /// The batches in which it is on its way.
    tickets: Vec<u64>,
}

impl CeilingWrite {
    /// A new ceiling, which is in no batch yet.
    pub(crate) fn begun() -> Self {
        Self { is_open: true, tickets: Vec::new() }
    }

    /// Whether it has to be in the batch with this ticket, which is about to be sent off.
    pub(crate) fn rides_in(&mut self, ticket: u64) -> bool {
        if self.is_open {
            self.tickets.push(ticket);
        }
        self.is_open
    }

    /// The disk has taken, or refused, all batches up to this ticket that it had not told of.
    pub(crate) fn settle(&mut self, last: u64, refused: bool) {
        let told = self.tickets.extract_if(.., |ticket| *ticket <= last).count();
        self.is_open &= told == 0 || refused;
    }
}

/// The records used last, up to a bound in bytes.
pub(crate) struct RecordCache {
    records: quick_cache::unsync::Cache<StorageKey, Rc<StoredRecord>, ByPayload>,
}

#[derive(Clone)]
struct ByPayload;

impl quick_cache::Weighter<StorageKey, Rc<StoredRecord>> for ByPayload {
    fn weight(&self, at: &StorageKey, record: &Rc<StoredRecord>) -> u64 {
        const OVERHEAD_BYTES: usize = 256;
        let clock_bytes = std::mem::size_of_val(record.siblings.context().spans());
        (at.key.len() + record.siblings.payload_bytes() + clock_bytes + OVERHEAD_BYTES) as u64
    }
}

impl RecordCache {
    pub(crate) fn new(bytes: u64) -> Self {
        let expected_items = usize::try_from(bytes / 1024).unwrap_or(usize::MAX).max(16);
        Self { records: quick_cache::unsync::Cache::with_weighter(expected_items, bytes, ByPayload) }
    }

    pub(crate) fn get(&mut self, at: &StorageKey) -> Option<Rc<StoredRecord>> {
        self.records.get(at).cloned()
    }

    pub(crate) fn insert(&mut self, at: StorageKey, record: Rc<StoredRecord>) {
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
pub(crate) fn hint_key(target: &NodeId, key: &RecordKey) -> Bytes {
    let mut bytes = BytesMut::with_capacity(target.as_str().len() + 1 + key.as_bytes().len());
    bytes.extend_from_slice(target.as_str().as_bytes());
    bytes.put_u8(0);
    bytes.extend_from_slice(key.as_bytes());
    bytes.freeze()
}

/// The inverse of [`hint_key`].
pub(crate) fn hint_parts(key: &Bytes) -> Option<(NodeId, RecordKey)> {
    let end = key.iter().position(|byte| *byte == 0)?;
    let target = NodeId::new(std::str::from_utf8(&key[..end]).ok()?).ok()?;
    Some((target, RecordKey::try_from(key.slice(end + 1..)).ok()?))
}

#[cfg(test)]
mod tests {
    use super::CeilingWrite;

    #[test]
    fn a_ceiling_rides_until_a_batch_with_it_is_on_the_disk() {
        let mut ceiling_write = CeilingWrite::begun();
        assert!(ceiling_write.rides_in(1));
        ceiling_write.settle(1, true);
        // A batch of deletes alone, which is taken although the disk is full.
        ceiling_write.settle(1, false);
        assert!(ceiling_write.rides_in(2) && ceiling_write.rides_in(3));
        ceiling_write.settle(2, false);
        assert!(!ceiling_write.rides_in(4));
    }
}
