//! Makes a collection of garbage rest between slices of its work while the node serves clients.
//!
//! A low priority is not enough. A request wakes a dozen threads in turn, and each of them may wait
//! for a time slice of a merge, which never blocks. So the merge takes a tenth of the time, but
//! works on without a rest as long as it would otherwise fall behind the writes.
//!
//! Other merges never rest, because commits wait for them. The hook is a compaction filter that
//! keeps every entry.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};

/// A merge works for at least this long between two rests.
const SLICE: Duration = Duration::from_millis(1);

/// The clock is read after this many entries.
const ENTRIES_PER_LOOK: u64 = 64;

/// A rest lasts this many times as long as its slice, up to [`REST_MAX`].
const REST_FACTOR: u32 = 9;
const REST_MAX: Duration = Duration::from_millis(100);

/// A merge passes at least this many entries for each one that is written. The garbage that builds
/// up meanwhile is then about a twentieth of the data.
const MERGED_PER_WRITTEN: u64 = 20;

/// What a collection must know to decide on its rests. It outlives a reopening of the engine.
#[derive(Debug, Default)]
pub(crate) struct Rests {
    serves_clients: AtomicBool,
    is_urgent: AtomicBool,
    /// The entries of all commits so far.
    written: AtomicU64,
    /// The thread that is collecting garbage.
    collector: Mutex<Option<ThreadId>>,
    /// The rests of all collections so far.
    taken: AtomicU64,
    /// A test locks this to hold up the merges into the last level.
    #[cfg(test)]
    pub(super) last_level_gate: std::sync::RwLock<()>,
}

impl Rests {
    pub(crate) fn set_serves_clients(&self, serves_clients: bool) {
        self.serves_clients.store(serves_clients, Ordering::Relaxed);
    }

    pub(crate) fn count_written(&self, entries: usize) {
        self.written.fetch_add(entries as u64, Ordering::Relaxed);
    }

    /// Lets the running or the next collection end without rests, because something waits for it.
    pub(crate) fn hurry(&self) {
        self.is_urgent.store(true, Ordering::Relaxed);
    }

    pub(crate) fn taken(&self) -> u64 {
        self.taken.load(Ordering::Relaxed)
    }

    /// Runs a collection, whose merges on this thread may rest.
    pub(crate) fn during<T>(&self, collect: impl FnOnce() -> T) -> T {
        *self.collector() = Some(thread::current().id());
        let result = collect();
        *self.collector() = None;
        self.is_urgent.store(false, Ordering::Relaxed);
        result
    }

    fn collector(&self) -> MutexGuard<'_, Option<ThreadId>> {
        self.collector.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn are_wanted(&self) -> bool {
        self.serves_clients.load(Ordering::Relaxed) && !self.is_urgent.load(Ordering::Relaxed)
    }
}

/// How far a merge is behind the writes.
#[derive(Debug)]
struct Arrears {
    /// The entries that the engine had written at the end of the last slice.
    written: u64,
    owed: u64,
}

impl Arrears {
    /// Returns the rest after a slice that has merged these entries, if there is time for one.
    fn rest_after(&mut self, slice: Duration, merged: u64, written: u64) -> Option<Duration> {
        self.owed += (written - self.written) * MERGED_PER_WRITTEN;
        self.owed = self.owed.saturating_sub(merged);
        self.written = written;
        (self.owed == 0).then(|| (slice * REST_FACTOR).min(REST_MAX))
    }
}

/// Gives each merge its filter.
pub(crate) struct RestingFilters(pub(crate) Arc<Rests>);

impl Factory for RestingFilters {
    fn name(&self) -> &'static str {
        "rests"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let rests = Arc::clone(&self.0);
        let is_collection = *rests.collector() == Some(thread::current().id());
        let arrears = Arrears { written: rests.written.load(Ordering::Relaxed), owed: 0 };
        Box::new(RestingFilter { rests, is_collection, arrears, slice_began: Instant::now(), merged: 0 })
    }
}

struct RestingFilter {
    rests: Arc<Rests>,
    is_collection: bool,
    arrears: Arrears,
    slice_began: Instant,
    /// The entries of the present slice.
    merged: u64,
}

impl RestingFilter {
    fn end_slice_if_due(&mut self) {
        let slice = self.slice_began.elapsed();
        if slice < SLICE {
            return;
        }
        let written = self.rests.written.load(Ordering::Relaxed);
        let rest = self.arrears.rest_after(slice, self.merged, written);
        if let Some(rest) = rest.filter(|_| self.rests.are_wanted()) {
            self.rests.taken.fetch_add(1, Ordering::Relaxed);
            thread::sleep(rest);
        }
        self.slice_began = Instant::now();
        self.merged = 0;
    }
}

impl CompactionFilter for RestingFilter {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _context: &Context) -> lsm_tree::Result<Verdict> {
        #[cfg(test)]
        drop(_context.is_last_level.then(|| self.rests.last_level_gate.read()));
        self.merged += 1;
        if self.is_collection && self.merged.is_multiple_of(ENTRIES_PER_LOOK) {
            self.end_slice_if_due();
        }
        Ok(Verdict::Keep)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn without_writes_a_merge_takes_a_tenth_of_the_time() {
        let mut arrears = Arrears { written: 7, owed: 0 };
        assert_eq!(arrears.rest_after(SLICE, 500, 7), Some(9 * SLICE));
        assert_eq!(arrears.rest_after(Duration::from_secs(3), 500, 7), Some(REST_MAX));
    }

    proptest! {
        #[test]
        fn a_merge_rests_only_while_it_is_ahead_of_the_writes(
            slices in prop::collection::vec((1..2_000_u64, 0..150_u64), 1..50),
        ) {
            let mut arrears = Arrears { written: 0, owed: 0 };
            let (mut all_merged, mut all_written) = (0, 0);
            for (merged, written) in slices {
                all_merged += merged;
                all_written += written;
                if arrears.rest_after(SLICE, merged, all_written).is_some() {
                    prop_assert!(all_merged >= all_written * MERGED_PER_WRITTEN);
                }
            }
        }
    }
}
