//! Chooses the nodes that an index query asks, and remembers the choice for one view.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::dynamo::indexes::cover::cover;
use crate::dynamo::indexes::merge::Cover;
use crate::dynamo::indexes::partition_set::PartitionSet;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::preference_list::{PreferenceList, Role};
use crate::messages::cluster::View;

/// The covers of all partitions, by the number of replicas.
#[derive(Default)]
pub(crate) struct Covers(RefCell<BTreeMap<usize, Cover>>);

impl Covers {
    /// Returns the part of the usual cover that has the `wanted` partitions. `replicas` gives the
    /// reachable replicas of a partition.
    pub(super) fn get(
        &self,
        view: &View,
        n: usize,
        wanted: &PartitionSet,
        replicas: impl Fn(PartitionId) -> PreferenceList,
    ) -> Option<Cover> {
        let mut covers = self.0.borrow_mut();
        let whole = match covers.entry(n) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(choose(view, &view.ring().partition_ids().collect(), replicas, |_, _| true)?)
            }
        };
        Some(part_of(whole, wanted))
    }
}

/// Returns the part of a cover that has the `wanted` partitions.
pub(super) fn part_of(whole: &Cover, wanted: &PartitionSet) -> Cover {
    let parts = whole.iter().map(|(node, partitions)| (node.clone(), partitions.shared_with(wanted)));
    parts.filter(|(_, partitions)| !partitions.is_empty()).collect()
}

/// Returns few usable nodes that together hold these partitions, from this node's zone if possible.
pub(super) fn choose(
    view: &View,
    wanted: &PartitionSet,
    replicas: impl Fn(PartitionId) -> PreferenceList,
    is_usable: impl Fn(&NodeId, PartitionId) -> bool,
) -> Option<Cover> {
    let zone_of = |node: &NodeId| view.members.iter().find(|known| known.member.id == *node)?.member.zone.as_deref();
    let within = |zone: Option<&str>| {
        let holders = |partition| {
            let list = replicas(partition);
            let primaries =
                list.reading().iter().filter(|replica| replica.role == Role::Primary).map(|replica| &replica.node);
            primaries
                .filter(|node| is_usable(node, partition) && (zone.is_none() || zone_of(node) == zone))
                .cloned()
                .collect()
        };
        cover(wanted.iter(), &view.local, holders).ok()
    };
    within(zone_of(&view.local)).or_else(|| within(None))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::dynamo::quorum::Quorum;
    use crate::dynamo::ring::Member;
    use crate::dynamo::ring::claim::claim;
    use crate::dynamo::ring::preference_list::replicas_of;
    use crate::dynamo::ring::topology::Topology;
    use crate::messages::cluster::MemberAddress;

    #[test]
    fn three_equal_zones_are_covered_by_the_coordinators_own() {
        for nodes in [3, 6, 12, 30] {
            let member = |at: usize| Member {
                id: NodeId::new(&format!("n{at:02}")).unwrap(),
                zone: Some((at % 3).to_string()),
                weight: 1,
            };
            let members: Vec<Member> = (0..nodes).map(member).collect();
            let view = View {
                local: members[0].id.clone(),
                topology: Arc::new(Topology::settled(claim(None, &members, 256, 3).unwrap())),
                members: Arc::new(
                    members.iter().cloned().map(|member| MemberAddress { member, address: String::new() }).collect(),
                ),
                quorum: Quorum::new(3, 2, 2).unwrap(),
                sloppy: false,
                feature_level: Default::default(),
                vector_indexes: Default::default(),
                diagnosis: Arc::default(),
                reachable: members.iter().map(|member| member.id.clone()).collect(),
                tables: Arc::default(),
            };
            let replicas = |partition| replicas_of(&view.topology, partition, view.quorum, false, |_| true).0;
            let cover = Covers::default().get(&view, 3, &view.ring().partition_ids().collect(), replicas).unwrap();
            let mut asked: Vec<NodeId> = cover.into_iter().map(|(node, _)| node).collect();
            asked.sort();
            assert_eq!(asked, Vec::from_iter(members.into_iter().step_by(3).map(|member| member.id)));
        }
    }
}
