//! Decides whether one replica may answer an eventually consistent read alone.
//!
//! A coordinator polls the replicas of a log while it is being read. Every write that was committed
//! before a poll is at or before the most recent entry that the poll finds. Once every replica is
//! complete through that entry, none lacks a write from before the poll. Under load that takes
//! until the next poll. Times come from the coordinator's monotonic clock alone.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::log::Position;

/// A read from one replica misses no write that was committed this long before it.
pub(crate) const STALENESS_MAX: Duration = Duration::from_secs(5);

/// Two polls and their replies fit into [`STALENESS_MAX`].
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// For fewer reads than this, a poll costs more messages than it saves.
const READS_PER_POLL_MIN: u32 = 4;

/// How far one replica of a log has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaProgress {
    pub(crate) last: Position,
    /// The records on its disk include every write up to here. `None` if they have gaps.
    pub(crate) complete_through: Option<Position>,
}

/// What a coordinator knows of the replicas of one log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Freshness {
    /// Every replica has all writes that were committed before this time.
    complete_at: Option<Duration>,
    /// The most recent entry of the last successful poll, and when that poll began.
    target: Option<(Position, Duration)>,
    polled_at: Option<Duration>,
    reads_since_poll: u32,
}

impl Freshness {
    pub(crate) fn allows_single_replica(&self, now: Duration) -> bool {
        self.complete_at.is_some_and(|complete_at| now < complete_at + STALENESS_MAX)
    }

    /// Counts a read. If a poll is due, returns the entry that the replicas should have by now.
    pub(crate) fn count_read(&mut self, now: Duration) -> Option<Position> {
        self.reads_since_poll = self.reads_since_poll.saturating_add(1);
        let is_too_soon = self.polled_at.is_some_and(|polled_at| now < polled_at + POLL_INTERVAL);
        if is_too_soon || self.reads_since_poll < READS_PER_POLL_MIN {
            return None;
        }
        self.polled_at = Some(now);
        self.reads_since_poll = 0;
        Some(self.target.unwrap_or_default().0)
    }

    /// Takes the replies of all replicas to the poll that `began` then.
    pub(crate) fn polled(&mut self, began: Duration, replicas: &[ReplicaProgress]) {
        let last = replicas.iter().map(|replica| replica.last).max().expect("a log has replicas");
        let previous = self.target.replace((last, began));
        for (target, polled_at) in previous.into_iter().chain(self.target) {
            if replicas.iter().all(|replica| replica.complete_through >= Some(target)) {
                self.complete_at = self.complete_at.max(Some(polled_at));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn progress(last: u64, complete_through: Option<u64>) -> ReplicaProgress {
        let at = |index| Position { index, ..Position::default() };
        ReplicaProgress { last: at(last), complete_through: complete_through.map(at) }
    }

    /// Writes one entry each second, and reads often. Returns whether one replica may answer.
    fn tick(freshness: &mut Freshness, second: u64, follower: ReplicaProgress) -> bool {
        let now = Duration::from_secs(second);
        for _ in 0..READS_PER_POLL_MIN {
            if freshness.count_read(now).is_some() {
                freshness.polled(now, &[progress(second, Some(second)), follower]);
            }
        }
        freshness.allows_single_replica(now)
    }

    #[test]
    fn a_follower_that_always_trails_by_one_entry_still_answers_alone() {
        let mut freshness = Freshness::default();
        for second in 1..30 {
            assert_eq!(tick(&mut freshness, second, progress(second, Some(second - 1))), second >= 3);
        }
    }

    proptest! {
        #[test]
        fn a_single_replica_never_lacks_a_write_older_than_the_bound(steps in prop::collection::vec(0..8, 1..60)) {
            let mut freshness = Freshness::default();
            let mut follower = progress(0, Some(0));
            let mut has_all_until = 0;
            for (second, step) in (1..).zip(steps) {
                if step == 0 {
                    follower = progress(second, Some(second));
                    has_all_until = second;
                } else if step == 1 {
                    follower = progress(second, None);
                }
                if tick(&mut freshness, second, follower) {
                    prop_assert!(second - has_all_until < STALENESS_MAX.as_secs());
                }
            }
        }
    }
}
