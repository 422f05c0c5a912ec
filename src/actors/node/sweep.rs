//! Sweeps through all records of a shard. It deletes leftovers, and adds the garbage list entries
//! that an older release did not write.
//!
//! A sweep reads everything, so it runs only if [`SweepMark`] says that there may be something to
//! find.

use actix::{Handler, ResponseFuture};
use bytes::Bytes;

use super::disk_reads::{Overtaken, Reply};
use super::node_parts::StorageKey;
use super::{Node, unreadable};
use crate::dynamo::meta_keys;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::tombstones::garbage_list::GarbageEntry;
use crate::dynamo::tombstones::sweep_mark::SweepMark;
use crate::messages::garbage::{SweepRecords, SweptSlice};
use crate::messages::replica::{ReadReplicaError, StoredRecord};
use crate::storage::{ScanRange, Space, Storage};

/// The key prefix of the shards' sweep marks.
const MARK_KEY_PREFIX: &[u8] = meta_keys::SWEEP_MARKS;

/// A running sweep.
pub(super) struct Sweep {
    /// The state of the tables and the ring when the sweep began.
    began_with: SweepMark,
    /// Whether the sweep has met a leftover record that it could not delete yet.
    has_missed: bool,
}

/// A record that a sweep has read.
struct Met {
    key: Bytes,
    /// `None` if the record is unreadable.
    record: Option<StoredRecord>,
    /// The record's entry in the garbage list, if that is missing.
    unlisted: Option<Bytes>,
}

/// Returns the next records, and the key after which the sweep goes on.
fn read_slice(storage: &dyn Storage, sweep: &SweepRecords) -> Result<(Vec<Met>, Option<Bytes>), ReadReplicaError> {
    let range = sweep.after.as_deref().map_or(ScanRange::all(), |last| ScanRange::all().after(last));
    let page = storage.scan(Space::Records, range, sweep.limit).map_err(unreadable)?;
    let readable = page.entries.into_iter().map(|(key, value)| {
        let record = StoredRecord::from_bytes(&value);
        let entry = record.as_ref().and_then(|record| GarbageEntry::of(&key, &record.siblings));
        let is_missing = |entry: &Bytes| !matches!(storage.get(Space::Meta, entry), Ok(Some(_)));
        Met { key, record, unlisted: entry.map(|entry| entry.to_key()).filter(is_missing) }
    });
    let damaged = page.corrupt.into_iter().map(|key| Met { key, record: None, unlisted: None });
    Ok((readable.chain(damaged).collect(), page.resume_after))
}

impl Node {
    fn mark_key(&self) -> Bytes {
        [MARK_KEY_PREFIX, self.records.shard().to_string().as_bytes()].concat().into()
    }

    /// Returns `None` while the shard does not know the ring well enough to identify leftovers.
    fn present_mark(&self) -> Option<SweepMark> {
        let (shards, at_ms) = (self.records.shards() as u64, self.records.now_ms());
        Some(SweepMark {
            shards,
            dropped_tables: self.ring.dropped_tables(),
            ring_epoch: self.ring.certain_epoch()?,
            at_ms,
        })
    }

    /// Returns `None` if there is nothing to sweep since the `last` one.
    fn begin_sweep(&self, last: Option<SweepMark>) -> Option<Sweep> {
        let began_with = self.present_mark()?;
        let is_covered = last.is_some_and(|last| last.covers(&began_with));
        (!is_covered).then_some(Sweep { began_with, has_missed: false })
    }

    fn end_sweep(&mut self) {
        let Some(sweep) = self.sweep.take().filter(|sweep| !sweep.has_missed) else { return };
        // A full disk takes the deletions, but not together with the mark.
        self.records.submit();
        self.records.put(Space::Meta, self.mark_key(), sweep.began_with.to_bytes());
    }

    /// Invalidates the last sweep, because there is a new leftover.
    pub(super) fn sweep_again(&mut self) {
        self.sweep.iter_mut().for_each(|sweep| sweep.has_missed = true);
        self.records.delete(Space::Meta, self.mark_key());
    }

    /// Returns whether the record was deleted as a leftover.
    fn sweep_record(&mut self, Met { key, record, unlisted }: Met, overtaken: &Overtaken) -> bool {
        let Ok(record_key) = RecordKey::try_from(key.clone()) else { return false };
        if !self.records.owns(record_key.partition()) {
            return false;
        }
        let at = StorageKey { space: Space::Records, key };
        let is_left_over = self.ring.is_left_over(&record_key);
        if self.is_outdated(&at, overtaken) || self.paused_for_snapshot {
            // A newer write adds its own garbage list entry.
            self.sweep.iter_mut().for_each(|sweep| sweep.has_missed |= is_left_over);
            return false;
        }
        if is_left_over {
            self.metrics.metadata.dropped_records.inc();
            self.records.remove(at, record.as_ref().map(|record| &record.siblings));
        } else if let Some(entry) = unlisted {
            self.records.put(Space::Meta, entry, Bytes::new());
        }
        is_left_over
    }

    fn sweep_slice(&mut self, sweep: SweepRecords, reply: Reply<SweptSlice>) {
        let read = move |storage: &dyn Storage| read_slice(storage, &sweep);
        self.read_in_background(read, move |node, read, overtaken| {
            reply.send(read.map(|(records, resume_after)| {
                let left_over = records.into_iter().map(|met| u64::from(node.sweep_record(met, overtaken))).sum();
                if resume_after.is_none() {
                    node.end_sweep();
                }
                SweptSlice { left_over, resume_after }
            }));
        });
    }

    fn sweep_first_slice(&mut self, sweep: SweepRecords, reply: Reply<SweptSlice>) {
        let key = self.mark_key();
        // A mark that cannot be read costs another sweep.
        let read = move |storage: &dyn Storage| SweepMark::from_bytes(&storage.get(Space::Meta, &key).ok()??);
        self.read_in_background(read, move |node, last, _| {
            node.sweep = node.begin_sweep(last);
            if node.sweep.is_some() { node.sweep_slice(sweep, reply) } else { reply.send(Ok(SweptSlice::default())) }
        });
    }
}

impl Handler<SweepRecords> for Node {
    type Result = ResponseFuture<Result<SweptSlice, ReadReplicaError>>;

    fn handle(&mut self, sweep: SweepRecords, _: &mut Self::Context) -> Self::Result {
        Reply::of(|reply| match sweep.after {
            None => self.sweep_first_slice(sweep, reply),
            Some(_) => self.sweep_slice(sweep, reply),
        })
    }
}
