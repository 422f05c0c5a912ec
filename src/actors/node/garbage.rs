//! A `Node` shard's part in garbage collection. It drops the payload of expired values, reports its
//! copy of a key, and deletes tombstones.

use std::rc::Rc;
use std::time::Duration;

use actix::Handler;
use bytes::Bytes;

use super::node_parts::{Acknowledgement, StorageKey};
use super::{Node, unreadable};
use crate::dynamo::anti_entropy::merkle::Digest;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::tombstones::collection::{CopyState, Kept, dead_since_ms, why_kept};
use crate::dynamo::tombstones::garbage_list::{Fate, GARBAGE_PREFIX, GarbageEntry};
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::cluster::View;
use crate::messages::garbage::{
    CollectError, CollectTombstones, DeadRecord, ProbeTombstones, ReapExpired, ReapSlice, Tombstone,
};
use crate::messages::replica::{ReadReplicaError, Slot, StoredRecord};
use crate::messages::together::{Answers, Together};
use crate::storage::{ScanRange, Space};

/// How many entries of the garbage list are scanned at once.
const ENTRIES: usize = 1024;

/// The result of examining one entry of the garbage list.
enum EntryOutcome {
    /// The record was not read, because it belongs to another shard, is about to change, or is not
    /// due.
    Passed(Option<Kept>),
    /// The record was read, and cannot be collected now.
    Read(Option<Kept>),
    /// The record is dead here. The other replicas must be asked before it is deleted.
    Dead(DeadRecord),
}

impl Node {
    /// Drops the expired values of a record. Returns the record if nothing was left to drop and no
    /// client can read any of it.
    fn reap(&mut self, at: &StorageKey, key: RecordKey, record: &StoredRecord) -> Option<DeadRecord> {
        // A clock that is ahead makes a value look expired too early. So an expired value is only
        // hidden at first, and its payload stays for a minimum age.
        let mut reaped = record.siblings.clone();
        if reaped.reap((self.wall)().saturating_sub(self.limits.expired_min_age_ms)) {
            if self.expire_through_log(&key) {
                return None;
            }
            self.metrics.garbage.ttl_reaped.inc();
            let reaped = StoredRecord { born: record.born, siblings: reaped };
            self.store(at.clone(), &Slot::Own, &record.siblings, Rc::new(reaped));
            return None;
        }
        let since_ms = dead_since_ms(&record.siblings)?;
        let is_expired = record.siblings.versions().iter().any(|version| version.expires_at_ms.is_some());
        let tombstone = Tombstone { digest: Digest::of_record(&at.key, &record.siblings), key };
        Some(DeadRecord { tombstone, since_ms, is_expired })
    }

    fn look_at(&mut self, listed: &Bytes, entry: &GarbageEntry, reap: &ReapExpired) -> EntryOutcome {
        let Ok(key) = RecordKey::try_from(entry.record.clone()) else { return EntryOutcome::Passed(None) };
        let at = StorageKey { space: Space::Records, key: entry.record.clone() };
        // A pending write is based on the current record. The next walk examines its result.
        if !self.owns(key.partition()) || self.pending.contains(&at) || self.is_left_over(&key) {
            return EntryOutcome::Passed(None);
        }
        let (min_age, View { topology, local, .. }) = (reap.tombstones_min_age, &*reap.view);
        let age = Duration::from_millis((self.wall)().saturating_sub(entry.at_ms));
        let kept = match entry.fate {
            Fate::Expires => None,
            Fate::Deleted | Fate::Expired => why_kept(topology, local, key.partition(), age, min_age),
        };
        // The collecting node has had enough time by now, so check whether the entry is wrong.
        let is_overdue = age >= 2 * min_age;
        if kept.is_some() && !is_overdue {
            return EntryOutcome::Passed(kept);
        }
        // Bypass the cache, so that a walk does not evict hot records. A damaged record is left to
        // anti-entropy, which learns of it from the requests that need the record.
        let Ok(stored) = self.storage.get(at.space, &at.key) else { return EntryOutcome::Read(None) };
        let record = stored.and_then(|bytes| StoredRecord::from_bytes(&bytes));
        if record.as_ref().and_then(|record| GarbageEntry::of(&at.key, &record.siblings)).as_ref() != Some(entry) {
            self.gathered.delete(Space::Meta, listed.clone());
            self.pending.add(StorageKey { space: Space::Meta, key: listed.clone() }, None);
            return EntryOutcome::Read(None);
        }
        match record.and_then(|record| self.reap(&at, key, &record)) {
            Some(dead) if kept.is_none() => EntryOutcome::Dead(dead),
            _ => EntryOutcome::Read(kept),
        }
    }

    fn copy_state(&mut self, tombstone: &Tombstone) -> CopyState {
        if self.hints.keeps(&tombstone.key) {
            return CopyState::Hinted;
        }
        let at = StorageKey::of(&tombstone.key, &Slot::Own);
        if self.pending.contains(&at) || self.logs.mentions(&tombstone.key) {
            return CopyState::Other;
        }
        // Bypass the cache, because only the copy on disk counts.
        match self.stored(&at) {
            Ok(None) => CopyState::Absent,
            Ok(Some(record)) if self.is_dead(&at, &record, tombstone) => CopyState::Same,
            Ok(Some(_)) | Err(_) => CopyState::Other,
        }
    }

    /// Whether `held` matches the tombstone, and has no visible version by this node's clock
    /// either.
    fn is_dead(&self, at: &StorageKey, held: &StoredRecord, tombstone: &Tombstone) -> bool {
        let is_visible = held.siblings.visible((self.wall)()).next().is_some();
        !is_visible && Digest::of_record(&at.key, &held.siblings) == tombstone.digest
    }

    /// Queues the deletion of the record if it matches the tombstone exactly. Returns whether it
    /// did.
    fn collect(&mut self, tombstone: &Tombstone) -> bool {
        if self.keeps_all || self.copy_state(tombstone) != CopyState::Same {
            return false;
        }
        let at = StorageKey::of(&tombstone.key, &Slot::Own);
        let Ok(Some(record)) = self.stored(&at) else { return false };
        self.replace(&at, &record.siblings, &Siblings::default());
        self.gathered.delete(at.space, at.key.clone());
        self.pending.add(at, None);
        true
    }

    /// Calls `then` once all writes that are pending now are on disk, or one has been refused.
    pub(super) fn when_durable(&mut self, then: impl Fn(Result<(), CollectError>) + Send + Sync + 'static) {
        let refused = self.trees.refused_since_now();
        let settled = Answers::new(move |_, outcome: Result<(), _>| {
            let is_right = outcome.is_ok() && !refused();
            then(if is_right { Ok(()) } else { Err(CollectError::Refused) });
        });
        self.pending.acknowledge(self.pending.last_ticket(), Acknowledgement { answers: settled, at: 0 });
    }
}

impl Handler<ReapExpired> for Node {
    type Result = Result<ReapSlice, ReadReplicaError>;

    fn handle(&mut self, reap: ReapExpired, _: &mut Self::Context) -> Self::Result {
        let all = ScanRange::prefix(GARBAGE_PREFIX);
        let page = self.storage.scan(Space::Meta, reap.after.as_deref().map_or(all, |last| all.after(last)), ENTRIES);
        let page = page.map_err(unreadable)?;
        let mut slice = ReapSlice { resume_after: page.resume_after, ..ReapSlice::default() };
        let (mut read, expired_by_ms) = (0, (self.wall)().saturating_sub(self.limits.expired_min_age_ms));
        for (listed, _) in page.entries {
            let Some(entry) = GarbageEntry::from_key(&listed) else { continue };
            if entry.fate == Fate::Expires && entry.at_ms > expired_by_ms {
                // The list is sorted by time, so no later entry of this kind is due either.
                slice.resume_after = Some(Fate::Expires.end());
                break;
            }
            let found = self.look_at(&listed, &entry, &reap);
            read += usize::from(!matches!(found, EntryOutcome::Passed(_)));
            match found {
                EntryOutcome::Passed(why) | EntryOutcome::Read(why) => {
                    why.into_iter().for_each(|why| slice.kept.add(why, entry.fate == Fate::Expired, entry.at_ms));
                }
                EntryOutcome::Dead(dead) => slice.dead.push(dead),
            }
            if read == reap.limit {
                slice.resume_after = Some(listed);
                break;
            }
        }
        self.send_off();
        Ok(slice)
    }
}

impl Handler<Together<ProbeTombstones>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ProbeTombstones>, _: &mut Self::Context) {
        for (at, probe) in requests.into_iter().enumerate() {
            let states: Vec<CopyState> = probe.tombstones.iter().map(|tombstone| self.copy_state(tombstone)).collect();
            let answers = answers.clone();
            self.when_durable(move |outcome| answers.give(at, outcome.map(|()| states.clone())));
        }
    }
}

impl Handler<Together<CollectTombstones>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CollectTombstones>, _: &mut Self::Context) {
        for (at, collect) in requests.into_iter().enumerate() {
            let gone = collect.tombstones.iter().filter(|tombstone| self.collect(tombstone)).count() as u64;
            let answers = answers.clone();
            self.when_durable(move |outcome| answers.give(at, outcome.map(|()| gone)));
        }
        self.send_off();
    }
}
