//! An operator's tasks for an archive: turning it on and off, verifying it, and point-in-time
//! recovery.

use std::sync::Arc;

use slipring_backup::Layout;
use slipring_backup::archive::{Inspection, Replay, is_damage};
use slipring_item::{Archiving, RestoreOrigin, RestoreSource, TableName, TableSettings};
use slipring_messages::archive::ListArchives;
use slipring_messages::backup::BackupSummary;
use slipring_messages::cluster::View;
use tracing::warn;

use super::archives::{
    Found, OpenArchive, begin_archive, configure, find, is_on, maintain_archive, open, open_place, record_end,
};
use super::context::Backups;
use super::error::{ArchiveError, BackupError, RestoreError};
use super::first_copy::await_protection;
use super::gauge::Size;
use super::latest_time::{check_unambiguous, shortfall};
use super::lost_archives::{is_lost, replace};
use super::restore_plan::Target;
use super::restore_tables::{EarlierLayouts, plan_restore, restore_tables};
use super::table_filler::Source;
use super::tasks::Progress;

/// Archives a table with a retention of `days`, or stops for `None`. A new archive is awaited until
/// it protects the table.
pub(super) async fn set_archive(
    backups: &Backups,
    name: &str,
    days: Option<u16>,
) -> Result<BackupSummary, BackupError> {
    let view = backups.view();
    let table = view.listed_tables().find(|table| table.name.as_str() == name);
    let table = table.ok_or_else(|| BackupError::NoSuchTable { table: name.to_owned() })?;
    if table.settings.later.is_restoring {
        return Err(BackupError::TableRestoring { table: name.to_owned() });
    }
    let here = match (table.archive_id(), days.map(|days| days.max(1))) {
        (None, Some(days)) => Some(begin_archive(backups, table, days).await?),
        (Some(id), Some(days)) if is_lost(backups, id).await => Some(replace(backups, table, days).await?),
        (Some(id), Some(days)) => {
            configure(backups, table, Some(Archiving { id, days })).await?;
            // The archive must record the retention before a drop, which ends the table's record.
            let _ = archives_of(backups, name, Some(backups.now_ms())).await;
            // An earlier request may have failed, or the archive has just replaced a lost one.
            let known = backups.archive(id);
            let is_empty = known.head.borrow().as_ref().is_some_and(|head| head.heading.timeline.spans().is_empty());
            is_empty.then_some(id)
        }
        (Some(id), None) => {
            // Archive the last changes if possible. Turning off must work without the location.
            let found = archives_of(backups, name, Some(backups.now_ms())).await;
            let is_here = found.is_ok_and(|found| found.archives.iter().any(|archive| archive.id == id));
            configure(backups, table, None).await?;
            if is_here && let Err(error) = record_end(backups, id).await {
                warn!(table = name, %error, "an archive is off, but its files could not record that");
            }
            None
        }
        (None, None) => {
            configure(backups, table, None).await?;
            None
        }
    };
    if let Some(id) = here {
        await_protection(backups, id)
            .await
            .map_err(|cause| ArchiveError::Unprotected { table: name.to_owned(), cause: Box::new(cause) })?;
    }
    Ok(BackupSummary { name: name.to_owned(), taken_at_ms: backups.now_ms(), ..BackupSummary::default() })
}

/// Reads all segments of the archives of this name.
pub(super) async fn verify_archive(backups: &Backups, name: &str) -> Result<BackupSummary, BackupError> {
    let mut summary = BackupSummary { name: name.to_owned(), ..BackupSummary::default() };
    for archive in archives_of(backups, name, None).await?.archives {
        summary.taken_at_ms = archive.head.heading.timeline.written_ms;
        let chain = Arc::clone(&archive.chain);
        let Inspection { bytes, problems, .. } = inspect(backups, archive).await?;
        summary.bytes += bytes;
        summary.problems.extend(problems);
        summary.used_keys.extend(chain.used_keys());
    }
    summary.used_keys.sort_unstable();
    summary.used_keys.dedup();
    Ok(summary)
}

/// Reads all segments. If one is damaged and the archive is on, this starts a new base.
async fn inspect(backups: &Backups, OpenArchive { id, chain, head }: OpenArchive) -> Result<Inspection, BackupError> {
    let found = backups.blocking(move || chain.inspect(&head)).await??;
    if found.last_damaged.is_some() && is_on(backups, id) {
        backups.archive(id).damaged_segment.set(found.last_damaged);
        // If this round fails, a later one records the damage.
        if let Ok((place, _)) = open_place(backups).await {
            let _ = maintain_archive(backups, &place, id, true).await;
        }
    }
    Ok(found)
}

async fn archives_of(backups: &Backups, name: &str, up_to_ms: Option<u64>) -> Result<Found, BackupError> {
    let found = find(backups, &ListArchives { table: Some(name.to_owned()), up_to_ms }).await?;
    if found.archives.is_empty() {
        return Err(ArchiveError::NotFound { table: name.to_owned() }.into());
    }
    Ok(found)
}

/// Finds the archive of a table that covers `at_ms`, or its latest restorable time for `None`.
pub(super) async fn holding(
    backups: &Backups,
    name: &str,
    at_ms: Option<u64>,
) -> Result<(OpenArchive, u64), BackupError> {
    let mut held = Vec::new();
    let Found { archives, mut unreadable } = archives_of(backups, name, at_ms.or(Some(backups.now_ms()))).await?;
    // Only an active archive is known to be the newest.
    let is_active = archives.last().is_some_and(|archive| is_on(backups, archive.id));
    if let Some(cause) = unreadable.pop_if(|_| at_ms.is_none() && !is_active) {
        return Err(ArchiveError::NewestUnknown { table: name.to_owned(), cause: Box::new(cause) }.into());
    }
    if at_ms.is_none() {
        check_unambiguous(backups, name, &archives)?;
    }
    for archive in archives.into_iter().rev() {
        if let Some(damage) = archive.head.damage.as_ref().filter(|_| at_ms.is_none()) {
            return Err(ArchiveError::DamagedEnd { damage: damage.clone() }.into());
        }
        if let Some(until_ms) = archive.head.heading.timeline.latest_ms()
            && at_ms.is_some_and(|at_ms| until_ms < at_ms && at_ms <= backups.now_ms())
            && let Some(problem) = obstacle(backups, archive.id)
        {
            return Err(ArchiveError::Behind { table: name.to_owned(), until_ms, problem }.into());
        }
        for [from, until] in archive.head.heading.spans().into_iter().rev() {
            if at_ms.is_none_or(|at_ms| (from..=until).contains(&at_ms)) {
                return Ok((archive, at_ms.unwrap_or(until)));
            }
            held.insert(0, [from, until]);
        }
        // The latest time must not come from an archive older than the current one.
        if at_ms.is_none() && is_on(backups, archive.id) {
            break;
        }
    }
    let table = name.to_owned();
    Err(match at_ms.filter(|_| !held.is_empty()) {
        Some(at_ms) => ArchiveError::TimeNotHeld { table, at_ms, spans: held }.into(),
        None => ArchiveError::Empty { table }.into(),
    })
}

/// Why the last round of an archive that is on has failed.
fn obstacle(backups: &Backups, id: u64) -> Option<String> {
    is_on(backups, id).then(|| backups.archive(id).failure.borrow().clone())?
}

/// Opens the archive `id` if it covers the time. No other archive of `table` is tried.
pub(super) async fn holding_by_id(
    backups: &Backups,
    table: &TableName,
    id: u64,
    at_ms: u64,
) -> Result<OpenArchive, BackupError> {
    let (table, (place, ids)) = (table.to_string(), open_place(backups).await?);
    let found = if ids.contains(&id) { open(backups, &place, id).await? } else { None };
    let Some(archive) = found else { return Err(ArchiveError::NotFound { table }.into()) };
    let spans = archive.head.heading.timeline.spans();
    if spans.iter().any(|[from, until]| (*from..=*until).contains(&at_ms)) {
        return Ok(archive);
    }
    Err(ArchiveError::TimeNotHeld { table, at_ms, spans }.into())
}

/// Reads the segments that `at_ms` needs, and returns the table's entries at that time.
pub(super) async fn replay(
    backups: &Backups,
    archive: OpenArchive,
    at_ms: u64,
    earlier: Option<Layout>,
) -> Result<Replay, BackupError> {
    let (scratch, chain, head) =
        (backups.cluster.config().node.data_dir.clone(), Arc::clone(&archive.chain), archive.head.clone());
    let until_ms = head.heading.replayed_until(at_ms);
    match backups.blocking(move || Replay::like(earlier, &chain, &head, until_ms, &scratch)).await? {
        Ok(replay) => Ok(replay),
        Err(cause) if is_damage(&cause) => {
            let sound = inspect(backups, archive).await.unwrap_or_default().sound_until_ms;
            Err(ArchiveError::DamagedSegment { cause, sound_until_ms: sound.into_iter().rfind(|until| *until < at_ms) }
                .into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns the source of the only table of a point-in-time restore.
pub(super) async fn replayed_source(
    backups: &Backups,
    archive: OpenArchive,
    at_ms: u64,
    layouts: EarlierLayouts,
) -> Result<Vec<Source>, BackupError> {
    let replay = replay(backups, archive, at_ms, layouts[0]).await?;
    Ok(vec![Source { layout: replay.layout(), entries: Box::new(replay), size: Size::Unknown }])
}

/// A request to restore an archived table at a point in time, as a new table.
pub(super) struct TimeRestoreRequest<'a> {
    pub(super) table: &'a str,
    pub(super) target: &'a str,
    /// `None` asks for the latest time that the archive holds.
    pub(super) at_ms: Option<u64>,
    /// Replaces the settings that the archive has.
    pub(super) settings: Option<&'a TableSettings>,
    /// The vector indexes that the new table does not get.
    pub(super) left_out: &'a [String],
    /// The cluster as it was when the request arrived.
    pub(super) asked_in: &'a View,
}

pub(super) async fn restore_time(
    backups: &Backups,
    TimeRestoreRequest { table: name, target, at_ms, settings, left_out, asked_in }: TimeRestoreRequest<'_>,
    progress: &Progress,
) -> Result<BackupSummary, BackupError> {
    let new = TableName::new(target)?;
    let begun =
        begun_from(asked_in, target, name).filter(|(_, origin)| at_ms.is_none_or(|at_ms| at_ms == origin.at_ms));
    let asked_ms = backups.now_ms();
    let wants_latest = at_ms.is_none() && begun.is_none();
    let (archive, at_ms) = match begun {
        // "The latest time" of a repeated request is the one that the first request has chosen.
        Some((id, origin)) => (holding_by_id(backups, &origin.table, id, origin.at_ms).await?, origin.at_ms),
        None => holding(backups, name, at_ms).await?,
    };
    let problems = Vec::from_iter(shortfall(backups, &archive, at_ms, asked_ms).filter(|_| wants_latest));
    let original = archive.head.heading.definition();
    let source = RestoreSource::Archive(archive.id);
    let origin = RestoreOrigin { source, table: original.schema.name.clone(), at_ms };
    let mut table = original.copied_as(new);
    table.apply_overrides(settings, left_out);
    let plan = plan_restore(backups, vec![Target { table, origin }], asked_in, progress).await?;
    let checked = async |layouts| {
        let source = replayed_source(backups, archive, at_ms, layouts).await;
        source.map_err(|cause| RestoreError::UnreadableArchive(Box::new(cause)).into())
    };
    let tables = restore_tables(backups, &plan, checked, progress).await?;
    Ok(BackupSummary { name: name.to_owned(), taken_at_ms: at_ms, tables, problems, ..BackupSummary::default() })
}

/// The archive and the origin of the unfinished restore of `target`, if it restores `table`.
fn begun_from<'a>(view: &'a View, target: &str, table: &str) -> Option<(u64, &'a RestoreOrigin)> {
    let origin = &view.table(target)?.unfinished_restore()?.origin;
    match origin.source {
        RestoreSource::Archive(id) if origin.table.as_str() == table => Some((id, origin)),
        _ => None,
    }
}
