//! Decides when to collect overwritten and deleted values while the device has free space.
//!
//! An engine's files hold three kinds of garbage. *Stale* values belong to entries that a
//! compaction has dropped. *Hidden* values belong to entries of the last level that a newer entry
//! replaces or deletes. Only a merge reveals their number, but it is at most that of the newer
//! entries. The third kind is the deletion markers themselves. On its own the engine merges only
//! enough to keep reads fast, and then up to half of what it stores may be garbage.
//!
//! The decision is pure: the time and the statistics of the files are arguments.

use std::time::Duration;

/// Less garbage than this is left where it is, in bytes.
const MIN_BYTES: u64 = 16 * 1024 * 1024;

/// The fraction of the files that may be garbage under write load. As much again may build up
/// during a collection.
const PART_UNDER_LOAD: f64 = 0.12;

/// The fraction after [`QUIET`] without writes, when a collection disturbs no client.
const PART_AT_REST: f64 = 0.1;

const QUIET: Duration = Duration::from_secs(10);

/// The minimum fraction of newer entries that is assumed to hide older ones. New items hide
/// nothing, so the last collection may have found less, but overwriting may have begun since.
const HIDING_MIN: f64 = 0.4;

/// How often garbage is checked for while nothing is written.
const QUIET_ROUND: Duration = Duration::from_secs(1);

/// How often it is checked for under load. In one second, writes can turn a seventh of a small
/// table into garbage.
const BUSY_ROUND: Duration = Duration::from_millis(100);

/// What the files of a keyspace hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// Size of all files.
    pub(crate) bytes: u64,
    /// Bytes of values that no entry refers to.
    pub(crate) stale_bytes: u64,
    /// Bytes that deletion markers take in tables.
    pub(crate) deletion_bytes: u64,
    /// Entries above the last level, and in memory.
    pub(crate) newer_entries: u64,
    /// The newer entries that have no value in the files: deletion markers, and those in memory.
    pub(crate) valueless_entries: u64,
    /// Entries of the last level.
    pub(crate) last_entries: u64,
    /// The number of the last write.
    pub(crate) last_write: Option<u64>,
}

impl Contents {
    /// Estimates the garbage, if the fraction `hiding` of the newer entries hides older ones,
    /// and if `valueless` of them take no part of the files.
    fn garbage_bytes(self, hiding: f64, valueless: u64) -> u64 {
        let entries = (self.newer_entries - valueless + self.last_entries).max(1);
        let hidden_entries = (self.newer_entries.min(self.last_entries) as f64 * hiding) as u64;
        let hidden_bytes = u128::from(self.bytes - self.stale_bytes.min(self.bytes)) * u128::from(hidden_entries);
        let hidden_bytes = u64::try_from(hidden_bytes / u128::from(entries)).unwrap_or(u64::MAX);
        self.stale_bytes.saturating_add(hidden_bytes).saturating_add(self.deletion_bytes)
    }
}

/// Decides when a collection is due. It remembers the result of the last one, so that uncollectable
/// garbage is not retried in a loop.
#[derive(Debug)]
pub(crate) struct CollectionSchedule {
    /// The contents after the last collection, if it freed nothing.
    left: Option<Contents>,
    /// The newest write, and when it was first seen.
    written: Option<(Option<u64>, Duration)>,
    /// The fraction of newer entries that hid older ones in the last collection.
    hiding: f64,
}

impl CollectionSchedule {
    pub(crate) const fn new() -> Self {
        Self { left: None, written: None, hiding: 1.0 }
    }

    /// Whether the garbage is worth a collection now. `now` is any monotonic clock. Call this at
    /// least once a second.
    pub(crate) fn is_due(&mut self, now: Duration, found: Contents) -> bool {
        let is_new = self.written.is_none_or(|(last_write, _)| last_write != found.last_write);
        if is_new {
            self.written = Some((found.last_write, now));
        }
        let is_quiet = self.written.is_some_and(|(_, since)| now.saturating_sub(since) >= QUIET);
        let part = if is_quiet { PART_AT_REST } else { PART_UNDER_LOAD };
        let limit = ((found.bytes as f64 * part) as u64).max(MIN_BYTES);
        // At rest, the estimate must not be too low, because no later write will raise it.
        let (hiding, valueless) = if is_quiet { (1.0, found.valueless_entries) } else { (self.hiding, 0) };
        let garbage = found.garbage_bytes(hiding, valueless);
        // Concurrent writes mask what a collection gained, so retry once after they have ended.
        let left = self.left.filter(|left| !is_quiet || left.last_write == found.last_write);
        // A collection merges everything. So hidden garbage after it comes from later writes, and
        // only the stale bytes count as left over.
        garbage >= limit && left.is_none_or(|left| garbage >= left.stale_bytes.saturating_add(limit / 4))
    }

    /// Records the result of a collection.
    pub(crate) fn collected(&mut self, before: Contents, after: Contents) {
        let hidden = (before.newer_entries + before.last_entries).saturating_sub(after.last_entries);
        let most_hidden = before.newer_entries.min(before.last_entries).max(1);
        self.hiding = (hidden as f64 / most_hidden as f64).clamp(HIDING_MIN, 1.0);
        let gained = before.bytes.saturating_sub(after.bytes);
        // A first collection may only find out what is stale; the next one rewrites it.
        let learned = after.stale_bytes.saturating_sub(before.stale_bytes);
        self.left = (gained.max(learned) < MIN_BYTES / 4).then_some(after);
    }
}

/// Chooses the pause between two maintenance rounds.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    last_write: Option<u64>,
}

impl Rounds {
    /// Returns the pause after a round that saw `last_write`. `is_held_up` means that garbage could
    /// not be collected. The pause is long then, because finding that out inspects every table.
    pub(crate) fn pause(&mut self, last_write: Option<u64>, is_held_up: bool) -> Duration {
        let is_written = std::mem::replace(&mut self.last_write, last_write) != last_write;
        if is_written && !is_held_up { BUSY_ROUND } else { QUIET_ROUND }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// A GiB of a million items.
    fn clean() -> Contents {
        Contents { bytes: 1024 * MIB, last_entries: 1_000_000, last_write: Some(1), ..Contents::default() }
    }

    #[test]
    fn garbage_is_looked_for_more_often_while_there_are_writes_and_room() {
        let mut rounds = Rounds::default();
        assert_eq!(rounds.pause(Some(1), false), BUSY_ROUND);
        assert_eq!(rounds.pause(Some(2), false), BUSY_ROUND);
        assert_eq!(rounds.pause(Some(2), false), QUIET_ROUND, "nothing was written since");
        assert_eq!(rounds.pause(Some(3), true), QUIET_ROUND, "nothing can be collected");
        assert_eq!(rounds.pause(Some(4), false), BUSY_ROUND);
    }

    #[test]
    fn a_clean_or_small_keyspace_is_not_collected() {
        let mut schedule = CollectionSchedule::new();
        let small = Contents { bytes: 20 * MIB, stale_bytes: 15 * MIB, ..clean() };
        for seconds in 0..100 {
            assert!(!schedule.is_due(at(seconds), clean()));
            assert!(!schedule.is_due(at(seconds), small));
        }
    }

    #[test]
    fn an_eighth_is_too_much_under_load_and_a_tenth_at_rest() {
        let stale = |mib, last_write| Contents { stale_bytes: mib * MIB, last_write: Some(last_write), ..clean() };
        let mut schedule = CollectionSchedule::new();
        assert!(schedule.is_due(at(0), stale(123, 1)));
        for second in 1..60 {
            assert!(!schedule.is_due(at(second), stale(122, second)));
        }
        assert!(!schedule.is_due(at(60), stale(103, 59)), "9 s without a write");
        assert!(schedule.is_due(at(69), stale(103, 59)));
        assert!(!schedule.is_due(at(70), stale(102, 59)));
    }

    /// Deletes take hardly any space, but each hides a value below.
    #[test]
    fn newer_entries_may_hide_as_many_values() {
        let mut schedule = CollectionSchedule::new();
        assert!(!schedule.is_due(at(0), Contents { newer_entries: 130_000, ..clean() }));
        assert!(schedule.is_due(at(1), Contents { newer_entries: 140_000, ..clean() }));
        let first_load = Contents { newer_entries: 1_000_000, last_entries: 0, ..clean() };
        assert!(!schedule.is_due(at(2), first_load), "there is nothing below them to hide");
    }

    #[test]
    fn at_rest_each_deletion_counts_for_a_whole_value() {
        let overwritten = Contents { bytes: 28 * MIB, newer_entries: 20_000, last_entries: 25_000, ..clean() };
        let deleted = Contents { valueless_entries: 20_000, ..overwritten };
        let mut schedule = CollectionSchedule::new();
        assert!(!schedule.is_due(at(0), deleted));
        assert!(!schedule.is_due(at(10), overwritten));
        assert!(schedule.is_due(at(10), deleted));
    }

    #[test]
    fn a_table_that_only_grows_is_merged_less_often_than_one_that_is_overwritten() {
        let newer = |newer_entries| Contents { newer_entries, ..clean() };
        let mut schedule = CollectionSchedule::new();
        schedule.collected(newer(140_000), Contents { last_entries: 1_140_000, ..clean() });
        assert!(!schedule.is_due(at(0), newer(400_000)));
        assert!(schedule.is_due(at(1), newer(450_000)));
        schedule.collected(newer(450_000), clean());
        assert!(schedule.is_due(at(2), newer(140_000)));
    }

    /// The deletion markers for nine tenths of the items take a fifth of the space of the last
    /// tenth.
    #[test]
    fn deletions_that_hide_nothing_any_more_go_too() {
        let few_left = Contents { bytes: 150 * MIB, last_entries: 100_000, ..clean() };
        let deleted = |mib| Contents { newer_entries: 900_000, deletion_bytes: mib * MIB, ..few_left };
        let mut schedule = CollectionSchedule::new();
        assert!(!schedule.is_due(at(0), deleted(0)));
        assert!(!schedule.is_due(at(10), deleted(0)));
        assert!(schedule.is_due(at(20), deleted(25)));
    }

    #[test]
    fn a_fruitless_collection_is_repeated_only_with_more_garbage() {
        let stale = |mib| Contents { stale_bytes: mib * MIB, ..clean() };
        let mut schedule = CollectionSchedule::new();
        assert!(schedule.is_due(at(0), stale(300)));
        schedule.collected(stale(300), Contents { bytes: 900 * MIB, ..stale(280) });
        assert!(schedule.is_due(at(1), stale(280)), "it brought something, so there may be more");
        schedule.collected(stale(280), stale(280));
        assert!(!schedule.is_due(at(2), stale(300)));
        assert!(schedule.is_due(at(3), stale(344)));
    }

    #[test]
    fn writes_beside_a_collection_do_not_end_the_collecting() {
        let contents = |mib, stale_mib, newer_entries, last_write| Contents {
            bytes: mib * MIB,
            stale_bytes: stale_mib * MIB,
            deletion_bytes: 0,
            newer_entries,
            valueless_entries: 0,
            last_entries: 50_000,
            last_write: Some(last_write),
        };
        let mut schedule = CollectionSchedule::new();
        let before = contents(92, 23, 14_000, 157);
        assert!(schedule.is_due(at(6), before));
        schedule.collected(before, contents(91, 15, 18_000, 172));
        assert!(schedule.is_due(at(7), contents(86, 30, 2000, 206)), "what the new writes hid is stale now");

        schedule.collected(before, contents(91, 23, 0, 172));
        let rest = contents(91, 24, 0, 173);
        assert!(!schedule.is_due(at(8), rest));
        assert!(schedule.is_due(at(18), rest), "the writes have ended");
        schedule.collected(rest, rest);
        assert!(!schedule.is_due(at(100), rest), "once is enough");
    }

    #[test]
    fn a_collection_that_found_out_what_is_stale_is_followed_by_another() {
        let hidden = Contents { newer_entries: 900_000, ..clean() };
        let found = Contents { stale_bytes: 400 * MIB, last_entries: 600_000, ..clean() };
        let mut schedule = CollectionSchedule::new();
        schedule.collected(hidden, found);
        assert!(schedule.is_due(at(0), found));
    }
}
