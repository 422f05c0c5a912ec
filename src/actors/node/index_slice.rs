//! Reads the next entries of an index, on a reader's thread.
//!
//! An entry that holds all that the query wants answers by itself. For any other one, the record is
//! read.

use std::ops::{Bound, ControlFlow};

use bytes::Bytes;
use slipring_dynamo::indexes::entry::{EntryPlace, OWNER_BYTES};
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::indexes::projection::EntryProjection;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::filtered::FilterTerms;
use slipring_messages::index::{IndexSlice, ReadIndex};
use slipring_messages::pushdown::{Evaluator, Filtered};
use slipring_messages::replica::{ReadReplicaError, StoredRecord};
use slipring_storage::{ScanRange, Space, Storage, StorageView};
use slipring_wire::budget::PageBudget;
use tokio::time::Instant;

use super::lookups::decode_record;
use super::shard_index::ShardIndex;
use super::slices::{Blocks, is_due};
use super::unreadable;
use crate::indexes::index_register::IndexRegister;

/// A slice ends after this many entries, even if it has wanted none of them.
const ENTRIES_MAX: usize = 256;

/// A slice never leaves out a damaged record, because it may be the only one that is asked for.
pub(super) enum Sliced {
    Whole {
        slice: IndexSlice<Filtered>,
        /// How many records were read for it.
        records: u64,
    },
    Damaged(PartitionId),
}

/// What a slice is to hold, and when it ends.
pub(super) struct SliceTerms<'a> {
    pub(super) index: &'a ShardIndex,
    pub(super) read: &'a ReadIndex,
    /// Set if this replica answers alone.
    pub(super) filter: Option<&'a FilterTerms>,
    pub(super) budget: PageBudget,
    pub(super) due_at: Option<Instant>,
}

/// Why an entry was not taken.
enum Stop {
    Full,
    Failed(PartitionId, ReadReplicaError),
}

struct Reader<'a> {
    terms: SliceTerms<'a>,
    view: &'a dyn StorageView,
    evaluator: Option<(Evaluator<'a>, u64)>,
    /// Set if it has all the attributes that the query needs.
    projection: Option<&'a EntryProjection>,
    doubted: PartitionSet,
    blocks: Blocks,
    found: Vec<(EntryPlace, Filtered)>,
    records: u64,
}

pub(super) fn read_slice(
    storage: &dyn Storage,
    register: &IndexRegister,
    terms: SliceTerms<'_>,
) -> Result<Sliced, ReadReplicaError> {
    let SliceTerms { index, read, filter, .. } = terms;
    let bound = |bound: &Bound<Bytes>| bound.as_ref().map(|place| index.owner.stored(place));
    let (prefix, from, to) = (index.owner.stored(&read.range.prefix), bound(&read.range.from), bound(&read.range.to));
    let up = ScanRange::prefix(&prefix).between(from.as_ref().map(AsRef::as_ref), to.as_ref().map(AsRef::as_ref));
    let range = if read.range.descends { up.descending() } else { up };

    // Otherwise an item whose index key changes meanwhile would be under neither key.
    let view = storage.view();
    let suffices =
        |projection: &&EntryProjection| filter.is_some_and(|filter| filter.bounded.pushdown.is_served_by(projection));
    let mut reader = Reader {
        terms,
        view: view.as_ref(),
        evaluator: filter.map(|filter| (filter.bounded.pushdown.evaluator(), filter.now_ms)),
        projection: index.projection.as_deref().filter(suffices),
        // A doubt precedes the write that causes it, so these include all that the view needs.
        doubted: register.doubted(),
        blocks: Blocks::default(),
        found: Vec::new(),
        records: 0,
    };
    let (mut last, mut stop) = (Bytes::new(), None);
    let mut visitor = |entry: &[u8], value: Option<&[u8]>| {
        let place = reader.blocks.copy(entry.get(OWNER_BYTES..).unwrap_or_default());
        stop = reader.take(place.clone(), value.unwrap_or_default()).err();
        if stop.is_some() {
            return ControlFlow::Break(());
        }
        last = place;
        if reader.found.len() < read.limit as usize { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let has_more = view.visit(Space::Indexes, range, ENTRIES_MAX, &mut visitor).map_err(unreadable)?;
    let covers_up_to = match stop {
        Some(Stop::Failed(partition, ReadReplicaError::Corrupt)) => return Ok(Sliced::Damaged(partition)),
        Some(Stop::Failed(_, error)) => return Err(error),
        Some(Stop::Full) => Some(last),
        None => has_more.then_some(last),
    };
    let slice = IndexSlice { found: reader.found, covers_up_to, is_behind: false };
    Ok(Sliced::Whole { slice, records: reader.records })
}

impl Reader<'_> {
    /// Adds an entry to the slice, if the query wants it. The first one always fits.
    fn take(&mut self, place: Bytes, value: &[u8]) -> Result<(), Stop> {
        let Some(place) = EntryPlace::from_bytes(place).filter(|place| self.wants(place)) else { return Ok(()) };
        let filtered = match self.judge_entry(&place, value) {
            Some(_) if !self.terms.budget.admit(place.as_bytes().len() + value.len()) => return Err(Stop::Full),
            Some(filtered) => Some(filtered),
            None => self.judge_record(&place)?,
        };
        self.found.extend(filtered.map(|filtered| (place, filtered)));
        Ok(())
    }

    fn wants(&self, place: &EntryPlace) -> bool {
        let lens = self.terms.filter.and_then(|filter| filter.bounded.pushdown.index.as_ref());
        self.terms.read.partitions.contains(place.partition()) && lens.is_none_or(|lens| lens.covers(place.as_bytes()))
    }

    /// Returns `None` if the entry cannot answer by itself.
    fn judge_entry(&mut self, place: &EntryPlace, value: &[u8]) -> Option<Filtered> {
        let (evaluator, now_ms) = self.evaluator.as_mut()?;
        let item = self.projection?.decode(value, *now_ms).filter(|_| !self.doubted.contains(place.partition()))?;
        let index_key = place.as_bytes().slice_ref(place.index_key());
        evaluator.judge_entry(index_key, item, |item| self.blocks.copy(item)).ok().map(Filtered::Judged)
    }

    /// Returns `None` if the entry is left over from a damaged record or from an earlier version.
    fn judge_record(&mut self, place: &EntryPlace) -> Result<Option<Filtered>, Stop> {
        if !self.found.is_empty() && is_due(self.terms.due_at) {
            return Err(Stop::Full);
        }
        self.records += 1;
        let read = self.view.get(Space::Records, place.record(&self.terms.read.table).as_bytes());
        let stored = decode_record(read).map_err(|error| Stop::Failed(place.partition(), error))?;
        let Some(StoredRecord { siblings, .. }) = stored else { return Ok(None) };
        let mut values = siblings.versions().iter().filter_map(|version| version.value.as_ref());
        if !values.any(|value| self.terms.index.keys.is_key_of(place.index_key(), value)) {
            return Ok(None);
        }
        if !self.terms.budget.admit_record(place.as_bytes(), &siblings) {
            return Err(Stop::Full);
        }
        Ok(Some(match &mut self.evaluator {
            Some((evaluator, now_ms)) => evaluator.filter_decoded(siblings, *now_ms),
            None => siblings.into(),
        }))
    }
}
