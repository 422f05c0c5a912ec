//! The result of the judgement: the sick nodes and links, each with its reason.

use std::collections::{BTreeMap, BTreeSet};

use crate::node_id::NodeId;

/// Why a node or a link counts as sick.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    DiskStalled,
    LittleCpu,
    SlowSyncs,
    SlowReads,
    SlowNetwork,
    Congested,
    Flapping,
    /// Only a link has this symptom. A node without links is dead rather than sick.
    Down,
}

impl Symptom {
    /// The name in JSON and in metrics, which never changes.
    pub const fn name(self) -> &'static str {
        match self {
            Self::DiskStalled => "disk_stalled",
            Self::LittleCpu => "little_cpu",
            Self::SlowSyncs => "slow_syncs",
            Self::SlowReads => "slow_reads",
            Self::SlowNetwork => "slow_network",
            Self::Congested => "congested",
            Self::Flapping => "flapping",
            Self::Down => "down",
        }
    }

    /// Says what is wrong with a node or a link.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::DiskStalled => "its disk hangs",
            Self::LittleCpu => "it gets far less CPU time than its peers",
            Self::SlowSyncs => "its disk syncs far more slowly than those of its peers",
            Self::SlowReads => "its disk reads far more slowly than those of its peers",
            Self::SlowNetwork => "its network is slow or loses packets",
            Self::Congested => "its connections are congested",
            Self::Flapping => "it has had several outages within minutes",
            Self::Down => "it is down",
        }
    }
}

/// The two ends of a link, in the order of their names.
pub(crate) type Link = (NodeId, NodeId);

/// One node's judgement of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnosis {
    pub nodes: BTreeMap<NodeId, Symptom>,
    /// Those of the sick nodes whose symptom is their whole zone's, and that zone.
    pub sick_with_zone: BTreeMap<NodeId, String>,
    /// The sick links between healthy nodes.
    pub links: BTreeMap<Link, Symptom>,
    /// The healthy nodes that a sick one has lost, although another healthy one reaches them.
    pub vouched_for: BTreeSet<NodeId>,
    /// Set by `failure_detection.shed_sick_nodes = false`.
    pub is_shedding_off: bool,
}

impl Diagnosis {
    pub fn is_sick(&self, node: &NodeId) -> bool {
        self.nodes.contains_key(node)
    }

    pub(super) fn symptom_of_zone(&self, zone: &str) -> Option<Symptom> {
        let (node, _) = self.sick_with_zone.iter().find(|(_, sick)| *sick == zone)?;
        self.nodes.get(node).copied()
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.links.is_empty()
    }

    /// Returns the symptom for which a node should give up its work, if others can do it. A node
    /// whose disk hangs can do none, whatever the setting says.
    pub fn reason_to_shed(&self, node: &NodeId) -> Option<Symptom> {
        let symptom = *self.nodes.get(node)?;
        (!self.is_shedding_off || symptom == Symptom::DiskStalled).then_some(symptom)
    }

    /// Whether another node should lead the metadata log, which needs good links to all members.
    /// A link that is down for good does no harm, because nothing waits for it.
    pub fn bars_from_metadata_lead(&self, node: &NodeId) -> bool {
        let mut working = self.links.iter().filter(|(_, symptom)| **symptom != Symptom::Down);
        let has_sick_link = working.any(|((first, second), _)| first == node || second == node);
        self.reason_to_shed(node).is_some() || (has_sick_link && !self.is_shedding_off)
    }

    /// Whether `to` is sick, or the link between the two nodes is.
    pub fn avoids(&self, from: &NodeId, to: &NodeId) -> bool {
        let joins_them = |(first, second): &Link| first == from.min(to) && second == from.max(to);
        self.is_sick(to) || self.links.keys().any(joins_them)
    }
}
