//! `archive …` and `restore`: point-in-time recovery of a table.

use slipring_item::{Archiving, TableId, TableSchema};
use slipring_messages::archive::{ArchiveSummary, ListArchives, ListForeignArchives, ListUnreadableArchives};
use slipring_messages::backup::{BackupTask, FailureKind};

use super::backups::{watch_task, with_restore_notes};
use crate::answer::{Answer, Format};
use crate::cli::archive_command::{ArchiveCommand, RestoreArguments};
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::archive::{ArchiveView, ArchivesView, RestoredView};
use crate::view::units;

/// Runs an `archive` command, and shows the affected archives.
pub(crate) async fn run(session: &Session, command: &ArchiveCommand, format: Format) -> Result<Answer, Failure> {
    let task = match command.clone() {
        ArchiveCommand::List => None,
        ArchiveCommand::On { table, days: days @ Some(_) } => Some(BackupTask::Archive { table, days }),
        ArchiveCommand::On { table, days: None } => {
            let days = present_days(session, &table).await?.unwrap_or(Archiving::DEFAULT_DAYS);
            Some(BackupTask::Archive { table, days: Some(days) })
        }
        ArchiveCommand::Off { table } => Some(BackupTask::Archive { table, days: None }),
        ArchiveCommand::Verify { table } => Some(BackupTask::VerifyArchive { table }),
    };
    let (table, damage, used_keys) = match task {
        Some(task) => watch_task(session, task, format).await.map(|it| (Some(it.name), it.problems, it.used_keys))?,
        None => (None, Vec::new(), Vec::new()),
    };
    let listed = session.link.ask(&ListArchives { table, up_to_ms: None }).await?;
    let listed = listed.map_err(|reason| Failure::Backup { reason })?;
    let mut foreign = session.link.ask(&ListForeignArchives).await?;
    let view = |archive: ArchiveSummary| ArchiveView {
        other_cluster: archive.table.archive_id().and_then(|id| foreign.remove(&id)),
        ..archive.into()
    };
    let mut views: Vec<ArchiveView> = listed.into_iter().map(view).collect();
    let unreadable = unreadable(session).await?;
    let is_flawed = views.iter().any(|view| view.spans.is_empty() || !view.problems.is_empty());
    let exit = match command {
        _ if !damage.is_empty() => Exit::VerificationFailed,
        ArchiveCommand::Verify { .. } if is_flawed => Exit::Partial,
        ArchiveCommand::Verify { .. } | ArchiveCommand::List if !unreadable.is_empty() => Exit::Partial,
        _ => Exit::Ok,
    };
    if let Some(view) = views.last_mut() {
        view.needed_keys = used_keys;
        if !damage.is_empty() {
            view.problems = damage;
        }
    }
    let answer = Answer::of(&ArchivesView(views), format).exit(exit);
    Ok(unreadable.into_iter().fold(answer, Answer::note))
}

/// Returns the table's retention, which a repeated `archive on` must not shorten unasked.
async fn present_days(session: &Session, name: &str) -> Result<Option<u16>, Failure> {
    let table = session.tables().await?.into_iter().find(|table| table.name.as_str() == name);
    Ok(table.and_then(|table| table.settings.later.archive).map(|archive| archive.days))
}

/// Describes the archives that were left out.
async fn unreadable(session: &Session) -> Result<Vec<String>, Failure> {
    let reasons = session.link.ask(&ListUnreadableArchives).await?;
    Ok(reasons.iter().map(|reason| format!("an archive was left out, because it cannot be read: {reason}")).collect())
}

pub(crate) async fn restore(
    session: &Session,
    arguments: &RestoreArguments,
    format: Format,
) -> Result<Answer, Failure> {
    let RestoreArguments { table, at, target } = arguments.clone();
    let task = BackupTask::RestoreTime {
        table: table.clone(),
        at_ms: at,
        target: target.clone(),
        settings: None,
        left_out: Vec::new(),
    };
    let done = match (watch_task(session, task, format).await, at) {
        (Err(Failure::BackupTask { kind: kind @ FailureKind::TimeNotArchived, mut reason }), Some(at_ms)) => {
            if let Some(end_ms) = OwnArchives::of(session, &table).await.dropped_by(at_ms) {
                reason += &format!("; `{table}` was dropped, and the latest possible time is {}", units::utc(end_ms));
            }
            reason.extend(unreadable(session).await.unwrap_or_default().iter().map(|note| format!("; {note}")));
            return Err(Failure::BackupTask { kind, reason });
        }
        (outcome, _) => outcome?,
    };
    let exit = if at.is_none() && !done.problems.is_empty() { Exit::Partial } else { Exit::Ok };
    let mut notes = Vec::new();
    if at.is_none() {
        let is_behind = |problem| format!("newer changes are missing, because they could not be archived: {problem}");
        notes.extend(done.problems.iter().map(is_behind));
        notes.extend(OwnArchives::of(session, &table).await.note_on_latest(&table, done.taken_at_ms));
    }
    // The restore has succeeded even if the node does not answer this.
    notes.extend(unreadable(session).await.unwrap_or_default());
    let (at, items) = (units::utc(done.taken_at_ms), done.tables.iter().map(|(_, items)| items).sum());
    let answer = Answer::of(&RestoredView { table: target.clone(), source: done.name, at, items }, format).exit(exit);
    Ok(with_restore_notes(session, &[&target], notes.into_iter().fold(answer, Answer::note)).await)
}

/// This cluster's archives of one name, and its present tables.
#[derive(Default)]
struct OwnArchives {
    archives: Vec<ArchiveSummary>,
    tables: Vec<TableSchema>,
}

impl OwnArchives {
    /// They only serve an explanation, so a request that fails gives none.
    async fn of(session: &Session, table: &str) -> Self {
        Self::fetch(session, table).await.unwrap_or_default()
    }

    async fn fetch(session: &Session, table: &str) -> Option<Self> {
        let asked = ListArchives { table: Some(table.to_owned()), up_to_ms: None };
        let mut archives = session.link.ask(&asked).await.ok()?.ok()?;
        // This cluster cannot know what became of the tables of another one.
        let foreign = session.link.ask(&ListForeignArchives).await.ok()?;
        archives.retain(|archive| archive.table.archive_id().is_none_or(|id| !foreign.contains_key(&id)));
        Some(Self { archives, tables: session.tables().await.ok()? })
    }

    fn is_dropped(&self, id: TableId) -> bool {
        self.tables.iter().all(|table| table.id != id)
    }

    /// Returns the end and the table of each archive that had begun by `at_ms`.
    fn ends(&self, at_ms: u64) -> impl Iterator<Item = (u64, TableId)> {
        let has_begun = move |archive: &&ArchiveSummary| archive.spans.first().is_some_and(|[from, _]| *from <= at_ms);
        self.archives.iter().filter(has_begun).filter_map(|archive| Some((archive.spans.last()?[1], archive.table.id)))
    }

    /// Returns the end of the archive that ended last by `at_ms`, unless its table still exists.
    fn dropped_by(&self, at_ms: u64) -> Option<u64> {
        let (end_ms, id) = self.ends(at_ms).max_by_key(|(end_ms, _)| *end_ms)?;
        (end_ms <= at_ms && self.is_dropped(id)).then_some(end_ms)
    }

    /// Says so if a restore of the latest time has taken a dropped table.
    fn note_on_latest(&self, table: &str, restored_ms: u64) -> Option<String> {
        let end = units::utc(self.dropped_by(restored_ms)?);
        Some(format!("these are the items of the `{table}` that was dropped, whose archive ends at {end}"))
    }
}

#[cfg(test)]
mod tests {
    use slipring_item::{TableId, TableSchema};
    use slipring_messages::archive::ArchiveSummary;

    use super::OwnArchives;

    /// A table that was dropped at 20, and its successor.
    fn archives() -> OwnArchives {
        let table = |id| TableSchema { id: TableId(id), ..TableSchema::kv() };
        let archive = |id, span| ArchiveSummary {
            table: table(id),
            is_on: id == 2,
            spans: vec![span],
            problem: None,
            vector_indexes: Vec::new(),
            awaits_start: false,
        };
        OwnArchives { archives: vec![archive(1, [10, 20]), archive(2, [30, 40])], tables: vec![table(2)] }
    }

    #[test]
    fn a_drop_explains_only_the_times_from_its_archives_end_to_the_next_archive() {
        let found = [5, 15, 20, 25, 35, 45].map(|at_ms| archives().dropped_by(at_ms));
        assert_eq!(found, [None, None, Some(20), Some(20), None, None]);
    }

    #[test]
    fn only_the_restore_of_a_dropped_table_gets_a_note() {
        assert_eq!(archives().note_on_latest("kv", 39), None);
        let note = archives().note_on_latest("kv", 20).unwrap();
        assert!(note.starts_with("these are the items of the `kv` that was dropped"), "{note}");
    }
}
