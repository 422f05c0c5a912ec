//! The result of the judgement: the sick nodes and links, each with its reason.

use std::collections::BTreeMap;

use crate::dynamo::node_id::NodeId;

/// Why a node or a link counts as sick.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Symptom {
    LittleCpu,
    SlowSyncs,
    SlowReads,
    SlowNetwork,
    Congested,
    Flapping,
}

/// The two ends of a link, in the order of their names.
pub(crate) type Link = (NodeId, NodeId);

/// One node's judgement of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    pub(crate) nodes: BTreeMap<NodeId, Symptom>,
    /// The sick links between healthy nodes.
    pub(crate) links: BTreeMap<Link, Symptom>,
}

impl Diagnosis {
    pub(crate) fn is_sick(&self, node: &NodeId) -> bool {
        self.nodes.contains_key(node)
    }

    /// Whether `to` is sick, or the link between the two nodes is.
    pub(crate) fn avoids(&self, from: &NodeId, to: &NodeId) -> bool {
        let joins_them = |(first, second): &Link| first == from.min(to) && second == from.max(to);
        self.is_sick(to) || self.links.keys().any(joins_them)
    }
}
