//! Keeps a shard's hints within their limits, and records the writes for which it keeps none.
//!
//! A refused hint does not count toward W. A dirty range records that its target missed the write.

use bytes::Bytes;
use slipring_dynamo::hints::hint::HintBounds;
use slipring_dynamo::hints::key_filter::KeyFilter;
use slipring_dynamo::hints::waiting::Kept;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::hints::{DirtyRange, HintSurvey};
use slipring_messages::replica::{ReadReplicaError, Slot, StoredRecord};
use slipring_metrics::{HintLoss, Metrics};
use slipring_storage::{ReadError, Space, Storage};
use tracing::warn;

use super::hint_ledger::{DirtyRanges, HintLedger, kept_of};
use super::node_parts::{Found, StorageKey, Written, hint_parts};
use super::record_store::RecordStore;

/// The shortest time between a shard's log lines about lost hints, in ms.
const LOSS_LOG_INTERVAL_MS: u64 = 10_000;

/// The size of a small hint. The ledger's filter has a byte for each one that the limit allows.
const SMALL_HINT_BYTES: u64 = 256;

/// The most memory for the filters of all shards.
const FILTERS_MAX_BYTES: u64 = 4 << 20;

/// The lost hints that have not been logged yet, and the time of the last log line.
#[derive(Default)]
struct Losses {
    unsaid: u64,
    said_at_ms: u64,
}

/// What a shard knows of the writes that other nodes have missed.
pub(super) struct Hints {
    ledger: HintLedger,
    /// Ranges in which other nodes have missed writes that no hint will deliver.
    dirty: DirtyRanges,
    losses: Losses,
    /// This shard's share of the limits.
    bounds: HintBounds,
    metrics: Metrics,
}

impl Hints {
    pub(super) fn load(records: &RecordStore, bounds: HintBounds, metrics: Metrics) -> Result<Self, ReadError> {
        let filters_bytes = (bounds.max_bytes / SMALL_HINT_BYTES).min(FILTERS_MAX_BYTES);
        let keys = KeyFilter::new(filters_bytes as usize / records.shards());
        Ok(Self {
            ledger: HintLedger::load(records.storage(), [records.shard(), records.shards()], keys, metrics.clone())?,
            dirty: DirtyRanges::load(records.storage(), records.shard(), records.shards())?,
            losses: Losses::default(),
            bounds: bounds.shared_by(records.shards() as u64),
            metrics,
        })
    }

    pub(super) fn ledger(&self) -> &HintLedger {
        &self.ledger
    }

    /// Returns what the ledger counts for the copy that a write replaces. If a hint could not be
    /// read, the write will be refused, and its sender may not wait to hear that.
    pub(super) fn replaced(
        &mut self,
        key: &RecordKey,
        slot: &Slot,
        latest: &Found,
        records: &mut RecordStore,
    ) -> Option<Kept> {
        let Slot::HintFor(target) = slot else { return None };
        match latest {
            Ok(record) => record.as_deref().map(kept_of),
            Err(ReadReplicaError::Corrupt) => Some(Kept::DAMAGED),
            Err(_) => {
                self.lose(key.partition(), target, HintLoss::Storage, records);
                None
            }
        }
    }

    /// Accepts a hint that does not grow the stored copy, or for which there is room. Otherwise
    /// returns the target whose hints are full.
    pub(super) fn check_room(&self, slot: &Slot, replaced: Option<Kept>, payload_bytes: usize) -> Result<(), NodeId> {
        let Slot::HintFor(target) = slot else { return Ok(()) };
        let held = self.ledger.waiting(target).map_or(0, |waiting| waiting.bytes());
        let growth = (payload_bytes as u64).saturating_sub(replaced.map_or(0, |kept| kept.bytes));
        if self.bounds.take(held, growth) { Ok(()) } else { Err(target.clone()) }
    }

    /// Records that a hint is not kept, so that anti-entropy repairs its range.
    pub(super) fn lose(&mut self, partition: PartitionId, target: &NodeId, why: HintLoss, records: &mut RecordStore) {
        self.metrics.hint_lost(why);
        if let Some(at) = self.dirty.mark(partition, target) {
            records.put(at.space, at.key, Bytes::new());
        }
        self.losses.unsaid += 1;
        let now_ms = records.now_ms();
        if now_ms.abs_diff(self.losses.said_at_ms) >= LOSS_LOG_INTERVAL_MS {
            let hints = std::mem::take(&mut self.losses.unsaid);
            self.losses.said_at_ms = now_ms;
            warn!(%target, %partition, hints, why = why.label(), "dropping hints: their ranges are marked for repair");
        }
    }

    /// Corrects the bookkeeping after the disk refused a hint, a mark or a deletion.
    pub(super) fn undo(&mut self, written: &Written, records: &mut RecordStore) {
        match written.at.space {
            Space::Hints if !written.superseded => {
                let Some((target, key)) = hint_parts(&written.at.key) else { return };
                let refused = written.record.as_deref().map(kept_of);
                self.ledger.replace(&written.at.key, refused, on_disk(&written.at, records.storage()));
                if written.record.is_some() {
                    self.lose(key.partition(), &target, HintLoss::Storage, records);
                }
            }
            Space::Meta => self.dirty.refused(&written.at),
            Space::Hints | Space::Records | Space::Indexes => {}
        }
    }

    pub(super) fn kept(&mut self, at: &StorageKey, replaced: Option<Kept>, kept: Kept) {
        self.ledger.replace(&at.key, replaced, Some(kept));
    }

    /// Deletes a hint, whose latest copy is `kept`.
    pub(super) fn delete(&mut self, at: StorageKey, kept: Kept, records: &mut RecordStore) {
        self.ledger.replace(&at.key, Some(kept), None);
        records.delete(at.space, at.key);
    }

    pub(super) fn survey(&self) -> HintSurvey {
        HintSurvey { waiting: self.ledger.survey(), dirty: self.dirty.list() }
    }

    /// Writes the marks of dirty ranges again that the disk has refused.
    pub(super) fn retry_marks(&mut self, records: &mut RecordStore) {
        for at in self.dirty.take_unsaved() {
            records.put(at.space, at.key, Bytes::new());
        }
    }

    pub(super) fn forget_dirty(&mut self, ranges: &[DirtyRange], records: &mut RecordStore) {
        for at in ranges.iter().filter_map(|range| self.dirty.forget(range)) {
            records.delete(at.space, at.key);
        }
    }
}

/// Reads what a refused write has left. If that fails, the hint counts as present, because handoff
/// would not look for it otherwise.
fn on_disk(at: &StorageKey, storage: &dyn Storage) -> Option<Kept> {
    let Ok(stored) = storage.get(at.space, &at.key) else { return Some(Kept::DAMAGED) };
    Some(StoredRecord::from_bytes(&stored?).as_ref().map_or(Kept::DAMAGED, kept_of))
}
