//! What is done with the folder of backups.

use tracing::{info, warn};

use super::archive_tasks::{TimeRestoreRequest, restore_time, set_archive, verify_archive};
use super::context::Backups;
use super::error::BackupError;
use super::restore_backup::{RestoreRequest, restore_backup};
use super::resume_restore::resume_restore;
use super::take_backup::{BackupRequest, take_backup};
use super::tasks::{Progress, summary};
use super::transfers::run_transfer;
use crate::backup::{BackupName, Folder, FolderError, check, delete_backup, delete_left_over};
use crate::messages::backup::{BackupSummary, BackupTask, ShownBackup};
use crate::messages::cluster::View;

/// Tells people what came of it. Backups and restores go one at a time.
pub(super) async fn run_task(
    backups: &Backups,
    task: BackupTask,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let is_apart = matches!(task, BackupTask::Archive { .. } | BackupTask::Transfer { .. });
    // Tables may be dropped, created or restored while the task waits for its turn.
    let asked_in = backups.view();
    let _turn = if is_apart { None } else { Some(backups.turn.lock().await) };
    let outcome = work_on(backups, &task, &asked_in, progress).await;
    backups.parts.metrics.backups.count(&task, outcome.is_ok(), backups.now_ms());
    match &outcome {
        Ok(summary) => info!(backup = %summary.name, ?task, "a task of a backup is done"),
        Err(error) => warn!(?task, %error, "a task of a backup has failed"),
    }
    outcome
}

async fn work_on(
    backups: &Backups,
    task: &BackupTask,
    asked_in: &View,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    match task {
        BackupTask::Create { name, tables, title } => {
            let taken = take_backup(backups, BackupRequest { name, title, tables, asked_in }, progress).await?;
            clear_up(backups).await;
            Ok(taken)
        }
        BackupTask::Restore { name, tables, settings } => {
            let request = RestoreRequest { backup: name, tables, settings: settings.as_deref(), asked_in };
            restore_backup(backups, request, progress).await
        }
        BackupTask::Verify { name } => {
            in_folder(backups, name, |folder, name| {
                let checked = check(folder, name)?;
                Ok(BackupSummary { problems: checked.problems, ..summary(&folder.manifest(name)?) })
            })
            .await
        }
        BackupTask::Archive { table, days } => set_archive(backups, table, *days).await,
        BackupTask::VerifyArchive { table } => verify_archive(backups, table).await,
        BackupTask::RestoreTime { table, at_ms, target, settings } => {
            let request = TimeRestoreRequest { table, target, at_ms: *at_ms, settings: settings.as_deref(), asked_in };
            restore_time(backups, request, progress).await
        }
        BackupTask::Transfer { id } => run_transfer(backups, *id, None, progress).await,
        BackupTask::Resume { restore } => resume_restore(backups, *restore, progress).await,
        BackupTask::Delete { name } => {
            in_folder(backups, name, |folder, name| Ok(summary(&delete_backup(folder, name)?))).await
        }
    }
}

async fn in_folder<T: Send + 'static>(
    backups: &Backups,
    name: &str,
    work: impl FnOnce(&Folder, &BackupName) -> Result<T, FolderError> + Send + 'static,
) -> Result<T, BackupError> {
    let name: BackupName = name.parse()?;
    let place = backups.location()?;
    let done = backups.blocking(move || work(&place.open()?, &name));
    Ok(done.await??)
}

/// What was left by a node that was killed. It takes room, and no backup fails because of it.
async fn clear_up(backups: &Backups) {
    let Ok(place) = backups.location() else { return };
    match backups.blocking(move || delete_left_over(&place.open()?)).await {
        Ok(Ok(0)) => {}
        Ok(Ok(packs)) => info!(packs, "what an unfinished backup has left is deleted"),
        Ok(Err(error)) => warn!(%error, "what unfinished backups may have left stays"),
        Err(error) => warn!(%error, "what unfinished backups may have left stays"),
    }
}

/// The names of all backups.
pub(super) async fn names(backups: &Backups) -> Result<Vec<BackupName>, BackupError> {
    let place = backups.location()?;
    let listed = backups.blocking(move || place.open()?.contents());
    Ok(listed.await??.backups)
}

/// A backup with its tables, if there is one of that name that can be read.
pub(super) async fn show(backups: &Backups, name: &str) -> Option<ShownBackup> {
    let shown = in_folder(backups, name, |folder, name| {
        let manifest = folder.manifest(name)?;
        let summary = summary(&manifest);
        Ok(ShownBackup { summary, tables: manifest.tables.into_iter().map(|table| table.schema).collect() })
    });
    shown.await.ok()
}

/// All backups, in the order of their instants.
pub(super) async fn list(backups: &Backups) -> Vec<BackupSummary> {
    let Ok(place) = backups.location() else { return Vec::new() };
    let listed = backups.blocking(move || {
        let folder = place.open()?;
        let one = |name: BackupName| match folder.manifest(&name) {
            Ok(manifest) => summary(&manifest),
            Err(error) => {
                BackupSummary { name: name.to_string(), problems: vec![error.to_string()], ..BackupSummary::default() }
            }
        };
        Ok::<_, FolderError>(folder.contents()?.backups.into_iter().map(one).collect::<Vec<_>>())
    });
    match listed.await {
        Ok(Ok(mut listed)) => {
            listed.sort_by(|one, other| (one.taken_at_ms, &one.name).cmp(&(other.taken_at_ms, &other.name)));
            listed
        }
        Ok(Err(error)) => {
            vec![BackupSummary { problems: vec![error.to_string()], ..BackupSummary::default() }]
        }
        Err(error) => vec![BackupSummary { problems: vec![error.to_string()], ..BackupSummary::default() }],
    }
}
