//! This node's part in each stage of a purge.

use bytes::Bytes;
use slipring_dynamo::meta_keys::DISK_PROBE;
use slipring_dynamo::purge::{Purge, PurgeChange, Stage};
use slipring_dynamo::tombstones::collection::{UNDER_WAY_MAX, settling_time};
use slipring_dynamo::tombstones::garbage_list::Cutoff;
use slipring_messages::purge::CompareReplicas;
use slipring_storage::{Batch, Space, erase_keys_of_repair_report};
use tokio::time::{Instant, sleep_until};

use super::backlogs::{await_archives, await_drops, await_logs_and_hints, await_refill, await_transactions};
use super::expired::await_expired;
use super::intents::settle_intents;
use super::leftovers::{await_sweep, mend_doubted_indexes, review_garbage_list, sweep_indexes};
use super::remains::{first_tombstone, newest_tombstones};
use super::worker::Worker;
use crate::background::JobError;
use crate::recovery::disk_marks;

/// A tombstone that has stayed for this many settling times may be missing on some replica.
const SETTLING_TIMES_MAX: u32 = 2;

/// Returns what the node then has to report.
pub(super) async fn take_stage(worker: &Worker, purge: &Purge) -> Result<PurgeChange, JobError> {
    let Purge { round, stage, cutoff, .. } = *purge;
    await_refill(worker).await?;
    // A log or a hint that one member has got rid of may have passed a write on to another.
    await_logs_and_hints(worker).await?;
    let mut tombstones = Cutoff::default();
    match stage {
        Stage::Draining => {
            await_transactions(worker).await?;
            await_drops(worker).await;
        }
        Stage::Comparing => {
            compare(worker).await?;
            settle_intents(worker).await?;
            await_expired(worker, purge.requested_ms()).await?;
            tombstones = worker.read(newest_tombstones).await?;
        }
        Stage::Collecting => collect(worker, cutoff).await?,
        Stage::Erasing => {
            if !erase(worker, cutoff).await? {
                return Ok(PurgeChange::Repeat { round });
            }
        }
    }
    Ok(PurgeChange::StageDone { node: worker.cluster.local().clone(), round, stage, tombstones })
}

async fn compare(worker: &Worker) -> Result<(), JobError> {
    let mut since_ms = None;
    loop {
        let comparisons = worker.cluster.send(CompareReplicas { since_ms }).await?;
        let Some(awaited) = comparisons.awaited else { return Ok(()) };
        since_ms = Some(comparisons.since_ms);
        worker.wait_for(&awaited).await;
    }
}

async fn collect(worker: &Worker, cutoff: Cutoff) -> Result<(), JobError> {
    await_sweep(worker).await?;
    review_garbage_list(worker).await?;
    while !await_tombstones(worker, cutoff).await? {
        // A member that has failed during a collection still has tombstones that the others lack.
        compare(worker).await?;
        review_garbage_list(worker).await?;
    }
    sweep_indexes(worker).await?;
    mend_doubted_indexes(worker).await?;
    sync(worker).await
}

/// Returns false if the garbage collectors get no further.
async fn await_tombstones(worker: &Worker, cutoff: Cutoff) -> Result<bool, JobError> {
    let patience = settling_time(worker.cluster.context().request_timeout()) * SETTLING_TIMES_MAX;
    let (mut oldest, mut since) = (Bytes::new(), Instant::now());
    while since.elapsed() < patience {
        // The search goes on where it was, because the engine steps over each deleted entry.
        let from = oldest.clone();
        match worker.read(move |storage| first_tombstone(storage, cutoff, &from)).await? {
            None if oldest.is_empty() => return Ok(true),
            None => oldest.clear(),
            Some(first) => {
                if first != oldest {
                    (oldest, since) = (first, Instant::now());
                }
                worker.wait_for("all members to agree that its tombstones may go: see `tombstones`").await;
            }
        }
    }
    Ok(false)
}

/// Returns false if repair has brought a tombstone back while the members were deleting it.
async fn erase(worker: &Worker, cutoff: Cutoff) -> Result<bool, JobError> {
    let copies_arrived_at = Instant::now() + UNDER_WAY_MAX;
    let is_clean = async || worker.read(move |storage| Ok(first_tombstone(storage, cutoff, &[])?.is_none())).await;
    if !is_clean().await? {
        return Ok(false);
    }
    await_sweep(worker).await?;
    await_archives(worker).await?;
    sync(worker).await?;
    erase_files(worker).await?;
    worker.say("waits for the messages that were under way");
    sleep_until(copies_arrived_at).await;
    is_clean().await
}

async fn erase_files(worker: &Worker) -> Result<(), JobError> {
    let context = worker.cluster.context();
    let request = context.storage.request_erasure();
    loop {
        let status = context.storage.erasure_status();
        if status.finished >= request {
            break;
        }
        let obstacle = status.obstacle.map_or_default(|obstacle| format!(", but {obstacle}"));
        worker.wait_for(&format!("its files to be rewritten{obstacle}")).await;
    }
    if context.storage.is_durable() {
        let data_dir = context.config.node.data_dir.clone();
        let erased = context.aside.run(move || erase_keys_of_repair_report(&data_dir)).await;
        erased.ok_or("the erasure of the last repair's report has panicked")??;
    }
    Ok(())
}

/// Makes all deletions so far durable, whatever `storage.durability` says.
async fn sync(worker: &Worker) -> Result<(), JobError> {
    let mut batch = Batch::default();
    batch.delete(Space::Meta, DISK_PROBE);
    Ok(disk_marks::sync(worker.cluster.context().commit.as_ref(), batch).await?)
}
