//! Counts a shard's reads and writes by partition, whether they come from clients, from repair or
//! from delivered hints.

use slipring_dynamo::load::LoadCount;
use slipring_dynamo::ring::{MAX_PARTITIONS, PartitionId};
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::replica::{ReadReplicaError, ScanSlice};

use super::node_parts::Found;

/// Reads and writes since they were last taken, indexed by partition number.
#[derive(Default)]
pub(super) struct LoadCounts(Vec<LoadCount>);

impl LoadCounts {
    pub(super) fn take(&mut self) -> impl Iterator<Item = (PartitionId, LoadCount)> {
        let counts = (0..).map(PartitionId).zip(self.0.drain(..));
        counts.filter(|(_, count)| *count != LoadCount::default())
    }

    /// Ignores a partition number that no ring can have, because it would inflate the vector.
    fn count(&mut self, partition: PartitionId, count: LoadCount) {
        let at = partition.0 as usize;
        if (self.0.len()..MAX_PARTITIONS as usize).contains(&at) {
            self.0.resize(at + 1, LoadCount::default());
        }
        if let Some(sum) = self.0.get_mut(at) {
            *sum += count;
        }
    }

    /// Counts a replica write. Minting is not counted, because a replica write follows it.
    pub(super) fn count_write(&mut self, partition: PartitionId, siblings: &Siblings) {
        let bytes = siblings.payload_bytes() as u64;
        self.count(partition, LoadCount { reads: 0, writes: 1, bytes });
    }

    /// Counts a read, whether or not the copy is sent.
    pub(super) fn count_read(&mut self, partition: PartitionId, found: &Found) {
        let held = found.as_ref().ok().and_then(Option::as_ref);
        let bytes = held.map_or(0, |record| record.siblings.payload_bytes() as u64);
        self.count(partition, LoadCount { reads: 1, writes: 0, bytes });
    }

    /// Counts a scanned slice as one read.
    pub(super) fn count_scan(&mut self, partition: PartitionId, slice: &Result<ScanSlice, ReadReplicaError>) {
        let records = slice.as_ref().map(|slice| slice.records.as_slice()).unwrap_or_default();
        let bytes: usize = records.iter().map(|(_, siblings)| siblings.payload_bytes()).sum();
        self.count_slice(partition, bytes);
    }

    pub(super) fn count_slice(&mut self, partition: PartitionId, bytes: usize) {
        self.count(partition, LoadCount { reads: 1, writes: 0, bytes: bytes as u64 });
    }
}
