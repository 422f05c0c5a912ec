//! Detects a data directory that was rolled back, for example to a snapshot of its machine.
//!
//! ```text
//!   a writes records ──▶ raises the watermark on its disk ──▶ its pings tell the peers
//!   a starts again   ──▶ states the watermark that it found ──▶ a peer remembers a higher one
//! ```
//!
//! Such a node has forgotten votes and writes that quorums have counted, and may hold items whose
//! tombstones are gone. So its peers refuse it. A node announces a watermark only after syncing it,
//! so a crash never looks like a rollback.
//!
//! A new disk supersedes the node's earlier ones, which lack all that it has acknowledged.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::node_id::NodeId;

/// How many superseded series are remembered for each node.
const SUPERSEDED_KEPT: usize = 64;

/// How far a disk has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// A random number. A disk that is new, or is being refilled, begins another series.
    series: u64,
    count: u64,
}

impl Watermark {
    pub fn first_of(series: u64) -> Self {
        Self { series, count: 0 }
    }

    pub fn next(self) -> Self {
        Self { count: self.count + 1, ..self }
    }

    /// Returns the other watermark if it is a later one of this series.
    pub fn raised_to(self, other: Self) -> Self {
        if self.is_below(other) { other } else { self }
    }

    fn is_below(self, other: Self) -> bool {
        self.series == other.series && self.count < other.count
    }
}

/// The highest watermark that each peer has announced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerWatermarks(BTreeMap<NodeId, Announced>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Announced {
    watermark: Watermark,
    /// The generation of the process that first announced it.
    generation: u64,
    /// The series of the node's earlier disks, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    superseded: Vec<u64>,
}

impl Announced {
    fn is_beyond(&self, watermark: Watermark) -> bool {
        watermark.is_below(self.watermark) || self.superseded.contains(&watermark.series)
    }
}

/// The watermarks of a node's latest process.
#[derive(Clone, Copy, Debug)]
pub struct ProcessWatermarks {
    pub generation: u64,
    pub at_start: Watermark,
    pub latest: Watermark,
}

impl PeerWatermarks {
    /// Records an announcement. They may arrive in any order, because a peer has several links.
    pub fn hear(&mut self, node: &NodeId, generation: u64, watermark: Watermark) {
        let first = Announced { watermark, generation, superseded: Vec::new() };
        let known = self.0.entry(node.clone()).or_insert(first);
        if watermark == known.watermark || known.is_beyond(watermark) {
            return;
        }
        if watermark.series != known.watermark.series {
            known.superseded.push(known.watermark.series);
            known.superseded.drain(..known.superseded.len().saturating_sub(SUPERSEDED_KEPT));
        }
        known.watermark = watermark;
        known.generation = generation;
    }

    pub fn of(&self, node: &NodeId) -> Option<Watermark> {
        self.0.get(node).map(|known| known.watermark)
    }

    /// Whether a process has started from less than another process of its node had written.
    pub fn is_rolled_back(&self, node: &NodeId, generation: u64, at_start: Watermark) -> bool {
        self.0.get(node).is_some_and(|known| known.generation != generation && known.is_beyond(at_start))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_a_start_below_an_announced_watermark_of_its_series_is_a_rollback(
            announced in prop::collection::vec(0..10_u64, 0..6),
            count in 0..10_u64,
        ) {
            let node = NodeId::new("a").unwrap();
            let mut peers = PeerWatermarks::default();
            for &count in &announced {
                peers.hear(&node, 1, Watermark { series: 7, count });
            }
            let at_start = Watermark { series: 7, count };
            prop_assert_eq!(peers.is_rolled_back(&node, 2, at_start), announced.iter().any(|later| *later > count));
            prop_assert!(!peers.is_rolled_back(&node, 1, at_start), "the same process dials again");
            prop_assert!(!peers.is_rolled_back(&node, 2, Watermark::first_of(8)), "the disk is new");
        }
    }

    #[test]
    fn a_disk_that_another_one_has_superseded_is_a_rollback() {
        let node = NodeId::new("a").unwrap();
        let old = Watermark { series: 7, count: 3 };
        let new = Watermark::first_of(8);
        let mut peers = PeerWatermarks::default();
        peers.hear(&node, 1, old);
        peers.hear(&node, 2, new);
        // A ping of the first process arrives late.
        peers.hear(&node, 1, old);
        assert!(peers.is_rolled_back(&node, 3, old.next()));
        assert!(!peers.is_rolled_back(&node, 3, new));
    }
}
