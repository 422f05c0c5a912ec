//! Keeps a shard's hints within their limits, and records the writes for which it keeps none.
//!
//! A refused hint does not count toward W. A dirty range records that its target missed the write.

use bytes::Bytes;
use slipring_dynamo::hints::hint::HintBounds;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::hints::{DirtyRange, HintSurvey, NextHints, WhichHints};
use slipring_messages::replica::Slot;
use slipring_metrics::{HintLoss, Metrics};
use slipring_storage::{ReadError, Space, Storage};
use tracing::warn;

use super::hint_ledger::{DirtyRanges, HintLedger, since_ms};
use super::node_parts::{StorageKey, Written, hint_key, hint_parts};
use super::record_store::RecordStore;

/// The shortest time between a shard's log lines about lost hints, in ms.
const LOSS_LOG_INTERVAL_MS: u64 = 10_000;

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
        Ok(Self {
            ledger: HintLedger::load(records.storage(), records.shard(), records.shards(), metrics.clone())?,
            dirty: DirtyRanges::load(records.storage(), records.shard(), records.shards())?,
            losses: Losses::default(),
            bounds: bounds.shared_by(records.shards() as u64),
            metrics,
        })
    }

    pub(super) fn ledger(&self) -> &HintLedger {
        &self.ledger
    }

    /// Accepts a hint that does not grow the stored copy, or for which there is room. Otherwise
    /// returns the target whose hints are full.
    pub(super) fn check_room(&self, key: &RecordKey, slot: &Slot, payload_bytes: usize) -> Result<(), NodeId> {
        let Slot::HintFor(target) = slot else { return Ok(()) };
        let waiting = self.ledger.waiting(target);
        let held = waiting.map_or(0, |waiting| waiting.bytes());
        let growth = (payload_bytes as u64).saturating_sub(waiting.map_or(0, |waiting| waiting.bytes_of(key)));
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
                let partition = key.partition();
                self.recount_hint(&target, key, &written.at, records.storage());
                if written.record.is_some() {
                    self.lose(partition, &target, HintLoss::Storage, records);
                }
            }
            Space::Meta => self.dirty.refused(&written.at),
            Space::Hints | Space::Records | Space::Indexes => {}
        }
    }

    fn recount_hint(&mut self, target: &NodeId, key: RecordKey, at: &StorageKey, storage: &dyn Storage) {
        match storage.get(at.space, &at.key) {
            Ok(Some(bytes)) => self.ledger.kept(target, key, bytes.len() as u64, since_ms(&bytes)),
            Ok(None) => self.ledger.gone(target, &key),
            // The hint exists, and handoff will find that it is corrupt.
            Err(_) => {}
        }
    }

    pub(super) fn next_keys(&self, next: &NextHints) -> Vec<RecordKey> {
        let Some(waiting) = self.ledger.waiting(&next.target) else { return Vec::new() };
        match &next.which {
            WhichHints::ByKey(after) => waiting.after(after.as_ref()).take(next.limit).cloned().collect(),
            WhichHints::ByAge { before_ms, after } => {
                let older = waiting.older_than(*before_ms, after.as_ref());
                older.take(next.limit).map(|(_, key)| key.clone()).collect()
            }
        }
    }

    pub(super) fn kept(&mut self, target: &NodeId, key: RecordKey, bytes: u64, since_ms: u64) {
        self.ledger.kept(target, key, bytes, since_ms);
    }

    pub(super) fn delete(&mut self, target: &NodeId, key: &RecordKey, records: &mut RecordStore) {
        records.delete(Space::Hints, hint_key(target, key));
        self.ledger.gone(target, key);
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
