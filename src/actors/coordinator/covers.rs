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
                place.insert(choose(view, &view.ring().partition_ids().collect(), replicas, |_| true)?)
            }
        };
        let parts = whole.iter().map(|(node, partitions)| (node.clone(), partitions.shared_with(wanted)));
        Some(parts.filter(|(_, partitions)| !partitions.is_empty()).collect())
    }
}

/// Returns few usable nodes that together hold these partitions, from this node's zone if possible.
pub(super) fn choose(
    view: &View,
    wanted: &PartitionSet,
    replicas: impl Fn(PartitionId) -> PreferenceList,
    is_usable: impl Fn(&NodeId) -> bool,
) -> Option<Cover> {
    let zone_of = |node: &NodeId| view.members.iter().find(|known| known.member.id == *node)?.member.zone.as_deref();
    let within = |zone: Option<&str>| {
        let holders = |partition| {
            let list = replicas(partition);
            let primaries =
                list.reading().iter().filter(|replica| replica.role == Role::Primary).map(|replica| &replica.node);
            primaries.filter(|node| is_usable(node) && (zone.is_none() || zone_of(node) == zone)).cloned().collect()
        };
        cover(wanted.iter(), &view.local, holders).ok()
    };
    within(zone_of(&view.local)).or_else(|| within(None))
}
