//! Announces the flush of a write buffer a few commits ahead.
//!
//! The buffer of `meta` holds the segments of logs, which their next checkpoint deletes. If that
//! checkpoint comes just before the flush, they are neither written to a table nor compacted.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// A writer may have one batch in the running commit and one in the queue before it sees a notice.
const NOTICE_COMMITS: u32 = 4;

/// Only the committing thread changes it.
#[derive(Debug, Default)]
pub(crate) struct FlushNotice {
    count: AtomicU64,
    /// The commits since the notice was given, or 0.
    commits: AtomicU32,
}

impl FlushNotice {
    /// Returns how many notices have been given.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Call it before each commit. Returns whether the buffer must be sealed now. A full buffer
    /// gives notice first, but one that exceeds its memory cannot wait.
    pub(crate) fn has_ended(&self, is_full: bool, exceeds_memory: bool) -> bool {
        let commits = self.commits.load(Ordering::Relaxed);
        if exceeds_memory || commits == NOTICE_COMMITS {
            self.commits.store(0, Ordering::Relaxed);
            return true;
        }
        if commits == 0 && is_full {
            self.count.fetch_add(1, Ordering::Relaxed);
        }
        if commits > 0 || is_full {
            self.commits.store(commits + 1, Ordering::Relaxed);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_buffer_is_sealed_a_few_commits_after_its_notice() {
        let notice = FlushNotice::default();
        assert!(!notice.has_ended(false, false));
        assert_eq!(notice.count(), 0);
        let sealed = [true, true, false, false, false, false].map(|is_full| notice.has_ended(is_full, false));
        assert_eq!(sealed, [false, false, false, false, true, false]);
        assert_eq!(notice.count(), 1);
    }

    #[test]
    fn a_buffer_that_exceeds_its_memory_is_sealed_at_once() {
        assert!(FlushNotice::default().has_ended(true, true));
    }
}
