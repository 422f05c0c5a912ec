//! Reads the beginnings of key ranges for a query or a scan. It runs on a reader's thread.
//!
//! Each record may need a read of the disk. So a slice ends early when its time is up, and the
//! client gets a short page instead of a timeout.

use std::ops::ControlFlow;

use bytes::{Bytes, BytesMut};
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::filtered::FilterTerms;
use slipring_messages::pushdown::{Evaluator, Filtered, Sum, Verdict};
use slipring_messages::replica::{ReadReplicaError, ScanSlice, StoredRecord};
use slipring_storage::{ScanRange, Space, Storage};
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::unreadable;

/// The most records, and about the most bytes, that are read between two looks at the clock.
const STEP_RECORDS: usize = 64;
const STEP_BYTES: usize = 16 << 10;

/// A filtered slice ends after this many deleted or expired items in a row, so that the coordinator
/// can have the replicas seek past them.
const GONE_IN_A_ROW_MAX: usize = 300;

/// Keys and items are copied into blocks of this size, which spares an allocation for each.
const BLOCK_BYTES: usize = 16 << 10;

/// A new block has this many times the bytes that were copied before, up to [`BLOCK_BYTES`].
const GROWTH: usize = 8;

/// Whether this instant has come.
pub(super) fn is_due(due_at: Option<Instant>) -> bool {
    due_at.is_some_and(|due_at| Instant::now() >= due_at)
}

#[derive(Default)]
pub(super) struct Blocks {
    free: BytesMut,
    /// Blocks grow with the bytes so far, so that a short slice holds little memory.
    copied: usize,
}

impl Blocks {
    pub(super) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.copied += bytes.len();
        if self.free.capacity() < bytes.len() {
            let block_bytes = (GROWTH * self.copied).min(BLOCK_BYTES);
            self.free = BytesMut::with_capacity(block_bytes.max(bytes.len()));
        }
        self.free.extend_from_slice(bytes);
        self.free.split().freeze()
    }

    fn copy_key(&mut self, key: &[u8]) -> RecordKey {
        RecordKey::try_from(self.copy(key)).expect("it begins with a table's prefix")
    }
}

pub(super) enum Decoded<R> {
    Record(R),
    /// The decoder has added the record to its sum.
    Summed,
    /// The bytes are not a record.
    Damaged,
}

/// Turns stored records into what a reply holds.
pub(super) trait Decoder {
    /// Its default takes the place of a damaged record.
    type Record: Default;

    fn decode(&mut self, stored: &[u8], blocks: &mut Blocks) -> Decoded<Self::Record>;

    /// Ends the present sum, and returns what stands for its records.
    fn take_sum(&mut self) -> Option<Self::Record> {
        None
    }

    /// Whether the reply should end although it has room.
    fn has_enough(&self) -> bool {
        false
    }
}

/// Returns records whole, so that the coordinator can merge them with those of other replicas.
pub(super) struct WholeRecords;

impl Decoder for WholeRecords {
    type Record = Siblings;

    fn decode(&mut self, stored: &[u8], _: &mut Blocks) -> Decoded<Siblings> {
        StoredRecord::from_bytes(stored).map_or(Decoded::Damaged, |record| Decoded::Record(record.siblings))
    }
}

/// Applies a pushdown to each record, and copies only what the client will see.
pub(super) struct FilteredRecords<'a> {
    terms: &'a FilterTerms,
    evaluator: Evaluator<'a>,
    /// The number and the total size of the items so far.
    items: usize,
    size: usize,
    sum: Option<Sum>,
    gone_in_a_row: usize,
}

impl<'a> FilteredRecords<'a> {
    pub(super) fn new(terms: &'a FilterTerms) -> Self {
        Self { terms, evaluator: terms.bounded.pushdown.evaluator(), items: 0, size: 0, sum: None, gone_in_a_row: 0 }
    }
}

impl Decoder for FilteredRecords<'_> {
    type Record = Filtered;

    fn decode(&mut self, stored: &[u8], blocks: &mut Blocks) -> Decoded<Filtered> {
        let Some(filtered) = self.evaluator.filter(stored, self.terms.now_ms, |item| blocks.copy(item)) else {
            return Decoded::Damaged;
        };
        self.gone_in_a_row = if matches!(filtered, Filtered::Gone) { self.gone_in_a_row + 1 } else { 0 };
        let Filtered::Judged(verdict) = &filtered else { return Decoded::Record(filtered) };
        self.items += 1;
        self.size += verdict.size();
        let may_sum = self.items <= self.terms.bounded.summable && self.size <= self.terms.bounded.max_size;
        let Some(item) = verdict.as_sum().filter(|_| may_sum) else { return Decoded::Record(filtered) };
        *self.sum.get_or_insert_default() += item;
        Decoded::Summed
    }

    fn take_sum(&mut self) -> Option<Filtered> {
        self.sum.take().map(Verdict::Summed).map(Filtered::Judged)
    }

    fn has_enough(&self) -> bool {
        self.size > self.terms.bounded.max_size || self.gone_in_a_row >= GONE_IN_A_ROW_MAX
    }
}

/// The beginning of one range.
#[derive(Default)]
pub(super) struct Scanned<R> {
    pub(super) slice: ScanSlice<R>,
    /// How many of its records are damaged. Other replicas must supply those.
    pub(super) damaged: usize,
    /// The number and the size of the records that were read.
    pub(super) stored: usize,
    pub(super) stored_bytes: usize,
}

/// Reads the slices of one reply, which share its limits.
pub(super) struct SliceReader<'a, D> {
    storage: &'a dyn Storage,
    decoder: D,
    blocks: Blocks,
    /// The key of the last record in the decoder's sum.
    last_summed: Vec<u8>,
    /// How many more records may be read.
    room: usize,
    /// Counts the stored bytes, so that it bounds the work too.
    budget: PageBudget,
    due_at: Option<Instant>,
    bytes_since_look: usize,
}

impl<'a, D: Decoder> SliceReader<'a, D> {
    pub(super) fn new(
        storage: &'a dyn Storage,
        decoder: D,
        limit: u32,
        budget: PageBudget,
        due_at: Option<Instant>,
    ) -> Self {
        let room = limit.max(1) as usize;
        let (blocks, last_summed) = Default::default();
        Self { storage, decoder, blocks, last_summed, room, budget, due_at, bytes_since_look: 0 }
    }

    /// Returns the beginning of the first range, and of those that follow within the limits.
    pub(super) fn read_all(
        mut self,
        table: &str,
        ranges: &[(PartitionId, KeyRange)],
    ) -> Result<Vec<Scanned<D::Record>>, ReadReplicaError> {
        let mut slices = Vec::new();
        for (partition, range) in ranges {
            let Some(scanned) = self.read(table, *partition, range)? else { break };
            let is_last = scanned.slice.covers_up_to.is_some() || self.is_done() || is_due(self.due_at);
            slices.push(scanned);
            if is_last {
                break;
            }
        }
        Ok(slices)
    }

    /// Returns `None` if not even the range's first record fits. The first of a reply always does.
    pub(super) fn read(
        &mut self,
        table: &str,
        partition: PartitionId,
        range: &KeyRange,
    ) -> Result<Option<Scanned<D::Record>>, ReadReplicaError> {
        let stored = range.in_storage(partition, table);
        let ascending = ScanRange::within(&stored);
        let keys = if range.descends { ascending.descending() } else { ascending };
        let mut scanned = Scanned::default();
        let mut has_left_out = false;
        let (storage, room) = (self.storage, self.room);
        let mut visitor = |key: &[u8], record: Option<&[u8]>| {
            has_left_out = !self.take(&mut scanned, key, record);
            if has_left_out || self.is_done() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let has_more = storage.visit(Space::Records, keys, room, &mut visitor).map_err(unreadable)?;
        self.end_sum(&mut scanned);
        if has_more || has_left_out {
            let Some((last, _)) = scanned.slice.records.last() else { return Ok(None) };
            scanned.slice.covers_up_to = Some(last.clone());
        }
        Ok(Some(scanned))
    }

    /// Adds a record to the slice, if it fits. `stored` is `None` if it has failed its checksum.
    fn take(&mut self, scanned: &mut Scanned<D::Record>, key: &[u8], stored: Option<&[u8]>) -> bool {
        let bytes = key.len() + stored.map_or(0, <[u8]>::len);
        if !self.budget.admit(bytes) {
            return false;
        }
        self.room -= 1;
        self.bytes_since_look += bytes.max(STEP_BYTES / STEP_RECORDS);
        scanned.stored += 1;
        scanned.stored_bytes += bytes;
        let record = match stored.map_or(Decoded::Damaged, |stored| self.decoder.decode(stored, &mut self.blocks)) {
            Decoded::Record(record) => record,
            Decoded::Summed => {
                key.clone_into(&mut self.last_summed);
                return true;
            }
            Decoded::Damaged => {
                scanned.damaged += 1;
                D::Record::default()
            }
        };
        self.end_sum(scanned);
        scanned.slice.records.push((self.blocks.copy_key(key), record));
        true
    }

    fn end_sum(&mut self, scanned: &mut Scanned<D::Record>) {
        if let Some(sum) = self.decoder.take_sum() {
            scanned.slice.records.push((self.blocks.copy_key(&self.last_summed), sum));
        }
    }

    fn is_done(&mut self) -> bool {
        if self.room == 0 || self.budget.is_mostly_used() || self.decoder.has_enough() {
            return true;
        }
        if self.bytes_since_look < STEP_BYTES {
            return false;
        }
        self.bytes_since_look = 0;
        is_due(self.due_at)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use slipring_dynamo::versions::hlc::HlcTime;
    use slipring_messages::filtered::BoundedPushdown;
    use slipring_messages::pushdown::{Pushdown, Shows};
    use slipring_storage::{Batch, MemoryStorage, Persist};

    use super::*;

    /// Reads six partitions to their ends, and returns the keys of each reply.
    fn replies<'a, D: Decoder>(
        reader: impl Fn() -> SliceReader<'a, D>,
        descends: bool,
        is_late: bool,
    ) -> Vec<Vec<RecordKey>> {
        let whole = KeyRange { descends, ..KeyRange::default() };
        let mut ranges: Vec<_> = (0..6).map(|partition| (PartitionId(partition), whole.clone())).collect();
        let mut replies = Vec::new();
        while !ranges.is_empty() {
            let slices = reader().read_all("t", &ranges).unwrap();
            assert!(slices.len() == 1 || (slices.len() > 1 && !is_late));
            let mut keys = Vec::new();
            for Scanned { slice, .. } in slices {
                keys.extend(slice.records.into_iter().map(|(key, _)| key));
                let (partition, range) = ranges.remove(0);
                let rest = slice.covers_up_to.map(|last| (partition, range.after(last.item_key())));
                ranges.splice(..0, rest);
            }
            replies.push(keys);
        }
        replies
    }

    proptest! {
        #[test]
        fn slices_return_each_record_once_however_early_they_end(
            keys in prop::collection::btree_set((0..6_u32, any::<u8>()), 0..600),
            limit in 0..300_u32,
            max_bytes in 1..10_000_usize,
            descends: bool,
            is_late: bool,
        ) {
            let (storage, mut batch) = (MemoryStorage::new(), Batch::default());
            let mut keys: Vec<RecordKey> =
                keys.into_iter().map(|(partition, key)| RecordKey::new(PartitionId(partition), "t", &[key])).collect();
            let record = StoredRecord { born: HlcTime::default(), siblings: Siblings::default() }.to_bytes();
            keys.iter().for_each(|key| batch.put(Space::Records, key.as_bytes().clone(), record.clone()));
            storage.commit(&batch, Persist::Sync).unwrap();
            if descends {
                keys.chunk_by_mut(|one, other| one.partition() == other.partition()).for_each(<[_]>::reverse);
            }

            let pushdown = Arc::new(Pushdown { filter: None, shows: Shows::Whole, index: None, meter: None });
            let terms = FilterTerms { bounded: BoundedPushdown { pushdown, max_size: 0, summable: 0 }, now_ms: 0, log_ends: Vec::new() };
            let budget = PageBudget::default().at_most(max_bytes);
            let due_at = is_late.then(Instant::now);
            let whole = || SliceReader::new(&storage, WholeRecords, limit, budget, due_at);
            let filtered = || SliceReader::new(&storage, FilteredRecords::new(&terms), limit, budget, due_at);
            for replies in [replies(whole, descends, is_late), replies(filtered, descends, is_late)] {
                let longest = replies.iter().map(Vec::len).max().unwrap_or(0);
                prop_assert!(longest <= limit.max(1) as usize);
                prop_assert!(longest <= STEP_RECORDS || !is_late);
                prop_assert_eq!(&replies.concat(), &keys);
            }
        }
    }
}
