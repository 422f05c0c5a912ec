//! When a shard's copy counts toward the quorum of a read.
//!
//! A replica that has lost its disk, or its copy of a record, gives clients no answer until it has
//! fetched what it lost. Its "nothing", or an older version, would outvote an acknowledged write.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::Node;
use crate::actors::unfilled::{Unfilled, record_mark};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::messages::replica::{ReadReplicaError, Slot, StoredRecord};
use crate::storage::Space;

impl Node {
    /// The same shard on a node whose `AntiEntropy` fetches what is lost.
    pub(crate) fn with_unfilled(self, unfilled: Arc<Unfilled>) -> Self {
        Self { unfilled: Some(unfilled), ..self }
    }

    pub(super) fn check_filled(&self, partition: PartitionId) -> Result<(), ReadReplicaError> {
        let is_unfilled = self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains(partition));
        if is_unfilled { Err(ReadReplicaError::Unfilled) } else { Ok(()) }
    }

    /// A copy that counts toward the quorum of a read.
    pub(super) fn vote(
        &mut self,
        key: &RecordKey,
        slot: &Slot,
        epoch: u64,
    ) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        if *slot == Slot::Own && self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains_record(key)) {
            return Err(ReadReplicaError::Unfilled);
        }
        self.read(key, slot, epoch)
    }

    /// A damaged copy is about to be overwritten. The mark goes into the same batch.
    pub(super) fn withhold_vote(&mut self, key: &RecordKey, slot: &Slot) {
        if let Some(unfilled) = self.unfilled.as_ref().filter(|_| *slot == Slot::Own) {
            self.gathered.put(Space::Meta, record_mark(key), Bytes::new());
            unfilled.add_record(key.clone());
        }
    }
}
