//! Finds the nodes that have been out of balance long enough to act on, ignoring the time during
//! and just after a rebalancing.

use std::collections::{BTreeMap, BTreeSet};

use crate::node_id::NodeId;

/// Tracks since when nodes have been outside the band. Times are ms of any monotonic clock.
#[derive(Clone, Debug)]
pub struct Patience {
    patience_ms: u64,
    settling_ms: u64,
    outside_since: BTreeMap<NodeId, u64>,
    /// Until this time, measurements still reflect the load before the last move.
    settled_at: u64,
}

impl Patience {
    /// A node is due after `patience_ms` outside the band without a break. No node counts until
    /// `settling_ms` after partitions have moved.
    pub fn new(patience_ms: u64, settling_ms: u64) -> Self {
        Self { patience_ms, settling_ms, outside_since: BTreeMap::new(), settled_at: 0 }
    }

    /// Records which nodes are outside the band now. Returns those that have been for too long.
    pub fn look(&mut self, outside: BTreeSet<NodeId>, now_ms: u64) -> BTreeSet<NodeId> {
        if now_ms < self.settled_at {
            self.forget();
            return BTreeSet::new();
        }
        self.outside_since.retain(|node, _| outside.contains(node));
        for node in outside {
            self.outside_since.entry(node).or_insert(now_ms);
        }
        let is_due = |since: u64| now_ms.saturating_sub(since) >= self.patience_ms;
        self.outside_since.iter().filter(|(_, since)| is_due(**since)).map(|(node, _)| node.clone()).collect()
    }

    /// Resets the timers of all nodes.
    pub fn forget(&mut self) {
        self.outside_since.clear();
    }

    /// Records that partitions are moving, which restarts the settling time.
    pub fn moves(&mut self, now_ms: u64) {
        self.forget();
        self.settled_at = self.settled_at.max(now_ms.saturating_add(self.settling_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(names: &[&str]) -> BTreeSet<NodeId> {
        names.iter().map(|name| NodeId::new(name).expect("a name")).collect()
    }

    #[test]
    fn only_a_node_that_stays_outside_the_band_is_due() {
        let mut patience = Patience::new(60, 40);
        assert_eq!(patience.look(nodes(&["a", "b"]), 100), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a"]), 130), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a", "b"]), 159), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a", "b"]), 160), nodes(&["a"]));
        assert_eq!(patience.look(nodes(&["a", "b"]), 219), nodes(&["a", "b"]));
        patience.forget();
        assert_eq!(patience.look(nodes(&["a", "b"]), 220), nodes(&[]));
    }

    #[test]
    fn measurements_during_and_just_after_a_move_are_ignored() {
        let mut patience = Patience::new(60, 40);
        patience.look(nodes(&["a"]), 0);
        patience.moves(50);
        patience.moves(60);
        assert_eq!(patience.look(nodes(&["a"]), 99), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a"]), 100), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a"]), 159), nodes(&[]));
        assert_eq!(patience.look(nodes(&["a"]), 160), nodes(&["a"]));
    }
}
