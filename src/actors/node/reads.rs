//! Serves reads and scans of a shard's copies. On a leader table they first wait for the writes in
//! the log that they could miss.

use std::rc::Rc;
use std::sync::Arc;

use actix::Handler;
use bytes::Bytes;

use super::logs::Patience;
use super::node_parts::StorageKey;
use super::{Node, unreadable};
use crate::actors::unfilled::Unfilled;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::replica::{
    CompareReplica, ReadReplica, ReadReplicaError, ScanReplica, ScanSlice, Slot, StoredRecord,
};
use crate::messages::together::{Answers, Together};
use crate::storage::{ScanRange, Space};

impl Node {
    /// Reads a copy, unless the request's ring epoch is stale.
    pub(super) fn read(
        &mut self,
        key: &RecordKey,
        slot: &Slot,
        epoch: u64,
    ) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        match self.ring.refuses(key.partition(), epoch) {
            Some(stale) => Err(stale.into()),
            None => self.committed(&StorageKey::of(key, slot)),
        }
    }

    fn scan(&mut self, scan: &ScanReplica) -> Result<ScanSlice, ReadReplicaError> {
        if let Some(stale) = self.ring.refuses(scan.partition, scan.epoch) {
            return Err(stale.into());
        }
        self.check_filled(scan.partition)?;
        let lacks_a_record = |unfilled: &Arc<Unfilled>| unfilled.contains_record_of(scan.partition, &scan.table);
        if scan.is_consistent && self.unfilled.as_ref().is_some_and(lacks_a_record) {
            return Err(ReadReplicaError::Unfilled);
        }
        let stored = scan.range.in_storage(scan.partition, &scan.table);
        let up = ScanRange::prefix(&stored.prefix)
            .between(stored.from.as_ref().map(AsRef::as_ref), stored.to.as_ref().map(AsRef::as_ref));
        let range = if scan.range.descends { up.descending() } else { up };
        let mut page = self.storage.scan(Space::Records, range, scan.limit as usize).map_err(unreadable)?;
        let mut budget = self.limits.page_budget();
        if let Some(fitting) = page.entries.iter().position(|(key, value)| !budget.admit(key.len() + value.len())) {
            page.entries.truncate(fitting);
            page.resume_after = page.entries.last().map(|(key, _)| key.clone());
        }
        // Damaged records are left out. The other replicas of the read quorum supply them.
        self.metrics.corrupt_records.inc_by(page.corrupt.len() as u64);
        if !page.corrupt.is_empty() {
            self.trees.distrust_partition(scan.partition);
        }
        let record = |(key, value): (Bytes, Bytes)| {
            Some((RecordKey::try_from(key).ok()?, StoredRecord::from_bytes(&value)?.siblings))
        };
        let covers_up_to = page.resume_after.and_then(|key| RecordKey::try_from(key).ok());
        let slice = ScanSlice { records: page.entries.into_iter().filter_map(record).collect(), covers_up_to };
        Ok(slice)
    }

    fn answer_read(&mut self, read: ReadReplica, answers: &Answers<Result<Siblings, ReadReplicaError>>, at: usize) {
        let record = match read.is_for_repair {
            true => self.read(&read.key, &read.slot, read.epoch),
            false => self.vote(&read.key, &read.slot, read.epoch),
        };
        self.count_read(read.key.partition(), &record);
        match record.map(siblings_of) {
            Ok(_) if read.binds && !self.bind(&read) => self.answer_later(&read, answers, at),
            found => answers.give(at, found),
        }
    }

    /// Returns the replica's siblings, unless they match the sender's fingerprint.
    fn compare(&mut self, read: &CompareReplica) -> Result<Option<Siblings>, ReadReplicaError> {
        let record = self.vote(&read.key, &read.slot, read.epoch);
        self.count_read(read.key.partition(), &record);
        let (record, nothing) = (record?, Siblings::default());
        let siblings = record.as_ref().map_or(&nothing, |record| &record.siblings);
        Ok((siblings.fingerprint() != read.known).then(|| siblings.clone()))
    }

    fn counted_scan(&mut self, scan: &ScanReplica) -> Result<ScanSlice, ReadReplicaError> {
        let slice = self.scan(scan);
        self.count_scan(scan.partition, &slice);
        slice
    }
}

fn siblings_of(record: Option<Rc<StoredRecord>>) -> Siblings {
    record.map(|record| record.siblings.clone()).unwrap_or_default()
}

impl Handler<Together<ReadReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadReplica>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let Some(awaited) = self.awaited_by_read(&read.key) else {
                self.answer_read(read, &answers, at);
                continue;
            };
            let answers = answers.clone();
            self.read_after(awaited, Patience::of(read.binds), move |node, waited| match waited {
                Ok(()) => node.answer_read(read, &answers, at),
                Err(error) => answers.give(at, Err(error)),
            });
        }
        self.send_off();
    }
}

impl Handler<Together<CompareReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CompareReplica>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let Some(awaited) = self.awaited_by_read(&read.key) else {
                answers.give(at, self.compare(&read));
                continue;
            };
            let answers = answers.clone();
            self.read_after(awaited, Patience::Consistent, move |node, waited| {
                answers.give(at, waited.and_then(|()| node.compare(&read)));
            });
        }
    }
}

impl Handler<Together<ScanReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ScanReplica>, _: &mut Self::Context) {
        for (at, scan) in requests.into_iter().enumerate() {
            let Some(awaited) = self.awaited_by_scan(&scan) else {
                answers.give(at, self.counted_scan(&scan));
                continue;
            };
            let answers = answers.clone();
            self.read_after(awaited, Patience::of(scan.is_consistent), move |node, waited| {
                answers.give(at, waited.and_then(|()| node.counted_scan(&scan)));
            });
        }
    }
}
