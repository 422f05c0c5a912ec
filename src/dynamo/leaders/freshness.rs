//! The one rule for eventually consistent reads of leader tables: a *current* replica answers
//! alone, and otherwise a majority does.
//!
//! A replica is current if it is complete through what a majority held at most five seconds ago. A
//! coordinator polls the replicas of a log while it is being read. Every write that was committed
//! before a poll is at or before the most recent entry of any majority that answers. Under load, a
//! replica is complete through that entry by the next poll.
//!
//! In a cluster with several zones, each replica polls its fellows all the time (`progress_board`),
//! because there even a rare read should not ask a majority.
//!
//! Each replica is judged by itself, so one that is down or behind does not disqualify the others.
//! Times come from the coordinator's boot clock alone, which goes on while its machine sleeps.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::log::Position;
use super::voters::Voters;
use crate::node_id::NodeId;

/// A read from one replica misses no write that was committed this long before it.
pub const STALENESS_MAX: Duration = Duration::from_secs(5);

/// Two of these and a [`POLL_TIMEOUT`] fit into [`STALENESS_MAX`].
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A poll does without the replicas that have not answered by then.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(800);

/// For fewer reads than this within [`STALENESS_MAX`], a poll costs more messages than it saves.
const READS_PER_POLL_MIN: u32 = 4;

/// How far one replica of a log has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaProgress {
    pub last: Position,
    /// The records on its disk include every write up to here. `None` if they have gaps.
    pub complete_through: Option<Position>,
}

impl ReplicaProgress {
    /// Returns the progress of a replica that has never had an entry.
    pub fn empty() -> Self {
        Self { last: Position::default(), complete_through: Some(Position::default()) }
    }
}

/// The replies to one poll of a log.
#[derive(Clone, Debug)]
pub struct Poll {
    pub voters: Voters,
    pub replies: Vec<(NodeId, ReplicaProgress)>,
}

impl Poll {
    /// Returns the earliest entry beyond which nothing was committed, if a majority has answered.
    pub(super) fn bound(&self) -> Option<Position> {
        let ends_by = |voter: usize, bound: Position| {
            self.replies.iter().any(|(node, progress)| *node == self.voters.nodes()[voter] && progress.last <= bound)
        };
        let ends = self.replies.iter().map(|(_, progress)| progress.last);
        ends.filter(|bound| self.voters.is_majority(|voter| ends_by(voter, *bound))).min()
    }
}

/// Decides when reads are worth a poll.
#[derive(Clone, Copy, Debug, Default)]
pub struct PollPace {
    polled_at: Option<Duration>,
    /// The reads since the last poll, or since `counted_from`.
    reads: u32,
    counted_from: Duration,
}

impl PollPace {
    /// Counts a read, and returns whether a poll is due.
    pub fn count_read(&mut self, now: Duration) -> bool {
        if self.reads == 0 || self.counted_from + STALENESS_MAX <= now {
            (self.reads, self.counted_from) = (0, now);
        }
        self.reads = self.reads.saturating_add(1);
        let is_too_soon = self.polled_at.is_some_and(|polled_at| now < polled_at + POLL_INTERVAL);
        if is_too_soon || self.reads < READS_PER_POLL_MIN {
            return false;
        }
        (self.polled_at, self.reads) = (Some(now), 0);
        true
    }
}

/// What a coordinator knows of the replicas of one log.
#[derive(Clone, Debug, Default)]
pub struct Freshness {
    /// The time until which each replica is current.
    current_until: Vec<(NodeId, Duration)>,
    /// The bound of the last poll that a majority answered, and when that poll began.
    target: Option<(Position, Duration)>,
}

impl Freshness {
    /// Returns the current replicas, each with the time when it ceases to be so.
    pub fn current(&self, now: Duration) -> impl Iterator<Item = &(NodeId, Duration)> {
        self.current_until.iter().filter(move |(_, until)| now < *until)
    }

    /// Whether a majority has answered the poll, and each replica that has answered is current.
    pub fn is_settled_by(&self, poll: &Poll, now: Duration) -> bool {
        let is_current = |node: &NodeId| self.current(now).any(|(current, _)| current == node);
        poll.bound().is_some() && poll.replies.iter().all(|(node, _)| is_current(node))
    }

    /// Returns the entry that the replicas should have by now.
    pub fn expected(&self) -> Position {
        self.target.unwrap_or_default().0
    }

    /// Takes the replies to the poll that `began` then.
    pub fn polled(&mut self, began: Duration, poll: &Poll) {
        let newest = poll.bound().map(|bound| (bound, began));
        self.current_until.retain(|(_, until)| began < *until);
        for (node, progress) in &poll.replies {
            let reached =
                self.target.iter().chain(&newest).filter(|(bound, _)| progress.complete_through >= Some(*bound));
            let Some(until) = reached.map(|(_, polled_at)| *polled_at + STALENESS_MAX).max() else { continue };
            self.set_current(node, until);
        }
        self.target = newest.or(self.target);
    }

    /// Takes a replica's own word that it is current until then.
    pub fn set_current(&mut self, node: &NodeId, until: Duration) {
        self.current_until.retain(|(known, _)| known != node);
        self.current_until.push((node.clone(), until));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::quorum::Quorum;
    use crate::ring::claim::claim;
    use crate::ring::topology::Topology;
    use crate::ring::{Member, PartitionId};

    fn progress(last: u64, complete_through: Option<u64>) -> ReplicaProgress {
        let at = |index| Position { index, ..Position::default() };
        ReplicaProgress { last: at(last), complete_through: complete_through.map(at) }
    }

    /// A coordinator that reads a log with three replicas often.
    struct Reader {
        voters: Voters,
        pace: PollPace,
        freshness: Freshness,
    }

    impl Reader {
        fn new() -> Self {
            let members = ["a", "b", "c"].map(|name| Member { id: NodeId::new(name).unwrap(), zone: None, weight: 1 });
            let topology = Topology::settled(claim(None, &members, 8, 3).unwrap());
            let voters = Voters::of(&topology, PartitionId(0), Quorum::new(3, 2, 2).unwrap().into());
            Self { voters, pace: PollPace::default(), freshness: Freshness::default() }
        }

        /// Returns the numbers of the replicas that may answer alone.
        fn read(&mut self, second: u64, replies: [Option<ReplicaProgress>; 3]) -> Vec<usize> {
            let now = Duration::from_secs(second);
            if (0..READS_PER_POLL_MIN).any(|_| self.pace.count_read(now)) {
                let replies = self.voters.nodes().iter().zip(replies);
                let replies = replies.filter_map(|(node, reply)| Some((node.clone(), reply?))).collect();
                self.freshness.polled(now, &Poll { voters: self.voters.clone(), replies });
            }
            self.freshness.current(now).map(|(node, _)| self.voters.number(node).unwrap()).collect()
        }
    }

    #[test]
    fn a_follower_that_always_trails_by_one_entry_still_answers_alone() {
        let mut reader = Reader::new();
        for second in 1..30 {
            let follower = Some(progress(second, Some(second - 1)));
            let current = reader.read(second, [Some(progress(second, Some(second))), follower, follower]);
            assert_eq!(current.contains(&1), second >= 3);
        }
    }

    #[test]
    fn reads_that_are_too_rare_to_gain_from_a_poll_cause_none() {
        let polls = |pause: Duration| {
            let mut pace = PollPace::default();
            (0..100).filter(|read| pace.count_read(pause * *read)).count()
        };
        assert_eq!(polls(Duration::from_secs(1)), 25);
        assert_eq!(polls(Duration::from_secs(2)), 0);
    }

    #[test]
    fn a_replica_that_is_down_or_behind_leaves_the_others_current() {
        let complete = Some(progress(9, Some(9)));
        for third in [None, Some(progress(2, Some(2))), Some(progress(9, None))] {
            assert_eq!(Reader::new().read(1, [complete, complete, third]), [0, 1]);
        }
    }

    proptest! {
        /// Each second, an entry is committed without one replica, and some replicas answer.
        #[test]
        fn a_single_replica_never_lacks_a_write_older_than_the_bound(
            phases in prop::collection::vec((1..9_usize, 0..3_usize, any::<[bool; 3]>(), any::<[bool; 3]>()), 1..20),
        ) {
            let mut reader = Reader::new();
            let mut replicas = [progress(0, Some(0)); 3];
            let mut has_all_until = [0; 3];
            let steps = phases.into_iter().flat_map(|phase| std::iter::repeat_n(phase, phase.0));
            for (second, (_, left_out, completes, answers)) in (1..).zip(steps) {
                for at in (0..3).filter(|at| *at != left_out) {
                    replicas[at] = progress(second, completes[at].then_some(second));
                    has_all_until[at] = if completes[at] { second } else { has_all_until[at] };
                }
                for at in reader.read(second, [0, 1, 2].map(|at| answers[at].then_some(replicas[at]))) {
                    prop_assert!(second - has_all_until[at] < STALENESS_MAX.as_secs());
                }
            }
        }
    }
}
