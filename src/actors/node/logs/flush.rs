//! Writes the changes of all logs as one batch, together with the records of their committed
//! entries, and acts on the disk's answer.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::replica::{Log, Reply, Role};
use super::reserve::may_use_reserve;
use super::{Node, disk};
use crate::actors::node::WriteBase;
use crate::actors::node::lookups::Demand;
use crate::actors::node::node_parts::{Found, StorageKey};
use crate::dynamo::leaders::log::{Ballot, Entry, LogId, Position};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::precedence::Insistence;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::Conflict;
use crate::messages::TraceId;
use crate::messages::leaders::LeadError;
use crate::messages::replica::{Slot, StorageRefusal, StoredRecord, WriteReplica};
use crate::messages::storage::StorageFailed;
use crate::storage::Batch;
use crate::wire::frame::PEER_FRAME_MIN_BYTES;

/// After a full disk has refused a batch, new writes are turned away for this long. The batches
/// without them may use the reserve, so that the entries in flight still become readable.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(500);

/// A batch of logs that the disk is writing.
pub(super) struct Flush {
    ticket: u64,
    logs: Vec<Flushed>,
    deletions: Vec<(LogId, Batch)>,
}

/// One log as it will be on disk.
struct Flushed {
    id: LogId,
    promised: Ballot,
    last: Position,
    applied: Position,
    replies: Vec<Reply>,
    /// The indexes of the entries that the batch deletes.
    removed: Vec<u64>,
    /// Whether a full disk still takes all new entries.
    may_use_reserve: bool,
}

impl Flush {
    /// Returns the indexes of a log's entries that stay on the disk if it refuses this batch.
    pub(super) fn removed(&self, id: LogId) -> impl Iterator<Item = u64> {
        self.logs.iter().filter(move |flushed| flushed.id == id).flat_map(|flushed| flushed.removed.iter().copied())
    }

    /// Ignores the outcome for a log that has been deleted. Returns the replies that waited for it.
    pub(super) fn forget(&mut self, id: LogId) -> Vec<Reply> {
        self.logs.extract_if(.., |flushed| flushed.id == id).flat_map(|flushed| flushed.replies).collect()
    }
}

impl Node {
    /// The most bytes of entries in one log. All of them must fit into one frame of any member.
    pub(super) fn log_max_bytes(&self) -> usize {
        usize::try_from(self.limits.siblings_max_bytes / 2).unwrap_or(usize::MAX).min(PEER_FRAME_MIN_BYTES / 2)
    }

    /// Submits the unsaved and the deleted logs, unless the previous batch is still being written.
    pub(super) fn flush_logs(&mut self) {
        let deletes = !self.logs.deletions.is_empty() && self.logs.check_room().is_ok();
        if self.logs.flush.is_some() || (self.logs.unsaved.is_empty() && !deletes) {
            return;
        }
        self.send_off();
        let deletions = std::mem::take(&mut self.logs.deletions);
        deletions.iter().for_each(|(_, deletion)| self.gathered.append(deletion.clone()));
        let unsaved = std::mem::take(&mut self.logs.unsaved);
        let logs: Vec<Flushed> = unsaved.into_iter().filter_map(|id| self.gather_log(id)).collect();
        if self.gathered.is_empty() {
            return logs.into_iter().for_each(|flushed| self.log_written(flushed));
        }
        if logs.iter().all(|flushed| flushed.may_use_reserve) {
            self.gathered.allow_reserve();
        }
        self.logs.flush = Some(Flush { ticket: self.pending.add(disk::any_key(), None), logs, deletions });
        self.send_off();
    }

    /// Begins to look up the records that a log's new entries will replace.
    fn look_up_replaced(&mut self, id: LogId) {
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        log.awaits_disk = false;
        for (key, bytes) in log.replaced.missing(&log.state) {
            self.with_committed(StorageKey::of(&key, &Slot::Own), Demand::accepted(bytes), move |node, found| {
                let Some(log) = node.logs.all.get_mut(&id) else { return };
                log.replaced.found(key, found);
                if log.awaits_disk {
                    node.logs.save(id);
                }
            });
        }
    }

    /// Applies and trims a log, and adds its changes to the current batch.
    fn gather_log(&mut self, id: LogId) -> Option<Flushed> {
        self.look_up_replaced(id);
        let crowded_bytes = self.log_max_bytes() / 2;
        let Log { state, role, replies, is_damaged, feed, replaced, awaits_disk, .. } = self.logs.all.get_mut(&id)?;
        let is_alone = matches!(role, Role::Leader(leader) if leader.is_alone());
        if is_alone && !replaced.is_complete() {
            // A single replica stores no entry without its record, so that a refusal is final.
            *awaits_disk = true;
            return None;
        }
        if *is_damaged {
            disk::delete_damaged(self.storage.as_ref(), id, state, &mut self.gathered);
        }
        let stores_stream = self.logs.streams.contains_key(&id.table);
        let may_use_reserve = state.unsaved().all(|entry| may_use_reserve(entry, state.promised(), stores_stream));
        let mut followers = Vec::new();
        if let Role::Leader(leader) = role {
            if is_alone {
                // This batch alone decides the entries, so only their records need to be in it.
                leader.stored(state, state.last(), state.last().index);
            }
            let trimmable = leader.trimmable(state.bytes() > crowded_bytes).min(feed.trimmable(state));
            state.release(trimmable);
            let behind = leader.followers().filter(|(_, stored)| *stored < trimmable);
            followers.extend(behind.map(|(node, stored)| (node.clone(), stored)));
        }
        let writes = state.apply(|key| replaced.get(key).cloned());
        replaced.release(state);
        let (trimmed, changes) = (state.trim(), state.take_changes());
        let (promised, last, applied) = (state.promised(), state.last(), state.applied());
        *awaits_disk = applied.index < state.committed();
        // The last reply waits for the rest, because it tells the leader how far they are applied.
        let replies = replies.drain(..replies.len().saturating_sub(usize::from(*awaits_disk))).collect();
        disk::write(id, &changes, &mut self.gathered);
        let flushed = Flushed { id, promised, last, applied, replies, removed: changes.removed, may_use_reserve };
        writes.into_iter().for_each(|(key, siblings, committed)| self.apply_write(&key, &siblings, committed));
        followers.into_iter().for_each(|(follower, stored)| self.keep_hints(follower, stored, &trimmed));
        Some(flushed)
    }

    fn apply_write(&mut self, key: &RecordKey, written: &Siblings, committed: Found) {
        self.count_write(key.partition(), written);
        self.metrics.leaders.applied_writes.inc();
        written.latest().into_iter().for_each(|latest| self.minter.hear(latest, (self.wall)()));
        let at = StorageKey::of(key, &Slot::Own);
        let latest = self.pending.latest(&at).map_or(committed, Ok);
        // The log cannot go on without this entry, so an unreadable copy is replaced.
        let WriteBase { record: base, is_damaged } = self.write_base(latest).unwrap_or_else(|_| {
            self.trees.distrust(&at);
            let record = StoredRecord { born: self.minter.born((self.wall)()), siblings: Siblings::default() };
            WriteBase { record: Rc::new(record), is_damaged: true }
        });
        if is_damaged {
            self.withhold_vote(key, &Slot::Own);
        }
        let mut siblings = base.siblings.clone();
        siblings.merge(written);
        siblings.keep_latest();
        // An equal copy that is still pending may yet be refused.
        if siblings != base.siblings || self.pending.contains(&at) {
            self.store(at, &Slot::Own, &base.siblings, Rc::new(StoredRecord { born: base.born, siblings }));
        }
    }

    /// Turns the trimmed entries that a follower has not stored into hints.
    fn keep_hints(&mut self, follower: NodeId, stored: u64, trimmed: &[(u64, Entry)]) {
        let missed = trimmed.iter().filter(|(index, _)| *index > stored).filter_map(|(_, entry)| entry.write.clone());
        let (trace, slot, epoch) = (TraceId::default(), Slot::HintFor(follower), 0);
        for (key, siblings) in missed {
            let (slot, conflict, insists) = (slot.clone(), Conflict::Lww, Insistence::Nothing);
            let (at, demand) = (StorageKey::of(&key, &slot), Demand::of(trace, siblings.payload_bytes()));
            // Anti-entropy brings a write for which there is no room.
            self.with_latest(at, demand, move |node, latest| {
                if node.merge(WriteReplica { trace, epoch, key, slot, siblings, conflict, insists }, latest).is_ok() {
                    node.metrics.hints_kept.inc();
                }
            });
        }
    }

    /// Handles the commit or refusal of all writes up to ticket `last`.
    pub(in crate::actors::node) fn logs_settled(&mut self, last: u64, refused: Option<&StorageRefusal>) {
        let Some(flush) = self.logs.flush.take_if(|flush| flush.ticket <= last) else { return };
        if let Some(refusal @ StorageRefusal::DiskFull { .. }) = refused {
            self.logs.full_disk = Some((refusal.clone(), Instant::now() + FULL_DISK_PAUSE));
        }
        if refused.is_some() {
            // A new log in a refused batch goes back to what the disk holds, which is the old one.
            let stays_deleted = |(id, _): &(LogId, Batch)| flush.logs.iter().all(|flushed| flushed.id != *id);
            self.logs.deletions.extend(flush.deletions.into_iter().filter(stays_deleted));
        }
        for flushed in flush.logs {
            match refused {
                None => self.log_written(flushed),
                Some(refusal) => self.log_refused(flushed, refusal),
            }
        }
        self.logs.advance_soon();
    }

    fn log_written(&mut self, Flushed { id, promised, last, applied, replies, .. }: Flushed) {
        replies.into_iter().for_each(|reply| reply(Ok(applied.index)));
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        debug_assert!(promised <= log.state.promised(), "the disk is never ahead of the log");
        (log.readable, log.is_damaged) = (applied, false);
        match &mut log.role {
            Role::Leader(leader) => leader.stored(&mut log.state, last, applied.index),
            Role::Candidate(candidate) => candidate.stored(promised),
            Role::Follower => {}
        }
        self.progressed(id);
    }

    /// Goes back to what the disk holds. No reply has depended on anything newer.
    fn log_refused(&mut self, Flushed { id, replies, .. }: Flushed, refusal: &StorageRefusal) {
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        let refused = std::mem::replace(log, Log::loaded(disk::load(self.storage.as_ref(), id)));
        replies.into_iter().chain(refused.replies).for_each(|reply| reply(Err(refusal.clone())));
        // Promises to the refused ballot may still arrive, and were given to a longer log.
        log.state.observe(refused.state.promised());
        if log.is_damaged && !refused.is_damaged {
            // Its votes are lost, and the next start fetches them from the other replicas.
            self.storage_failed.do_send(StorageFailed { reason: refusal.to_string() });
        }
        if matches!(&refused.role, Role::Leader(leader) if leader.is_alone()) {
            let is_full = matches!(refusal, StorageRefusal::DiskFull { .. });
            let failed = if is_full { LeadError::Refused(refusal.clone()) } else { LeadError::Unknown };
            refused.waiters.into_iter().for_each(|waiter| waiter.go_on(self, Err(failed.clone())));
        } else {
            // The followers may have the entries, and commit them.
            log.waiters = refused.waiters;
        }
        self.logs.touch(id);
    }
}
