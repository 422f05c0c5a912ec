//! Decides whether a shard's copy counts toward a read quorum.
//!
//! A replica that has lost its disk, or its copy of a record, answers no client read of that data
//! until it has refilled it. Its empty or older reply could outvote an acknowledged write.

use std::sync::Arc;

use bytes::Bytes;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::replica::{ReadReplicaError, Slot, StorageRefusal};
use slipring_storage::{Batch, Space};

use crate::recovery::unfilled::{Unfilled, record_mark};

/// The data that this node has lost. It is not tracked on a node where no actor refills it.
#[derive(Clone, Default)]
pub(super) struct Votes(Option<Arc<Unfilled>>);

impl Votes {
    pub(super) fn new(unfilled: Option<Arc<Unfilled>>) -> Self {
        Self(unfilled)
    }

    pub(super) fn check_partition(&self, partition: PartitionId) -> Result<(), ReadReplicaError> {
        let is_unfilled = self.0.as_ref().is_some_and(|unfilled| unfilled.contains(partition));
        if is_unfilled { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    pub(super) fn check_partitions(&self, partitions: &PartitionSet) -> Result<(), ReadReplicaError> {
        if self.0.as_ref().is_none_or(|unfilled| unfilled.is_empty()) {
            return Ok(());
        }
        partitions.iter().try_for_each(|partition| self.check_partition(partition))
    }

    /// Fails if the copy is unfilled, and so must not count toward a read quorum.
    pub(super) fn check_record(&self, key: &RecordKey, slot: &Slot) -> Result<(), ReadReplicaError> {
        let is_unfilled = self.0.as_ref().is_some_and(|unfilled| unfilled.contains_record(key));
        if is_unfilled && *slot == Slot::Own { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    pub(super) fn lacks_a_record(&self, partition: PartitionId, table: &str) -> bool {
        self.0.as_ref().is_some_and(|unfilled| unfilled.contains_record_of(partition, table))
    }

    pub(super) fn unfilled_partitions(&self) -> Vec<PartitionId> {
        self.0.as_ref().map(|unfilled| unfilled.partitions()).unwrap_or_default()
    }

    pub(super) fn lacks_logs(&self, partition: PartitionId) -> bool {
        self.0.as_ref().is_some_and(|unfilled| unfilled.lacks_logs(partition))
    }

    /// Fails on a restored node, whose ring may still name it as the owner of other nodes' keys.
    pub(super) fn check_admitted(&self) -> Result<(), StorageRefusal> {
        if self.0.as_ref().is_some_and(|unfilled| unfilled.awaits_admission()) {
            let reason = "the node was restored, and the cluster has not admitted it yet".to_owned();
            return Err(StorageRefusal::Failed { reason });
        }
        Ok(())
    }

    pub(super) fn awaits_timeline(&self) -> bool {
        self.0.as_ref().is_some_and(|unfilled| unfilled.awaits_timeline())
    }

    /// Marks a damaged copy as unfilled, in the batch of the write that overwrites it.
    pub(super) fn withhold_damaged(&self, key: &RecordKey, batch: &mut Batch) {
        if let Some(unfilled) = &self.0 {
            batch.put(Space::Meta, record_mark(key), Bytes::new());
            unfilled.add_record(key.clone());
        }
    }

    /// Marks a record as unfilled whose entry a log has dropped unapplied.
    pub(super) fn withhold_skipped(&self, key: RecordKey) {
        if let Some(unfilled) = &self.0 {
            unfilled.add_skipped(key);
        }
    }

    pub(super) fn withhold_partition(&self, partition: PartitionId) {
        if let Some(unfilled) = &self.0 {
            unfilled.add_partitions(std::iter::once(partition));
        }
    }
}
