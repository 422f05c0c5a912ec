//! Scheduled backups: when one is due, and what it is called.
//!
//! All decisions follow from the names of the backups that the schedule has taken. So a restarted
//! node needs no state, and a clock that was wrong does no lasting harm.

use chrono::NaiveDateTime;
use slipring_util::calendar::instant;

use super::backup_name::BackupName;

/// The name prefix of scheduled backups.
const PREFIX: &str = "auto-";

const TIME_IN_NAME: &str = "%Y%m%d-%H%M%S";

/// Whether the current period has no scheduled backup yet.
#[must_use]
pub fn is_backup_due(interval_s: u64, backups: &[BackupName], now_s: u64) -> bool {
    let period = |at_s: u64| at_s / interval_s.max(1);
    !backups.iter().filter_map(scheduled_at_s).any(|at_s| period(at_s) == period(now_s))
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

    #[test]
    fn only_scheduled_names_count() {
        assert_eq!(scheduled_name(1_798_072_200), "auto-20261224-003000");
        let others =
            ["nightly", "auto-", "auto-1-1", "auto-20261324-003000", "auto-20261224-006000", "auto-20261224-003000-a"];
        for other in others {
            assert_eq!(scheduled_at_s(&other.parse().unwrap()), None, "{other}");
        }
        let by_hand: Vec<BackupName> = others.map(|name| name.parse().unwrap()).to_vec();
        assert!(is_backup_due(60, &by_hand, NOW_S));
    }

    #[test]
    fn only_a_backup_of_the_current_period_counts() {
        assert!(is_backup_due(60, &[name(NOW_S - 60), name(NOW_S + 60)], NOW_S));
        assert!(!is_backup_due(60, &[name(NOW_S), name(NOW_S + 60)], NOW_S));
    }

    proptest! {
        #[test]
        fn a_scheduled_name_encodes_its_time(at_s in 0_u64..253_402_300_799) {
            prop_assert_eq!(scheduled_at_s(&name(at_s)), Some(at_s));
        }
    }
}
