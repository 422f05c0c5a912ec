//! One node's view of all wall clocks, and the corrected time that it uses.
//!
//! ```text
//!   A ping is answered with the peer's wall clock. Half of the round trip is added to it.
//!
//!   own clock      ────────●─────────────────────▶   near the median: it is used as it is
//!   peers' clocks  ──────●───●────────────────●──▶
//!                        median               wrong: its node uses the median instead
//! ```
//!
//! Clocks are stored as offsets from this node's monotonic clock, which no operator can set. So a
//! node notices a jump of its own wall clock as soon as it reads it, without waiting for a ping.
//!
//! With an even number of clocks the median is the later of the middle two, so nodes that see the
//! same clocks use the same time. The later one is safer. At worst it hides an expiring value
//! early, and the value reappears once the clock is corrected. A clock that is behind would give
//! new values an expiry time that has already passed.

use std::collections::BTreeMap;

use crate::node_id::NodeId;

/// How long a reading of a peer's clock stays valid. A node that has been alone for longer uses its
/// own clock.
const READING_VALID_MS: u64 = 60_000;

/// A peer's wall clock.
#[derive(Clone, Copy, Debug)]
struct Reading {
    /// How far it is ahead of this node's monotonic clock, in ms.
    offset_ms: i64,
    /// When it was read, by the monotonic clock.
    at_ms: u64,
}

/// How far a node's wall clock is from the median.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockError {
    pub node: NodeId,
    /// How far its clock is ahead. Negative if it is behind.
    pub ahead_ms: i64,
    /// Whether that exceeds the tolerance.
    pub is_wrong: bool,
}

/// What one node knows of all wall clocks.
#[derive(Clone, Debug)]
pub struct WallClocks {
    local: NodeId,
    /// The maximum skew between correct clocks.
    tolerance_ms: u64,
    peers: BTreeMap<NodeId, Reading>,
}

impl WallClocks {
    pub fn new(local: NodeId, tolerance_ms: u64) -> Self {
        Self { local, tolerance_ms, peers: BTreeMap::new() }
    }

    /// Records that a peer's clock showed `shown_ms` during a ping that took `round_trip_ms` and
    /// ended at `now_ms` of the monotonic clock.
    pub fn heard(&mut self, peer: &NodeId, shown_ms: u64, round_trip_ms: u64, now_ms: u64) {
        // The reading may be off by half the round trip, so ignore slow pings.
        if round_trip_ms / 2 <= self.tolerance_ms / 2 {
            let offset_ms = offset(shown_ms, now_ms).saturating_add(signed(round_trip_ms / 2));
            self.peers.insert(peer.clone(), Reading { offset_ms, at_ms: now_ms });
        }
    }

    /// Returns the median clock's offset from the monotonic clock, in ms, or `None` if this node
    /// sees only its own clock, which shows `own_ms`.
    pub fn middle(&self, own_ms: u64, now_ms: u64) -> Option<i64> {
        let peers = self.fresh(now_ms).map(|(_, reading)| reading.offset_ms);
        let mut offsets: Vec<i64> = peers.chain([offset(own_ms, now_ms)]).collect();
        let count = offsets.len();
        let (_, median, _) = offsets.select_nth_unstable(count / 2);
        (count > 1).then_some(*median)
    }

    /// Compares each node's clock with the median, this node's first.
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
        self.peers.iter().filter(move |(_, reading)| now_ms.saturating_sub(reading.at_ms) <= READING_VALID_MS)
    }
}

/// Returns `own_ms` if it is within the tolerance of the median, and otherwise the median. `middle`
/// is the median's offset from the monotonic clock.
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

    use super::{READING_VALID_MS, WallClocks, corrected, offset};
    use crate::node_id::NodeId;

    const TOLERANCE_MS: u64 = 500;
    const TRUE_MS: u64 = 1_700_000_000_000;

    fn node(number: usize) -> NodeId {
        NodeId::new(&format!("n{number}")).unwrap()
    }

    /// Returns the view of node `at`. `shown` has each wall clock's reading at `TRUE_MS`, and
    /// `now_ms` is the node's monotonic clock.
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
    fn slow_and_old_readings_are_ignored() {
        let mut clocks = WallClocks::new(node(0), TOLERANCE_MS);
        clocks.heard(&node(1), TRUE_MS, 2 * TOLERANCE_MS, 0);
        assert_eq!(clocks.middle(TRUE_MS, 0), None);
        clocks.heard(&node(1), TRUE_MS, 40, 0);
        assert_eq!(clocks.middle(TRUE_MS, 0), Some(offset(TRUE_MS, 0) + 20));
        assert_eq!(clocks.middle(TRUE_MS, READING_VALID_MS + 1), None);
    }
}
