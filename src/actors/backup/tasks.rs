//! The progress of a task, as operators see it.

use std::cell::RefCell;

use slipring_backup::Manifest;
use slipring_messages::backup::{BackupProgress, BackupSummary};

use super::error::BackupError;
use super::gauge::Gauge;

/// The progress that a task writes and an operator reads.
#[derive(Default)]
pub(super) struct Progress {
    number: u64,
    state: RefCell<BackupProgress>,
    pub(super) gauge: Gauge,
}

impl Progress {
    pub(super) fn of_task(number: u64) -> Self {
        Self { number, ..Self::default() }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    pub(super) fn reach_part(&self, done: usize, all: usize) {
        let narrow = |parts: usize| u32::try_from(parts).unwrap_or(u32::MAX);
        self.reach(narrow(done), narrow(all));
    }

    /// Records that `done` of `all` work is finished on the table at this place among `tables`.
    pub(super) fn reach_in_table(&self, place: usize, tables: usize, done: u64, all: u64) {
        let percent = (done * 100).checked_div(all).unwrap_or(100).min(100) as usize;
        self.reach_part(place * 100 + percent, tables * 100);
    }

    pub(super) fn add(&self, items: u64) {
        self.state.borrow_mut().items += items;
    }

    /// Records that `done` of `all` parts are finished.
    pub(super) fn reach(&self, done: u32, all: u32) {
        self.state.borrow_mut().percent =
            Some(u8::try_from(u64::from(done) * 100 / u64::from(all.max(1))).unwrap_or(100));
    }

    /// The task is about to fail, so it no longer counts as accepted.
    pub(super) fn withdraw(&self) {
        self.state.borrow_mut().percent = None;
    }

    pub(super) fn end(&self, outcome: Result<BackupSummary, BackupError>) {
        self.gauge.clear();
        let mut progress = self.state.borrow_mut();
        progress.failure = outcome.as_ref().err().map(BackupError::kind);
        progress.ended = Some(outcome.map_err(|error| error.to_string()));
    }

    pub(super) fn is_over(&self) -> bool {
        self.state.borrow().ended.is_some()
    }

    pub(super) fn now(&self) -> BackupProgress {
        self.state.borrow().clone()
    }
}

pub(super) fn summary(manifest: &Manifest) -> BackupSummary {
    BackupSummary {
        name: manifest.name.to_string(),
        title: manifest.title.clone(),
        taken_at_ms: manifest.taken_at_ms,
        tables: manifest.tables.iter().map(|table| (table.schema.name.to_string(), table.keys)).collect(),
        left_out: manifest.left_out.clone(),
        bytes: manifest.packs.values().sum(),
        table_bytes: manifest.tables.iter().map(|table| table.bytes.unwrap_or(0)).collect(),
        ..BackupSummary::default()
    }
}
