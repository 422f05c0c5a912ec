//! Settles the intents that were prepared after their transaction had ended. No record lists such
//! an intent, and no read shows it. So its key and values would stay until the item's next write.

use bytes::Bytes;
use slipring_dynamo::record_key::RecordKey;
use slipring_item::{Intent, Modification, Step, TableBinding, TransactionId};
use slipring_messages::TraceId;
use slipring_messages::cluster::View;
use slipring_messages::modify::Modify;
use slipring_messages::replica::StoredRecord;
use slipring_storage::{ReadError, ScanRange, Space, Storage};
use tokio::time::Instant;

use super::worker::Worker;
use crate::background::JobError;
use crate::sequencer::run_rmw::newest;

/// How many records are read at once.
const SLICE: usize = 1_000;

/// A record whose item a transaction has prepared.
struct Prepared {
    key: RecordKey,
    transaction: TransactionId,
}

pub(super) async fn settle_intents(worker: &Worker) -> Result<(), JobError> {
    let mut after = None;
    loop {
        worker.say("searches its items for the remains of failed transactions");
        let began = Instant::now();
        let (found, last) = worker.read(move |storage| read_prepared(storage, after)).await?;
        worker.rest(began).await;
        for prepared in found {
            settle(worker, prepared).await?;
        }
        after = last;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Returns the prepared ones among the next records, and the key after which the search goes on.
fn read_prepared(storage: &dyn Storage, after: Option<Bytes>) -> Result<(Vec<Prepared>, Option<Bytes>), ReadError> {
    let rest = after.as_deref().map_or(ScanRange::all(), |after| ScanRange::all().after(after));
    let page = storage.scan(Space::Records, rest, SLICE)?;
    let prepared = page.entries.into_iter().filter_map(|(key, stored)| {
        let transaction = transaction_in(&stored)?;
        Some(Prepared { key: RecordKey::try_from(key).ok()?, transaction })
    });
    Ok((prepared.collect(), page.resume_after))
}

fn transaction_in(stored: &[u8]) -> Option<TransactionId> {
    let record = StoredRecord::from_bytes(stored)?;
    let value = newest(record.siblings.versions().to_vec())?;
    Intent::from_bytes(&value).ok().map(|intent| intent.transaction)
}

/// Returns once this node's record has lost the intent. The sequencer looks the transaction up
/// before it takes any change, even one that then fails.
async fn settle(worker: &Worker, Prepared { key, transaction }: Prepared) -> Result<(), JobError> {
    while let Some(table) = own_table(&worker.cluster.view(), &key) {
        let step = Step::Change(Modification::impossible_check());
        let check =
            Modify { trace: TraceId::default(), table: table.to_string(), key: key.item_key(), step, timeout_ms: None };
        if let Some(sequencer) = worker.sequencer.get() {
            let _ = sequencer.send(check).await;
        }
        let at = key.as_bytes().clone();
        let stored = worker.read(move |storage| storage.get(Space::Records, &at)).await?;
        if stored.as_deref().and_then(transaction_in) != Some(transaction) {
            break;
        }
        worker.wait_for(&format!("a transaction on `{}` to be settled", table.name)).await;
    }
    Ok(())
}

/// Returns `None` for a leftover, which the sweep deletes.
fn own_table(view: &View, key: &RecordKey) -> Option<TableBinding> {
    let table = view.stored_table(key.table())?;
    let is_replica = view.topology.holds(&view.local, key.partition(), view.declared(Some(table)).n());
    is_replica.then(|| TableBinding::of(table))
}
