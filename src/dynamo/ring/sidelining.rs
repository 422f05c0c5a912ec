//! Decides which nodes are sidelined. An unreachable node stops being a sequencer, and resumes
//! after it has been reachable for a while.
//!
//! ```text
//!   active ── unreachable ──▶ sidelined ── reachable for a while ──▶ active
//! ```
//!
//! The leader of the metadata log proposes each change from its own view of the other nodes. The
//! change takes effect once the log commits it.

use std::collections::{BTreeMap, BTreeSet};

use super::topology::Topology;
use crate::dynamo::node_id::NodeId;

/// A node must be reachable for this long before it is a sequencer again, because each change of
/// sequencer briefly interrupts writes.
pub const RETURN_AFTER_MS: u64 = 10_000;

/// What one node has seen of the others.
#[derive(Clone, Debug, Default)]
pub struct Sidelining {
    /// Since when each of the sidelined nodes has been reachable without a gap, in ms.
    back_since: BTreeMap<NodeId, u64>,
}

impl Sidelining {
    /// Returns the next change: a node, and whether it becomes sidelined. `now_ms` must be
    /// monotonic.
    pub fn next(&mut self, topology: &Topology, reachable: &BTreeSet<NodeId>, now_ms: u64) -> Option<(NodeId, bool)> {
        let sidelined = topology.sidelined();
        self.back_since.retain(|node, _| sidelined.contains(node) && reachable.contains(node));
        for node in sidelined.iter().filter(|node| reachable.contains(*node)) {
            self.back_since.entry(node.clone()).or_insert(now_ms);
        }
        let members = topology.ring().members().iter().map(|member| &member.id);
        let gone = members.filter(|node| !reachable.contains(*node) && !sidelined.contains(*node)).min();
        let stayed = |since: &u64| now_ms.saturating_sub(*since) >= RETURN_AFTER_MS;
        let back = self.back_since.iter().find(|(_, since)| stayed(since)).map(|(node, _)| node);
        gone.map(|node| (node.clone(), true)).or_else(|| back.map(|node| (node.clone(), false)))
    }
}

/// When nodes are sidelined, and the effect on the topology.
#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::{RETURN_AFTER_MS, Sidelining};
    use crate::dynamo::node_id::NodeId;
    use crate::dynamo::ring::Member;
    use crate::dynamo::ring::claim::claim;
    use crate::dynamo::ring::topology::Topology;

    fn node(number: usize) -> NodeId {
        NodeId::new(["a", "b", "c", "d"][number]).expect("a name")
    }

    fn topology() -> Topology {
        let members = [0, 1, 2, 3].map(|number| Member { id: node(number), zone: None, weight: 1 });
        Topology::settled(claim(None, &members, 16, 3).expect("a ring"))
    }

    fn all_but(gone: &[usize]) -> BTreeSet<NodeId> {
        (0..4).filter(|number| !gone.contains(number)).map(node).collect()
    }

    #[test]
    fn an_unreachable_node_is_sidelined_at_once_and_returns_after_a_delay() {
        let (mut topology, mut seen) = (topology(), Sidelining::default());
        assert_eq!(seen.next(&topology, &all_but(&[]), 0), None);
        assert_eq!(seen.next(&topology, &all_but(&[1]), 1), Some((node(1), true)));
        assert!(topology.sideline(&node(1), true));
        assert_eq!(seen.next(&topology, &all_but(&[1]), 2), None);
        assert_eq!(seen.next(&topology, &all_but(&[]), 100), None);
        assert_eq!(
            seen.next(&topology, &all_but(&[1]), 200),
            None,
            "it is gone again: what it had stayed counts no more"
        );
        assert_eq!(seen.next(&topology, &all_but(&[]), 300), None);
        assert_eq!(seen.next(&topology, &all_but(&[]), 299 + RETURN_AFTER_MS), None);
        assert_eq!(seen.next(&topology, &all_but(&[]), 300 + RETURN_AFTER_MS), Some((node(1), false)));
        assert!(topology.sideline(&node(1), false));
        assert_eq!(seen.next(&topology, &all_but(&[]), 301 + RETURN_AFTER_MS), None);
    }

    proptest! {
        /// The tenure and the fence rise to the current epoch if the sequencer changes. Otherwise
        /// the tenure stays.
        #[test]
        fn a_tenure_begins_where_the_sequencer_changes_and_nowhere_else(
            changes in proptest::collection::vec((0..4_usize, any::<bool>()), 1..12),
        ) {
            let mut topology = topology();
            for (number, sidelined) in changes {
                let before = topology.clone();
                let news = topology.sideline(&node(number), sidelined);
                prop_assert_eq!(news, before.sidelined().contains(&node(number)) != sidelined);
                for partition in topology.ring().partition_ids() {
                    let stays = before.sequencer(partition, usize::MAX) == topology.sequencer(partition, usize::MAX);
                    let expected = if stays { before.tenure(partition) } else { topology.epoch() };
                    prop_assert_eq!(topology.tenure(partition), expected);
                    prop_assert!(topology.fence(partition) >= topology.tenure(partition));
                    let first = topology.ring().primaries(partition, 3).find(|node| !topology.sidelined().contains(*node));
                    prop_assert_eq!(topology.sequencer(partition, 3), first);
                }
            }
        }
    }
}
