//! Takes the backups that the configuration asks for, and deletes those that are kept no longer.
//! Only the backups of this cluster count, whatever else lies in the folder.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Backups;
use super::error::BackupError;
use super::run_task::run_task;
use super::tasks::Progress;
use crate::backup::{BackupName, Catalog, Schedule, scheduled_at_s, scheduled_name};
use crate::messages::backup::BackupTask;

/// The time between two looks at whether a backup is due.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a backup that could not be taken.
const PAUSE: Duration = Duration::from_secs(300);

/// Goes by a schedule.
pub(super) struct Scheduled {
    schedule: Schedule,
    /// The cluster's backups at the last look. The folder is read again only when one seems due.
    known: RefCell<Vec<BackupName>>,
    is_at_work: Cell<bool>,
    not_before: Cell<Option<Instant>>,
}

impl Scheduled {
    pub(super) fn new(schedule: Schedule) -> Rc<Self> {
        Rc::new(Self { schedule, known: RefCell::default(), is_at_work: Cell::default(), not_before: Cell::default() })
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
        if !self.schedule.is_due(&self.known.borrow(), backups.now_ms() / 1_000) {
            return Ok(());
        }
        // Where the folder cannot be read a backup is due, and its failure is shown.
        let there = self.own_backups(backups).await.unwrap_or_default();
        let now_s = backups.now_ms() / 1_000;
        if let Some(last_s) = there.iter().filter_map(scheduled_at_s).filter(|at_s| *at_s <= now_s).max() {
            backups.parts.metrics.backups.knows_of(last_s);
        }
        if !self.schedule.is_due(&there, now_s) {
            return Ok(());
        }
        let create = BackupTask::Create { name: scheduled_name(now_s), tables: Vec::new(), title: String::new() };
        let taken = run_task(backups, create, &Progress::default()).await?;
        // The name has a later second if another cluster has taken this one.
        let now_s = taken.name.parse().ok().and_then(|name| scheduled_at_s(&name)).unwrap_or(now_s);
        for outlived in self.schedule.outlived(&self.own_backups(backups).await?, now_s) {
            let delete = BackupTask::Delete { name: outlived.to_string() };
            // The task has logged its failure. That must delay neither other deletions nor backups.
            let _ = run_task(backups, delete, &Progress::default()).await;
        }
        Ok(())
    }

    async fn own_backups(&self, backups: &Backups) -> Result<Vec<BackupName>, BackupError> {
        let location = backups.location()?;
        let catalog = backups.blocking(move || Catalog::read(&location.open()?)).await??;
        let own = catalog.names_of(&backups.parts.cluster);
        self.known.replace(own.clone());
        Ok(own)
    }
}

#[cfg(test)]
#[path = "scheduled_tests.rs"]
pub(super) mod tests;
