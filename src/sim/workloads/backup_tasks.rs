//! Runs backup and archive tasks on a node, and reads their results.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_backup::{Entries, Entry, FolderError};
use slipring_item::Item;
use slipring_messages::TraceId;
use slipring_messages::backup::{BackupProgress, BackupSummary, BackupTask, DescribeBackupTask, StartBackupTask};
use slipring_messages::client::Scan;
use tokio::time::{Instant, sleep};

use super::stage::Stage;

/// A task that has not finished within this time never will, because its node is gone.
const TASK_TIMEOUT: Duration = Duration::from_secs(90);

/// Runs a task on a node and waits for its result. Returns `None` if the outcome is unknown.
pub(crate) async fn run_task(
    stage: &Stage,
    rng: &mut StdRng,
    node: usize,
    task: BackupTask,
) -> Option<Result<BackupSummary, String>> {
    let (number, began) = (rng.random(), Instant::now());
    stage.ask("archivist", node, rng.random(), &StartBackupTask { number, task }).await?.ok()?;
    while began.elapsed() < TASK_TIMEOUT {
        sleep(Duration::from_millis(200)).await;
        match stage.ask("archivist", node, rng.random(), &DescribeBackupTask { number }).await {
            Some(Ok(Some(BackupProgress { ended: Some(outcome), .. }))) => return Some(outcome),
            // The node has restarted and does not know the task.
            Some(Ok(None)) => return None,
            _ => {}
        }
    }
    None
}

/// Runs a restore in a healed cluster and returns the table's items. A failure is a violation.
pub(crate) async fn restored(stage: &Stage, rng: &mut StdRng, task: BackupTask, table: &str) -> Option<Vec<Item>> {
    let node = stage.roster.serving().first().copied().unwrap_or_default();
    let read = async {
        run_task(stage, rng, node, task).await.ok_or("the task has no end")??;
        scan_table(stage, rng, node, table).await
    };
    read.await.map_err(|why| stage.report(format!("{table} cannot be restored after the healing: {why}"))).ok()
}

pub(crate) async fn scan_table(stage: &Stage, rng: &mut StdRng, node: usize, table: &str) -> Result<Vec<Item>, String> {
    let (mut items, mut cursor, began) = (Vec::new(), None, Instant::now());
    loop {
        let (trace, table) = (TraceId::default(), table.to_owned());
        let scan = Scan { trace, table, cursor: cursor.clone(), until: None, limit: 1_000, r: None, timeout_ms: None };
        let reply = stage.ask("archivist", node, rng.random(), &scan).await.ok_or("the node is gone")?;
        // A request occasionally times out even in a healed network.
        if reply.is_err() && began.elapsed() < TASK_TIMEOUT {
            sleep(Duration::from_millis(200)).await;
            continue;
        }
        let reply = reply.map_err(|error| error.to_string())?;
        items.extend(reply.items.iter().flatten().filter_map(|version| Item::from_bytes(version.value.as_ref()?).ok()));
        cursor = reply.next;
        if cursor.is_none() {
            return Ok(items);
        }
    }
}

/// Returns the items that a restore would write.
pub(crate) fn items_of(mut entries: impl Entries) -> Result<Vec<Item>, FolderError> {
    let mut items = Vec::new();
    while let Some(next) = entries.next_entries()? {
        items.extend(next.iter().flat_map(Entry::values).filter_map(|value| Item::from_bytes(&value.item).ok()));
    }
    Ok(items)
}
