//! Who is to be sidelined, or no more: a node that cannot be reached puts no writes in order, and
//! one that has come back does so again when it has stayed.
//!
//! ```text
//!   in order ── unreachable ──▶ sidelined ── reachable for a while ──▶ in order
//! ```
//!
//! It is proposed by one node, the leader of the metadata, as it sees the others; whether it is so
//! the log of metadata says.

use std::collections::{BTreeMap, BTreeSet};

use super::topology::Topology;
use crate::dynamo::node_id::NodeId;

/// A replica that has come back puts writes in order again after so long, in ms: each change of the
/// sequencer interrupts its writes for a moment.
pub const RETURN_AFTER_MS: u64 = 10_000;

/// What one node has seen of the others.
#[derive(Clone, Debug, Default)]
pub struct Sidelining {
    /// Since when each of the sidelined nodes has been reachable without a gap, in ms.
    back_since: BTreeMap<NodeId, u64>,
}

impl Sidelining {
    /// The next change: the node, and whether it is sidelined from now on. `now_ms` only ever
    /// grows.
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

/// Who is sidelined when, and what a topology makes of it.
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
    fn who_cannot_be_reached_is_sidelined_at_once_and_comes_back_when_he_has_stayed() {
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
        /// Where the sequencer is another node than before, the tenure and the fence are those of
        /// this epoch; elsewhere they stay.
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
