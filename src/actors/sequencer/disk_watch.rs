//! Notices that this node's disk hangs or fails its reads. A leader needs both its reads and its
//! writes, so such a node resigns.

use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use crate::metrics::Metrics;
use crate::storage::{CommitterSource, Readers};

/// A disk counts as stalled while a read or a write has taken this long.
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// Watches the threads that use the disk.
pub(crate) struct DiskWatch {
    readers: Option<Arc<dyn Readers>>,
    commit: Arc<dyn CommitterSource>,
    metrics: Metrics,
    /// How many reads had failed at the last check.
    failed_reads: u64,
}

impl DiskWatch {
    pub(crate) fn new(readers: Option<Arc<dyn Readers>>, commit: Arc<dyn CommitterSource>, metrics: Metrics) -> Self {
        Self { readers, commit, metrics, failed_reads: 0 }
    }

    /// Returns whether the disk is stalled, or has failed a read since the last check.
    pub(super) fn finds_trouble(&mut self) -> bool {
        let reads = &self.metrics.reads;
        let longest = self.readers.as_ref().and_then(|readers| readers.longest_read()).max(self.commit.current_write());
        let stalled = longest.filter(|longest| *longest >= STALLED_AFTER);
        match (reads.is_disk_stalled(), stalled) {
            (false, Some(waited)) => warn!(?waited, "the disk is stalled: a read or a write has not returned"),
            (true, None) => info!("the disk answers again"),
            _ => {}
        }
        reads.stalled_s.set(stalled.unwrap_or_default().as_secs().cast_signed());
        let failed_before = std::mem::replace(&mut self.failed_reads, reads.failed.get());
        stalled.is_some() || self.failed_reads > failed_before
    }
}
