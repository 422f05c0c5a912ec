//! A `Node` shard's part in anti-entropy. It serves its trees and keys, and audits that they match.

use actix::{Handler, ResponseFuture};

use super::Node;
use super::disk_reads::Reply;
use super::node_trees::AuditSlice;
use crate::dynamo::anti_entropy::merkle::{Digest, leaf_of};
use crate::dynamo::record_key::RecordKey;
use crate::messages::repair::{
    AuditPartition, AuditProgress, BucketSlice, DistrustTree, ListBuckets, ReadLeaves, ReadRoot, RepairError, RootState,
};
use crate::messages::replica::StoredRecord;
use crate::messages::together::{Answers, Together};
use crate::storage::{Priority, ReadError, ScanPage, ScanRange, Space, Storage};

impl Node {
    /// Replies once all records that the answer covers are on disk, because a peer takes it as
    /// proof that this replica holds them.
    fn answer_when_durable<T: Clone + Send + Sync + 'static>(
        &mut self,
        answers: &Answers<Result<T, RepairError>>,
        at: usize,
        answer: T,
    ) {
        let answers = answers.clone();
        self.records.when_durable(move |is_durable| {
            answers.give(at, if is_durable { Ok(answer.clone()) } else { Err(RepairError::Unsettled) });
        });
    }

    /// Returns the speed that anti-entropy last published, or 100 if there is none.
    fn repair_speed_percent(&self) -> u8 {
        u8::try_from(self.metrics.repair.speed_percent.get())
            .ok()
            .filter(|percent| (1..100).contains(percent))
            .unwrap_or(100)
    }

    fn list_buckets(&mut self, list: &ListBuckets, page: ScanPage) -> BucketSlice {
        self.records.note_damaged(list.partition, page.corrupt.len());
        let in_buckets = page.entries.into_iter().filter(|(key, _)| list.leaves.contains(leaf_of(key)));
        let record = |(key, value): (bytes::Bytes, bytes::Bytes)| {
            let digest = Digest::of_record(&key, &StoredRecord::from_bytes(&value)?.siblings);
            Some((RecordKey::try_from(key).ok()?, digest))
        };
        let covers_up_to = page.resume_after.and_then(|key| RecordKey::try_from(key).ok());
        let records = in_buckets.filter_map(record).collect();
        BucketSlice { records, covers_up_to, speed_percent: self.repair_speed_percent() }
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
            if self.records.votes().check_partition(read.partition).is_err() {
                answers.give(at, Err(RepairError::Unfilled));
                continue;
            }
            let epoch = self.logs.vouched_epoch(read.partition, self.ring.lasting_epoch());
            let state = self.records.trees().map(|log| RootState {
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
            match self.records.trees().map(|log| log.leaves(read.partition).to_vec()) {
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
            self.records.distrust_tree(distrust.partition);
            answers.give(at, Ok(()));
        }
    }
}

impl Handler<AuditPartition> for Node {
    type Result = ResponseFuture<Result<AuditProgress, RepairError>>;

    fn handle(&mut self, AuditPartition { partition, limit }: AuditPartition, _: &mut Self::Context) -> Self::Result {
        Reply::of(|reply| match self.records.begin_audit(partition) {
            Ok(after) => self.read_in_background(
                move |storage| AuditSlice::read(storage, partition, after.as_deref(), limit),
                move |node, slice, _| reply.send(node.records.audited(slice.map_err(unreadable))),
            ),
            Err(refused) => reply.send(Err(refused)),
        })
    }
}
