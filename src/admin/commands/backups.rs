//! `backup …`: create, list, verify, restore and delete backups. The connected node does the work,
//! and this program polls its progress.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use slipring_messages::backup::{
    BackupProgress, BackupSummary, BackupTask, DescribeBackupTask, FailureKind, ListBackups, ListForeignBackups,
    ListUsedKeys, StartBackupTask,
};

use crate::answer::{Answer, Format};
use crate::cli::command::{BackupCommand, TableAs};
use crate::cli::usage::UsageError;
use crate::connection::report::Report;
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::backup::{BackupView, BackupsView};
use crate::view::units;

/// How often the task's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) async fn run(session: &Session, command: &BackupCommand, format: Format) -> Result<Answer, Failure> {
    let task = match command {
        BackupCommand::List => return Ok(Answer::of(&BackupsView(list(session).await?), format)),
        BackupCommand::Show { name } => {
            let found = list(session).await?.into_iter().find(|backup| backup.name == *name);
            let reason = || format!("there is no backup {name} on this node: `backup list` shows which are there");
            let missing = || Failure::BackupTask { kind: FailureKind::BackupNotFound, reason: reason() };
            let view = found.ok_or_else(missing)?;
            return Ok(Answer::of(&view, format).exit(exit_of(command, &view)));
        }
        BackupCommand::Create { name, table, full: false } => {
            BackupTask::Create { name: name.clone(), tables: table.clone(), title: String::new() }
        }
        BackupCommand::Create { name, table, full: true } => {
            BackupTask::CreateFull { name: name.clone(), tables: table.clone() }
        }
        BackupCommand::Verify { name } => BackupTask::Verify { name: name.clone() },
        BackupCommand::Restore { name, table } => BackupTask::Restore {
            name: name.clone(),
            tables: table.iter().map(|TableAs(names)| names.clone()).collect(),
            settings: None,
            left_out: Vec::new(),
        },
        BackupCommand::Delete { name, confirm } if confirm != name => {
            let text = format!("nothing was deleted: repeat the name, `backup delete {name} --confirm {name}`");
            return Err(UsageError::Arguments { text }.into());
        }
        BackupCommand::Delete { name, .. } => BackupTask::Delete { name: name.clone() },
    };
    let summary = watch_task(session, task, format).await.map_err(|failure| match (command, failure) {
        // Scripts distinguish a backup that cannot be opened (1) from one that fails verification
        // (9).
        (BackupCommand::Verify { .. }, Failure::BackupTask { reason, .. }) => Failure::Backup { reason },
        (_, failure) => failure,
    })?;
    let mut view = BackupView::from(summary);
    view.verdict = match command {
        BackupCommand::Verify { .. } if view.problems.is_empty() => Some("all hashes are right"),
        BackupCommand::Delete { .. } => Some("deleted"),
        _ => None,
    };
    let answer = Answer::of(&view, format).exit(exit_of(command, &view));
    if !matches!(command, BackupCommand::Restore { .. }) {
        return Ok(answer);
    }
    let restored: Vec<&str> = view.tables.iter().map(|table| table.table.as_str()).collect();
    Ok(with_restore_notes(session, &restored, answer).await)
}

/// A backup that has left a table out is incomplete for every command that means all its tables.
fn exit_of(command: &BackupCommand, backup: &BackupView) -> Exit {
    let means_all_tables = match command {
        BackupCommand::Create { .. } | BackupCommand::Verify { .. } => true,
        BackupCommand::Restore { table, .. } => table.is_empty(),
        BackupCommand::List | BackupCommand::Show { .. } | BackupCommand::Delete { .. } => false,
    };
    if backup.is_damaged() {
        Exit::VerificationFailed
    } else if !backup.problems.is_empty() {
        Exit::Failed
    } else if means_all_tables && !backup.left_out.is_empty() {
        Exit::Partial
    } else {
        Exit::Ok
    }
}

/// Says what a restore leaves off: streams, archives, and the expiry of some `restored` tables.
pub(crate) async fn with_restore_notes(session: &Session, restored: &[&str], answer: Answer) -> Answer {
    // The restore has succeeded even if the node does not answer this.
    let tables = session.tables().await.unwrap_or_default();
    let notes = tables.iter().filter(|table| restored.contains(&table.name.as_str())).filter_map(|table| {
        let (name, attribute) = (&table.name, table.settings.later.restore.as_ref()?.ttl_attribute.as_ref()?);
        Some(format!("expiry is off in `{name}`: `alter {name} --ttl-attribute {attribute}` turns it on again"))
    });
    let off = "a restored table has no stream and no point-in-time recovery until you turn them on";
    notes.fold(answer.note(off), Answer::note)
}

async fn list(session: &Session) -> Result<Vec<BackupView>, Failure> {
    let listed = session.link.ask(&ListBackups).await?;
    let mut foreign = session.link.ask(&ListForeignBackups).await?;
    let view = |backup: BackupSummary| BackupView { other_cluster: foreign.remove(&backup.name), ..backup.into() };
    Ok(listed.into_iter().map(view).collect())
}

/// Starts a task on the node, and waits for it to finish.
pub(crate) async fn watch_task(session: &Session, task: BackupTask, format: Format) -> Result<BackupSummary, Failure> {
    let number = session.trace().0;
    let is_verification = matches!(task, BackupTask::Verify { .. } | BackupTask::VerifyArchive { .. });
    session.link.ask(&StartBackupTask { number, task }).await?;
    let progress_line =
        ProgressLine { shows: std::io::stderr().is_terminal() && !format.json, report: session.report.clone() };
    loop {
        let Some(progress) = session.link.ask(&DescribeBackupTask { number }).await? else {
            let reason = "the node was started anew meanwhile, and does not know it any more: see `backup list`, or `tasks` for a restore, which goes on";
            return Err(Failure::Backup { reason: reason.to_owned() });
        };
        progress_line.show(&progress);
        let Some(outcome) = progress.ended else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        let kind = progress.failure.unwrap_or(FailureKind::Internal);
        let mut summary = outcome.map_err(|reason| Failure::BackupTask { kind, reason })?;
        if is_verification {
            summary.used_keys = session.link.ask(&ListUsedKeys::new(number)).await?;
        }
        return Ok(summary);
    }
}

/// Shows a task's progress on a terminal, or in the session's report.
struct ProgressLine {
    shows: bool,
    report: Option<Report>,
}

impl ProgressLine {
    fn show(&self, BackupProgress { items, percent, ended, .. }: &BackupProgress) {
        let line = match (ended, percent) {
            (Some(_), _) => String::new(),
            (None, Some(percent)) => format!("{percent} %, {}", units::count(*items, "item")),
            (None, None) => units::count(*items, "item"),
        };
        if let Some(report) = &self.report {
            report.advance(line, percent.map(|percent| (percent.into(), 100)));
        } else if self.shows {
            // The terminal may have been closed.
            let _ = write!(std::io::stderr(), "\r\x1b[K{line}");
        }
    }
}
