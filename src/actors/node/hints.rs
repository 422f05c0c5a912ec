//! The hints of a `Node`. It stores them within their limits, lists them for hinted handoff, and
//! deletes them once they are settled.
//!
//! A refused hint does not count toward W. A dirty range records that its target missed the write.

use actix::{Handler, ResponseFuture};
use futures_util::FutureExt as _;
use tracing::warn;

use super::Node;
use super::disk_reads::{Overtaken, Reply};
use super::hint_ledger::since_ms;
use super::lookups::{Loaded, load};
use super::node_parts::{StorageKey, Written, hint_parts};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::messages::hints::{
    CountHints, ForgetDirty, Hint, HintSurvey, HintsPending, NextHints, SettleHints, Settlement, SurveyHints,
    WhichHints,
};
use crate::messages::replica::{ReadReplicaError, Slot};
use crate::metrics::HintLoss;
use crate::storage::{Space, Storage};
use crate::wire::budget::PageBudget;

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
            warn!(%target, %partition, hints, why = why.label(), "dropping hints: their ranges are marked for repair");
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

    fn next_keys(&self, next: &NextHints) -> Vec<RecordKey> {
        let Some(waiting) = self.hints.waiting(&next.target) else { return Vec::new() };
        match &next.which {
            WhichHints::ByKey(after) => waiting.after(after.as_ref()).take(next.limit).cloned().collect(),
            WhichHints::ByAge { before_ms, after } => {
                let older = waiting.older_than(*before_ms, after.as_ref());
                older.take(next.limit).map(|(_, key)| key.clone()).collect()
            }
        }
    }

    /// Returns the sound hints among those that were read, and deletes the corrupt ones.
    fn sound_hints(
        &mut self,
        target: &NodeId,
        read: Vec<(RecordKey, Loaded)>,
        overtaken: &Overtaken,
    ) -> Result<Vec<Hint>, ReadReplicaError> {
        let mut hints = Vec::with_capacity(read.len());
        for (key, loaded) in read {
            let at = hint_at(target, &key);
            match self.noting_damage(&at, loaded) {
                Ok(Some(record)) => {
                    hints.push(Hint { key, siblings: record.siblings, since_ms: record.born.unix_ms() })
                }
                Err(ReadReplicaError::Corrupt) if !self.is_outdated(&at, overtaken) => {
                    self.forget_hint(target, &key, at);
                    self.lose_hint(key.partition(), target, HintLoss::Corrupt);
                }
                // The hint was not on disk yet. The next round picks it up.
                Ok(None) | Err(ReadReplicaError::Corrupt) => {}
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

    /// Deletes a hint that was unchanged when it was read.
    fn settle(&mut self, target: &NodeId, hint: &Hint, how: Settlement, overtaken: &Overtaken) {
        let at = hint_at(target, &hint.key);
        // A hint that stays is handed over again.
        if self.is_outdated(&at, overtaken) || self.keeps_all {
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

fn hint_at(target: &NodeId, key: &RecordKey) -> StorageKey {
    StorageKey::of(key, &Slot::HintFor(target.clone()))
}

/// Reads one page of hints, because client requests queue behind it on the link to the target.
fn read_hints(
    storage: &dyn Storage,
    target: &NodeId,
    keys: Vec<RecordKey>,
    mut budget: PageBudget,
) -> Vec<(RecordKey, Loaded)> {
    let read = |key: RecordKey| match load(storage, &hint_at(target, &key)) {
        Ok(Some(record)) if !budget.admit_record(key.as_bytes(), &record.siblings) => None,
        loaded => Some((key, loaded)),
    };
    keys.into_iter().map_while(read).collect()
}

impl Handler<NextHints> for Node {
    type Result = ResponseFuture<Result<Vec<Hint>, ReadReplicaError>>;

    fn handle(&mut self, next: NextHints, _: &mut Self::Context) -> Self::Result {
        let (keys, target, budget) = (self.next_keys(&next), next.target.clone(), self.limits.page_budget());
        Reply::of(|reply| {
            self.read_in_background(
                move |storage| read_hints(storage, &target, keys, budget),
                move |node, read, overtaken| reply.send(node.sound_hints(&next.target, read, overtaken)),
            );
        })
    }
}

impl Handler<SettleHints> for Node {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, SettleHints { target, mut hints, how }: SettleHints, _: &mut Self::Context) -> Self::Result {
        let unchanged = move |storage: &dyn Storage| {
            hints.retain(|hint| {
                matches!(load(storage, &hint_at(&target, &hint.key)), Ok(Some(kept)) if kept.siblings == hint.siblings)
            });
            (target, hints)
        };
        let settled = Reply::of(|reply: Reply<()>| {
            self.read_in_background(unchanged, move |node, (target, hints), overtaken| {
                hints.iter().for_each(|hint| node.settle(&target, hint, how, overtaken));
                reply.send(Ok(()));
            });
        });
        Box::pin(settled.map(drop))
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
