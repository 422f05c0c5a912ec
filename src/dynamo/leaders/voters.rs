//! The replicas of a log, and which sets of them are a majority.

use smallvec::SmallVec;

use crate::node_id::NodeId;
use crate::replicas::copies::{Quorum, Quorums};
use crate::ring::topology::{Phase, Topology};
use crate::ring::{PartitionId, Ring};

/// The replicas of a log under one fence. They are numbered in the order of [`nodes`](Self::nodes).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voters {
    nodes: Vec<NodeId>,
    /// The replicas in the ring that serves reads and, during a move, those in the other ring.
    rings: Vec<Majority>,
}

/// The replicas in one ring.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Majority {
    members: Vec<usize>,
    needed: usize,
}

impl Voters {
    pub fn of(topology: &Topology, partition: PartitionId, Quorums { before, now }: Quorums) -> Self {
        let (of_reading, of_other) =
            if topology.phase(partition) == Phase::Copying { (before, now) } else { (now, before) };
        let mut voters = Self { nodes: Vec::new(), rings: Vec::new() };
        let mut add = |ring: &Ring, quorum: Quorum| {
            let quorum = quorum.in_cluster_of(ring.owners());
            let replicas: Vec<&NodeId> = ring.primaries(partition, quorum.n()).collect();
            // If a majority would include a lost replica, all the others take its place.
            let needed = quorum.w().min(replicas.iter().filter(|node| !topology.is_lost(node)).count());
            let members = replicas.into_iter().map(|node| voters.enrol(node)).collect();
            voters.rings.push(Majority { members, needed });
        };
        let rings = topology.rings(partition);
        add(rings.reading, of_reading);
        rings.writing_too.into_iter().for_each(|ring| add(ring, of_other));
        voters
    }

    fn enrol(&mut self, node: &NodeId) -> usize {
        self.number(node).unwrap_or_else(|| {
            self.nodes.push(node.clone());
            self.nodes.len() - 1
        })
    }

    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    pub fn number(&self, node: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|known| known == node)
    }

    /// Returns the greatest index that a majority of each ring has reached.
    pub(crate) fn agreed(&self, reached: impl Fn(usize) -> u64) -> u64 {
        let of_ring = |ring: &Majority| {
            let mut indexes: SmallVec<u64, 8> = ring.members.iter().map(|member| reached(*member)).collect();
            indexes.sort_unstable_by(|one, other| other.cmp(one));
            indexes.get(ring.needed.checked_sub(1)?).copied()
        };
        self.rings.iter().filter_map(of_ring).min().unwrap_or(0)
    }

    /// Whether the replicas for which `agrees` holds are a majority of each ring.
    pub fn is_majority(&self, agrees: impl Fn(usize) -> bool) -> bool {
        self.agreed(|member| u64::from(agrees(member))) > 0
    }
}
