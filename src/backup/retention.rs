//! Decides which scheduled backups can be deleted.
//!
//! A backup stays while any rule of any member's schedule keeps it. Periods without a backup do not
//! count, so that a long pause deletes nothing. The rules for days and weeks also keep the last
//! backup of each dropped table, because no later backup can stand in for it.

use std::collections::BTreeSet;

use slipring_item::TableId;
use slipring_metadata::BackupSchedule;

use super::backup_name::BackupName;
use super::schedule::scheduled_at_s;

const DAY_S: u64 = 86_400;

/// From the Monday before 1970 to 1970.
const SINCE_MONDAY_S: u64 = 3 * DAY_S;

/// A backup that the cluster's schedule may have taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledBackup {
    pub name: BackupName,
    pub tables: BTreeSet<TableId>,
}

/// Keeps the last backup of each of the latest `count` periods.
#[derive(Clone, Copy)]
struct Rule {
    count: usize,
    period_s: u64,
    shift_s: u64,
}

impl Rule {
    fn period(self, at_s: u64) -> u64 {
        (at_s + self.shift_s) / self.period_s
    }

    /// Returns the times of the backups that this rule keeps, the latest first.
    fn kept(self, latest_first: &[u64]) -> Vec<u64> {
        let mut kept = latest_first.to_vec();
        kept.dedup_by_key(|at_s| self.period(*at_s));
        kept.truncate(self.count);
        kept
    }

    /// Returns the first period from which the last backups of dropped tables are kept. It precedes
    /// the rule's own periods, because the latest of those has only begun.
    fn first_period(self, latest_first: &[u64]) -> Option<u64> {
        let oldest_s = self.kept(latest_first).pop()?;
        Some(self.period(oldest_s).saturating_sub(1))
    }
}

/// Returns the scheduled backups that none of the `schedules` keeps. Backups dated in the future
/// are ignored, so that a clock that was ahead does not displace the correctly dated ones.
#[must_use]
pub fn outlived(schedules: &[BackupSchedule], backups: &[ScheduledBackup], now_s: u64) -> Vec<BackupName> {
    let dated = backups.iter().filter_map(|backup| Some((scheduled_at_s(&backup.name)?, backup)));
    let mut past: Vec<(u64, &ScheduledBackup)> = dated.filter(|(at_s, _)| *at_s <= now_s).collect();
    past.sort_unstable_by(|(one_s, _), (other_s, _)| other_s.cmp(one_s));
    let latest_first: Vec<u64> = past.iter().map(|(at_s, _)| *at_s).collect();
    let last_of_tables = last_of_each_table(&past);

    let mut kept = BTreeSet::new();
    for schedule in schedules {
        let last = Rule { count: schedule.keep_last, period_s: 1, shift_s: 0 };
        // The backups of a member with a shorter interval must not displace this member's.
        let last_periods = Rule { period_s: schedule.interval_s.max(1), ..last };
        let daily = Rule { count: schedule.keep_daily, period_s: DAY_S, shift_s: 0 };
        let weekly = Rule { count: schedule.keep_weekly, period_s: 7 * DAY_S, shift_s: SINCE_MONDAY_S };
        for rule in [last, last_periods, daily, weekly] {
            kept.extend(rule.kept(&latest_first));
        }
        for rule in [daily, weekly] {
            let Some(first) = rule.first_period(&latest_first) else { continue };
            kept.extend(last_of_tables.iter().filter(|at_s| rule.period(**at_s) >= first));
        }
    }
    past.into_iter().rev().filter(|(at_s, _)| !kept.contains(at_s)).map(|(_, backup)| backup.name.clone()).collect()
}

/// Returns the times of the backups that have a table which all later ones lack, the latest first.
/// Tables count by their ids, because the name of a dropped table may have passed to a new one.
fn last_of_each_table(latest_first: &[(u64, &ScheduledBackup)]) -> Vec<u64> {
    let mut seen = BTreeSet::new();
    let mut times = Vec::new();
    for (at_s, backup) in latest_first {
        if !backup.tables.is_subset(&seen) {
            times.push(*at_s);
            seen.extend(&backup.tables);
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::scheduled_name;

    const HOUR_S: u64 = 3_600;

    fn backup(hour: u64, tables: &[u32]) -> ScheduledBackup {
        let name = scheduled_name(hour * HOUR_S).parse().unwrap();
        ScheduledBackup { name, tables: tables.iter().copied().map(TableId).collect() }
    }

    fn hourly([keep_last, keep_daily, keep_weekly]: [usize; 3]) -> BackupSchedule {
        BackupSchedule { interval_s: HOUR_S, keep_last, keep_daily, keep_weekly }
    }

    /// Returns the hours of the backups that stay.
    fn kept(schedules: &[BackupSchedule], backups: &[ScheduledBackup], now_hour: u64) -> Vec<u64> {
        let gone = outlived(schedules, backups, now_hour * HOUR_S);
        let left = backups.iter().filter(|backup| !gone.contains(&backup.name));
        left.map(|backup| scheduled_at_s(&backup.name).unwrap() / HOUR_S).collect()
    }

    #[test]
    fn only_scheduled_names_count() {
        let by_hand = ["nightly", "auto-1-1", "auto-19700101-000000-a"];
        let by_hand = by_hand.map(|name| ScheduledBackup { name: name.parse().unwrap(), tables: BTreeSet::new() });
        assert_eq!(outlived(&[hourly([1, 0, 0])], &by_hand, DAY_S), []);
    }

    #[test]
    fn backups_of_a_clock_that_was_ahead_drive_out_none() {
        let backups = [1, 2, 50, 51].map(|hour| backup(hour, &[1]));
        assert_eq!(kept(&[hourly([1, 0, 0])], &backups, 2), [2, 50, 51]);
    }

    #[test]
    fn a_backup_stays_while_any_member_keeps_it() {
        let backups: Vec<_> = (0..60).map(|hour| backup(hour, &[1])).collect();
        assert_eq!(kept(&[hourly([3, 0, 0]), hourly([1, 2, 0])], &backups, 59), [47, 57, 58, 59]);
        let slower = BackupSchedule { interval_s: 10 * HOUR_S, ..hourly([3, 0, 0]) };
        assert_eq!(kept(&[hourly([1, 0, 0]), slower], &backups, 59), [39, 49, 57, 58, 59]);
    }

    #[test]
    fn the_last_backup_of_a_dropped_table_stays_for_whole_days_or_weeks() {
        // The table 2 is dropped after the hour 5, and the table 3 takes its name.
        let until = |now: u64| Vec::from_iter((0..=now).map(|hour| backup(hour, &[1, if hour <= 5 { 2 } else { 3 }])));
        let is_kept = |keep, now: u64| kept(&[hourly(keep)], &until(now), now).contains(&5);
        assert_eq!(kept(&[hourly([1, 7, 0])], &until(20), 20), [5, 20]);
        assert_eq!([8 * 24 - 1, 8 * 24].map(|now| is_kept([3, 7, 0], now)), [true, false]);
        assert_eq!([28 * 24, 35 * 24].map(|now| is_kept([3, 7, 4], now)), [true, false]);
        assert_eq!([7, 8].map(|now| is_kept([3, 0, 0], now)), [true, false]);
    }

    proptest! {
        /// Pruning after each backup leaves the same backups as pruning once at the end.
        #[test]
        fn retention_does_not_depend_on_when_backups_are_pruned(
            hours in prop::collection::btree_set(0_u64..2_000, 1..60),
            dropped_in in 0_u64..2_000,
            keep in [1..4_usize, 0..5, 0..5],
        ) {
            let schedules = [hourly(keep)];
            let taken = |hour: u64| backup(hour, if hour < dropped_in { &[1, 2] } else { &[1] });
            let mut there = Vec::new();
            for &hour in &hours {
                there.push(taken(hour));
                let gone = outlived(&schedules, &there, hour * HOUR_S);
                prop_assert!(!gone.contains(&taken(hour).name));
                there.retain(|backup| !gone.contains(&backup.name));
            }
            let all: Vec<_> = hours.iter().copied().map(taken).collect();
            let at_once = kept(&schedules, &all, 2_000);
            prop_assert_eq!(&there, &Vec::from_iter(at_once.into_iter().map(taken)));
            let days: BTreeSet<u64> = hours.iter().map(|hour| hour / 24).collect();
            prop_assert!(there.len() >= keep[0].min(all.len()).max(keep[1].min(days.len())));
            prop_assert!(there.len() <= keep.iter().sum::<usize>() + 1);
        }
    }
}
