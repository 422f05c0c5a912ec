//! Finds the next hints for one node on the disk. The ledger names the partitions to scan.

use std::collections::VecDeque;

use bytes::Bytes;
use slipring_dynamo::hints::waiting::Waiting;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::hints::{Hint, NextHints, WhichHints};
use slipring_messages::replica::StoredRecord;
use slipring_storage::{ReadError, SCAN_PAGE_BYTES, ScanPage, ScanRange, Space, Storage};
use slipring_wire::budget::PageBudget;

use super::node_parts::{hint_key, hint_parts, hint_prefix};

/// How many hints a search for old ones scans at once.
const SCANNED_HINTS: usize = 1024;

/// A search that goes on slice by slice, so that it holds no reader for long.
pub(super) struct HintSearch {
    target: NodeId,
    /// The partitions that are left, in order.
    partitions: VecDeque<PartitionId>,
    /// The storage key behind which the search goes on.
    after: Bytes,
    /// If set, only hints from before this time are wanted, in Unix ms.
    before_ms: Option<u64>,
    limit: usize,
    /// Bounds a reply, because client requests queue behind its hints on the link to the target.
    budget: PageBudget,
    /// Why a partition was skipped, if one was.
    failure: Option<ReadError>,
}

/// What one slice has found.
#[derive(Default)]
pub(super) struct HintSlice {
    pub(super) hints: Vec<Hint>,
    pub(super) damaged: Vec<RecordKey>,
    read_bytes: usize,
}

impl HintSearch {
    pub(super) fn new(NextHints { target, which, limit }: NextHints, waiting: &Waiting, budget: PageBudget) -> Self {
        let (after, before_ms) = match which {
            WhichHints::ByKey(after) => (after, None),
            WhichHints::ByAge { before_ms, after } => (after.map(|(_, key)| key), Some(before_ms)),
        };
        let mut partitions: VecDeque<PartitionId> = match before_ms {
            Some(before_ms) => waiting.partitions_older_than(before_ms).collect(),
            None => waiting.partitions().collect(),
        };
        partitions.retain(|partition| after.as_ref().is_none_or(|key| key.partition() <= *partition));
        let after = after.map(|key| hint_key(&target, &key)).unwrap_or_default();
        Self { target, partitions, after, before_ms, limit: limit.max(1), budget, failure: None }
    }

    pub(super) const fn target(&self) -> &NodeId {
        &self.target
    }

    pub(super) fn has_ended(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn into_failure(self) -> Option<ReadError> {
        self.failure
    }

    /// Reads until a reply is full, or a few megabytes have been read. This waits for the disk.
    pub(super) fn read_slice(&mut self, storage: &dyn Storage) -> HintSlice {
        let mut slice = HintSlice::default();
        let mut budget = self.budget;
        while slice.hints.len() < self.limit
            && slice.read_bytes < SCAN_PAGE_BYTES
            && let Some(partition) = self.partitions.front()
        {
            let prefix = hint_prefix(&self.target, *partition);
            let count = if self.before_ms.is_some() { SCANNED_HINTS } else { self.limit - slice.hints.len() };
            // A partition that cannot be read must not hold up the hints of the others.
            let scanned = storage.scan(Space::Hints, ScanRange::prefix(&prefix).after(&self.after), count);
            let page = scanned.unwrap_or_else(|error| {
                self.failure = Some(error);
                ScanPage::default()
            });
            if !self.take_page(page, &mut slice, &mut budget) {
                break;
            }
        }
        slice
    }

    /// Adds the wanted hints of a page to the slice. Returns whether all of them have fit.
    fn take_page(&mut self, page: ScanPage, slice: &mut HintSlice, budget: &mut PageBudget) -> bool {
        slice.damaged.extend(page.corrupt.iter().filter_map(hint_parts).map(|(_, key)| key));
        for (at, value) in page.entries {
            slice.read_bytes += at.len() + value.len();
            let Some((_, key)) = hint_parts(&at) else { continue };
            let Some(StoredRecord { born, siblings }) = StoredRecord::from_bytes(&value) else {
                slice.damaged.push(key);
                continue;
            };
            let since_ms = born.unix_ms();
            if self.before_ms.is_none_or(|before_ms| since_ms < before_ms) {
                if slice.hints.len() == self.limit || !budget.admit_record(key.as_bytes(), &siblings) {
                    return false;
                }
                slice.hints.push(Hint { key, siblings, since_ms });
            }
            self.after = at;
        }
        match page.resume_after {
            Some(last) => self.after = last,
            None => drop(self.partitions.pop_front()),
        }
        true
    }
}
