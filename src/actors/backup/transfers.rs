//! Runs exports and imports, and reports their state.

use std::collections::BTreeSet;
use std::sync::Arc;

use slipring_backup::FolderError;
use slipring_backup::transfer::{Import, Register, export};
use slipring_dynamo::stats::Count;
use slipring_item::{Restore, RestoreOrigin, RestoreSource};
use slipring_messages::backup::{BackupSummary, FailureKind};
use slipring_messages::transfer::{Direction, ImportForm, Transfer, TransferEnd};

use super::archive_tasks::{holding_by_id, replay};
use super::context::Backups;
use super::error::{ArchiveError, BackupError};
use super::gauge::Size;
use super::peer_tasks::is_running_on;
use super::restore_plan::{PlannedTable, Target};
use super::restore_tables::{import_into, run_of};
use super::table_filler::Source;
use super::tasks::Progress;

pub(super) async fn in_register<T: Send + 'static>(
    backups: &Backups,
    work: impl FnOnce(&Register) -> Result<T, FolderError> + Send + 'static,
) -> Result<T, BackupError> {
    let (place, cluster) = (backups.location()?, backups.settings.cluster.clone());
    backups.blocking(move || work(&Register::of_cluster(&place.open()?, &cluster)?)).await?.map_err(BackupError::from)
}

/// Runs a registered transfer, and records its end. A `resumed` import already has its table.
pub(super) async fn run_transfer(
    backups: &Backups,
    id: u64,
    resumed: Option<&PlannedTable>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let found = in_register(backups, move |register| register.find(id)).await?;
    let mut transfer = found.ok_or(BackupError::NoSuchTransfer)?;
    if transfer.end.is_some() {
        return Err(BackupError::TransferEnded);
    }
    let outcome = match &transfer.direction {
        Direction::Export { at_ms } => export_table(backups, transfer.clone(), *at_ms).await,
        Direction::Import(form) => import_table(backups, &transfer, form.clone(), resumed, progress).await,
    };
    let (end, failure) = match outcome {
        Ok(end) => (end, None),
        // The import stays open, and is resumed once the cluster answers again.
        Err(error) if error.kind() == FailureKind::ClusterUnavailable && import_record(backups, id).is_some() => {
            return Err(error);
        }
        Err(error) => (TransferEnd { failure: Some(error.to_string()), ..TransferEnd::default() }, Some(error)),
    };
    let name = transfer.arn();
    transfer.end = Some(TransferEnd { at_ms: backups.now_ms(), ..end });
    in_register(backups, move |register| register.enter(&transfer)).await?;
    failure.map_or_else(|| Ok(BackupSummary { name, ..BackupSummary::default() }), Err)
}

async fn export_table(backups: &Backups, transfer: Transfer, at_ms: u64) -> Result<TransferEnd, BackupError> {
    let _permit = backups.transfer_permits.acquire().await;
    let id = transfer.table.archive_id().ok_or(ArchiveError::NotArchived)?;
    let archive = holding_by_id(backups, &transfer.table.name, id, at_ms).await?;
    let mut entries = replay(backups, archive, at_ms, None).await?;
    let (buckets, wall) = (backups.buckets()?, Arc::clone(&backups.cluster.context().wall));
    let write = move || export(&buckets.open_bucket(&transfer.bucket, true)?, &transfer, (&mut entries, at_ms), &*wall);
    backups.blocking(write).await?.map_err(BackupError::from)
}

async fn import_table(
    backups: &Backups,
    transfer: &Transfer,
    form: ImportForm,
    resumed: Option<&PlannedTable>,
    progress: &Progress,
) -> Result<TransferEnd, BackupError> {
    let (buckets, Transfer { bucket, prefix, .. }) = (backups.buckets()?, transfer.clone());
    let table = transfer.definition();
    let mut end = TransferEnd::default();
    // The table exists while the import waits for its permit, so that its name is taken.
    let mut permit = None;
    let source = async {
        permit.replace(backups.transfer_permits.acquire().await);
        let (gauge, name) = (progress.gauge.clone(), table.schema.name.clone());
        let show = move |standing| gauge.show_checking(&name, standing);
        let check = move || Import::checked(buckets.open_bucket(&bucket, false)?, &prefix, &table, form, show);
        let checked = backups.blocking(check);
        let (import, counted) = checked.await?.map_err(BackupError::ImportRefused)?;
        end = counted;
        progress.gauge.clear();
        let size = Size::Counted(Count { items: end.items, bytes: end.bytes });
        Ok(Source { layout: import.layout(), entries: Box::new(import), size })
    };
    let planned = match resumed {
        Some(planned) => planned.clone(),
        None => {
            let source = RestoreSource::Import(transfer.id);
            let origin = RestoreOrigin { source, table: transfer.table.name.clone(), at_ms: transfer.began_ms };
            let target = Target { table: transfer.definition(), origin };
            run_of(backups, progress).plan(target, None, &BTreeSet::new())?
        }
    };
    import_into(backups, &planned, source, progress).await?;
    Ok(end)
}

/// The record of an import in the schema of its table.
fn import_record(backups: &Backups, id: u64) -> Option<Restore> {
    let view = backups.view();
    let mut records = view.tables.iter().filter_map(|table| table.settings.later.restore.as_deref());
    records.find(|restore| restore.origin.source == RestoreSource::Import(id)).cloned()
}

/// Returns the transfer `id`, or all transfers for `None`.
pub(super) async fn show_transfers(backups: &Backups, id: Option<u64>) -> Result<Vec<Transfer>, BackupError> {
    let read = move |register: &Register| id.map_or_else(|| register.all(), |id| register.find(id).map(Vec::from_iter));
    let mut found = in_register(backups, read).await?;
    for transfer in found.iter_mut().filter(|transfer| transfer.end.is_none()) {
        if !is_running_on(backups, &transfer.node, transfer.id).await {
            transfer.end = end_without_task(backups, transfer).await?;
        }
    }
    Ok(found)
}

/// Works out the end of a transfer whose first task is not running. An import that has its table is
/// resumed. Any other transfer has failed.
async fn end_without_task(backups: &Backups, transfer: &Transfer) -> Result<Option<TransferEnd>, BackupError> {
    let Transfer { id, ref node, began_ms, .. } = *transfer;
    if !transfer.is_export() && backups.confirmed_view().await.is_err() {
        return Ok(None);
    }
    let record = import_record(backups, id);
    // The transfer may have ended meanwhile.
    let registered = in_register(backups, move |register| register.find(id)).await?.and_then(|again| again.end);
    let end = TransferEnd { at_ms: began_ms, ..TransferEnd::default() };
    Ok(match record {
        _ if registered.is_some() => registered,
        Some(record) => record.items.map(|items| TransferEnd { items, ..end }),
        None => Some(TransferEnd {
            failure: Some(format!("the node {node} has stopped before the end: begin it again")),
            ..end
        }),
    })
}
