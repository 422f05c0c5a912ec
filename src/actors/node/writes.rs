//! Mints the writes of leaderless tables, and merges the copies that other replicas send.

use bytes::Bytes;
use slipring_dynamo::hints::waiting::Kept;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::hlc::{HlcTime, TooFarAhead};
use slipring_dynamo::versions::minter::Ground;
use slipring_dynamo::versions::precedence::{Objection, later_leader_epoch, objection};
use slipring_dynamo::versions::siblings::{Fingerprint, Siblings};
use slipring_dynamo::versions::version::VersionVector;
use slipring_item::Conflict;
use slipring_messages::LinkError;
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::replica::{
    ANY_EPOCH, ConfirmWrite, CoordinateWrite, CoordinateWriteError, Slot, StaleEpoch, StoredRecord, WriteReplica,
    WriteReplicaError,
};
use slipring_metrics::HintLoss;
use slipring_storage::Space;
use tracing::warn;

use super::lookups::Demand;
use super::node_parts::{Found, StorageKey};
use super::record_store::WriteBase;
use super::{Node, ShardHandler};
use crate::cluster::receives;

impl Node {
    fn coordinate(&mut self, write: CoordinateWrite, latest: Found) -> Result<Siblings, CoordinateWriteError> {
        let replaced = self.hints.replaced(&write.key, &write.slot, &latest, &mut self.records);
        if let Some(stale) = self.ring.refuses_key(&write.key, write.epoch) {
            return Err(stale.into());
        }
        self.records.votes().check_admitted()?;
        self.check_disk_keeps_up()?;
        let WriteBase { record: base, is_damaged } = self.records.write_base(latest)?;
        let mut siblings = base.siblings.clone();
        if write.conflict == Conflict::Lww
            && let Some(epoch) = later_leader_epoch(&siblings, write.change.leader_epoch)
        {
            return Err(StaleEpoch { epoch }.into());
        }
        let now_ms = self.records.now_ms();
        let stored = siblings.latest().max(write.above);
        let seen = write.context.as_ref().and_then(VersionVector::latest);
        if let Some(seen) = seen.filter(|seen| Some(*seen) > stored && !write.is_sequenced) {
            self.check_context(seen, now_ms, &write)?;
        }
        let stands_in_for = match &write.slot {
            Slot::Own => None,
            Slot::HintFor(node) => Some(node),
        };
        let (born, above, is_sequenced) = (base.born, stored.max(seen), write.is_sequenced);
        let mint = self.records.mint(Ground { born, above, stands_in_for, is_sequenced });
        let seen = match write.conflict {
            Conflict::Siblings => write.context.unwrap_or_default(),
            // The write's rank, not the client's context, decides what it supersedes on every
            // replica.
            Conflict::Lww => siblings.context().clone(),
        };
        // This comes after the clock was read for the dot, so no pause can fall between the two.
        if self.clock.is_late(write.deadline) {
            return Err(LinkError::from(self.clock.late_error()).into());
        }
        siblings.write(&seen, mint, write.change);
        if write.conflict == Conflict::Lww {
            siblings.keep_latest();
        }
        self.check_siblings(&write.key, &base.siblings, &siblings)?;
        let max_bytes = self.limits.hints.max_bytes;
        self.hints
            .check_room(&write.slot, replaced, siblings.payload_bytes())
            .map_err(|target| CoordinateWriteError::HintsFull { target, max_bytes })?;
        let record = StoredRecord { born: base.born, siblings: siblings.clone() };
        let at = StorageKey::of(&write.key, &write.slot);
        if is_damaged {
            self.records.doubt_entries(&at);
        }
        // A sequenced write follows from a quorum's read, so it supersedes the damaged copy.
        if is_damaged && !is_sequenced {
            self.records.withhold_vote(&write.key, &write.slot);
        }
        self.store(at, &base.siblings, replaced, record);
        Ok(siblings)
    }

    /// Refuses a context from the future. A client may claim a timestamp that no replica holds, and
    /// the item would keep it forever. If the claim is true, a replica that holds the item accepts
    /// the write.
    fn check_context(&self, seen: HlcTime, now_ms: u64, write: &CoordinateWrite) -> Result<(), TooFarAhead> {
        if !self.records.is_ahead(seen, now_ms) {
            return Ok(());
        }
        let (ahead_ms, max_skew_ms) = (seen.unix_ms().saturating_sub(now_ms), self.limits.max_clock_skew_ms);
        let refused = TooFarAhead { ahead_ms, max_skew_ms };
        self.metrics.clock_skew_refusals.inc();
        warn!(trace = %write.trace, table = %write.key.table(), partition = write.key.partition().0, %refused, "refused a write whose context has a timestamp in the future");
        Err(refused)
    }

    /// Enforces the sibling limits on a client's write that adds siblings or bytes. Replication and
    /// repair are never refused, because replicas could not converge otherwise.
    fn check_siblings(&self, key: &RecordKey, before: &Siblings, after: &Siblings) -> Result<(), CoordinateWriteError> {
        let (found, limits) = (after.versions().len(), self.limits);
        self.metrics.siblings.observe(found as f64);
        if found > limits.siblings_max && found > before.versions().len() {
            self.metrics.sibling_limit_rejections.inc();
            let (found, max) = (found as u64, limits.siblings_max as u64);
            return Err(CoordinateWriteError::TooManySiblings { found, max });
        }
        let (bytes, max_bytes) = (after.payload_bytes() as u64, limits.siblings_max_bytes);
        if found > 1 && bytes > max_bytes && bytes > before.payload_bytes() as u64 {
            self.metrics.sibling_limit_rejections.inc();
            return Err(CoordinateWriteError::SiblingsTooLarge { bytes, max_bytes });
        }
        if found == limits.siblings_warn {
            warn!(
                table = %key.table(),
                partition = key.partition().0,
                siblings = found,
                "a key has many siblings: its writers do not send back the context that they read"
            );
        }
        Ok(())
    }

    /// Merges a write into the stored copy. Returns the ticket to wait for before acknowledging it,
    /// or `None` if nothing has to reach the disk.
    pub(super) fn merge(&mut self, write: WriteReplica, latest: Found) -> Result<Option<u64>, WriteReplicaError> {
        let replaced = self.hints.replaced(&write.key, &write.slot, &latest, &mut self.records);
        self.records.votes().check_admitted().map_err(WriteReplicaError::Storage)?;
        let stale = match write.slot {
            Slot::Own => self.ring.refuses_key(&write.key, write.epoch),
            // A hint is accepted from a stale ring, because handoff finds the current owners.
            Slot::HintFor(_) => self.ring.refuses_table(write.key.table(), write.epoch),
        };
        if let Some(stale) = stale {
            return Err(stale.into());
        }
        if self.ring.is_of_dropped_table(&write.key) {
            // The sender knows of the drop too, so this is a hint or a repair, and no client waits.
            return Ok(None);
        }
        // Accept a copy with a future timestamp too, because it may be the only remaining copy of
        // an acknowledged write.
        self.records.hear(&write.siblings);
        let WriteBase { record: base, is_damaged } =
            self.records.write_base(latest).map_err(WriteReplicaError::Storage)?;
        match objection(&base.siblings, &write.siblings, write.insists) {
            Some(Objection::LeaderEpoch(epoch)) => return Err(StaleEpoch { epoch }.into()),
            Some(Objection::Time(time)) => return Err(WriteReplicaError::Outranked { time }),
            None => {}
        }
        let mut siblings = base.siblings.clone();
        siblings.merge(&write.siblings);
        if write.conflict == Conflict::Lww {
            siblings.keep_latest();
        }
        let at = StorageKey::of(&write.key, &write.slot);
        // Replace a damaged copy even if the merge changed nothing. Otherwise a key that the other
        // replicas do not hold stays unreadable here until its next write.
        if siblings == base.siblings && !is_damaged {
            return Ok(self.records.pending().ticket(&at));
        }
        // No other node would keep a hint in place of one that this node keeps for its own write.
        let is_own_hint = write.slot != Slot::Own && write.epoch == ANY_EPOCH;
        if !is_own_hint {
            self.check_disk_keeps_up()?;
        }
        if let Err(target) = self.hints.check_room(&write.slot, replaced, siblings.payload_bytes()) {
            self.hints.lose(write.key.partition(), &target, HintLoss::Full, &mut self.records);
            return Err(WriteReplicaError::HintsFull { target, max_bytes: self.limits.hints.max_bytes });
        }
        if is_damaged {
            self.records.doubt_entries(&at);
            self.records.withhold_vote(&write.key, &write.slot);
        }
        self.store(at, &base.siblings, replaced, StoredRecord { born: base.born, siblings });
        Ok(Some(self.records.pending().last_ticket()))
    }

    /// Returns the fingerprint of the latest copy, which may not be durable yet.
    fn fingerprint(&mut self, asked: &ConfirmWrite, latest: Found) -> Result<Fingerprint, WriteReplicaError> {
        if let Some(stale) = self.ring.refuses_key(&asked.key, asked.epoch) {
            return Err(stale.into());
        }
        let base = self.records.write_base(latest).map_err(WriteReplicaError::Storage)?;
        Ok(base.record.siblings.fingerprint())
    }

    /// `replaced` is what the ledger of hints has counted for `base`.
    fn store(&mut self, at: StorageKey, base: &Siblings, replaced: Option<Kept>, record: StoredRecord) {
        let since_ms = Some(record.born.unix_ms());
        let hint_at = (at.space == Space::Hints).then(|| at.clone());
        let bytes = self.records.store(at, base, record);
        if let Some(at) = hint_at {
            self.hints.kept(&at, replaced, Kept { bytes, since_ms });
        }
    }
}

receives! { part of Node:
    Batched<CoordinateWrite> => writes(|request| request.key.partition()),
    Batched<WriteReplica> => writes(|request| request.key.partition()),
    Batched<ConfirmWrite> => writes(|request| request.key.partition()),
}

impl ShardHandler<Batched<CoordinateWrite>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<CoordinateWrite>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            let (key, is_sequenced) = (StorageKey::of(&write.key, &write.slot), write.is_sequenced);
            let demand = Demand::of(write.trace, write.change.value.as_ref().map_or(0, Bytes::len));
            let reply = answers.to(at);
            self.with_latest(key, demand, move |node, latest| match node.coordinate(write, latest) {
                Ok(minted) if is_sequenced => node.sequenced.answer(minted, reply, &mut node.records),
                outcome => reply.give(outcome),
            });
        }
    }
}

impl ShardHandler<Batched<WriteReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<WriteReplica>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            self.records.load().count_write(write.key.partition(), &write.siblings);
            self.metrics.load.count_replica_operation(write.trace);
            let key = StorageKey::of(&write.key, &write.slot);
            let demand = Demand::of(write.trace, write.siblings.payload_bytes());
            let acknowledgement = answers.to(at);
            self.with_latest(key, demand, move |node, latest| match node.merge(write, latest) {
                Ok(Some(ticket)) => node.records.acknowledge(ticket, acknowledgement),
                outcome => acknowledgement.give(outcome.map(drop)),
            });
        }
    }
}

impl ShardHandler<Batched<ConfirmWrite>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ConfirmWrite>, _: &mut Self::Context) {
        for (at, asked) in requests.into_iter().enumerate() {
            let key = StorageKey::of(&asked.key, &asked.slot);
            let answers = answers.clone();
            self.with_latest(key.clone(), Demand::of(asked.trace, 0), move |node, latest| {
                let ticket = node.records.pending().ticket(&key);
                match (node.fingerprint(&asked, latest), ticket) {
                    (Ok(fingerprint), Some(ticket)) => {
                        let confirm = move |at, synced: Result<(), _>| answers.give(at, synced.map(|()| fingerprint));
                        node.records.acknowledge(ticket, Answers::new(confirm).to(at));
                    }
                    (outcome, _) => answers.give(at, outcome),
                }
            });
        }
    }
}
