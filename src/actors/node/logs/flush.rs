//! Writes the changes of all logs as one batch, together with the records of their committed
//! entries, and acts on the disk's answer.

use std::time::Duration;

use tokio::time::Instant;

use super::effect::Effect;
use super::replica::{Log, Reply, Role};
use super::reserve::may_use_reserve;
use super::segments::Unsettled;
use super::{Logs, disk};
use crate::actors::node::node_parts::Found;
use crate::actors::node::record_store::RecordStore;
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::leaders::log::{Ballot, Changes, Entry, LogId, Position};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::messages::leaders::LeadError;
use crate::messages::replica::StorageRefusal;
use crate::storage::Batch;

/// After a full disk has refused a batch, new writes are turned away for this long. The batches
/// without them may use the reserve, so that the entries in flight still become readable.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(500);

/// A batch of logs that the disk is writing.
pub(super) struct Flush {
    ticket: u64,
    written: Unsettled,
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

impl Logs {
    /// Asks for the records that the entries of the next batch will replace.
    pub(crate) fn prepare(&mut self) {
        if self.flush.is_some() {
            return;
        }
        for &id in &self.unsaved {
            let Some(log) = self.all.get_mut(&id) else { continue };
            log.awaits_disk = false;
            for (key, bytes) in log.replaced.missing(&log.state) {
                self.effects.push_back(Effect::LookUp { id, key, bytes });
            }
        }
    }

    /// Takes the result of an [`Effect::LookUp`].
    pub(crate) fn found(&mut self, id: LogId, key: RecordKey, record: Found, records: &RecordStore) {
        let Some(log) = self.all.get_mut(&id) else { return };
        if let Ok(Some(record)) = &record
            && self.indexed.contains_key(&id.table)
            && log.readable != log.state.last()
        {
            log.announcements
                .push((log.state.last().index, records.indexes().announce(id.table, &key, &record.siblings)));
        }
        log.replaced.found(key, record);
        if log.awaits_disk {
            self.save(id);
        }
    }

    /// Opens a batch with the unsaved and the deleted logs, unless one is still being written.
    pub(super) fn flush(&mut self, records: &mut RecordStore) {
        let tidies = (self.is_checkpoint_due || !self.deletions.is_empty()) && self.check_room().is_ok();
        if self.flush.is_some() || (self.unsaved.is_empty() && !tidies) {
            return;
        }
        // Earlier writes must not get into the reserve with this batch.
        records.submit();
        let mut deletes = Batch::default();
        let deletions = std::mem::take(&mut self.deletions);
        for (_, deletion) in &deletions {
            deletes.append(deletion.clone());
        }
        let mut logs = Vec::with_capacity(self.unsaved.len());
        let mut updates = Vec::with_capacity(self.unsaved.len());
        for id in std::mem::take(&mut self.unsaved) {
            if let Some((flushed, changes)) = self.gather_log(id, &mut deletes, records) {
                logs.push(flushed);
                updates.push((id, changes));
            }
        }
        let is_checkpoint_due = std::mem::take(&mut self.is_checkpoint_due);
        // Version 0.3.0 knows no segments, and a node may go back to it until the level is raised.
        let may_combine =
            self.feature_level >= FeatureLevel::FAILURE_RECOVERY && !is_checkpoint_due && self.check_room().is_ok();
        let (writes, written) = self.segments.write(deletes, updates, may_combine);
        if writes.is_empty() {
            for flushed in logs {
                self.log_written(flushed);
            }
            return;
        }
        if logs.iter().all(|flushed| flushed.may_use_reserve) {
            records.allow_reserve();
        }
        self.flush = Some(Flush { ticket: records.append(writes), written, logs, deletions });
    }

    /// Applies and trims a log, and returns its changes. The keys of a damaged one go to `deletes`.
    fn gather_log(&mut self, id: LogId, deletes: &mut Batch, records: &mut RecordStore) -> Option<(Flushed, Changes)> {
        let crowded_bytes = self.log_max_bytes / 2;
        let Log { state, role, replies, waiters, is_damaged, feed, replaced, awaits_disk, .. } =
            self.all.get_mut(&id)?;
        let is_alone = matches!(role, Role::Leader(leader) if leader.is_alone());
        if is_alone && !replaced.is_complete() {
            // A single replica stores no entry without its record, so that a refusal is final.
            *awaits_disk = true;
            return None;
        }
        if *is_damaged {
            disk::delete_damaged(records.storage(), id, state, deletes);
        }
        let stores_stream = self.streams.contains_key(&id.table);
        let may_use_reserve = state.unsaved().all(|entry| may_use_reserve(entry, state.promised(), stores_stream));
        let mut followers = Vec::new();
        if let Role::Leader(leader) = role {
            if is_alone {
                // This batch alone decides the entries, so only their records need to be in it.
                leader.stored(state, state.last(), state.last().index);
                for waiter in waiters {
                    waiter.await_record(state);
                }
            }
            let trimmable = leader.trimmable(state.bytes() > crowded_bytes).min(feed.trimmable(state));
            state.release(trimmable);
            let behind = leader.followers().filter(|(_, stored)| *stored < trimmable);
            followers.extend(behind.map(|(node, stored)| (node.clone(), stored)));
        }
        for (key, written, committed) in state.apply(|key| replaced.get(key).cloned()) {
            self.metrics.leaders.applied_writes.inc();
            records.apply(&key, &written, committed);
        }
        replaced.release(state);
        let trimmed = state.trim();
        let changes = state.take_changes();
        let applied = state.applied();
        *awaits_disk = applied.index < state.committed();
        // The last reply waits for the rest, because it tells the leader how far they are applied.
        let replies = replies.drain(..replies.len().saturating_sub(usize::from(*awaits_disk))).collect();
        let flushed = Flushed {
            id,
            promised: state.promised(),
            last: state.last(),
            applied,
            replies,
            removed: changes.removed.clone(),
            may_use_reserve,
        };
        for (follower, stored) in followers {
            self.keep_hints(&follower, stored, &trimmed);
        }
        Some((flushed, changes))
    }

    /// Turns the trimmed entries that a follower has not stored into hints.
    fn keep_hints(&mut self, follower: &NodeId, stored: u64, trimmed: &[(u64, Entry)]) {
        let missed = trimmed.iter().filter(|(index, _)| *index > stored);
        for (key, siblings) in missed.filter_map(|(_, entry)| entry.write.clone()) {
            self.effects.push_back(Effect::Hint { target: follower.clone(), key, siblings });
        }
    }

    /// Handles the commit or refusal of all writes up to ticket `last`.
    pub(crate) fn settle(&mut self, last: u64, refused: Option<&StorageRefusal>, records: &RecordStore) {
        let Some(flush) = self.flush.take_if(|flush| flush.ticket <= last) else { return };
        if let Some(refusal @ StorageRefusal::DiskFull { .. }) = refused {
            self.full_disk = Some((refusal.clone(), Instant::now() + FULL_DISK_PAUSE));
        }
        if refused.is_some() {
            // A new log in a refused batch goes back to what the disk holds, which is the old one.
            let stays_deleted = |(id, _): &(LogId, Batch)| flush.logs.iter().all(|flushed| flushed.id != *id);
            self.deletions.extend(flush.deletions.into_iter().filter(stays_deleted));
        } else {
            self.segments.committed(flush.written);
        }
        for flushed in flush.logs {
            match refused {
                None => self.log_written(flushed),
                Some(refusal) => self.log_refused(flushed, refusal, records),
            }
        }
        self.is_due = true;
    }

    fn log_written(&mut self, Flushed { id, promised, last, applied, replies, .. }: Flushed) {
        for reply in replies {
            reply.send(Ok(applied.index));
        }
        let Some(log) = self.all.get_mut(&id) else { return };
        debug_assert!(promised <= log.state.promised(), "the disk is never ahead of the log");
        log.readable = applied;
        log.is_damaged = false;
        log.announcements.retain(|(index, _)| (applied.index + 1..=log.state.last().index).contains(index));
        match &mut log.role {
            Role::Leader(leader) => leader.stored(&mut log.state, last, applied.index),
            Role::Candidate(candidate) => candidate.stored(promised),
            Role::Follower => {}
        }
        self.progressed(id);
    }

    /// Goes back to what the disk holds. No reply has depended on anything newer.
    fn log_refused(&mut self, Flushed { id, replies, .. }: Flushed, refusal: &StorageRefusal, records: &RecordStore) {
        let Some(log) = self.all.get_mut(&id) else { return };
        let refused = std::mem::replace(log, Log::loaded(self.segments.reload(records.storage(), id)));
        for reply in replies.into_iter().chain(refused.replies) {
            reply.send(Err(refusal.clone()));
        }
        // Promises to the refused ballot may still arrive, and were given to a longer log.
        log.state.observe(refused.state.promised());
        if log.is_damaged && !refused.is_damaged {
            // Its votes are lost, and the next start fetches them from the other replicas.
            self.effects.push_back(Effect::StorageFailed(refusal.to_string()));
        }
        if let Role::Leader(leader) = &refused.role
            && leader.is_alone()
        {
            let is_full = matches!(refusal, StorageRefusal::DiskFull { .. });
            for waiter in refused.waiters {
                // An entry of an earlier ballot was stored before this batch, so it survives.
                let survives = waiter.proposed().is_some_and(|position| position.ballot < leader.ballot());
                let failed =
                    if is_full && !survives { LeadError::Refused(refusal.clone()) } else { LeadError::Unknown };
                self.go_on(id, waiter, Err(failed));
            }
        } else {
            // The followers may have the entries, and commit them.
            log.waiters = refused.waiters;
        }
        self.touch(id);
    }
}
