//! Waits for a new archive: until it protects its table, and until it has its first base.
//!
//! The base of a large table takes hours. The archive protects the table as soon as that copy has
//! begun, except in a cluster whose members cannot all log the records that they replace.

use std::time::Duration;

use slipring_backup::archive::Timeline;
use slipring_item::TableSchema;
use tokio::time::{Instant, sleep, timeout_at};

use super::archives::{maintain_archive, open, open_place};
use super::context::Backups;
use super::error::{ArchiveError, BackupError};

/// A wait ends after this long in which the copy has not advanced.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A request waits this long for the base, so that a small table can be restored or dropped as soon
/// as its request is answered.
const BRIEF_WAIT: Duration = Duration::from_secs(8);

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Returns once every later time will be restorable.
pub(super) async fn await_protection(backups: &Backups, id: u64) -> Result<(), BackupError> {
    let deadline = Instant::now() + BRIEF_WAIT;
    let protected = advance_until(backups, id, |timeline| timeline.protected_since_ms().is_some()).await;
    if protected.is_ok() {
        // A round that is cut off leaves no trace, and later rounds report any error.
        let _ = timeout_at(deadline, advance_until(backups, id, is_restorable)).await;
    }
    backups.archives_due.notify_one();
    protected
}

/// Waits for the first base of the table with this name, if a restore of `at_ms` needs that.
/// Any error is left to the restore, which explains it.
pub(super) async fn await_base(backups: &Backups, table: &str, at_ms: Option<u64>) {
    let view = backups.view();
    let archive = view.table(table).and_then(TableSchema::archive_id);
    let Some(id) = archive.filter(|id| view.backups.is_in_first_copy(*id)) else { return };
    let is_needed = |timeline: &Timeline| {
        timeline.protected_since_ms().is_some_and(|since| at_ms.is_none_or(|at_ms| since <= at_ms))
    };
    let _ = advance_until(backups, id, |timeline| is_restorable(timeline) || !is_needed(timeline)).await;
}

fn is_restorable(timeline: &Timeline) -> bool {
    !timeline.spans().is_empty()
}

/// Runs the archive's rounds, or watches the node that does, until `is_reached`.
async fn advance_until(backups: &Backups, id: u64, is_reached: impl Fn(&Timeline) -> bool) -> Result<(), BackupError> {
    let (place, _) = open_place(backups).await?;
    let (mut progress, mut moved) = (None, Instant::now());
    loop {
        let Some(archive) = open(backups, &place, id).await? else { break };
        let timeline = &archive.head.heading.timeline;
        if is_reached(timeline) {
            return Ok(());
        }
        let copied = timeline.base_cursor().cloned();
        if copied != progress {
            (progress, moved) = (copied, Instant::now());
        }
        if moved.elapsed() >= STALL_TIMEOUT {
            break;
        }
        sleep(POLL_INTERVAL_MIN + moved.elapsed() / 2).await;
        maintain_archive(backups, &place, id, false).await?;
    }
    Err(ArchiveError::Stalled { problem: backups.archive(id).obstacle() }.into())
}
