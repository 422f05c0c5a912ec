//! Waits until the items that had expired when the purge was requested are tombstones. No read
//! shows them, so an operator cannot delete them beforehand.

use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_item::due_list::DueList;
use slipring_item::expiry::expired_by;
use slipring_item::{Item, TableSchema};
use slipring_messages::index::ListDue;

use super::leftovers::{await_sweep, review_garbage_list};
use super::remains::has_value_expired_by;
use super::worker::Worker;
use crate::background::JobError;

pub(super) async fn await_expired(worker: &Worker, requested_ms: u64) -> Result<(), JobError> {
    // The requester's clock may have been ahead.
    let by_ms = requested_ms.min(worker.cluster.now_ms());
    for table in worker.cluster.view().tables.iter() {
        while has_hidden_items(worker, table, by_ms).await? {
            worker.wait_for(&format!("the expired items of `{}` to be deleted", table.name)).await;
        }
    }
    await_reaping(worker, by_ms).await
}

/// Whether this node has yet to delete an item that its TTL attribute hides.
async fn has_hidden_items(worker: &Worker, table: &TableSchema, by_ms: u64) -> Result<bool, JobError> {
    let view = worker.cluster.view();
    let hides = |table: &&TableSchema| table.settings.later.hides_expired && !table.settings.later.is_restoring;
    let Some(table) = view.stored_table(&table.storage_name()).filter(hides) else { return Ok(false) };
    let Some(attribute) = &table.settings.ttl_attribute else { return Ok(false) };
    let is_own = |partition: &_| view.sequencer(*partition, Some(table)) == Some(&view.local);
    let own: PartitionSet = view.ring().partition_ids().filter(is_own).collect();
    let mut next = ListDue::first(DueList::Expiring, table, own, by_ms);
    while let Some(list) = next {
        let page = worker.cluster.send(list).await??;
        let mut items = page.items.iter().filter_map(|(_, stored)| Item::from_bytes(stored).ok());
        // An item is hidden during the last second before it may be deleted.
        if items.any(|item| expired_by(&item, attribute, by_ms + 1_000).is_some()) {
            return Ok(true);
        }
        next = page.next;
    }
    Ok(false)
}

/// The garbage collector drops the values that have their own time to live.
async fn await_reaping(worker: &Worker, by_ms: u64) -> Result<(), JobError> {
    let has_values = async || worker.read(move |storage| has_value_expired_by(storage, by_ms)).await;
    if has_values().await? {
        // The collector passes over the entries of leftovers.
        await_sweep(worker).await?;
        review_garbage_list(worker).await?;
    }
    while has_values().await? {
        worker.wait_for("its expired values to be dropped").await;
    }
    Ok(())
}
