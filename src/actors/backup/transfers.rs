//! Carries out exports and imports, and says how they stand.

use std::sync::Arc;

use super::archive_tasks::{holding, replay};
use super::context::Backups;
use super::error::BackupError;
use super::peer_tasks::is_running_on;
use super::restore_backup::fill_new_table;
use super::tasks::Progress;
use crate::backup::transfer::{Import, Register, export};
use crate::backup::{Entries, FolderError};
use crate::messages::backup::BackupSummary;
use crate::messages::transfer::{Direction, ImportForm, Transfer, TransferEnd};

pub(super) async fn in_register<T: Send + 'static>(
    backups: &Backups,
    work: impl FnOnce(&Register) -> Result<T, FolderError> + Send + 'static,
) -> Result<T, BackupError> {
    let place = backups.location()?;
    backups.blocking(move || work(&Register::open(&place.open()?)?)).await?.map_err(BackupError::from)
}

/// Carries out a transfer that is in the register, and enters its end.
pub(super) async fn run_transfer(
    backups: &Backups,
    id: u64,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let found = in_register(backups, move |register| register.find(id)).await?;
    let mut transfer = found.filter(|transfer| transfer.end.is_none()).ok_or(BackupError::NoOpenTransfer)?;
    let outcome = match &transfer.direction {
        Direction::Export { at_ms } => export_table(backups, transfer.clone(), *at_ms).await,
        Direction::Import(form) => import_table(backups, &transfer, form.clone(), progress).await,
    };
    let (end, failure) = match outcome {
        Ok(end) => (end, None),
        Err(error) => (TransferEnd { failure: Some(error.to_string()), ..TransferEnd::default() }, Some(error)),
    };
    let name = transfer.arn();
    transfer.end = Some(TransferEnd { at_ms: backups.now_ms(), ..end });
    in_register(backups, move |register| register.enter(&transfer)).await?;
    failure.map_or_else(|| Ok(BackupSummary { name, ..BackupSummary::default() }), Err)
}

async fn export_table(backups: &Backups, transfer: Transfer, at_ms: u64) -> Result<TransferEnd, BackupError> {
    let _permit = backups.transfer_permits.acquire().await;
    let (archive, _) = holding(backups, transfer.table.name.as_str(), Some(at_ms)).await?;
    let mut entries = replay(backups, archive, at_ms).await?;
    let (buckets, wall) = (backups.buckets()?, Arc::clone(&backups.parts.wall));
    let write =
        move || export(&buckets.open_bucket(&transfer.bucket, true)?, &transfer, (entries.as_mut(), at_ms), &*wall);
    backups.blocking(write).await?.map_err(BackupError::from)
}

async fn import_table(
    backups: &Backups,
    transfer: &Transfer,
    form: ImportForm,
    progress: &Progress,
) -> Result<TransferEnd, BackupError> {
    let (buckets, Transfer { bucket, prefix, table, .. }) = (backups.buckets()?, transfer.clone());
    let mut end = TransferEnd::default();
    // The table exists while the import waits for its permit, so that its name is taken.
    let mut permit = None;
    let entries = async {
        permit.replace(backups.transfer_permits.acquire().await);
        let checked =
            backups.blocking(move || Import::checked(buckets.open_bucket(&bucket, false)?, &prefix, table, form));
        let (import, counted) = checked.await?.map_err(BackupError::ImportRefused)?;
        end = counted;
        Ok(Box::new(import) as Box<dyn Entries>)
    };
    fill_new_table(backups, &transfer.table, entries, progress).await?;
    Ok(end)
}

/// One transfer, or all. One that has not ended, and that its node does not work on, has failed.
pub(super) async fn show_transfers(backups: &Backups, id: Option<u64>) -> Result<Vec<Transfer>, BackupError> {
    let read = move |register: &Register| id.map_or_else(|| register.all(), |id| register.find(id).map(Vec::from_iter));
    let mut found = in_register(backups, read).await?;
    for Transfer { id, node, began_ms, end, .. } in found.iter_mut().filter(|transfer| transfer.end.is_none()) {
        let id = *id;
        if !is_running_on(backups, node, id).await {
            // It may have ended between the two questions.
            let ended = in_register(backups, move |register| register.find(id)).await?.and_then(|again| again.end);
            let failure = Some(format!("the node {node} has stopped before the end: begin it again"));
            *end = ended.or(Some(TransferEnd { at_ms: *began_ms, failure, ..TransferEnd::default() }));
        }
    }
    Ok(found)
}
