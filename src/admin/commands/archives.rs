//! `archive …` and `restore`: point-in-time recovery of a table.

use super::backups::{unless_unknown, watch_task, with_expiry_notes};
use crate::admin::answer::{Answer, Format};
use crate::admin::cli::archive_command::{ArchiveCommand, RestoreArguments};
use crate::admin::connection::session::Session;
use crate::admin::exit::Exit;
use crate::admin::failure::Failure;
use crate::admin::view::archive::{ArchiveView, ArchivesView, RestoredView};
use crate::admin::view::units;
use crate::messages::archive::{ArchiveSummary, ListArchives, ListForeignArchives};
use crate::messages::backup::BackupTask;

/// Runs an `archive` command, and shows the affected archives.
pub(crate) async fn run(session: &Session, command: &ArchiveCommand, format: Format) -> Result<Answer, Failure> {
    let task = match command.clone() {
        ArchiveCommand::List => None,
        ArchiveCommand::On { table, days } => Some(BackupTask::Archive { table, days: Some(days) }),
        ArchiveCommand::Off { table } => Some(BackupTask::Archive { table, days: None }),
        ArchiveCommand::Verify { table } => Some(BackupTask::VerifyArchive { table }),
    };
    let (table, damage) = match task {
        Some(task) => watch_task(session, task, format).await.map(|done| (Some(done.name), done.problems))?,
        None => (None, Vec::new()),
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
    if let Some(view) = views.last_mut().filter(|_| !damage.is_empty()) {
        view.problems = damage;
    }
    Ok(Answer::of(&ArchivesView(views), format).exit(exit))
}

pub(crate) async fn restore(
    session: &Session,
    arguments: &RestoreArguments,
    format: Format,
) -> Result<Answer, Failure> {
    let RestoreArguments { table, at, target } = arguments.clone();
    let task = BackupTask::RestoreTime { table, at_ms: at, target: target.clone(), settings: None };
    let done = watch_task(session, task, format).await?;
    let (at, items) = (units::utc(done.taken_at_ms), done.tables.iter().map(|(_, items)| items).sum());
    let answer = Answer::of(&RestoredView { table: target.clone(), source: done.name, at, items }, format);
    let is_behind = |problem| format!("newer changes are missing, because they could not be archived: {problem}");
    let answer = done.problems.iter().filter(|_| arguments.at.is_none()).map(is_behind).fold(answer, Answer::note);
    Ok(with_expiry_notes(session, &[&target], answer).await)
}
