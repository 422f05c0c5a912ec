//! Restores tables from a backup.

use std::sync::Arc;

use slipring_backup::{BackupName, Folder, FolderError, Manifest, TableBackup, TableReader, check_tables};
use slipring_item::{RestoreOrigin, RestoreSource, TableName, TableSettings};
use slipring_messages::backup::BackupSummary;
use slipring_messages::cluster::View;

use super::context::Backups;
use super::error::{BackupError, RestoreError};
use super::gauge::Size;
use super::restore_plan::{PlannedTable, Target};
use super::restore_tables::{EarlierLayouts, plan_restore, restore_tables};
use super::table_filler::Source;
use super::tasks::{Progress, summary};

/// A request to restore tables from a backup.
pub(super) struct RestoreRequest<'a> {
    pub(super) backup: &'a str,
    /// Each table with its new name. An empty list asks for all tables under their own names.
    pub(super) tables: &'a [[String; 2]],
    /// Replaces the settings of the table, if only one is restored.
    pub(super) settings: Option<&'a TableSettings>,
    /// The vector indexes that it does not get.
    pub(super) left_out: &'a [String],
    /// The cluster as it was when the request arrived.
    pub(super) asked_in: &'a View,
}

/// Restores tables from a backup. No table that is served is changed, except an empty `kv`.
pub(super) async fn restore_backup(
    backups: &Backups,
    request: RestoreRequest<'_>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let backup = OpenBackup::open(backups, request.backup).await?;
    let mut targets = backup.targets(request.tables)?;
    if let [target] = &mut targets[..] {
        target.table.apply_overrides(request.settings, request.left_out);
    }
    let plan = plan_restore(backups, targets, request.asked_in, progress).await?;
    let tables = backup.restore(backups, &plan, progress).await?;
    Ok(BackupSummary { tables, ..summary(&backup.manifest) })
}

/// A backup whose manifest has been read.
pub(super) struct OpenBackup {
    folder: Arc<Folder>,
    manifest: Arc<Manifest>,
}

impl OpenBackup {
    pub(super) async fn open(backups: &Backups, name: &str) -> Result<Self, BackupError> {
        let (name, location): (BackupName, _) = (name.parse()?, backups.location()?);
        let opened = backups.blocking(move || {
            let folder = location.open()?;
            let manifest = Arc::new(folder.manifest(&name)?);
            Ok::<_, FolderError>(Self { folder: Arc::new(folder), manifest })
        });
        Ok(opened.await??)
    }

    /// Restores the tables of the plan, and returns their key counts.
    pub(super) async fn restore(
        &self,
        backups: &Backups,
        plan: &[PlannedTable],
        progress: &Progress,
    ) -> Result<Vec<(String, u64)>, BackupError> {
        restore_tables(backups, plan, async |layouts| self.checked(backups, plan, layouts).await, progress).await
    }

    /// Returns a source for each table of the plan, and checks those that no earlier run has begun
    /// to read. Other tables may be damaged.
    async fn checked(
        &self,
        backups: &Backups,
        plan: &[PlannedTable],
        layouts: EarlierLayouts,
    ) -> Result<Vec<Source>, BackupError> {
        let mut sources = Vec::with_capacity(plan.len());
        let mut unchecked = Vec::new();
        for (planned, earlier) in plan.iter().zip(layouts) {
            let RestoreOrigin { table, at_ms, .. } = &planned.restore.origin;
            if *at_ms != self.manifest.taken_at_ms {
                return Err(RestoreError::BackupReplaced { name: self.manifest.name.clone() }.into());
            }
            let place = self.place_of(table.as_str())?;
            let reader = TableReader::new(Arc::clone(&self.folder), Arc::clone(&self.manifest), place);
            let layout = reader.layout();
            if earlier != Some(layout) {
                unchecked.push(place);
            }
            let size = Size::Keys(self.manifest.tables[place].keys);
            sources.push(Source { entries: Box::new(reader), layout, size });
        }
        let folder = Arc::clone(&self.folder);
        let manifest = Arc::clone(&self.manifest);
        let problems = backups.blocking(move || check_tables(&folder, &manifest, &unchecked)).await??.problems;
        if !problems.is_empty() {
            return Err(RestoreError::DamagedBackup { problems }.into());
        }
        Ok(sources)
    }

    fn targets(&self, only: &[[String; 2]]) -> Result<Vec<Target>, BackupError> {
        let target = |original: &TableBackup, name: TableName| {
            let source = RestoreSource::Backup(self.manifest.name.to_string());
            let origin =
                RestoreOrigin { source, table: original.schema.name.clone(), at_ms: self.manifest.taken_at_ms };
            Target { table: original.definition().copied_as(name), origin }
        };
        let tables = &self.manifest.tables;
        if only.is_empty() {
            return Ok(tables.iter().map(|table| target(table, table.schema.name.clone())).collect());
        }
        only.iter().map(|[from, to]| Ok(target(&tables[self.place_of(from)?], TableName::new(to)?))).collect()
    }

    fn place_of(&self, table: &str) -> Result<usize, RestoreError> {
        let place = self.manifest.tables.iter().position(|known| known.schema.name.as_str() == table);
        place.ok_or_else(|| RestoreError::NotInBackup { table: table.to_owned() })
    }
}
