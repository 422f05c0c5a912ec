//! Decides when garbage is collected on a full device, and whether there is room for it.
//!
//! fjall collects garbage only after a flush. A device that refuses puts soon has nothing left to
//! flush, or only a trickle of deletes that reaches no garbage. fjall would then keep its garbage,
//! and puts would be refused forever. So the storage starts a *reclaim*, which `Reclaimer` runs.
//!
//! The decision is pure: the time and the situation are arguments.

use std::time::Duration;

/// A reclaim that frees less than this counts as fruitless. Larger write buffers are flushed before
/// a reclaim starts.
const MIN_GAIN_BYTES: u64 = 1024 * 1024;

/// The pause after a fruitless reclaim, if the situation has changed since.
const PAUSE: Duration = Duration::from_secs(1);

/// The pause if nothing has changed. A retry can still help, because a scan may have pinned the
/// garbage.
const PAUSE_UNCHANGED: Duration = Duration::from_secs(60);

/// A compaction may rewrite a value file if at least this fraction of it is garbage.
pub(crate) const MIN_STALE_PART: f32 = 0.25;

/// It rewrites only this fraction of those files, oldest first and rounded down. That bounds the
/// disk space that a compaction needs.
pub(crate) const REWRITTEN_PART: f32 = 0.5;

/// Room for manifests, filters and the ends of files, in bytes.
const OVERHEAD_BYTES: u64 = 1024 * 1024;

/// The state of the device and the engine on which a reclaim is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Situation {
    pub(crate) free_bytes: u64,
    /// Bytes of unflushed write buffers. This is seldom 0, because deletes continue.
    pub(crate) unflushed_bytes: u64,
    /// Whether a merge is running.
    pub(crate) is_compacting: bool,
    /// The number of the last write that may have made garbage.
    pub(crate) last_write: Option<u64>,
}

impl Situation {
    /// Less free space is a change too, because fjall's own compactions leave superseded files.
    fn has_changed_since(self, then: Self) -> bool {
        self.last_write != then.last_write || self.free_bytes.abs_diff(then.free_bytes) >= MIN_GAIN_BYTES
    }

    /// Whether the engine has finished its flushes and merges.
    const fn is_settled(self) -> bool {
        self.unflushed_bytes < MIN_GAIN_BYTES && !self.is_compacting
    }

    const fn gain_since(self, then: Self) -> u64 {
        self.free_bytes.saturating_sub(then.free_bytes)
    }
}

/// Allows one reclaim at a time. The next may start at once if the last one freed space, and
/// otherwise after a pause.
#[derive(Debug, Default)]
pub(crate) struct ReclaimSchedule {
    /// The situation in which the running one was started.
    running: Option<Situation>,
    /// When the last reclaim ended and the situation then, if it freed nothing.
    fruitless: Option<(Duration, Situation)>,
}

impl ReclaimSchedule {
    /// Whether a reclaim should start now. If so, it counts as running. `now` is any monotonic
    /// clock.
    pub(crate) fn start(&mut self, now: Duration, situation: Situation) -> bool {
        let is_due = self.running.is_none()
            && situation.is_settled()
            && self.fruitless.is_none_or(|(ended_at, left)| {
                let pause = if situation.has_changed_since(left) { PAUSE } else { PAUSE_UNCHANGED };
                now.saturating_sub(ended_at) >= pause
            });
        if is_due {
            self.running = Some(situation);
        }
        is_due
    }

    /// Whether a collection may start while the device has room and writes come in; if so, it
    /// counts as running.
    pub(crate) fn start_beside_writes(&mut self, situation: Situation) -> bool {
        let is_free = self.running.is_none();
        if is_free {
            self.running = Some(situation);
        }
        is_free
    }

    /// Records the end of the running reclaim. Returns the bytes freed.
    pub(crate) fn end(&mut self, now: Duration, situation: Situation) -> u64 {
        let freed = self.running.take().map_or(0, |started| situation.gain_since(started));
        self.fruitless = (freed < MIN_GAIN_BYTES).then_some((now, situation));
        freed
    }
}

/// A file of values that are kept apart from their keys.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueFile {
    pub(crate) bytes: u64,
    /// The bytes that tables still refer to.
    pub(crate) live_bytes: u64,
}

impl ValueFile {
    fn is_stale(self, part: f32) -> bool {
        self.bytes.saturating_sub(self.live_bytes) as f32 >= self.bytes as f32 * part
    }
}

/// Returns the most extra space that a major compaction needs before it frees any: a copy of all
/// tables, and the live bytes of the value files that it may rewrite. `files` is oldest first.
///
/// fjall measures staleness before compression, so files near the limit may or may not count.
pub(crate) fn room_needed(table_bytes: u64, files: &[ValueFile]) -> u64 {
    let may_be_stale = |file: &&ValueFile| file.is_stale(MIN_STALE_PART * 0.5);
    let candidates = files.iter().filter(may_be_stale).count();
    // Rounds like fjall does.
    let rewritten = (candidates as f32 * REWRITTEN_PART) as usize;
    // fjall takes the oldest files, so it stops once it has `rewritten` that are surely stale.
    let surely_stale = files.iter().enumerate().filter(|(_, file)| file.is_stale(MIN_STALE_PART * 1.5));
    let end = surely_stale.map(|(index, _)| index + 1).nth(rewritten.saturating_sub(1)).unwrap_or(files.len());
    let mut live_bytes: Vec<u64> = files[..end].iter().filter(may_be_stale).map(|file| file.live_bytes).collect();
    live_bytes.sort_unstable_by(|one, other| other.cmp(one));
    OVERHEAD_BYTES + table_bytes + live_bytes.iter().take(rewritten).sum::<u64>()
}

/// Whether a compaction may take `needed_bytes`. It may use three quarters of the space that is
/// free after the pending flushes. Meanwhile the gate keeps deletes from using that space.
pub(crate) const fn has_room(needed_bytes: u64, situation: Situation) -> bool {
    fits(needed_bytes, situation.free_bytes, situation.unflushed_bytes)
}

pub(crate) const fn fits(needed_bytes: u64, free_bytes: u64, unflushed_bytes: u64) -> bool {
    needed_bytes <= free_bytes.saturating_sub(unflushed_bytes) / 4 * 3
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn free(mib: u64) -> Situation {
        Situation { free_bytes: mib * MIB, unflushed_bytes: 0, is_compacting: false, last_write: Some(7) }
    }

    #[test]
    fn only_one_runs_at_a_time() {
        let mut schedule = ReclaimSchedule::default();
        assert!(schedule.start(at(0), free(10)));
        assert!(!schedule.start(at(1000), free(50)));
    }

    #[test]
    fn a_reclaim_waits_for_flushes_and_compactions() {
        let mut schedule = ReclaimSchedule::default();
        assert!(!schedule.start(at(0), Situation { is_compacting: true, ..free(10) }));
        assert!(!schedule.start(at(0), Situation { unflushed_bytes: MIB, ..free(10) }));
        assert!(schedule.start(at(0), Situation { unflushed_bytes: MIB - 1, ..free(10) }), "a trickle of deletes");
    }

    #[test]
    fn the_next_one_starts_at_once_while_they_free_something() {
        let mut schedule = ReclaimSchedule::default();
        assert!(schedule.start(at(0), free(10)));
        assert_eq!(schedule.end(at(2), free(11)), MIB);
        assert!(schedule.start(at(2), free(11)));
    }

    #[test]
    fn one_that_freed_nothing_is_not_repeated_until_something_changes() {
        let mut schedule = ReclaimSchedule::default();
        assert!(schedule.start(at(0), free(10)));
        assert_eq!(schedule.end(at(2), free(10)), 0);
        assert!(!schedule.start(at(20), free(10)));
        assert!(!schedule.start(at(20), Situation { free_bytes: 11 * MIB - 1, ..free(10) }), "much the same");
        assert!(!schedule.start(at(20), Situation { free_bytes: 9 * MIB + 1, ..free(10) }), "much the same");
        assert!(schedule.start(at(20), free(11)), "more room to work in");
        assert_eq!(schedule.end(at(21), free(9)), 0, "deletes have taken some");
        assert!(schedule.start(at(22), Situation { last_write: Some(8), ..free(9) }), "new garbage");
    }

    #[test]
    fn a_stream_of_deletes_does_not_make_it_run_all_the_time() {
        let mut schedule = ReclaimSchedule::default();
        assert!(schedule.start(at(0), free(10)));
        schedule.end(at(2), free(10));
        let deleted = Situation { last_write: Some(8), ..free(10) };
        assert!(!schedule.start(at(3) - Duration::from_millis(1), deleted));
        assert!(schedule.start(at(3), deleted));
    }

    #[test]
    fn one_that_freed_nothing_is_tried_again_after_a_minute() {
        let mut schedule = ReclaimSchedule::default();
        assert!(schedule.start(at(0), free(10)));
        schedule.end(at(2), free(10));
        assert!(!schedule.start(at(61), free(10)));
        assert!(schedule.start(at(62), free(10)), "a scan may have held on to the garbage");
    }

    #[test]
    fn half_of_the_files_with_garbage_are_counted() {
        let needed = |live_bytes: &[u64]| {
            let files = live_bytes.iter().map(|live_bytes| ValueFile { bytes: 100, live_bytes: *live_bytes });
            room_needed(5, &files.collect::<Vec<_>>()) - OVERHEAD_BYTES
        };
        assert_eq!(needed(&[]), 5);
        assert_eq!(needed(&[70]), 5, "half of one is none");
        assert_eq!(needed(&[1, 60]), 5 + 1, "the oldest");
        assert_eq!(needed(&[80, 2, 60]), 5 + 80, "the oldest or the second: the larger one");
        assert_eq!(needed(&[1, 99]), 5, "one of them has no garbage");
        assert_eq!(needed(&[80, 81]), 5 + 81, "any of them");
        assert_eq!(needed(&[99, 1, 70, 3, 8]), 5 + 70 + 3, "not both 70 and 8");
    }

    #[test]
    fn a_quarter_of_what_is_free_is_left() {
        assert!(has_room(9 * MIB, free(12)));
        assert!(!has_room(9 * MIB + 1, free(12)));
        assert!(!has_room(9 * MIB, Situation { unflushed_bytes: 4, ..free(12) }));
        assert!(!has_room(1, Situation { unflushed_bytes: 1, ..free(0) }));
    }
}
