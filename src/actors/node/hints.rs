//! The hints of a `Node`. It stores them within their limits, lists them for hinted handoff, and
//! deletes them once they are settled.
//!
//! A refused hint does not count toward W. A dirty range records that its target missed the write.

use std::rc::Rc;

use actix::Handler;
use tracing::warn;

use super::Node;
use super::hint_ledger::since_ms;
use super::node_parts::{StorageKey, Written, hint_parts};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::messages::hints::{
    CountHints, ForgetDirty, Hint, HintSurvey, HintsPending, NextHints, SettleHints, Settlement, SurveyHints,
    WhichHints,
};
use crate::messages::replica::{ReadReplicaError, Slot, StoredRecord};
use crate::metrics::HintLoss;
use crate::storage::Space;

/// The shortest time between a shard's log lines about lost hints, in ms.
const LOSS_LOG_INTERVAL_MS: u64 = 10_000;

/// The lost hints that have not been logged yet, and the time of the last log line.
#[derive(Default)]
pub(super) struct Losses {
    unsaid: u64,
    said_at_ms: u64,
}

impl Node {
    /// Accepts a hint that does not grow the stored copy, or for which there is room. Otherwise
    /// returns the target whose hints are full.
    pub(super) fn check_hint_room(&self, key: &RecordKey, slot: &Slot, payload_bytes: usize) -> Result<(), NodeId> {
        let Slot::HintFor(target) = slot else { return Ok(()) };
        let waiting = self.hints.waiting(target);
        let held = waiting.map_or(0, |waiting| waiting.bytes());
        let growth = (payload_bytes as u64).saturating_sub(waiting.map_or(0, |waiting| waiting.bytes_of(key)));
        let bounds = self.limits.hints.shared_by(self.shards as u64);
        if bounds.take(held, growth) { Ok(()) } else { Err(target.clone()) }
    }

    /// Records that a hint is not kept, so that anti-entropy repairs its range.
    pub(super) fn lose_hint(&mut self, partition: PartitionId, target: &NodeId, why: HintLoss) {
        self.metrics.hint_lost(why);
        if let Some(at) = self.dirty.mark(partition, target) {
            self.write_mark(at);
        }
        self.losses.unsaid += 1;
        let now_ms = (self.wall)();
        if now_ms.abs_diff(self.losses.said_at_ms) >= LOSS_LOG_INTERVAL_MS {
            let hints = std::mem::take(&mut self.losses.unsaid);
            self.losses.said_at_ms = now_ms;
            warn!(%target, %partition, hints, why = why.label(), "hints are not kept: their ranges are marked for repair");
        }
    }

    fn write_mark(&mut self, at: StorageKey) {
        self.gathered.put(at.space, at.key.clone(), Vec::new());
        self.pending.add(at, None);
    }

    /// Corrects the bookkeeping after the disk refused a hint, a mark or a deletion.
    pub(super) fn undo_refused(&mut self, written: &Written) {
        match written.at.space {
            Space::Hints if !written.superseded => {
                let Some((target, key)) = hint_parts(&written.at.key) else { return };
                let partition = key.partition();
                self.recount_hint(&target, key, &written.at);
                if written.record.is_some() {
                    self.lose_hint(partition, &target, HintLoss::Storage);
                }
            }
            Space::Meta => self.dirty.refused(&written.at),
            // The record that was not deleted may be a leftover, which the sweep must find again.
            Space::Records if written.record.is_none() => self.sweep_again(),
            Space::Hints | Space::Records | Space::Indexes => {}
        }
    }

    fn recount_hint(&mut self, target: &NodeId, key: RecordKey, at: &StorageKey) {
        match self.storage.get(at.space, &at.key) {
            Ok(Some(bytes)) => self.hints.kept(target, key, bytes.len() as u64, since_ms(&bytes)),
            Ok(None) => self.hints.gone(target, &key),
            // The hint exists, and handoff will find that it is corrupt.
            Err(_) => {}
        }
    }

    fn next_hints(&mut self, next: &NextHints) -> Result<Vec<Hint>, ReadReplicaError> {
        let Some(waiting) = self.hints.waiting(&next.target) else { return Ok(Vec::new()) };
        let keys: Vec<RecordKey> = match &next.which {
            WhichHints::ByKey(after) => waiting.after(after.as_ref()).take(next.limit).cloned().collect(),
            WhichHints::ByAge { before_ms, after } => {
                let older = waiting.older_than(*before_ms, after.as_ref());
                older.take(next.limit).map(|(_, key)| key.clone()).collect()
            }
        };
        // Limit the page, because client requests queue behind it on the link to the target.
        let (mut hints, mut budget) = (Vec::with_capacity(keys.len()), self.limits.page_budget());
        for key in keys {
            let at = StorageKey::of(&key, &Slot::HintFor(next.target.clone()));
            // Bypass the cache. A hint is read only once and must not evict hot records.
            match self.stored(&at) {
                Ok(Some(record)) if budget.admit_record(key.as_bytes(), &record.siblings) => {
                    hints.push(hint(key, &record));
                }
                Ok(Some(_)) => break,
                Err(ReadReplicaError::Corrupt) => {
                    // A corrupt hint is of no use to any node.
                    self.forget_hint(&next.target, &key, at);
                    self.lose_hint(key.partition(), &next.target, HintLoss::Corrupt);
                }
                // The hint is not on disk yet. The next round picks it up.
                Ok(None) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(hints)
    }

    fn forget_hint(&mut self, target: &NodeId, key: &RecordKey, at: StorageKey) {
        self.gathered.delete(at.space, at.key.clone());
        self.hints.gone(target, key);
        self.pending.add(at, None);
    }

    fn settle(&mut self, target: &NodeId, hint: &Hint, how: Settlement) {
        let at = StorageKey::of(&hint.key, &Slot::HintFor(target.clone()));
        let unchanged = matches!(self.latest(&at), Ok(Some(record)) if record.siblings == hint.siblings);
        // A hint that stays is handed over again.
        if !unchanged || self.keeps_all {
            return;
        }
        self.forget_hint(target, &hint.key, at);
        match how {
            Settlement::Delivered | Settlement::Retargeted => {
                self.metrics.hints_delivered.inc();
            }
            Settlement::GivenUp => self.lose_hint(hint.key.partition(), target, HintLoss::TooOld),
        }
    }
}

fn hint(key: RecordKey, record: &Rc<StoredRecord>) -> Hint {
    Hint { key, siblings: record.siblings.clone(), since_ms: record.born.unix_ms() }
}

impl Handler<NextHints> for Node {
    type Result = Result<Vec<Hint>, ReadReplicaError>;

    fn handle(&mut self, next: NextHints, _: &mut Self::Context) -> Self::Result {
        let hints = self.next_hints(&next);
        self.send_off();
        hints
    }
}

impl Handler<SettleHints> for Node {
    type Result = ();

    fn handle(&mut self, SettleHints { target, hints, how }: SettleHints, _: &mut Self::Context) {
        hints.iter().for_each(|hint| self.settle(&target, hint, how));
        self.send_off();
    }
}

impl Handler<CountHints> for Node {
    type Result = Vec<HintsPending>;

    fn handle(&mut self, _: CountHints, _: &mut Self::Context) -> Self::Result {
        self.hints.count()
    }
}

/// A survey also retries the marks that a full disk has refused.
impl Handler<SurveyHints> for Node {
    type Result = actix::MessageResult<SurveyHints>;

    fn handle(&mut self, _: SurveyHints, _: &mut Self::Context) -> Self::Result {
        for at in self.dirty.take_unsaved() {
            self.write_mark(at);
        }
        self.send_off();
        actix::MessageResult(HintSurvey { waiting: self.hints.survey(), dirty: self.dirty.list() })
    }
}

impl Handler<ForgetDirty> for Node {
    type Result = ();

    fn handle(&mut self, ForgetDirty { ranges }: ForgetDirty, _: &mut Self::Context) {
        for at in ranges.iter().filter_map(|range| self.dirty.forget(range)) {
            self.gathered.delete(at.space, at.key.clone());
            self.pending.add(at, None);
        }
        self.send_off();
    }
}
