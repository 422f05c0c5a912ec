//! Runs backup tasks, and lists the backups in the location.

use std::collections::BTreeMap;

use slipring_backup::{
    BackupName, Catalog, Folder, FolderError, Manifest, TableBackup, check, delete_backup, delete_own_left_over,
    layers_of, obstacles,
};
use slipring_dynamo::history::events::{Event, EventKind};
use slipring_item::{RestoreSource, TableSchema};
use slipring_messages::admin::AdminError;
use slipring_messages::backup::{BackupSummary, BackupTask, ShownBackup};
use slipring_messages::cluster::View;
use tracing::{info, warn};

use super::archive_tasks::{TimeRestoreRequest, restore_time, set_archive, verify_archive};
use super::context::Backups;
use super::error::BackupError;
use super::first_copy::await_base;
use super::health;
use super::restore_backup::{RestoreRequest, restore_backup};
use super::resume_restore::resume_restore;
use super::take_backup::{BackupRequest, Origin, take_backup};
use super::tasks::{Progress, summary};
use super::transfers::run_transfer;

/// Runs a task and records its outcome in the log, the metrics and `status`. Backups and restores
/// are serialized.
pub(super) async fn run_task(
    backups: &Backups,
    task: BackupTask,
    origin: Origin<'_>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let is_apart = matches!(task, BackupTask::Archive { .. } | BackupTask::Transfer { .. });
    // Tables may be dropped, created or restored while the task waits for the lock.
    let asked_in = match &task {
        BackupTask::Verify { .. } => Ok(backups.view()),
        // An old view is enough to keep a backup.
        BackupTask::Delete { name } if refuse_if_restoring(&backups.view(), name).is_err() => Ok(backups.view()),
        _ => backups.confirmed_view().await,
    };
    if let BackupTask::RestoreTime { table, at_ms, .. } = &task {
        await_base(backups, table, *at_ms).await;
    }
    let _turn = if is_apart { None } else { Some(backups.turn.lock().await) };
    let outcome = match asked_in {
        Ok(asked_in) => work_on(backups, &task, origin, &asked_in, progress).await,
        Err(unconfirmed) => Err(unconfirmed.into()),
    };
    backups.cluster.metrics().backups.count(&task, outcome.is_ok(), backups.now_ms());
    if let BackupTask::Create { tables, .. } | BackupTask::CreateFull { tables, .. } = &task {
        backups.note_backup(tables, outcome.as_ref().err());
    }
    health::publish(backups);
    let text = match &outcome {
        Ok(_) => format!("finished: {}", describe(&task)),
        Err(error) => format!("failed to {}: {error}", describe(&task)),
    };
    backups.cluster.metrics().history.record(Event { at_ms: backups.now_ms(), kind: EventKind::Backup, text });
    match &outcome {
        Ok(summary) => info!(backup = %summary.name, task = describe(&task), "backup task finished"),
        Err(error) => warn!(task = describe(&task), %error, "backup task failed"),
    }
    outcome
}

async fn work_on(
    backups: &Backups,
    task: &BackupTask,
    origin: Origin<'_>,
    asked_in: &View,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    match task {
        BackupTask::Create { name, tables, title } => {
            create(backups, BackupRequest { name, title, tables, asked_in, origin, is_full: false }, progress).await
        }
        BackupTask::CreateFull { name, tables } => {
            create(backups, BackupRequest { name, title: "", tables, asked_in, origin, is_full: true }, progress).await
        }
        BackupTask::Restore { name, tables, settings, left_out } => {
            let request = RestoreRequest { backup: name, tables, settings: settings.as_deref(), left_out, asked_in };
            restore_backup(backups, request, progress).await
        }
        BackupTask::Verify { name } => {
            in_folder(backups, name, |folder, name| {
                let checked = check(folder, name)?;
                let summary = summary(&folder.manifest(name)?);
                Ok(BackupSummary { problems: checked.problems, used_keys: folder.used_keys(), ..summary })
            })
            .await
        }
        BackupTask::Archive { table, days } => set_archive(backups, table, *days).await,
        BackupTask::VerifyArchive { table } => verify_archive(backups, table).await,
        BackupTask::RestoreTime { table, at_ms, target, settings, left_out } => {
            let request =
                TimeRestoreRequest { table, target, at_ms: *at_ms, settings: settings.as_deref(), left_out, asked_in };
            restore_time(backups, request, progress).await
        }
        BackupTask::Transfer { id } => run_transfer(backups, *id, None, progress).await,
        BackupTask::Resume { restore } => resume_restore(backups, *restore, progress).await,
        BackupTask::Delete { name } => {
            refuse_if_restoring(&backups.view(), name)?;
            in_folder(backups, name, |folder, name| Ok(summary(&delete_backup(folder, name)?))).await
        }
    }
}

async fn create(
    backups: &Backups,
    request: BackupRequest<'_>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let taken = loop {
        match take_backup(backups, request, progress).await {
            Err(BackupError::Location(FolderError::BaseDeleted { base })) => {
                info!(%base, "the backup that this one built on was deleted: starting again");
            }
            taken => break taken?,
        }
    };
    delete_leftover_packs(backups).await;
    Ok(taken)
}

/// A restore may run on another node, or wait to be resumed.
fn refuse_if_restoring(view: &View, backup: &str) -> Result<(), BackupError> {
    let source = RestoreSource::Backup(backup.to_owned());
    let needs_it = |table: &&TableSchema| table.unfinished_restore().is_some_and(|it| it.origin.source == source);
    match view.tables.iter().find(needs_it) {
        Some(table) => Err(BackupError::BackupRestoring { backup: backup.to_owned(), table: table.name.clone() }),
        None => Ok(()),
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

/// Deletes the packs that a killed node has left. They only cost disk space, so errors are just
/// logged.
async fn delete_leftover_packs(backups: &Backups) {
    let Ok(place) = backups.location() else { return };
    let cluster = backups.settings.cluster.clone();
    match backups.blocking(move || delete_own_left_over(&place.open_briefly()?, &cluster)).await {
        Ok(Ok(0)) => {}
        Ok(Ok(packs)) => info!(packs, "deleted the leftover packs of an unfinished backup"),
        Ok(Err(error)) => warn!(%error, "leftover packs of unfinished backups could not be deleted"),
        Err(error) => warn!(%error, "leftover packs of unfinished backups could not be deleted"),
    }
}

/// A backup with its tables; `None` only if it is certain that there is none of that name.
pub(super) async fn show(backups: &Backups, name: &str) -> Result<Option<ShownBackup>, AdminError> {
    let (Ok(name), Ok(location)) = (name.parse::<BackupName>(), backups.location()) else { return Ok(None) };
    let read = move || {
        let folder = location.open_briefly()?;
        folder.manifest(&name).map(|manifest| with_table_sizes(&folder, manifest))
    };
    let manifest = match backups.blocking(read).await.map_err(unreadable)? {
        Err(FolderError::NoSuchBackup { .. }) => return Ok(None),
        manifest => manifest.map_err(unreadable)?,
    };
    let tables = manifest.tables.iter().map(TableBackup::definition);
    Ok(Some(ShownBackup::new(summary(&manifest), tables, manifest.cluster != backups.settings.cluster)))
}

/// Works out the sizes that an earlier version has not recorded. A damaged table keeps none.
fn with_table_sizes(folder: &Folder, mut manifest: Manifest) -> Manifest {
    if manifest.tables.len() > 1 {
        for table in manifest.tables.iter_mut().filter(|table| table.bytes.is_none()) {
            table.bytes = layers_of(folder, table).ok().map(|parts| table.size_with(&parts));
        }
    }
    manifest
}

/// Lists all backups, oldest first, each with what keeps this node from restoring it.
pub(super) async fn list(backups: &Backups) -> Result<Vec<BackupSummary>, AdminError> {
    let mut listed = read_briefly(backups, summaries).await?;
    listed.sort_by(|one, other| (one.taken_at_ms, &one.name).cmp(&(other.taken_at_ms, &other.name)));
    Ok(listed)
}

fn summaries(folder: &Folder) -> Result<Vec<BackupSummary>, FolderError> {
    let catalog = Catalog::read(folder)?;
    let mut obstacles = obstacles(folder, &catalog)?;
    let mut listed = Vec::new();
    for manifest in &catalog.manifests {
        let problems = obstacles.remove(&manifest.name).unwrap_or_default();
        listed.push(BackupSummary { problems, ..summary(manifest) });
    }
    // The other backups have no manifest that can be read.
    for (name, problems) in obstacles {
        listed.push(BackupSummary { name: name.into(), problems, ..BackupSummary::default() });
    }
    Ok(listed)
}

/// The names of the backups that other clusters have taken, each with its cluster.
pub(super) async fn list_foreign(backups: &Backups) -> Result<BTreeMap<String, String>, AdminError> {
    let manifests = read_briefly(backups, Catalog::read).await?.manifests.into_iter();
    let foreign = manifests.filter(|manifest| manifest.cluster != backups.settings.cluster);
    Ok(foreign.map(|manifest| (manifest.name.into(), manifest.cluster)).collect())
}

/// A node without a location has nothing to read.
async fn read_briefly<T: Default + Send + 'static>(
    backups: &Backups,
    read: fn(&Folder) -> Result<T, FolderError>,
) -> Result<T, AdminError> {
    let Ok(location) = backups.location() else { return Ok(T::default()) };
    backups.blocking(move || read(&location.open_briefly()?)).await.map_err(unreadable)?.map_err(unreadable)
}

pub(super) fn unreadable(error: impl ToString) -> AdminError {
    AdminError::BackupsUnreadable { reason: error.to_string() }
}

/// The task as a log line names it.
fn describe(task: &BackupTask) -> String {
    match task {
        BackupTask::Create { name, .. } | BackupTask::CreateFull { name, .. } => format!("create backup {name}"),
        BackupTask::Verify { name, .. } => format!("verify backup {name}"),
        BackupTask::Restore { name, .. } => format!("restore backup {name}"),
        BackupTask::Delete { name, .. } => format!("delete backup {name}"),
        BackupTask::Archive { table, .. } => format!("configure the archive of {table}"),
        BackupTask::VerifyArchive { table, .. } => format!("verify the archive of {table}"),
        BackupTask::RestoreTime { table, target, .. } => format!("restore the archive of {table} to {target}"),
        BackupTask::Transfer { id, .. } => format!("export or import {id:016x}"),
        BackupTask::Resume { restore, .. } => format!("resume restore {restore:016x}"),
    }
}
