//! A `Node` shard's part in anti-entropy. It serves its trees and keys, and audits that they match.

use actix::{Handler, ResponseFuture};

use super::Node;
use super::disk_reads::Reply;
use super::node_parts::{Acknowledgement, StorageKey};
use super::node_trees::AuditSlice;
use crate::dynamo::anti_entropy::merkle::{Digest, leaf_of};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::repair::{
    AuditPartition, AuditProgress, BucketSlice, DistrustTree, ListBuckets, ReadLeaves, ReadRoot, RepairError, RootState,
};
use crate::messages::replica::StoredRecord;
use crate::messages::together::{Answers, Together};
use crate::storage::{Priority, ReadError, ScanPage, ScanRange, Space, Storage};

impl Node {
    /// Rolls the tree back after a refused write or deletion, because the old record is still
    /// stored.
    pub(super) fn take_back(&mut self, at: &StorageKey, refused: Option<&StoredRecord>) {
        if at.space != Space::Records {
            return;
        }
        let held = match self.storage.get(at.space, &at.key) {
            Ok(bytes) => bytes.and_then(|bytes| StoredRecord::from_bytes(&bytes)),
            Err(_) => {
                self.trees.distrust(at);
                None
            }
        };
        let held = held.map(|record| record.siblings).unwrap_or_default();
        let nothing = Siblings::default();
        self.trees.replace(at, refused.map_or(&nothing, |record| &record.siblings), &held);
    }

    /// Replies once all records that the answer covers are on disk, because a peer takes it as
    /// proof that this replica holds them.
    fn answer_when_durable<T: Clone + Send + Sync + 'static>(
        &mut self,
        answers: &Answers<Result<T, RepairError>>,
        at: usize,
        answer: T,
    ) {
        let (refused, answers) = (self.trees.refused_since_now(), answers.clone());
        let settled = Answers::new(move |_, outcome: Result<(), _>| {
            let is_right = outcome.is_ok() && !refused();
            answers.give(at, if is_right { Ok(answer.clone()) } else { Err(RepairError::Unsettled) });
        });
        self.pending.acknowledge(self.pending.last_ticket(), Acknowledgement { answers: settled, at: 0 });
    }

    /// Returns the speed that anti-entropy last published, or 100 if there is none.
    fn repair_speed_percent(&self) -> u8 {
        u8::try_from(self.metrics.repair.speed_percent.get())
            .ok()
            .filter(|percent| (1..100).contains(percent))
            .unwrap_or(100)
    }

    /// Tells anti-entropy of the damaged records that a read has met.
    pub(super) fn note_damaged(&mut self, partition: PartitionId, records: usize) {
        if records > 0 {
            self.metrics.corrupt_records.inc_by(records as u64);
            self.trees.distrust_partition(partition);
        }
    }

    fn list_buckets(&mut self, list: &ListBuckets, page: ScanPage) -> BucketSlice {
        self.note_damaged(list.partition, page.corrupt.len());
        let in_buckets = page.entries.into_iter().filter(|(key, _)| list.leaves.contains(leaf_of(key)));
        let record = |(key, value): (bytes::Bytes, bytes::Bytes)| {
            let digest = Digest::of_record(&key, &StoredRecord::from_bytes(&value)?.siblings);
            Some((RecordKey::try_from(key).ok()?, digest))
        };
        let covers_up_to = page.resume_after.and_then(|key| RecordKey::try_from(key).ok());
        let records = in_buckets.filter_map(record).collect();
        BucketSlice { records, covers_up_to, speed_percent: self.repair_speed_percent() }
    }

    fn audited(&mut self, slice: Result<AuditSlice, ReadError>) -> Result<AuditProgress, RepairError> {
        let progress = self.trees.end_slice(slice.map_err(unreadable))?;
        if let Some(finding) = progress.finding {
            self.metrics.corrupt_records.inc_by(finding.corrupt);
            if finding.corrupt + finding.corrected > 0 {
                // The cache may still hold a record that the disk has lost. A repair write would
                // then look redundant and be skipped.
                self.cache.clear();
            }
            self.send_off_trees();
        }
        Ok(progress)
    }
}

fn read_listed(storage: &dyn Storage, list: &ListBuckets) -> Result<ScanPage, RepairError> {
    let prefix = list.partition.0.to_be_bytes();
    let all = ScanRange::prefix(&prefix);
    let range = list.after.as_ref().map_or(all, |key| all.after(key.as_bytes()));
    storage.scan(Space::Records, range, list.limit as usize).map_err(unreadable)
}

fn unreadable(error: ReadError) -> RepairError {
    RepairError::Unreadable { reason: error.to_string() }
}

impl Handler<Together<ReadRoot>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadRoot>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            // A comparison with an unfilled replica proves nothing, above all to a new owner.
            if self.check_filled(read.partition).is_err() {
                answers.give(at, Err(RepairError::Unfilled));
                continue;
            }
            let epoch = self.vouched_epoch(read.partition);
            let state = self.trees.log().map(|log| RootState {
                root: log.root(read.partition),
                trusted: log.trusts(read.partition),
                epoch,
            });
            match state {
                Some(state) => self.answer_when_durable(&answers, at, state),
                None => answers.give(at, Err(RepairError::Disabled)),
            }
        }
    }
}

impl Handler<Together<ReadLeaves>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadLeaves>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            match self.trees.log().map(|log| log.leaves(read.partition).to_vec()) {
                Some(leaves) => self.answer_when_durable(&answers, at, leaves),
                None => answers.give(at, Err(RepairError::Disabled)),
            }
        }
    }
}

impl Handler<Together<ListBuckets>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ListBuckets>, _: &mut Self::Context) {
        for (at, list) in requests.into_iter().enumerate() {
            let (read, answers) = (|storage: &dyn Storage| (read_listed(storage, &list), list), answers.clone());
            self.read_disk(Priority::Background, read, move |node, (page, list)| {
                answers.give(at, page.map(|page| node.list_buckets(&list, page)));
            });
        }
    }
}

impl Handler<Together<DistrustTree>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<DistrustTree>, _: &mut Self::Context) {
        for (at, distrust) in requests.into_iter().enumerate() {
            self.trees.distrust_partition(distrust.partition);
            answers.give(at, Ok(()));
        }
    }
}

impl Handler<AuditPartition> for Node {
    type Result = ResponseFuture<Result<AuditProgress, RepairError>>;

    fn handle(&mut self, AuditPartition { partition, limit }: AuditPartition, _: &mut Self::Context) -> Self::Result {
        Reply::of(|reply| match self.trees.begin_slice(&self.pending, partition) {
            Ok(after) => self.read_in_background(
                move |storage| AuditSlice::read(storage, partition, after.as_deref(), limit),
                move |node, slice, _| reply.send(node.audited(slice)),
            ),
            Err(refused) => reply.send(Err(refused)),
        })
    }
}
