//! The partitions that this node lost with its disk and has not fetched yet.
//!
//! `AntiEntropy` fetches them. Until then the shards answer no reads of them, and backups do not
//! count this node among their replicas.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::dynamo::ring::PartitionId;

/// What all threads of a node share. It is empty on a node that has never lost its disk.
#[derive(Debug, Default)]
pub struct UnfilledPartitions {
    /// Whether the set has members. Every read looks here, and so takes no lock on an ordinary day.
    has_any: AtomicBool,
    partitions: Mutex<BTreeSet<PartitionId>>,
}

impl UnfilledPartitions {
    /// Whether this node may lack acknowledged writes of the partition that it once held.
    pub(crate) fn contains(&self, partition: PartitionId) -> bool {
        self.has_any.load(Ordering::Acquire) && self.lock().contains(&partition)
    }

    pub(crate) fn all(&self) -> Vec<PartitionId> {
        self.lock().iter().copied().collect()
    }

    pub(crate) fn extend(&self, more: impl Iterator<Item = PartitionId>) {
        self.change(|partitions| partitions.extend(more));
    }

    pub(crate) fn remove(&self, partition: PartitionId) {
        self.change(|partitions| partitions.retain(|unfilled| *unfilled != partition));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeSet<PartitionId>)) {
        let mut partitions = self.lock();
        change(&mut partitions);
        self.has_any.store(!partitions.is_empty(), Ordering::Release);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<PartitionId>> {
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
