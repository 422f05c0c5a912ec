//! The marks by which a starting node knows that its disk may lack acknowledged writes.

use bytes::Bytes;
use slipring_dynamo::meta_keys::{RESTORE_LABEL, RESTORED_ID, RING_EPOCHS, UNSYNCED};
use slipring_storage::{Batch, CommitError, CommitterSource, ReadError, ScanRange, Space, Storage};
use tokio::sync::mpsc;

/// Adds the mark of a restored disk, which stays until the cluster has admitted it. `id` is random.
pub(crate) fn mark_restored(id: u64, batch: &mut Batch) {
    batch.put_into_reserve(Space::Meta, RESTORED_ID, id.to_be_bytes().to_vec());
}

pub fn unmark_restored(batch: &mut Batch) {
    batch.delete(Space::Meta, Bytes::from_static(RESTORED_ID));
}

pub(crate) fn restored_id(storage: &dyn Storage) -> Result<Option<u64>, ReadError> {
    Ok(storage.get(Space::Meta, RESTORED_ID)?.as_deref().and_then(number))
}

/// Whether the node has acted on this label of `cluster.restored` before.
pub fn has_restore_label(storage: &dyn Storage, label: &str) -> Result<bool, ReadError> {
    Ok(storage.get(Space::Meta, RESTORE_LABEL)?.is_some_and(|stored| stored == label))
}

pub async fn save_restore_label(commit: &dyn CommitterSource, label: &str) -> Result<(), CommitError> {
    let mut batch = Batch::default();
    batch.put_into_reserve(Space::Meta, RESTORE_LABEL, label.as_bytes().to_vec());
    sync(commit, batch).await
}

/// Whether the last process may have ended before it had synced all acknowledged writes.
pub fn is_unsynced(storage: &dyn Storage) -> bool {
    !matches!(storage.get(Space::Meta, UNSYNCED), Ok(None))
}

/// Sets or clears that mark, and syncs it with all earlier writes.
pub async fn set_unsynced(commit: &dyn CommitterSource, is_unsynced: bool) -> Result<(), CommitError> {
    let mut batch = Batch::default();
    if is_unsynced {
        batch.put_into_reserve(Space::Meta, UNSYNCED, Bytes::new());
    } else {
        batch.delete(Space::Meta, Bytes::from_static(UNSYNCED));
    }
    sync(commit, batch).await
}

/// Returns the newest epoch of the ring that any shard has used or promised.
pub(crate) fn stored_epoch(storage: &dyn Storage) -> Result<u64, ReadError> {
    let page = storage.scan(Space::Meta, ScanRange::prefix(RING_EPOCHS), usize::MAX)?;
    Ok(page.entries.iter().filter_map(|(_, value)| number(value)).max().unwrap_or(0))
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}

/// Writes a batch, and syncs it whatever `storage.durability` says.
pub async fn sync(commit: &dyn CommitterSource, mut batch: Batch) -> Result<(), CommitError> {
    batch.demand_sync();
    let (report, mut results) = mpsc::unbounded_channel();
    commit.committer(Box::new(move |outcome| drop(report.send(outcome.result)))).submit(1, batch);
    results.recv().await.unwrap_or(Err(CommitError::ReadOnly))
}
