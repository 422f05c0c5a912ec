//! Which losses a cluster survives.
//!
//! The metadata needs a majority of its voters, and each partition needs R and W of its replicas.
//! A loss is survived if it leaves all those quorums. Fallbacks do not count, because they lack the
//! items and cannot stand in for conditional writes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::node_id::NodeId;
use super::replicas::copies::Quorums;
use super::ring::topology::{Phase, Topology};

/// What can be lost, besides the nodes that are down, without losing a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Survival {
    /// Any so many nodes can be lost together.
    pub nodes: usize,
    /// Whether there are several zones, and any one of them can be lost.
    pub any_zone: bool,
    /// The nodes that cannot be lost.
    pub critical_nodes: BTreeSet<NodeId>,
    /// The zones that cannot be lost. Empty unless there are several zones.
    pub critical_zones: BTreeSet<String>,
    /// Whether some quorum is missing already.
    pub lacks_quorum: bool,
}

impl Survival {
    /// Returns what is survived if the quorums of both are needed.
    pub fn and(mut self, other: Self) -> Self {
        self.nodes = self.nodes.min(other.nodes);
        self.any_zone &= other.any_zone;
        self.critical_nodes.extend(other.critical_nodes);
        self.critical_zones.extend(other.critical_zones);
        self.lacks_quorum |= other.lacks_quorum;
        self
    }

    /// Whether `other` survives more nodes, or a zone, where this does not.
    pub fn is_less_than(&self, other: &Self) -> bool {
        self.nodes < other.nodes || (other.any_zone && !self.any_zone)
    }
}

/// Completes the sentence "The cluster survives ...".
impl fmt::Display for Survival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = match self.nodes {
            0 if self.lacks_quorum => return f.write_str("no further loss: a quorum is missing already"),
            0 => return write!(f, "not the loss of {}", any_of(&self.critical_nodes)),
            1 if self.any_zone => return f.write_str("the loss of any one zone"),
            1 => "any one node".to_owned(),
            count => format!("any {count} nodes"),
        };
        if self.any_zone {
            write!(f, "the loss of any one zone, or of {nodes}")
        } else if self.critical_zones.is_empty() {
            write!(f, "the loss of {nodes}")
        } else {
            write!(f, "the loss of {nodes}, but not of zone {}", any_of(&self.critical_zones))
        }
    }
}

/// Lists names as "a, b or c".
pub fn any_of(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let mut names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} or {last}", names.join(", ")) }
}

/// Where the nodes are, and which of them are up.
pub struct Layout<'a> {
    topology: &'a Topology,
    up: &'a BTreeSet<NodeId>,
    /// The nodes of each named zone. Empty if all nodes share one.
    zones: BTreeMap<&'a str, BTreeSet<&'a NodeId>>,
}

impl<'a> Layout<'a> {
    pub fn new(topology: &'a Topology, up: &'a BTreeSet<NodeId>) -> Self {
        let former = topology.transition().into_iter().flat_map(|moving| moving.from().members());
        let mut zones: BTreeMap<&str, BTreeSet<&NodeId>> = BTreeMap::new();
        for member in topology.ring().members().iter().chain(former) {
            if let Some(zone) = &member.zone {
                zones.entry(zone.as_str()).or_default().insert(&member.id);
            }
        }
        let all = topology.nodes().len();
        zones.retain(|_, nodes| nodes.len() < all);
        Self { topology, up, zones }
    }

    /// Returns what the metadata survives.
    pub fn of_metadata(&self, voters: &[NodeId]) -> Survival {
        self.of_quorum(voters.iter(), voters.len() / 2 + 1)
    }

    /// Returns what a table survives. A moving partition needs its quorums in both rings.
    pub fn of_table(&self, Quorums { before, now }: Quorums) -> Survival {
        let of_partition = |partition| {
            let rings = self.topology.rings(partition);
            let quorums = if self.topology.phase(partition) == Phase::Copying { [before, now] } else { [now, before] };
            let rings = std::iter::once(rings.reading).chain(rings.writing_too);
            rings.zip(quorums).map(move |(ring, quorum)| {
                let quorum = quorum.in_cluster_of(ring.owners());
                self.of_quorum(ring.primaries(partition, quorum.n()), quorum.r().max(quorum.w()))
            })
        };
        let all = self.topology.ring().partition_ids().flat_map(of_partition);
        all.reduce(Survival::and).expect("a ring has partitions")
    }

    fn of_quorum<'n>(&self, nodes: impl Iterator<Item = &'n NodeId>, needed: usize) -> Survival {
        let up: Vec<&NodeId> = nodes.filter(|node| self.up.contains(*node)).collect();
        let spare = up.len().saturating_sub(needed);
        let mut critical_zones = BTreeSet::new();
        for (zone, inside) in &self.zones {
            let left = up.iter().filter(|node| !inside.contains(**node));
            if left.count() < needed {
                critical_zones.insert((*zone).to_owned());
            }
        }
        Survival {
            nodes: spare,
            any_zone: spare > 0 && !self.zones.is_empty() && critical_zones.is_empty(),
            critical_nodes: if spare == 0 { up.iter().copied().cloned().collect() } else { BTreeSet::new() },
            critical_zones,
            lacks_quorum: up.len() < needed,
        }
    }
}
