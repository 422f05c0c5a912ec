//! Takes the backups that the configuration asks for, and deletes those that are kept no longer.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Backups;
use super::error::BackupError;
use super::run_task::{names, run_task};
use super::tasks::Progress;
use crate::backup::{Schedule, scheduled_at_s, scheduled_name};
use crate::messages::backup::BackupTask;

/// The time between two looks at whether a backup is due.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a backup that could not be taken.
const PAUSE: Duration = Duration::from_secs(300);

/// Goes by a schedule.
pub(super) struct Scheduled {
    schedule: Schedule,
    is_at_work: Cell<bool>,
    not_before: Cell<Option<Instant>>,
}

impl Scheduled {
    pub(super) fn new(schedule: Schedule) -> Rc<Self> {
        Rc::new(Self { schedule, is_at_work: Cell::default(), not_before: Cell::default() })
    }

    /// Takes a backup if one is due.
    pub(super) async fn look(&self, backups: &Backups) {
        if self.is_at_work.get() || self.not_before.get().is_some_and(|at| Instant::now() < at) {
            return;
        }
        self.is_at_work.set(true);
        // Why it failed was said where it did.
        let failed = self.take_if_due(backups).await.is_err();
        self.not_before.set(failed.then(|| Instant::now() + PAUSE));
        self.is_at_work.set(false);
    }

    async fn take_if_due(&self, backups: &Backups) -> Result<(), BackupError> {
        // Where the folder cannot be read a backup is due, and its failure is shown.
        let there = names(backups).await.unwrap_or_default();
        let now_s = backups.now_ms() / 1_000;
        if let Some(last_s) = there.iter().filter_map(scheduled_at_s).filter(|at_s| *at_s <= now_s).max() {
            backups.parts.metrics.backups.knows_of(last_s);
        }
        if !self.schedule.is_due(&there, now_s) {
            return Ok(());
        }
        let create = BackupTask::Create { name: scheduled_name(now_s), tables: Vec::new(), title: String::new() };
        run_task(backups, create, &Progress::default()).await?;
        for outlived in self.schedule.outlived(&names(backups).await?, now_s) {
            run_task(backups, BackupTask::Delete { name: outlived.to_string() }, &Progress::default()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "scheduled_tests.rs"]
pub(super) mod tests;
