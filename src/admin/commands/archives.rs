//! `archive …` and `restore`: point-in-time recovery of a table.

use slipring_item::TableSchema;
use slipring_messages::archive::{ArchiveSummary, ListArchives, ListForeignArchives};
use slipring_messages::backup::{BackupTask, FailureKind};

use super::backups::{unless_unknown, watch_task, with_expiry_notes};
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
        ArchiveCommand::On { table, days } => Some(BackupTask::Archive { table, days: Some(days) }),
        ArchiveCommand::Off { table } => Some(BackupTask::Archive { table, days: None }),
        ArchiveCommand::Verify { table } => Some(BackupTask::VerifyArchive { table }),
    };
    let (table, damage, used_keys) = match task {
        Some(task) => watch_task(session, task, format).await.map(|it| (Some(it.name), it.problems, it.used_keys))?,
        None => (None, Vec::new(), Vec::new()),
    };
    let listed = session.link.ask(&ListArchives { table, up_to_ms: None }).await?;
    let listed = listed.map_err(|reason| Failure::Backup { reason })?;
    let mut foreign = unless_unknown(session.link.ask(&ListForeignArchives).await)?;
    let view = |archive: ArchiveSummary| ArchiveView {
        other_cluster: archive.table.archive_id().and_then(|id| foreign.remove(&id)),
        ..archive.into()
    };
    let mut views: Vec<ArchiveView> = listed.into_iter().map(view).collect();
    let exit = if damage.is_empty() { Exit::Ok } else { Exit::VerificationFailed };
    if let Some(view) = views.last_mut() {
        view.needed_keys = used_keys;
        if !damage.is_empty() {
            view.problems = damage;
        }
    }
    Ok(Answer::of(&ArchivesView(views), format).exit(exit))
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
            if let Some(end_ms) = end_of_dropped(session, &table, at_ms).await {
                reason += &format!("; `{table}` was dropped, and the latest possible time is {}", units::utc(end_ms));
            }
            return Err(Failure::BackupTask { kind, reason });
        }
        (outcome, _) => outcome?,
    };
    let is_dropped = at.is_none() && end_of_dropped(session, &table, done.taken_at_ms).await.is_some();
    let (at, items) = (units::utc(done.taken_at_ms), done.tables.iter().map(|(_, items)| items).sum());
    let answer = Answer::of(&RestoredView { table: target.clone(), source: done.name, at, items }, format);
    let is_behind = |problem| format!("newer changes are missing, because they could not be archived: {problem}");
    let mut answer = done.problems.iter().filter(|_| arguments.at.is_none()).map(is_behind).fold(answer, Answer::note);
    if is_dropped {
        let end = units::utc(done.taken_at_ms);
        answer =
            answer.note(format!("these are the items of the `{table}` that was dropped, whose archive ends at {end}"));
    }
    Ok(with_expiry_notes(session, &[&target], answer).await)
}

/// Returns the end of a dropped table's archive, if that is the last one by `at_ms`. It only serves
/// an explanation, so a request that fails gives `None`.
async fn end_of_dropped(session: &Session, table: &str, at_ms: u64) -> Option<u64> {
    let mut archives =
        session.link.ask(&ListArchives { table: Some(table.to_owned()), up_to_ms: None }).await.ok()?.ok()?;
    // This cluster cannot know what became of the tables of another one.
    let foreign = unless_unknown(session.link.ask(&ListForeignArchives).await).ok()?;
    archives.retain(|archive| archive.table.archive_id().is_none_or(|id| !foreign.contains_key(&id)));
    dropped_by(&archives, &session.tables().await.ok()?, at_ms)
}

/// Returns the end of the archive that ended last by `at_ms`, unless its table still exists.
fn dropped_by(archives: &[ArchiveSummary], tables: &[TableSchema], at_ms: u64) -> Option<u64> {
    let begun = archives.iter().filter(|archive| archive.spans.first().is_some_and(|[from, _]| *from <= at_ms));
    let ends = begun.filter_map(|archive| Some((archive.spans.last()?[1], archive.table.id)));
    let (end_ms, id) = ends.max_by_key(|(end_ms, _)| *end_ms)?;
    (end_ms <= at_ms && tables.iter().all(|table| table.id != id)).then_some(end_ms)
}

#[cfg(test)]
mod tests {
    use slipring_item::{TableId, TableSchema};
    use slipring_messages::archive::ArchiveSummary;

    use super::dropped_by;

    #[test]
    fn a_drop_explains_only_the_times_from_its_archives_end_to_the_next_archive() {
        let table = |id| TableSchema { id: TableId(id), ..TableSchema::kv() };
        let archive = |id, span| ArchiveSummary {
            table: table(id),
            is_on: id == 2,
            spans: vec![span],
            problem: None,
            vector_indexes: Vec::new(),
        };
        let archives = [archive(1, [10, 20]), archive(2, [30, 40])];
        let found = [5, 15, 20, 25, 35, 45].map(|at_ms| dropped_by(&archives, &[table(2)], at_ms));
        assert_eq!(found, [None, None, Some(20), Some(20), None, None]);
    }
}
