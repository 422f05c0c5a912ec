//! Serves reads and scans of a shard's copies. On a leader table they first wait for the writes in
//! the log that they could miss.

use actix::Handler;

use super::Node;
use super::logs::Patience;
use super::lookups::Demand;
use super::node_parts::{Found, Record, StorageKey};
use super::slices::{Scanned, read_slice};
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::replica::{CompareReplica, ReadReplica, ReadReplicaError, ScanReplica, ScanSlice};
use crate::messages::together::{Answers, Together};
use crate::storage::Storage;

type ReadAnswers<T> = Answers<Result<T, ReadReplicaError>>;

impl Node {
    /// Fails if a request's ring epoch is stale.
    fn check_epoch(&self, partition: PartitionId, epoch: u64) -> Result<(), ReadReplicaError> {
        self.ring.refuses(partition, epoch).map_or(Ok(()), |stale| Err(stale.into()))
    }

    fn read(&mut self, read: ReadReplica, answers: ReadAnswers<Siblings>, at: usize) {
        self.with_committed(StorageKey::of(&read.key, &read.slot), Demand::of(read.trace, 0), move |node, found| {
            let may_vote = if read.is_for_repair { Ok(()) } else { node.check_vote(&read.key, &read.slot) };
            let record = may_vote.and(node.check_epoch(read.key.partition(), read.epoch)).and(found);
            node.count_read(read.key.partition(), &record);
            match record.map(siblings_of) {
                Ok(_) if read.binds && !node.bind(&read) => node.answer_later(&read, &answers, at),
                found => answers.give(at, found),
            }
        });
    }

    fn compare(&mut self, read: CompareReplica, answers: ReadAnswers<Option<Siblings>>, at: usize) {
        self.with_committed(StorageKey::of(&read.key, &read.slot), Demand::of(read.trace, 0), move |node, found| {
            answers.give(at, node.unless_known(&read, found));
        });
    }

    /// Returns the replica's siblings, unless they match the sender's fingerprint.
    fn unless_known(&mut self, read: &CompareReplica, found: Found) -> Result<Option<Siblings>, ReadReplicaError> {
        let partition = read.key.partition();
        let record = self.check_vote(&read.key, &read.slot).and(self.check_epoch(partition, read.epoch)).and(found);
        self.count_read(partition, &record);
        let (record, nothing) = (record?, Siblings::default());
        let siblings = record.as_ref().map_or(&nothing, |record| &record.siblings);
        Ok((siblings.fingerprint() != read.known).then(|| siblings.clone()))
    }

    fn check_scan(&self, scan: &ScanReplica) -> Result<(), ReadReplicaError> {
        self.check_epoch(scan.partition, scan.epoch)?;
        self.check_filled(scan.partition)?;
        if scan.is_consistent && self.lacks_a_record(scan) { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    fn lacks_a_record(&self, scan: &ScanReplica) -> bool {
        self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains_record_of(scan.partition, &scan.table))
    }

    /// Checks the scan again after its read, because the partition may have moved away meanwhile.
    fn scan(&mut self, scan: ScanReplica, answers: ReadAnswers<ScanSlice>, at: usize) {
        if let Err(refused) = self.check_scan(&scan) {
            return answers.give(at, Err(refused));
        }
        let (trace, partition, budget) = (scan.trace, scan.partition, self.limits.page_budget());
        let read = move |storage: &dyn Storage, due_at| Ok((read_slice(storage, &scan, budget, due_at)?, scan));
        self.read_page(trace, read, move |node, read| {
            let slice = read.and_then(|(Scanned { slice, damaged }, scan)| {
                node.note_damaged(partition, damaged);
                let has_gaps = (damaged > 0 || node.lacks_a_record(&scan)) && node.logs.are_kept_for(&scan.table);
                node.check_scan(&scan).map(|()| ScanSlice { has_gaps, ..slice })
            });
            node.count_scan(partition, &slice);
            answers.give(at, slice);
        });
    }
}

fn siblings_of(record: Record) -> Siblings {
    record.map(|record| record.siblings.clone()).unwrap_or_default()
}

impl Handler<Together<ReadReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadReplica>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let (awaited, answers) = (self.awaited_by_read(&read.key), answers.clone());
            self.read_after(awaited, Patience::of(read.binds), move |node, waited| match waited {
                Ok(()) => node.read(read, answers, at),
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
            let (awaited, answers) = (self.awaited_by_read(&read.key), answers.clone());
            self.read_after(awaited, Patience::Consistent, move |node, waited| match waited {
                Ok(()) => node.compare(read, answers, at),
                Err(error) => answers.give(at, Err(error)),
            });
        }
    }
}

impl Handler<Together<ScanReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ScanReplica>, _: &mut Self::Context) {
        for (at, scan) in requests.into_iter().enumerate() {
            let (awaited, answers) = (self.awaited_by_scan(&scan), answers.clone());
            self.read_after(awaited, Patience::of(scan.is_consistent), move |node, waited| match waited {
                Ok(()) => node.scan(scan, answers, at),
                Err(error) => answers.give(at, Err(error)),
            });
        }
    }
}
