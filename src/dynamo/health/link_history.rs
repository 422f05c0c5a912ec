//! Remembers which links have been slow of late.
//!
//! A node with barely enough bandwidth has slow links in turn, as the load moves among them.

use std::collections::BTreeMap;

use super::diagnosis::{Diagnosis, Symptom};
use crate::node_id::NodeId;

/// A slow link is remembered for this many diagnoses. Each sample leads to one.
const DIAGNOSES_KEPT: u32 = 30;

/// The slow links that may be the fault of each node.
#[derive(Clone, Debug, Default)]
pub struct LinkHistory {
    /// For a node and a peer, the number of diagnoses since their link was last slow.
    ages: BTreeMap<(NodeId, NodeId), u32>,
}

impl LinkHistory {
    /// Takes the diagnosis that follows `before`. A slow link counts once it has lasted, or has
    /// made its node sick.
    pub fn add(&mut self, before: &Diagnosis, diagnosis: &Diagnosis) {
        self.ages.retain(|(_, peer), age| {
            *age += 1;
            *age < DIAGNOSES_KEPT && !diagnosis.is_sick(peer)
        });
        let slow_links =
            before.links.iter().filter(|(_, symptom)| matches!(symptom, Symptom::SlowNetwork | Symptom::Congested));
        for (link @ (first, second), _) in slow_links {
            for (node, peer) in [(first, second), (second, first)] {
                if diagnosis.links.contains_key(link) || diagnosis.is_sick(node) {
                    self.ages.insert((node.clone(), peer.clone()), 0);
                }
            }
        }
    }

    /// Returns the peers to which this node's links have been slow.
    pub(super) fn slow_peers(&self, node: &NodeId) -> impl Iterator<Item = &NodeId> {
        self.ages.keys().filter(move |(end, _)| end == node).map(|(_, peer)| peer)
    }
}
