//! Recovers a time at which the first base was still being copied.
//!
//! ```text
//!   the members log replaced records      the time      a write     the base copies the key
//!   ───────────┬─────────────────────────────┬─────────────┬─────────────────┬──────────▶
//!                                                     logs old, new      has only new
//! ```
//!
//! Each record that the table had at that time is in the archive, as the base's copy or as a
//! replaced record, but stamped later. So a later record counts too, unless it has a *newer*
//! version: one that a node has logged as a change, and that was minted after the time.
//!
//! Neither condition is enough alone. A lagging replica logs old versions as changes, and a clock
//! that was once ahead has minted old versions in the future.

use std::collections::BTreeSet;
use std::io;

use slipring_dynamo::versions::siblings::Version;
use slipring_messages::archive::LoggedChange;

use super::spill::Spill;

/// The records that were stamped after the restore time.
pub(super) struct Rewind {
    at_ms: u64,
    later: Spill,
}

impl Rewind {
    pub(super) fn new(at_ms: u64, later: Spill) -> Self {
        Self { at_ms, later }
    }

    pub(super) fn add(&mut self, change: LoggedChange) -> io::Result<()> {
        self.later.add(change)
    }

    /// Passes each record to `take`, and says whether it existed at the restore time.
    pub(super) fn finish(self, mut take: impl FnMut(LoggedChange, bool) -> io::Result<()>) -> io::Result<()> {
        for bin in 0..self.later.bins() {
            let mut records = Vec::new();
            self.later.read(bin, |record| records.push(record.clone()))?;
            let mut newer = BTreeSet::new();
            for change in records.iter().filter(|record| !record.is_copy) {
                let dots = change.siblings.versions().iter().map(|version| version.dot);
                newer.extend(dots.filter(|dot| dot.time.unix_ms() > self.at_ms).map(|dot| (change.key.clone(), dot)));
            }
            for record in records {
                let is_newer =
                    |version: &Version| newer.contains(&(record.key.clone(), version.dot)) || self.is_reaped(version);
                let existed = !record.siblings.versions().iter().any(is_newer);
                take(record, existed)?;
            }
        }
        Ok(())
    }

    /// Whether the version has lost a value that had not expired at the restore time.
    fn is_reaped(&self, version: &Version) -> bool {
        version.value.is_none() && version.expires_at_ms.is_some_and(|expires_at_ms| expires_at_ms > self.at_ms)
    }
}
