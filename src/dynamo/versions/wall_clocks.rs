//! The wall clocks of all nodes, as one of them sees them, and the time that it goes by.
//!
//! ```text
//!   A ping is answered with the peer's wall clock. Half of the round trip is added to it.
//!
//!   own clock      ────────●─────────────────────▶   near the middle: it is used as it is
//!   peers' clocks  ──────●───●────────────────●──▶
//!                        middle               wrong: its node goes by the middle, too
//! ```
//!
//! Clocks are kept as their distance from this node's monotonic clock, which no operator sets. So a
//! node notices that its own wall clock jumps when it reads it, and not with the next ping.
//!
//! Of an even number of clocks the later one of the two in the middle counts, so that nodes which
//! see the same clocks go by the same time. The later one, because what expires is hidden too early
//! by it at worst, and is there again afterwards. By a clock that is behind it would be given a
//! time that has passed.

use std::collections::BTreeMap;

use crate::dynamo::node_id::NodeId;

/// What a peer's clock showed counts for so long, in ms. A node that has been alone for longer goes
/// by its own clock.
const READING_LIFE_MS: u64 = 60_000;

/// A peer's wall clock.
#[derive(Clone, Copy, Debug)]
struct Reading {
    /// How far it is ahead of this node's monotonic clock, in ms.
    offset_ms: i64,
    /// When it was read, by the monotonic clock.
    at_ms: u64,
}

/// How far a node's wall clock is from the time that the nodes go by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockError {
    /// The node.
    pub node: NodeId,
    /// How far its clock is ahead, in ms; negative: behind.
    pub ahead_ms: i64,
    /// Whether that is more than honest clocks are apart.
    pub is_wrong: bool,
}

/// What one node knows of all wall clocks.
#[derive(Clone, Debug)]
pub struct WallClocks {
    local: NodeId,
    /// How far apart honest clocks may be, in ms.
    tolerance_ms: u64,
    peers: BTreeMap<NodeId, Reading>,
}

impl WallClocks {
    /// Knows no peer yet.
    pub fn new(local: NodeId, tolerance_ms: u64) -> Self {
        Self { local, tolerance_ms, peers: BTreeMap::new() }
    }

    /// A peer's clock showed `shown_ms` on the way of a ping that took `round_trip_ms` and has
    /// ended now, at `now_ms` of the monotonic clock.
    pub fn heard(&mut self, peer: &NodeId, shown_ms: u64, round_trip_ms: u64, now_ms: u64) {
        // Half of the round trip is how wrong the reading may be.
        if round_trip_ms / 2 <= self.tolerance_ms / 2 {
            let offset_ms = offset(shown_ms, now_ms).saturating_add(signed(round_trip_ms / 2));
            self.peers.insert(peer.clone(), Reading { offset_ms, at_ms: now_ms });
        }
    }

    /// How far the time that the nodes go by is ahead of the monotonic clock, in ms; `None`: this
    /// node sees no other clock than its own, which shows `own_ms`.
    pub fn middle(&self, own_ms: u64, now_ms: u64) -> Option<i64> {
        let peers = self.fresh(now_ms).map(|(_, reading)| reading.offset_ms);
        let mut offsets: Vec<i64> = peers.chain([offset(own_ms, now_ms)]).collect();
        offsets.sort_unstable();
        (offsets.len() > 1).then(|| offsets[offsets.len() / 2])
    }

    /// The clock of each node, this one's first, against the middle of all.
    pub fn errors(&self, own_ms: u64, now_ms: u64) -> Vec<ClockError> {
        let own = offset(own_ms, now_ms);
        let middle = self.middle(own_ms, now_ms).unwrap_or(own);
        let error = |node: &NodeId, offset_ms: i64| {
            let ahead_ms = offset_ms.saturating_sub(middle);
            ClockError { node: node.clone(), ahead_ms, is_wrong: ahead_ms.unsigned_abs() > self.tolerance_ms }
        };
        let peers = self.fresh(now_ms).map(|(peer, reading)| error(peer, reading.offset_ms));
        [error(&self.local, own)].into_iter().chain(peers).collect()
    }

    fn fresh(&self, now_ms: u64) -> impl Iterator<Item = (&NodeId, &Reading)> {
        self.peers.iter().filter(move |(_, reading)| now_ms.saturating_sub(reading.at_ms) <= READING_LIFE_MS)
    }
}

/// The time that a node goes by whose own clock shows `own_ms`, where the middle of all clocks is
/// `middle` ahead of the monotonic one.
pub fn corrected(own_ms: u64, middle: i64, now_ms: u64, tolerance_ms: u64) -> u64 {
    let middle_ms = u64::try_from(signed(now_ms).saturating_add(middle)).unwrap_or(0);
    if own_ms.abs_diff(middle_ms) <= tolerance_ms { own_ms } else { middle_ms }
}

/// How far a wall clock is ahead of the monotonic one.
fn offset(shown_ms: u64, now_ms: u64) -> i64 {
    signed(shown_ms).saturating_sub(signed(now_ms))
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{READING_LIFE_MS, WallClocks, corrected, offset};
    use crate::dynamo::node_id::NodeId;

    const TOLERANCE_MS: u64 = 500;
    const TRUE_MS: u64 = 1_700_000_000_000;

    fn node(number: usize) -> NodeId {
        NodeId::new(&format!("n{number}")).unwrap()
    }

    /// What the first of these nodes knows. Clocks are given as they show `TRUE_MS`; the monotonic
    /// clock of each shows something else.
    fn seen_by(at: usize, shown: &[u64], now_ms: u64) -> WallClocks {
        let mut clocks = WallClocks::new(node(at), TOLERANCE_MS);
        for (peer, shown_ms) in shown.iter().enumerate().filter(|(peer, _)| *peer != at) {
            clocks.heard(&node(peer), *shown_ms, 0, now_ms);
        }
        clocks
    }

    fn time_of(at: usize, shown: &[u64], now_ms: u64) -> u64 {
        let clocks = seen_by(at, shown, now_ms);
        let middle = clocks.middle(shown[at], now_ms);
        middle.map_or(shown[at], |middle| corrected(shown[at], middle, now_ms, TOLERANCE_MS))
    }

    proptest! {
        #[test]
        fn as_long_as_most_clocks_are_right_every_node_goes_by_the_right_time(
            honest in prop::collection::vec(0..=TOLERANCE_MS / 2, 2..5), wild in prop::collection::vec(0..2 * TRUE_MS, 0..4), now_ms in 0..TRUE_MS,
        ) {
            let wild = wild.into_iter().take(honest.len() - 1);
            let shown: Vec<u64> = honest.iter().map(|ahead_ms| TRUE_MS + ahead_ms).chain(wild).collect();
            for at in 0..shown.len() {
                let time_ms = time_of(at, &shown, now_ms + at as u64);
                prop_assert!(time_ms.abs_diff(TRUE_MS) <= 2 * TOLERANCE_MS, "n{at} goes by {time_ms}: {shown:?}");
            }
        }

        #[test]
        fn whatever_clocks_show_nodes_that_see_the_same_ones_go_by_the_same_time(
            shown in prop::collection::vec(0..2 * TRUE_MS, 2..7), now_ms in 0..TRUE_MS,
        ) {
            let times: Vec<u64> = (0..shown.len()).map(|at| time_of(at, &shown, now_ms + at as u64)).collect();
            let (first, last) = (times.iter().min().unwrap(), times.iter().max().unwrap());
            prop_assert!(last - first <= 2 * TOLERANCE_MS, "{times:?}");
        }

        #[test]
        fn an_honest_clock_is_never_corrected(shown in prop::collection::vec(TRUE_MS..=TRUE_MS + TOLERANCE_MS, 1..7), now_ms in 0..TRUE_MS) {
            for at in 0..shown.len() {
                prop_assert_eq!(time_of(at, &shown, now_ms), shown[at]);
                let errors = seen_by(at, &shown, now_ms).errors(shown[at], now_ms);
                prop_assert!(errors.len() == shown.len() && errors.iter().all(|error| !error.is_wrong), "{errors:?}");
            }
        }
    }

    #[test]
    fn a_clock_that_jumps_is_noticed_before_the_next_ping() {
        let clocks = seen_by(0, &[TRUE_MS; 3], 1_000);
        let middle = clocks.middle(TRUE_MS, 1_000).expect("two peers");
        assert_eq!(corrected(TRUE_MS + 3_600_010, middle, 1_010, TOLERANCE_MS), TRUE_MS + 10);
        assert_eq!(corrected(TRUE_MS + 10, middle, 1_010, TOLERANCE_MS), TRUE_MS + 10);
    }

    #[test]
    fn names_the_node_whose_clock_is_wrong_and_by_how_much() {
        let shown = [TRUE_MS, TRUE_MS + 20, TRUE_MS - 3_600_000];
        for at in 0..3 {
            let errors = seen_by(at, &shown, 7).errors(shown[at], 7);
            let wrong: Vec<_> = errors.iter().filter(|error| error.is_wrong).collect();
            assert_eq!((wrong.len(), &wrong[0].node, wrong[0].ahead_ms), (1, &node(2), -3_600_000));
        }
    }

    #[test]
    fn a_slow_answer_says_nothing_and_an_old_one_no_more() {
        let mut clocks = WallClocks::new(node(0), TOLERANCE_MS);
        clocks.heard(&node(1), TRUE_MS, 2 * TOLERANCE_MS, 0);
        assert_eq!(clocks.middle(TRUE_MS, 0), None);
        clocks.heard(&node(1), TRUE_MS, 40, 0);
        assert_eq!(clocks.middle(TRUE_MS, 0), Some(offset(TRUE_MS, 0) + 20));
        assert_eq!(clocks.middle(TRUE_MS, READING_LIFE_MS + 1), None);
    }
}
