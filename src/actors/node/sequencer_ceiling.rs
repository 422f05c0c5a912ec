//! Holds back the writes that this node has sequenced until its stored ceiling covers their
//! timestamps. `dynamo::versions::sequencer_ceiling` explains why.
//!
//! A new ceiling goes into the batch of the write that needs it. If the disk refuses that batch,
//! the ceiling is written alone, into the reserved disk space. So a sequencer with a full disk
//! keeps working, and the other replicas acknowledge its writes.

use bytes::Bytes;

use super::node_parts::StorageKey;
use super::{CEILING_KEY_PREFIX, Node};
use crate::dynamo::versions::hlc::HlcTime;
use crate::dynamo::versions::sequencer_ceiling::SequencerCeiling;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::replica::{CoordinateWriteError, StorageRefusal};
use crate::messages::together::Answers;
use crate::storage::{Batch, Space};

type MintAnswers = Answers<Result<Siblings, CoordinateWriteError>>;

/// The ceiling of a shard, and the writes that wait for it.
#[derive(Default)]
pub(super) struct SequencedWrites {
    ceiling: SequencerCeiling,
    on_its_way: Option<Attempt>,
    /// In the order of their time stamps.
    waiting: Vec<Waiting>,
}

/// A pending write of the ceiling.
struct Attempt {
    ticket: u64,
    ceiling: HlcTime,
    is_alone: bool,
}

struct Waiting {
    time: HlcTime,
    minted: Siblings,
    answers: MintAnswers,
    at: usize,
}

impl Node {
    /// Answers a sequenced write as soon as the stored ceiling covers it.
    /// [`send_off`](Self::send_off) must follow.
    pub(super) fn answer_below_ceiling(&mut self, minted: Siblings, answers: &MintAnswers, at: usize) {
        let time = minted.latest().unwrap_or_default();
        if self.sequenced.ceiling.covers(time) {
            answers.give(at, Ok(minted));
        } else {
            self.sequenced.waiting.push(Waiting { time, minted, answers: answers.clone(), at });
        }
        if let Some(ceiling) = self.next_ceiling(time) {
            let (key, value) = self.begin_attempt(ceiling, false);
            self.gathered.put(Space::Meta, key, value);
            self.gathered.demand_sync();
        }
    }

    /// Handles the commit or refusal of all writes up to ticket `last`. The current batch must be
    /// empty.
    pub(super) fn sequencer_ceiling_settled(&mut self, last: u64, refused: Option<&StorageRefusal>) {
        let Some(attempt) = self.sequenced.on_its_way.take_if(|attempt| attempt.ticket <= last) else { return };
        let SequencedWrites { ceiling, waiting, .. } = &mut self.sequenced;
        match refused {
            None => ceiling.stored(attempt.ceiling),
            Some(refused) if attempt.is_alone => {
                // Not `DiskFull`, which promises that nothing was applied. The records were in
                // another batch, which may have committed.
                let failed = StorageRefusal::Failed { reason: refused.to_string() };
                waiting.drain(..).for_each(|write| write.answers.give(write.at, Err(failed.clone().into())));
            }
            Some(_) => {}
        }
        for write in waiting.extract_if(.., |write| ceiling.covers(write.time)) {
            write.answers.give(write.at, Ok(write.minted));
        }
        let latest = waiting.last().map(|write| write.time);
        if let Some(ceiling) = latest.and_then(|time| self.next_ceiling(time)) {
            self.send_off_ceiling(ceiling);
        }
    }

    fn next_ceiling(&self, time: HlcTime) -> Option<HlcTime> {
        self.sequenced.ceiling.raised_for(time).filter(|_| self.sequenced.on_its_way.is_none())
    }

    fn send_off_ceiling(&mut self, ceiling: HlcTime) {
        let (mut batch, (key, value)) = (Batch::default(), self.begin_attempt(ceiling, true));
        batch.put_into_reserve(Space::Meta, key, value);
        batch.demand_sync();
        self.delete_stale_marks(&mut batch);
        self.committer.submit(self.pending.last_ticket(), batch);
    }

    /// Takes a ticket for the ceiling, and returns the key and the value to store.
    fn begin_attempt(&mut self, ceiling: HlcTime, is_alone: bool) -> (Bytes, Bytes) {
        let key = Bytes::from([CEILING_KEY_PREFIX, format!("{}/sequencer", self.shard).as_bytes()].concat());
        let ticket = self.pending.add(StorageKey { space: Space::Meta, key: key.clone() }, None);
        self.sequenced.on_its_way = Some(Attempt { ticket, ceiling, is_alone });
        (key, Bytes::copy_from_slice(&ceiling.as_u64().to_be_bytes()))
    }
}
