//! Notices that this node's disk hangs, fails its reads, or is too slow for its commits. A leader
//! needs both its reads and its writes, so such a node resigns.

use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use crate::dynamo::ring::sidelining::CommitPace;
use crate::metrics::Metrics;
use crate::storage::{CommitterSource, Readers};

/// A disk counts as stalled while a read or a write has taken this long.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(5);

/// A write may need a takeover, an entry and a record, each behind another sync.
const SYNCS_PER_REQUEST_MAX: u32 = 6;

/// Watches the threads that use the disk.
pub(crate) struct DiskWatch {
    readers: Option<Arc<dyn Readers>>,
    commit: Arc<dyn CommitterSource>,
    metrics: Metrics,
    /// How many reads had failed at the last check.
    failed_reads: u64,
    /// A read or a write of the disk is slow if it takes this long.
    slow_after: Duration,
    pace: CommitPace,
}

impl DiskWatch {
    pub(crate) fn new(
        readers: Option<Arc<dyn Readers>>,
        commit: Arc<dyn CommitterSource>,
        request_timeout: Duration,
        metrics: Metrics,
    ) -> Self {
        Self {
            readers,
            commit,
            metrics,
            failed_reads: 0,
            slow_after: request_timeout / SYNCS_PER_REQUEST_MAX,
            pace: CommitPace::default(),
        }
    }

    /// Returns whether writes time out on this leader while its disk is slow.
    pub(super) fn is_too_slow(&mut self, now_ms: u64) -> bool {
        let is_slow = self.longest_access() >= Some(self.slow_after);
        self.pace.is_too_slow(is_slow, self.metrics.leaders.late_writes.get(), now_ms)
    }

    fn longest_access(&self) -> Option<Duration> {
        self.readers.as_ref().and_then(|readers| readers.longest_read()).max(self.commit.current_write())
    }

    /// Returns whether the disk is stalled, or has failed a read since the last check.
    pub(super) fn finds_trouble(&mut self) -> bool {
        let reads = &self.metrics.reads;
        let stalled = self.longest_access().filter(|longest| *longest >= STALLED_AFTER);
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
