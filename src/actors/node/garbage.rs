//! A `Node` shard's part in garbage collection. It drops the payload of expired values, reports its
//! copy of a key, and deletes tombstones and the records that damage has brought back.

use std::time::Duration;

use actix::ResponseFuture;
use slipring_dynamo::anti_entropy::merkle::Digest;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::tombstones::collection::{CopyState, Kept, dead_since_ms, why_kept};
use slipring_dynamo::tombstones::garbage_list::{Fate, GARBAGE_PREFIX, GarbageEntry};
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::View;
use slipring_messages::garbage::{
    CollectError, CollectTombstones, DeadRecord, ProbeTombstones, ReapExpired, ReapSlice, Tombstone,
};
use slipring_messages::repair::{DropRecords, RepairError};
use slipring_messages::replica::{ReadReplicaError, Slot, StoredRecord};
use slipring_metadata::Setting;
use slipring_storage::{ScanPage, ScanRange, Space, Storage};
use slipring_wire::budget::PageBudget;

use super::disk_reads::{Overtaken, Reply};
use super::lookups::{Loaded, load};
use super::node_parts::{StorageKey, hint_key};
use super::{Node, ShardHandler, unreadable};
use crate::cluster::receives;

/// How many entries of the garbage list are scanned at once.
const ENTRIES: usize = 1024;

/// An entry of the garbage list whose record has to be read.
struct Due {
    key: RecordKey,
    entry: GarbageEntry,
    /// Why the record cannot be collected now, even if it is dead.
    kept: Option<Kept>,
    /// Values that had expired by this time lose their payload.
    expired_by_ms: u64,
}

/// Reads the records of these entries, as far as they fit into one page.
fn read_due(storage: &dyn Storage, due: &[Due]) -> Vec<Loaded> {
    let mut budget = PageBudget::default();
    let read = |due: &Due| match load(storage, &StorageKey::of(&due.key, &Slot::Own)) {
        Ok(Some(record)) if !budget.admit_record(due.key.as_bytes(), &record.siblings) => None,
        loaded => Some(loaded),
    };
    due.iter().map_while(read).collect()
}

/// The stored copy of a tombstone's key.
enum StoredCopy {
    Absent,
    /// It matches the tombstone exactly.
    Same(Siblings),
    Other,
    Corrupt,
}

/// What the disk has of a tombstone's key.
struct Probed {
    key: RecordKey,
    copy: StoredCopy,
    /// The nodes for which it surely has no hint of the key.
    unhinted: Vec<NodeId>,
}

/// Reads the copy of each tombstone's key, and its hints for `targets`.
fn read_copies(storage: &dyn Storage, tombstones: Vec<Tombstone>, targets: &[NodeId]) -> Vec<Probed> {
    let read = |Tombstone { key, digest }| {
        let copy = match load(storage, &StorageKey::of(&key, &Slot::Own)) {
            Ok(None) => StoredCopy::Absent,
            Ok(Some(record)) if Digest::of_record(key.as_bytes(), &record.siblings) == digest => {
                StoredCopy::Same(record.siblings)
            }
            Err(ReadReplicaError::Corrupt) => StoredCopy::Corrupt,
            Ok(Some(_)) | Err(_) => StoredCopy::Other,
        };
        let has_no_hint = |target: &&NodeId| matches!(storage.get(Space::Hints, &hint_key(target, &key)), Ok(None));
        let unhinted = targets.iter().filter(has_no_hint).cloned().collect();
        Probed { key, copy, unhinted }
    };
    tombstones.into_iter().map(read).collect()
}

fn count_kept(slice: &mut ReapSlice, entry: &GarbageEntry, why: Option<Kept>) {
    why.into_iter().for_each(|why| slice.kept.add(why, entry.fate == Fate::Expired, entry.at_ms));
}

impl Node {
    /// Drops the expired values of a record. Returns the record if nothing was left to drop and no
    /// client can read any of it.
    fn reap(
        &mut self,
        at: &StorageKey,
        key: RecordKey,
        record: &StoredRecord,
        expired_by_ms: u64,
    ) -> Option<DeadRecord> {
        let mut reaped = record.siblings.clone();
        if reaped.reap(expired_by_ms) {
            if self.expire_through_log(&key) {
                return None;
            }
            self.metrics.garbage.ttl_reaped.inc();
            let reaped = StoredRecord { born: record.born, siblings: reaped };
            self.records.store(at.clone(), &record.siblings, reaped);
            return None;
        }
        let since_ms = dead_since_ms(&record.siblings)?;
        let is_expired = record.siblings.versions().iter().any(|version| version.expires_at_ms.is_some());
        let tombstone = Tombstone { digest: Digest::of_record(&at.key, &record.siblings), key };
        Some(DeadRecord { tombstone, since_ms, is_expired })
    }

    /// Picks the entries of a page whose records have to be read, and counts the others.
    fn pick_due(&self, page: ScanPage, reap: &ReapExpired) -> (Vec<Due>, ReapSlice) {
        let (mut due, mut slice) = (Vec::new(), ReapSlice { resume_after: page.resume_after, ..ReapSlice::default() });
        let (now_ms, min_age, View { topology, local, .. }) =
            (self.records.now_ms(), reap.tombstones_min_age, &*reap.view);
        // A clock that is ahead makes a value look expired too early. So an expired value is only
        // hidden at first, and its payload stays for a minimum age.
        let own_s = self.limits.expired_min_age_ms / 1_000;
        let expired_min_age_ms = reap.view.retention(&Setting::EXPIRED_MIN_AGE_S, own_s) * 1_000;
        let purged_ms = reap.view.purges.due_values_ms().unwrap_or(0);
        let due_at = |at_ms: u64| at_ms.saturating_sub(expired_min_age_ms).max(purged_ms.min(at_ms));
        let old_enough_ms = due_at(now_ms);
        let expired_by_ms = old_enough_ms.min(due_at(reap.confirmed_ms));
        let purged = reap.view.purges.due_tombstones();
        for (listed, _) in page.entries {
            let Some(entry) = GarbageEntry::from_key(&listed) else { continue };
            if entry.fate == Fate::Expires && entry.at_ms > expired_by_ms {
                slice.needs_confirmation = entry.at_ms <= old_enough_ms;
                // The list is sorted by time, so no later entry of this kind is due either.
                slice.resume_after = Some(Fate::Expires.end());
                break;
            }
            let is_own = |key: &RecordKey| self.records.owns(key.partition()) && !self.ring.is_left_over(key);
            let Some(key) = RecordKey::try_from(entry.record.clone()).ok().filter(is_own) else { continue };
            let age = Duration::from_millis(now_ms.saturating_sub(entry.at_ms));
            let kept = match entry.fate {
                Fate::Expires => None,
                _ if purged.covers(&entry) => why_kept(topology, local, key.partition(), age, Duration::ZERO),
                Fate::Deleted | Fate::Expired => why_kept(topology, local, key.partition(), age, min_age),
            };
            // The collecting node has had enough time by now, so check whether the entry is wrong.
            let is_overdue = age >= 2 * min_age;
            if kept.is_some() && !is_overdue {
                count_kept(&mut slice, &entry, kept);
                continue;
            }
            due.push(Due { key, entry, kept, expired_by_ms });
            if due.len() == reap.limit {
                slice.resume_after = Some(listed);
                break;
            }
        }
        (due, slice)
    }

    /// Reads and examines these records page by page, and then replies with the slice.
    fn examine_all(&mut self, due: Vec<Due>, mut slice: ReapSlice, reply: Reply<ReapSlice>) {
        if due.is_empty() {
            return reply.send(Ok(slice));
        }
        let read = move |storage: &dyn Storage| (read_due(storage, &due), due);
        self.read_in_background(read, move |node, (records, mut due), overtaken| {
            for (due, loaded) in due.drain(..records.len()).zip(records) {
                node.examine(due, loaded, overtaken, &mut slice);
            }
            node.examine_all(due, slice, reply);
        });
    }

    fn examine(&mut self, due: Due, loaded: Loaded, overtaken: &Overtaken, slice: &mut ReapSlice) {
        let Due { key, entry, kept, expired_by_ms } = due;
        let at = StorageKey::of(&key, &Slot::Own);
        // The next walk examines the result of a newer write. A damaged record is left to
        // anti-entropy, which learns of it from the requests that need the record.
        let Some(record) = loaded.ok().filter(|_| !self.is_outdated(&at, overtaken)) else { return };
        if record.as_ref().and_then(|record| GarbageEntry::of(&at.key, &record.siblings)).as_ref() != Some(&entry) {
            self.records.delete(Space::Meta, entry.to_key());
            return;
        }
        match record.and_then(|record| self.reap(&at, key, &record, expired_by_ms)) {
            Some(dead) if kept.is_none() => slice.dead.push(dead),
            _ => count_kept(slice, &entry, kept),
        }
    }

    /// Whether the shard may have a hint of the key by now, or is about to write one.
    fn is_hinted(&self, Probed { key, unhinted, .. }: &Probed, overtaken: &Overtaken) -> bool {
        let may_have_one = |target: &NodeId| {
            let at = StorageKey::of(key, &Slot::HintFor(target.clone()));
            !unhinted.contains(target) || self.is_outdated(&at, overtaken)
        };
        self.hints.ledger().targets_in(key.partition()).any(may_have_one) || self.lookups.contains_hint_of(key)
    }

    fn copy_state(&mut self, probed: &Probed, overtaken: &Overtaken) -> CopyState {
        let Probed { key, copy, .. } = probed;
        if self.is_hinted(probed, overtaken) {
            return CopyState::Hinted;
        }
        let at = StorageKey::of(key, &Slot::Own);
        if self.is_outdated(&at, overtaken) || self.lookups.contains(&at) || self.logs.mentions(key) {
            return CopyState::Other;
        }
        self.records.note_damaged(key.partition(), usize::from(matches!(copy, StoredCopy::Corrupt)));
        match copy {
            StoredCopy::Absent => CopyState::Absent,
            // It must have no visible version by this node's clock either.
            StoredCopy::Same(siblings) if siblings.visible(self.records.now_ms()).next().is_none() => CopyState::Same,
            StoredCopy::Same(_) | StoredCopy::Other | StoredCopy::Corrupt => CopyState::Other,
        }
    }

    /// Queues the deletion of the record, unless it has changed. Returns false if that is not known
    /// yet, or if nothing may be deleted now.
    fn drop_record(&mut self, Probed { key, copy, .. }: &Probed, overtaken: &Overtaken) -> bool {
        let at = StorageKey::of(key, &Slot::Own);
        let is_settled = !self.paused_for_snapshot && !self.is_outdated(&at, overtaken) && !self.lookups.contains(&at);
        if is_settled && let StoredCopy::Same(siblings) = copy {
            self.records.remove(at, Some(siblings));
        }
        is_settled
    }

    /// Queues the deletion of the record if it matches the tombstone exactly. Returns whether it
    /// did.
    fn collect(&mut self, probed: &Probed, overtaken: &Overtaken) -> bool {
        let StoredCopy::Same(siblings) = &probed.copy else { return false };
        if self.paused_for_snapshot || self.copy_state(probed, overtaken) != CopyState::Same {
            return false;
        }
        self.records.remove(StorageKey::of(&probed.key, &Slot::Own), Some(siblings));
        true
    }
}

receives! { part of Node:
    Batched<ProbeTombstones> => by_partition(|request| request.partition),
    Batched<CollectTombstones> => by_partition(|request| request.partition),
    DropRecords,
    ReapExpired,
}

impl ShardHandler<ReapExpired> for Node {
    type Result = ResponseFuture<Result<ReapSlice, ReadReplicaError>>;

    fn handle(&mut self, reap: ReapExpired, _: &mut Self::Context) -> Self::Result {
        let (all, after) = (ScanRange::prefix(GARBAGE_PREFIX), reap.after.clone());
        let read = move |storage: &dyn Storage| {
            storage.scan(Space::Meta, after.as_deref().map_or(all, |last| all.after(last)), ENTRIES)
        };
        Reply::of(|reply| {
            self.read_in_background(read, move |node, page, _| match page.map(|page| node.pick_due(page, &reap)) {
                Ok((due, slice)) => node.examine_all(due, slice, reply),
                Err(error) => reply.send(Err(unreadable(error))),
            });
        })
    }
}

impl ShardHandler<Batched<ProbeTombstones>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ProbeTombstones>, _: &mut Self::Context) {
        for (at, probe) in requests.into_iter().enumerate() {
            let targets: Vec<NodeId> = self.hints.ledger().targets_in(probe.partition).cloned().collect();
            let read = move |storage: &dyn Storage| read_copies(storage, probe.tombstones, &targets);
            let answers = answers.clone();
            self.read_in_background(read, move |node, copies, overtaken| {
                let states: Vec<_> = copies.iter().map(|probed| node.copy_state(probed, overtaken)).collect();
                node.records.when_durable(move |is_durable| {
                    answers.give(at, is_durable.then(|| states.clone()).ok_or(CollectError::Refused))
                });
            });
        }
    }
}

impl ShardHandler<Batched<CollectTombstones>> for Node {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<CollectTombstones>, _: &mut Self::Context) {
        for (at, collect) in requests.into_iter().enumerate() {
            let targets: Vec<NodeId> = self.hints.ledger().targets_in(collect.partition).cloned().collect();
            let read = move |storage: &dyn Storage| read_copies(storage, collect.tombstones, &targets);
            let answers = answers.clone();
            self.read_in_background(read, move |node, copies, overtaken| {
                let gone = copies.iter().filter(|probed| node.collect(probed, overtaken)).count() as u64;
                node.records.when_durable(move |is_durable| {
                    answers.give(at, is_durable.then_some(gone).ok_or(CollectError::Refused))
                });
            });
        }
    }
}

impl ShardHandler<DropRecords> for Node {
    type Result = ResponseFuture<Result<(), RepairError>>;

    fn handle(&mut self, DropRecords(records): DropRecords, _: &mut Self::Context) -> Self::Result {
        let records = records.into_iter().map(|(key, digest)| Tombstone { key, digest }).collect();
        let read = move |storage: &dyn Storage| read_copies(storage, records, &[]);
        Reply::of(|reply| {
            self.read_in_background(read, move |node, copies, overtaken| {
                let unsettled = copies.iter().filter(|probed| !node.drop_record(probed, overtaken)).count();
                node.records.when_durable(move |is_durable| {
                    reply.send(if is_durable && unsettled == 0 { Ok(()) } else { Err(RepairError::Unsettled) })
                });
            });
        })
    }
}
