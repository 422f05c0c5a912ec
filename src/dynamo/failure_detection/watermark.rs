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

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::dynamo::node_id::NodeId;

/// How far a disk has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// A random number. A disk that is new, or is being refilled, begins another series.
    series: u64,
    count: u64,
}

impl Watermark {
    pub(crate) fn first_of(series: u64) -> Self {
        Self { series, count: 0 }
    }

    pub(crate) fn next(self) -> Self {
        Self { count: self.count + 1, ..self }
    }

    fn is_below(self, other: Self) -> bool {
        self.series == other.series && self.count < other.count
    }
}

/// The highest watermark that each peer has announced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerWatermarks(BTreeMap<NodeId, Announced>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Announced {
    watermark: Watermark,
    /// The generation of the process that first announced it.
    generation: u64,
}

impl PeerWatermarks {
    /// Records an announcement. They may arrive in any order, because a peer has several links.
    pub(crate) fn hear(&mut self, node: &NodeId, generation: u64, watermark: Watermark) {
        let is_known = |known: &Announced| watermark == known.watermark || watermark.is_below(known.watermark);
        if !self.0.get(node).is_some_and(is_known) {
            self.0.insert(node.clone(), Announced { watermark, generation });
        }
    }

    /// Whether a process has started from less than another process of its node had written.
    pub(crate) fn is_rolled_back(&self, node: &NodeId, generation: u64, at_start: Watermark) -> bool {
        self.0.get(node).is_some_and(|known| known.generation != generation && at_start.is_below(known.watermark))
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
}
