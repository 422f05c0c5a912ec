//! Decides whether a shard's copy counts toward a read quorum.
//!
//! A replica that has lost its disk, or its copy of a record, answers no client read of that data
//! until it has refilled it. Its empty or older reply could outvote an acknowledged write.

use std::sync::Arc;

use bytes::Bytes;

use super::Node;
use crate::actors::unfilled::{Unfilled, record_mark};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::messages::replica::{ReadReplicaError, Slot};
use crate::storage::Space;

impl Node {
    /// Makes the shard track lost data, on a node whose `AntiEntropy` refills it.
    pub(crate) fn with_unfilled(self, unfilled: Arc<Unfilled>) -> Self {
        unfilled.add_partitions(self.logs.damaged());
        Self { unfilled: Some(unfilled), ..self }
    }

    pub(super) fn check_filled(&self, partition: PartitionId) -> Result<(), ReadReplicaError> {
        let is_unfilled = self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains(partition));
        if is_unfilled { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    /// Fails if the copy is unfilled, and so must not count toward a read quorum.
    pub(super) fn check_vote(&self, key: &RecordKey, slot: &Slot) -> Result<(), ReadReplicaError> {
        let is_unfilled = self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains_record(key));
        if is_unfilled && *slot == Slot::Own { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    /// Marks a damaged copy as unfilled, in the same batch as the write that overwrites it.
    pub(super) fn withhold_vote(&mut self, key: &RecordKey, slot: &Slot) {
        if let Some(unfilled) = self.unfilled.as_ref().filter(|_| *slot == Slot::Own) {
            self.gathered.put(Space::Meta, record_mark(key), Bytes::new());
            unfilled.add_record(key.clone());
        }
    }
}
