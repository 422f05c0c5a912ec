//! What a shard's copies are asked for, by partition: whether it is by a client's request, by
//! repair or by a hint that arrives.

use std::rc::Rc;

use actix::Handler;

use super::Node;
use crate::dynamo::load::LoadCount;
use crate::dynamo::ring::{MAX_PARTITIONS, PartitionId};
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::load::TakeCounts;
use crate::messages::replica::{ReadReplicaError, ScanSlice, StoredRecord};

type Found = Result<Option<Rc<StoredRecord>>, ReadReplicaError>;

impl Node {
    /// A partition that no ring can have is not counted, because its number would take memory.
    fn count(&mut self, partition: PartitionId, count: LoadCount) {
        let at = partition.0 as usize;
        if (self.asked.len()..MAX_PARTITIONS as usize).contains(&at) {
            self.asked.resize(at + 1, LoadCount::default());
        }
        if let Some(sum) = self.asked.get_mut(at) {
            *sum += count;
        }
    }

    /// A copy is to be written. Minting is not counted: the write that follows it is.
    pub(super) fn count_write(&mut self, partition: PartitionId, siblings: &Siblings) {
        let bytes = siblings.payload_bytes() as u64;
        self.count(partition, LoadCount { reads: 0, writes: 1, bytes });
    }

    /// A copy was read, whether or not it is sent.
    pub(super) fn count_read(&mut self, partition: PartitionId, found: &Found) {
        let held = found.as_ref().ok().and_then(Option::as_ref);
        let bytes = held.map_or(0, |record| record.siblings.payload_bytes() as u64);
        self.count(partition, LoadCount { reads: 1, writes: 0, bytes });
    }

    /// A slice of a partition was read.
    pub(super) fn count_scan(&mut self, partition: PartitionId, slice: &Result<ScanSlice, ReadReplicaError>) {
        let records = slice.as_ref().map(|slice| slice.records.as_slice()).unwrap_or_default();
        let bytes: usize = records.iter().map(|(_, siblings)| siblings.payload_bytes()).sum();
        self.count(partition, LoadCount { reads: 1, writes: 0, bytes: bytes as u64 });
    }
}

impl Handler<TakeCounts> for Node {
    type Result = actix::MessageResult<TakeCounts>;

    fn handle(&mut self, _: TakeCounts, _: &mut Self::Context) -> Self::Result {
        let counts = (0..).map(PartitionId).zip(self.asked.drain(..));
        actix::MessageResult(counts.filter(|(_, count)| *count != LoadCount::default()).collect())
    }
}
