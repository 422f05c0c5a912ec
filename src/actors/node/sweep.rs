//! Sweeps through all records of a shard. It deletes leftovers, and adds the garbage list entries
//! that an older release did not write.
//!
//! A sweep reads everything, so it runs only if [`SweepMark`] says that there may be something to
//! find.

use actix::Handler;
use bytes::Bytes;

use super::node_parts::StorageKey;
use super::{Node, unreadable};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::tombstones::garbage_list::GarbageEntry;
use crate::dynamo::tombstones::sweep_mark::SweepMark;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::TableSchema;
use crate::messages::garbage::{SweepRecords, SweptSlice};
use crate::messages::replica::{ReadReplicaError, StoredRecord};
use crate::storage::{ScanRange, Space};

/// The key prefix of the shards' sweep marks.
const MARK_KEY_PREFIX: &[u8] = b"swept/";

/// A running sweep.
pub(super) struct Sweep {
    /// The state of the tables and the ring when the sweep began.
    began_with: SweepMark,
    /// Whether the sweep has met a leftover record that it could not delete yet.
    has_missed: bool,
}

impl Node {
    /// Whether the record belongs to a table that was dropped.
    pub(super) fn is_of_dropped_table(&self, key: &RecordKey) -> bool {
        TableSchema::stored_id(key.table()).is_some_and(|id| self.tables.is_dropped(id))
    }

    /// Whether the record is a leftover: its table was dropped, or its partition was handed over.
    pub(super) fn is_left_over(&self, key: &RecordKey) -> bool {
        self.is_of_dropped_table(key) || self.ring.has_left(key.partition())
    }

    /// Adds the deletion of a leftover record to the current batch.
    fn delete_left_over(&mut self, at: StorageKey, record: Option<&StoredRecord>) {
        match record {
            Some(record) => self.replace(&at, &record.siblings, &Siblings::default()),
            // The record is unreadable, so its digest in the tree is unknown.
            None => self.trees.distrust(&at),
        }
        self.metrics.metadata.dropped_records.inc();
        self.gathered.delete(at.space, at.key.clone());
        self.pending.add(at, None);
    }

    fn mark_key(&self) -> Bytes {
        [MARK_KEY_PREFIX, self.shard.to_string().as_bytes()].concat().into()
    }

    /// Returns `None` while the shard does not know the ring well enough to identify leftovers.
    fn present_mark(&self) -> Option<SweepMark> {
        let (shards, at_ms) = (self.shards as u64, (self.wall)());
        Some(SweepMark { shards, dropped_tables: self.tables.dropped(), ring_epoch: self.ring.certain_epoch()?, at_ms })
    }

    /// Returns `None` if there is nothing to sweep.
    fn begin_sweep(&self) -> Option<Sweep> {
        let began_with = self.present_mark()?;
        // A mark that cannot be read costs another sweep.
        let stored = self.storage.get(Space::Meta, &self.mark_key()).ok().flatten();
        let last = stored.and_then(|bytes| SweepMark::from_bytes(&bytes));
        let is_covered = last.is_some_and(|last| last.covers(&began_with));
        (!is_covered).then_some(Sweep { began_with, has_missed: false })
    }

    fn end_sweep(&mut self) {
        let Some(sweep) = self.sweep.take().filter(|sweep| !sweep.has_missed) else { return };
        self.put_meta(self.mark_key(), sweep.began_with.to_bytes());
    }

    /// Invalidates the last sweep, because there is a new leftover.
    pub(super) fn sweep_again(&mut self) {
        self.sweep.iter_mut().for_each(|sweep| sweep.has_missed = true);
        let key = self.mark_key();
        self.gathered.delete(Space::Meta, key.clone());
        self.pending.add(StorageKey { space: Space::Meta, key }, None);
    }

    pub(super) fn put_meta(&mut self, key: Bytes, value: Bytes) {
        self.gathered.put(Space::Meta, key.clone(), value);
        self.pending.add(StorageKey { space: Space::Meta, key }, None);
    }

    /// Returns whether the record was deleted as a leftover.
    fn sweep_record(&mut self, key: Bytes, value: Option<&Bytes>) -> bool {
        let Ok(record_key) = RecordKey::try_from(key.clone()) else { return false };
        if !self.owns(record_key.partition()) {
            return false;
        }
        let at = StorageKey { space: Space::Records, key };
        let is_left_over = self.is_left_over(&record_key);
        if self.pending.contains(&at) || self.keeps_all {
            // A pending write adds its own garbage list entry.
            self.sweep.iter_mut().for_each(|sweep| sweep.has_missed |= is_left_over);
            return false;
        }
        let record = value.and_then(|value| StoredRecord::from_bytes(value));
        if is_left_over {
            self.delete_left_over(at, record.as_ref());
        } else if let Some(entry) = record.and_then(|record| GarbageEntry::of(&at.key, &record.siblings))
            && !matches!(self.storage.get(Space::Meta, &entry.to_key()), Ok(Some(_)))
        {
            self.put_meta(entry.to_key(), Bytes::new());
        }
        is_left_over
    }
}

impl Handler<SweepRecords> for Node {
    type Result = Result<SweptSlice, ReadReplicaError>;

    fn handle(&mut self, SweepRecords { after, limit }: SweepRecords, _: &mut Self::Context) -> Self::Result {
        if after.is_none() {
            self.sweep = self.begin_sweep();
            if self.sweep.is_none() {
                return Ok(SweptSlice::default());
            }
        }
        let range = after.as_deref().map_or(ScanRange::all(), |last| ScanRange::all().after(last));
        let page = self.storage.scan(Space::Records, range, limit).map_err(unreadable)?;
        let readable = page.entries.into_iter().map(|(key, value)| (key, Some(value)));
        let records = readable.chain(page.corrupt.into_iter().map(|key| (key, None)));
        let left_over = records.filter(|(key, value)| self.sweep_record(key.clone(), value.as_ref())).count() as u64;
        if page.resume_after.is_none() {
            self.end_sweep();
        }
        self.send_off();
        Ok(SweptSlice { left_over, resume_after: page.resume_after })
    }
}
