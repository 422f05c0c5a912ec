//! Lists a shard's hints for hinted handoff, and deletes them once they are settled.

use actix::{Handler, ResponseFuture};
use futures_util::FutureExt as _;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_messages::hints::{
    CountHints, ForgetDirty, Hint, HintsPending, NextHints, SettleHints, Settlement, SurveyHints,
};
use slipring_messages::replica::{ReadReplicaError, Slot};
use slipring_metrics::HintLoss;
use slipring_storage::Storage;
use slipring_wire::budget::PageBudget;

use super::Node;
use super::disk_reads::{Overtaken, Reply};
use super::lookups::{Loaded, load};
use super::node_parts::StorageKey;

impl Node {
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
                    self.hints.delete(target, &key, &mut self.records);
                    self.hints.lose(key.partition(), target, HintLoss::Corrupt, &mut self.records);
                }
                // The hint was not on disk yet. The next round picks it up.
                Ok(None) | Err(ReadReplicaError::Corrupt) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(hints)
    }

    /// Deletes a hint that was unchanged when it was read.
    fn settle(&mut self, target: &NodeId, hint: &Hint, how: Settlement, overtaken: &Overtaken) {
        let at = hint_at(target, &hint.key);
        // A hint that stays is handed over again.
        if self.is_outdated(&at, overtaken) || self.paused_for_snapshot {
            return;
        }
        self.hints.delete(target, &hint.key, &mut self.records);
        match how {
            Settlement::Delivered | Settlement::Retargeted => {
                self.metrics.hints_delivered.inc();
            }
            Settlement::GivenUp => self.hints.lose(hint.key.partition(), target, HintLoss::TooOld, &mut self.records),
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
        let (keys, target, budget) = (self.hints.next_keys(&next), next.target.clone(), self.limits.page_budget());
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
        self.hints.ledger().count()
    }
}

/// A survey also retries the marks that a full disk has refused.
impl Handler<SurveyHints> for Node {
    type Result = actix::MessageResult<SurveyHints>;

    fn handle(&mut self, _: SurveyHints, _: &mut Self::Context) -> Self::Result {
        self.hints.retry_marks(&mut self.records);
        self.finish();
        actix::MessageResult(self.hints.survey())
    }
}

impl Handler<ForgetDirty> for Node {
    type Result = ();

    fn handle(&mut self, ForgetDirty { ranges }: ForgetDirty, _: &mut Self::Context) {
        self.hints.forget_dirty(&ranges, &mut self.records);
        self.finish();
    }
}
