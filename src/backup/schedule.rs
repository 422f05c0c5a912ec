//! Scheduled backups: when one is due, what it is called, and which ones can be deleted.
//!
//! All decisions follow from the names of the backups that the schedule has taken. So a restarted
//! node needs no state, and a clock that was wrong does no lasting harm.

use std::collections::BTreeSet;

use chrono::NaiveDateTime;
use slipring_util::calendar::instant;

use super::backup_name::BackupName;

/// The name prefix of scheduled backups.
const PREFIX: &str = "auto-";

const TIME_IN_NAME: &str = "%Y%m%d-%H%M%S";

const DAY_S: u64 = 86_400;

/// From the Monday before 1970 to 1970.
const SINCE_MONDAY_S: u64 = 3 * DAY_S;

/// How often a backup is taken, and which ones are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// One backup is taken in each period of this length. Periods count from the Unix epoch.
    pub interval_s: u64,
    /// How many of the latest backups are kept.
    pub keep_last: usize,
    /// For how many days the last backup of each day is kept.
    pub keep_daily: usize,
    /// For how many weeks the last backup of each week is kept.
    pub keep_weekly: usize,
}

impl Schedule {
    /// Whether the current period has no scheduled backup yet.
    #[must_use]
    pub fn is_due(&self, backups: &[BackupName], now_s: u64) -> bool {
        let period = |at_s: u64| at_s / self.interval_s.max(1);
        !backups.iter().filter_map(scheduled_at_s).any(|at_s| period(at_s) == period(now_s))
    }

    /// Returns the scheduled backups that no rule keeps. Days and weeks without a backup do not
    /// count, so that a long pause deletes nothing. Backups dated in the future are ignored, so
    /// that a clock that was ahead does not displace the correctly dated ones.
    #[must_use]
    pub fn outlived(&self, backups: &[BackupName], now_s: u64) -> Vec<BackupName> {
        let mut latest_first: Vec<u64> =
            backups.iter().filter_map(scheduled_at_s).filter(|at_s| *at_s <= now_s).collect();
        latest_first.sort_unstable_by(|one, other| other.cmp(one));
        let last_of_each = |(count, period_s, shift_s): (usize, u64, u64)| {
            let mut last = latest_first.clone();
            last.dedup_by_key(|at_s| (*at_s + shift_s) / period_s);
            last.truncate(count);
            last
        };
        let rules =
            [(self.keep_last, 1, 0), (self.keep_daily, DAY_S, 0), (self.keep_weekly, 7 * DAY_S, SINCE_MONDAY_S)];
        let kept: BTreeSet<u64> = rules.into_iter().flat_map(last_of_each).collect();
        let is_outlived = |at_s: u64| at_s <= now_s && !kept.contains(&at_s);
        backups.iter().filter(|name| scheduled_at_s(name).is_some_and(is_outlived)).cloned().collect()
    }
}

/// Returns the name for a backup that begins at this Unix time, such as `auto-20261224-003000`.
#[must_use]
pub fn scheduled_name(at_s: u64) -> String {
    format!("{PREFIX}{}", instant(at_s.saturating_mul(1000)).format(TIME_IN_NAME))
}

/// Returns the Unix time in the name of a scheduled backup, or `None` for any other name.
#[must_use]
pub fn scheduled_at_s(name: &BackupName) -> Option<u64> {
    let time = NaiveDateTime::parse_from_str(name.as_str().strip_prefix(PREFIX)?, TIME_IN_NAME).ok()?;
    let at_s = u64::try_from(time.and_utc().timestamp()).ok()?;
    // Reject other spellings that the parser accepts.
    (scheduled_name(at_s) == name.as_str()).then_some(at_s)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW_S: u64 = 1_798_000_000;

    fn name(at_s: u64) -> BackupName {
        scheduled_name(at_s).parse().unwrap()
    }

    fn schedule(interval_s: u64, [keep_last, keep_daily, keep_weekly]: [usize; 3]) -> Schedule {
        Schedule { interval_s, keep_last, keep_daily, keep_weekly }
    }

    #[test]
    fn only_scheduled_names_count() {
        assert_eq!(scheduled_name(1_798_072_200), "auto-20261224-003000");
        let others =
            ["nightly", "auto-", "auto-1-1", "auto-20261324-003000", "auto-20261224-006000", "auto-20261224-003000-a"];
        for other in others {
            assert_eq!(scheduled_at_s(&other.parse().unwrap()), None, "{other}");
        }
        let by_hand: Vec<BackupName> = others.map(|name| name.parse().unwrap()).to_vec();
        assert!(schedule(60, [1, 0, 0]).is_due(&by_hand, NOW_S));
        assert_eq!(schedule(60, [1, 0, 0]).outlived(&by_hand, NOW_S), []);
    }

    #[test]
    fn backups_of_a_clock_that_was_ahead_drive_out_none() {
        let ahead: Vec<BackupName> = (1..10).map(|day| name(NOW_S + day * DAY_S)).collect();
        let all = [ahead, vec![name(NOW_S - DAY_S), name(NOW_S)]].concat();
        assert_eq!(schedule(DAY_S, [1, 0, 0]).outlived(&all, NOW_S), [name(NOW_S - DAY_S)]);
        assert!(!schedule(DAY_S, [1, 0, 0]).is_due(&all, NOW_S));
    }

    proptest! {
        #[test]
        fn a_scheduled_name_encodes_its_time(at_s in 0_u64..253_402_300_799) {
            prop_assert_eq!(scheduled_at_s(&name(at_s)), Some(at_s));
        }

        /// Pruning after each backup leaves the same backups as pruning once at the end.
        #[test]
        fn retention_does_not_depend_on_when_backups_are_pruned(
            hours in prop::collection::btree_set(0_u64..2_000, 1..60),
            keep in [1..4_usize, 0..5, 0..5],
        ) {
            let schedule = schedule(3_600, keep);
            let taken: Vec<BackupName> = hours.iter().map(|hour| name(hour * 3_600)).collect();
            let mut there: Vec<BackupName> = Vec::new();
            for (backup, hour) in taken.iter().zip(&hours) {
                prop_assert!(schedule.is_due(&there, hour * 3_600));
                there.push(backup.clone());
                prop_assert!(!schedule.is_due(&there, hour * 3_600));
                let gone = schedule.outlived(&there, hour * 3_600);
                prop_assert!(!gone.contains(backup));
                there.retain(|name| !gone.contains(name));
            }
            let last = hours.last().copied().unwrap_or_default() * 3_600;
            let gone = schedule.outlived(&taken, last);
            prop_assert_eq!(&there, &taken.iter().filter(|name| !gone.contains(name)).cloned().collect::<Vec<_>>());
            let days: BTreeSet<u64> = hours.iter().map(|hour| hour / 24).collect();
            prop_assert!(there.len() >= keep[0].min(taken.len()).max(keep[1].min(days.len())));
            prop_assert!(there.len() <= keep.iter().sum::<usize>());
        }
    }
}
