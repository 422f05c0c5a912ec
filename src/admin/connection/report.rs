//! What a running command says about its progress, kept for the console to show.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Collects what `slipring-admin` would write to standard error. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report(Arc<Mutex<Reported>>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Reported {
    /// The latest progress, in words.
    pub(crate) progress: String,
    /// How many steps are done and how many there are, if that is known.
    pub(crate) steps: Option<(u64, u64)>,
    pub(crate) remarks: Vec<String>,
}

impl Report {
    pub(crate) fn advance(&self, progress: String, steps: Option<(u64, u64)>) {
        let mut reported = self.read();
        (reported.progress, reported.steps) = (progress, steps);
    }

    pub(crate) fn say(&self, line: &str) {
        self.read().remarks.push(line.to_owned());
    }

    pub(crate) fn read(&self) -> MutexGuard<'_, Reported> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
