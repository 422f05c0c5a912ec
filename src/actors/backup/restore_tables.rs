//! Executes the plan of a restore or an import: claims the tables, checks the source, fills each
//! table, and puts it into service.
//!
//! Checking a source takes as long as reading it. So the tables are created first, and clients see
//! that they are coming. They are dropped again if the check fails.

use std::time::Duration;

use slipring_backup::{Layout, RestoreProgress};
use slipring_item::{TableBinding, TableDefinition, TableSchema};
use slipring_messages::backup::{BackupTask, FailureKind};
use slipring_messages::cluster::View;
use slipring_messages::metadata::{ChangeError, ChangeTables};
use slipring_metadata::{CommandError, TableChange};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::context::Backups;
use super::error::{BackupError, RestoreError};
use super::peer_tasks::peer_tasks;
use super::restore_plan::{self, Found, PlannedTable, Run, Target};
use super::saved_progress;
use super::table_check::verify;
use super::table_client::{PAUSES, TableClient};
use super::table_filler::{Source, fill, fill_in_order};
use super::tasks::Progress;

/// How long this node may take to hear of a change that it has proposed.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval at which the view is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// For each table of a plan, the layout of the source that an earlier run has checked and read.
pub(super) type EarlierLayouts = Vec<Option<Layout>>;

pub(super) fn run_of(backups: &Backups, progress: &Progress) -> Run {
    Run { number: progress.number(), node: backups.view().local.to_string() }
}

/// Plans a restore. `asked_in` is the cluster view from when the request arrived.
pub(super) async fn plan_restore(
    backups: &Backups,
    targets: Vec<Target>,
    asked_in: &View,
    progress: &Progress,
) -> Result<Vec<PlannedTable>, BackupError> {
    let (view, run, unfinished) =
        (backups.view(), run_of(backups, progress), restore_plan::unfinished(&asked_in.tables));
    let mut plan = Vec::with_capacity(targets.len());
    for mut target in targets {
        // A restored table gets its own identity, and is not archived.
        let settings = &mut target.table.schema.settings;
        settings.created_ms = backups.now_ms();
        settings.uuid = u128::from(backups.draw()) << 64 | u128::from(backups.draw());
        settings.later.archive = None;
        let present = view.table(target.table.schema.name.as_str());
        let planned = run.plan(target, present, &unfinished)?;
        match planned.found {
            Found::BuiltIn => TableClient::new(backups, &planned.table.schema)?.require_empty().await?,
            Found::Unfinished => refuse_if_under_way(backups, &planned.table.schema).await?,
            Found::Missing | Found::Finished => {}
        }
        plan.push(planned);
    }
    Ok(plan)
}

/// Fails if another node is still filling the table.
async fn refuse_if_under_way(backups: &Backups, table: &TableSchema) -> Result<(), BackupError> {
    let fills_it = |number: u64, task: &BackupTask| match table.unfinished_restore() {
        Some(restore) => restore.run == number,
        None => {
            matches!(task, BackupTask::Restore { .. } | BackupTask::RestoreTime { .. } | BackupTask::Transfer { .. })
        }
    };
    match peer_tasks(backups).await.into_iter().find(|(_, number, task)| fills_it(*number, task)) {
        Some((node, ..)) => Err(RestoreError::UnderWay { table: table.name.clone(), node }.into()),
        None => Ok(()),
    }
}

/// Restores the tables of a plan from the sources that `checked` returns, one for each table.
/// Returns their key counts.
pub(super) async fn restore_tables(
    backups: &Backups,
    plan: &[PlannedTable],
    checked: impl AsyncFnOnce(EarlierLayouts) -> Result<Vec<Source>, BackupError>,
    progress: &Progress,
) -> Result<Vec<(String, u64)>, BackupError> {
    let finished = |planned: &PlannedTable| (planned.table.schema.name.to_string(), planned.restore.items.unwrap_or(0));
    if plan.iter().all(|planned| planned.found == Found::Finished) {
        return Ok(plan.iter().map(finished).collect());
    }
    let tables = claim(backups, plan).await?;
    let saved = saved_progress::load(backups, &tables).await?;
    let layouts = saved.iter().map(|saved| saved.as_ref()?.layout()).collect();
    let sources = match prepare(backups, plan, &tables, checked(layouts)).await {
        Ok(sources) => sources,
        Err(error) => return Err(give_up(backups, plan, &tables, error).await),
    };
    let mut restored = Vec::new();
    let mut failure = None;
    for (at, (source, saved)) in sources.into_iter().zip(saved).enumerate() {
        let Some(saved) = saved else {
            restored.push(finished(&plan[at]));
            continue;
        };
        let table = &tables[at];
        let reach = |done, all| progress.reach_in_table(at, plan.len(), done, all);
        match restore_table(backups, table, plan[at].found, source, saved, progress, reach).await {
            Ok(keys) => restored.push((table.name.to_string(), keys)),
            Err(error) => {
                let error = leave_unfinished(backups, table, error).await;
                // An outage would fail the other tables too. A fault of this table does not.
                if matches!(error.kind(), FailureKind::ClusterUnavailable | FailureKind::LocationUnavailable) {
                    return Err(error);
                }
                failure.get_or_insert(error);
            }
        }
    }
    failure.map_or(Ok(restored), Err)
}

/// Fills the table of an import. The files may hold a key twice, so the result is not compared
/// with them. An import that fails leaves no table, unless it only waits for the cluster.
pub(super) async fn import_into(
    backups: &Backups,
    planned: &PlannedTable,
    checked: impl Future<Output = Result<Source, BackupError>>,
    progress: &Progress,
) -> Result<(), BackupError> {
    let table = claim(backups, std::slice::from_ref(planned)).await?.remove(0);
    let imported = async {
        let client = TableClient::new(backups, &table)?;
        let saved = saved_progress::load(backups, std::slice::from_ref(&table)).await?.remove(0);
        let mut saved = saved.ok_or_else(|| RestoreError::Lost { table: table.name.clone() })?;
        fill_in_order(&client, checked.await?, &mut saved, planned.found == Found::Unfinished, progress).await?;
        conclude(backups, &table, saved.stored().keys).await
    };
    let imported = imported.await;
    match &imported {
        Ok(()) => saved_progress::delete(backups, &table).await,
        Err(error) if error.kind() == FailureKind::ClusterUnavailable => record_error(backups, &table, error).await,
        Err(_) => take_back(backups, &table).await,
    }
    imported
}

/// Claims the tables for this run, and returns their schemas once the view shows the claim.
async fn claim(backups: &Backups, plan: &[PlannedTable]) -> Result<Vec<TableSchema>, BackupError> {
    backups.clients()?;
    let claimed = backups.cluster.send(ChangeTables { change: restore_plan::claim(plan) }).await?;
    claimed.map_err(RestoreError::NotClaimed)?;
    let (began, mut tables) = (Instant::now(), Vec::with_capacity(plan.len()));
    for PlannedTable { table: TableDefinition { schema, .. }, found, restore } in plan {
        let is_claimed = |table: &&TableSchema| TableBinding::of(table).restore_run == Some(restore.run);
        tables.push(loop {
            match backups.view().table(schema.name.as_str()).filter(is_claimed) {
                Some(table) => break table.clone(),
                None if *found == Found::Finished => break schema.clone(),
                None if began.elapsed() < PROPAGATION_TIMEOUT => {}
                None => return Err(RestoreError::NotKnownYet { table: schema.name.clone() }.into()),
            }
            sleep(POLL_INTERVAL).await;
        });
    }
    Ok(tables)
}

async fn prepare(
    backups: &Backups,
    plan: &[PlannedTable],
    tables: &[TableSchema],
    checked: impl Future<Output = Result<Vec<Source>, BackupError>>,
) -> Result<Vec<Source>, BackupError> {
    // A client may have written to `kv` between the plan and the claim.
    for (_, table) in plan.iter().zip(tables).filter(|(planned, _)| planned.found == Found::BuiltIn) {
        TableClient::new(backups, table)?.require_empty().await?;
    }
    checked.await
}

/// Undoes the claims that this run has made first. Tables of earlier runs stay unfinished.
async fn give_up(backups: &Backups, plan: &[PlannedTable], tables: &[TableSchema], error: BackupError) -> BackupError {
    if matches!(error, BackupError::Stopping) {
        return error;
    }
    for (planned, table) in plan.iter().zip(tables) {
        match planned.found {
            Found::Missing | Found::BuiltIn => take_back(backups, table).await,
            Found::Unfinished => record_error(backups, table, &error).await,
            Found::Finished => {}
        }
    }
    error
}

async fn restore_table(
    backups: &Backups,
    table: &TableSchema,
    found: Found,
    source: Source,
    mut saved: RestoreProgress,
    progress: &Progress,
    reach: impl Fn(u64, u64),
) -> Result<u64, BackupError> {
    let client = TableClient::new(backups, table)?;
    let expected_keys = source.size.keys();
    fill(&client, source, &mut saved, found == Found::Unfinished, progress, reach).await?;
    verify(&client, &mut saved, expected_keys).await?;
    let keys = saved.stored().keys;
    conclude(backups, table, keys).await?;
    saved_progress::delete(backups, table).await;
    Ok(keys)
}

async fn conclude(backups: &Backups, table: &TableSchema, items: u64) -> Result<(), BackupError> {
    let (change, mut pauses) = (restore_plan::conclude(table, items), PAUSES.into_iter());
    let is_concluded = |now: &TableSchema| {
        let (run, later) = (TableBinding::of(table).restore_run, &now.settings.later);
        now.id == table.id && !later.is_restoring && later.restore.as_ref().map(|restore| restore.run) == run
    };
    while let Err(error) = backups.cluster.send(ChangeTables { change: change.clone() }).await? {
        // An earlier try may have succeeded without an answer.
        if backups.view().table(table.name.as_str()).is_some_and(is_concluded) {
            break;
        }
        if matches!(error, ChangeError::Refused(CommandError::NoSuchTable { .. })) {
            return Err(RestoreError::Lost { table: table.name.clone() }.into());
        }
        sleep(pauses.next().ok_or_else(|| RestoreError::NotConcluded { table: table.name.clone(), error })?).await;
    }
    info!(table = %table.name, items, "table restored");
    Ok(())
}

async fn leave_unfinished(backups: &Backups, table: &TableSchema, cause: BackupError) -> BackupError {
    if matches!(cause, BackupError::Restore(RestoreError::Lost { .. }) | BackupError::Stopping) {
        return cause;
    }
    record_error(backups, table, &cause).await;
    RestoreError::Unfinished { table: table.name.clone(), cause: Box::new(cause) }.into()
}

/// Stores in the metadata why the restore of this table is stalled, so that every node shows it.
pub(super) async fn record_error(backups: &Backups, table: &TableSchema, error: &BackupError) {
    let text = error.to_string();
    if table.unfinished_restore().is_some_and(|restore| restore.last_error.as_ref() != Some(&text)) {
        try_change(backups, restore_plan::record_error(table, text)).await;
    }
}

pub(super) async fn take_back(backups: &Backups, table: &TableSchema) {
    try_change(backups, restore_plan::take_back(table)).await;
}

/// If the change is not made, the table stays unfinished, and its node tries it again later.
async fn try_change(backups: &Backups, change: TableChange) {
    if let Ok(Err(error)) = backups.cluster.send(ChangeTables { change }).await {
        debug!(%error, "the state of a restore was not changed");
    }
}
