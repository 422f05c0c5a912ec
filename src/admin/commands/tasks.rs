//! `tasks` and `task …`: list the background tasks, and show, cancel and retry partition moves.

use slipring_dynamo::node_id::NodeId;
use slipring_item::TableSchema;
use slipring_messages::admin::DescribeNodes;
use slipring_messages::backup::DescribeBackupTask;
use slipring_messages::index::DescribeIndexes;
use slipring_messages::progress::{ClusterProgress, DescribeProgress};
use slipring_messages::purge::DescribePurge;
use slipring_messages::ring::{ChangeRing, DescribeTasks, TaskRow};
use slipring_metadata::RingChange;

use crate::answer::{Answer, Format};
use crate::cli::command::{TaskCommand, TaskName};
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::jobs::JobsView;
use crate::view::purge::RunningView;
use crate::view::tasks::{TaskDetailsView, TaskView, TasksView};

/// Lists partition moves, index builds, restores, conversions to leader tables, refills, drops and
/// purges.
pub(crate) async fn list(session: &Session, format: Format) -> Result<Answer, Failure> {
    let moves = session.link.ask(&DescribeTasks::default()).await?;
    let measured = measured(session).await?;
    let mut tasks = TasksView::of_moves(moves, &measured);
    let ring_moves = !tasks.0.is_empty();
    let indexes = session.link.ask(&DescribeIndexes { table: None }).await?;
    tasks.0.extend(indexes.iter().flat_map(TaskView::of_index));
    let tables = session.tables().await?;
    for table in tables.iter().filter(|table| table.settings.later.is_restoring) {
        let number = table.unfinished_restore().map_or(0, |restore| restore.run);
        let progress = session.link.ask(&DescribeBackupTask { number }).await?;
        let percent = progress.and_then(|progress| progress.percent);
        tasks.0.push(TaskView::of_restore(table, percent, measured.of_restore(table.name.as_str())));
    }
    if tables.iter().filter_map(TableSchema::leadership).any(|leadership| leadership.conversion.is_some()) {
        let members: Vec<NodeId> = session.link.ask(&DescribeNodes).await?.into_iter().map(|row| row.name).collect();
        tasks.0.extend(tables.iter().filter_map(|table| TaskView::of_conversion(table, &members, ring_moves)));
    }
    tasks.0.extend(measured.tasks.iter().filter_map(TaskView::of_refill_or_drop));
    // A node that reports no jobs is too old to know purges.
    if !measured.jobs.is_empty() {
        let purge = session.link.ask(&DescribePurge).await?.running;
        tasks.0.extend(purge.map(|running| RunningView::from(running).task()));
    }
    let jobs = JobsView::of(&measured.jobs);
    let notes = measured.silent.iter().map(|node| format!("{node} does not answer, so its tasks may be missing"));
    Ok(notes.chain(jobs.failures()).fold(Answer::of(&tasks, format), Answer::note))
}

/// Lists the background jobs of each member, with their last errors.
pub(crate) async fn list_jobs(session: &Session, format: Format) -> Result<Answer, Failure> {
    let measured = measured(session).await?;
    let members = session.link.ask(&DescribeNodes).await?;
    let missing = members.iter().map(|row| &row.name).filter(|node| !measured.jobs.contains_key(*node));
    let notes = missing.map(|node| format!("{node} has not reported its jobs, so they are missing"));
    Ok(notes.fold(Answer::of(&JobsView::of(&measured.jobs), format), Answer::note))
}

async fn measured(session: &Session) -> Result<ClusterProgress, Failure> {
    session.link.ask(&DescribeProgress::default()).await
}

pub(crate) async fn run(session: &Session, command: &TaskCommand, format: Format) -> Result<Answer, Failure> {
    match command {
        TaskCommand::Show { task } => {
            let rows = rows(session, task).await?;
            let TasksView(tasks) = TasksView::of_moves(rows, &measured(session).await?);
            Ok(Answer::of(&TaskDetailsView(tasks), format))
        }
        TaskCommand::Cancel { task } => {
            rows(session, task).await?;
            session.link.change(&ChangeRing { change: RingChange::Cancel { began: task.began } }).await?;
            let answer = list(session, format).await?;
            Ok(answer.note(format!("all of move-{} goes back; a new node leaves once it stores nothing", task.began)))
        }
        TaskCommand::Retry { task } => retry(session, task, format).await,
    }
}

async fn rows(session: &Session, task: &TaskName) -> Result<Vec<TaskRow>, Failure> {
    let rows: Vec<TaskRow> = session.link.ask(&DescribeTasks::default()).await?;
    let named: Vec<TaskRow> = rows.into_iter().filter(|row| task.names(row)).collect();
    if named.is_empty() { Err(Failure::NoSuchTask { task: task.to_string() }) } else { Ok(named) }
}

async fn retry(session: &Session, task: &TaskName, format: Format) -> Result<Answer, Failure> {
    let report = |row: &TaskRow| row.report.clone().unwrap_or_default();
    let before = rows(session, task).await?;
    let waiting: u32 = before.iter().map(|row| report(row).waiting).sum();
    let silent: Vec<&str> = before.iter().filter(|row| row.report.is_none()).map(|row| row.owner.as_str()).collect();
    if waiting == 0 && silent.is_empty() {
        return Err(Failure::NothingWaits { task: task.to_string() });
    }
    let rows = session.link.ask(&DescribeTasks { retry: Some(task.began) }).await?;
    let mut notes = vec![format!("{waiting} comparison(s) are tried again now")];
    notes.extend(silent.iter().map(|owner| format!("{owner} does not answer, and was not told")));
    let held_up = before.iter().filter_map(|row| Some((&row.owner, report(row).held_up?)));
    notes.extend(held_up.map(|(owner, why)| format!("{owner} fetches nothing: {why}")));
    let tasks = TasksView::of_moves(rows, &measured(session).await?);
    Ok(Answer::of(&tasks, format).note(notes.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::TaskName;

    #[test]
    fn names_are_those_that_tasks_shows() {
        for text in ["move-7", "move-7-d", "move-12-node-2"] {
            assert_eq!(text.parse::<TaskName>().map(|name| name.to_string()), Ok(text.to_owned()));
        }
        for text in ["", "7", "move", "move-", "move-x", "move-d-7"] {
            assert!(text.parse::<TaskName>().is_err(), "{text}");
        }
    }
}
