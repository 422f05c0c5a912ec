//! The data that this node has lost and not yet refilled: partitions that were lost with its disk,
//! and single damaged records.
//!
//! `AntiEntropy` fetches them. Until then the shards answer no reads of them, and backups do not
//! count this node among their replicas.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::Notify;

use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;

/// The key prefix of the marks of unfilled records.
pub(super) const RECORD_MARK_PREFIX: &[u8] = b"repair/damaged/";

pub(super) fn record_mark(key: &RecordKey) -> Bytes {
    [RECORD_MARK_PREFIX, key.as_bytes()].concat().into()
}

/// The lost data, shared by all threads of a node. It is normally empty.
#[derive(Debug, Default)]
pub struct Unfilled {
    /// Whether anything is lost. Every read checks this first, and so normally takes no lock.
    has_any: AtomicBool,
    lost: Mutex<Lost>,
    record_added: Notify,
}

#[derive(Debug, Default)]
struct Lost {
    partitions: BTreeSet<PartitionId>,
    /// Records whose damaged copies were overwritten, perhaps by older versions.
    records: BTreeSet<RecordKey>,
}

impl Unfilled {
    /// Whether this node may lack acknowledged writes of the partition that it once held.
    pub(crate) fn contains(&self, partition: PartitionId) -> bool {
        self.has_any.load(Ordering::Acquire) && self.lock().partitions.contains(&partition)
    }

    /// Whether this node may lack an acknowledged write of the record that it once held.
    pub(crate) fn contains_record(&self, key: &RecordKey) -> bool {
        self.contains(key.partition()) || (self.has_any.load(Ordering::Acquire) && self.lock().records.contains(key))
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.lock().partitions.iter().copied().collect()
    }

    pub(crate) fn add_partitions(&self, more: impl Iterator<Item = PartitionId>) {
        self.change(|lost| lost.partitions.extend(more));
    }

    pub(crate) fn remove_partition(&self, partition: PartitionId) {
        self.change(|lost| lost.partitions.remove(&partition));
    }

    /// Waits until there are unfilled records, and returns them.
    pub(crate) async fn records(&self) -> Vec<RecordKey> {
        while self.lock().records.is_empty() {
            self.record_added.notified().await;
        }
        self.lock().records.iter().cloned().collect()
    }

    pub(crate) fn add_record(&self, key: RecordKey) {
        self.change(|lost| lost.records.insert(key));
        self.record_added.notify_one();
    }

    pub(crate) fn remove_record(&self, key: &RecordKey) {
        self.change(|lost| lost.records.remove(key));
    }

    fn change<T>(&self, change: impl FnOnce(&mut Lost) -> T) {
        let mut lost = self.lock();
        change(&mut lost);
        self.has_any.store(!lost.partitions.is_empty() || !lost.records.is_empty(), Ordering::Release);
    }

    fn lock(&self) -> MutexGuard<'_, Lost> {
        self.lost.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
