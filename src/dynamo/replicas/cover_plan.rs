//! Chooses the replicas for a read of many partitions, at first and after some are late or fail.
//!
//! Each partition needs one replica that may answer alone, or else a quorum. A quorum of preferred
//! replicas is better than a single one that is not.

use std::collections::{BTreeMap, BTreeSet};

use super::preference::Preference;
use crate::indexes::cover::cover;
use crate::indexes::merge::Cover;
use crate::indexes::partition_set::PartitionSet;
use crate::node_id::NodeId;
use crate::ring::PartitionId;

/// A reachable primary of a partition.
#[derive(Clone, Debug)]
pub struct Holder {
    pub node: NodeId,
    /// Whether it may answer alone.
    pub suffices: bool,
    pub preference: Preference,
}

/// What a read needs of one partition.
#[derive(Clone, Debug)]
pub struct Need {
    pub holders: Vec<Holder>,
    pub quorum: usize,
}

impl Need {
    fn is_met(&self, counts: impl Fn(&Holder) -> bool) -> bool {
        let counted = || self.holders.iter().filter(|holder| counts(holder));
        counted().any(|holder| holder.suffices) || counted().count() >= self.quorum
    }

    /// Returns the equally good nodes to ask next, unless the need is met or cannot be met.
    fn choices(&self, counts: impl Fn(&NodeId) -> bool, is_barred: impl Fn(&NodeId) -> bool) -> Option<Vec<&NodeId>> {
        if self.is_met(|holder| counts(&holder.node)) {
            return None;
        }
        let is_free = |holder: &Holder| !counts(&holder.node) && !is_barred(&holder.node);
        let free = || self.holders.iter().filter(|holder| is_free(holder));
        let is_enough = |worst: &Preference| {
            self.is_met(|holder| counts(&holder.node) || (is_free(holder) && holder.preference <= *worst))
        };
        let worst = free().map(|holder| holder.preference).filter(is_enough).min()?;
        let rank = |holder: &Holder| (holder.preference > worst, !holder.suffices, holder.preference);
        let best = free().map(rank).min()?;
        Some(free().filter(|holder| rank(holder) == best).map(|holder| &holder.node).collect())
    }
}

/// What a read needs of all its partitions.
#[derive(Clone, Debug)]
pub struct CoverPlan {
    pub needs: BTreeMap<PartitionId, Need>,
    pub local: NodeId,
    /// The nodes in the zone of the local one.
    pub zone: BTreeSet<NodeId>,
}

impl CoverPlan {
    pub fn is_met_by(&self, counted: &Cover) -> bool {
        self.needs.iter().all(|(partition, need)| need.is_met(|holder| includes(counted, &holder.node, *partition)))
    }

    /// Returns few nodes to ask besides the `counted` ones, from the local zone if possible. It
    /// leaves out the partitions that have too few replicas left.
    pub fn additions(&self, counted: &Cover, is_barred: impl Fn(&NodeId, PartitionId) -> bool) -> Cover {
        let mut added: BTreeMap<NodeId, PartitionSet> = BTreeMap::new();
        loop {
            let mut choices = BTreeMap::new();
            for (&partition, need) in &self.needs {
                let is_added = |node: &NodeId| added.get(node).is_some_and(|of_node| of_node.contains(partition));
                let counts = |node: &NodeId| is_added(node) || includes(counted, node, partition);
                if let Some(nodes) = need.choices(counts, |node| is_barred(node, partition)) {
                    choices.insert(partition, nodes);
                }
            }
            let more = self.one_of_each(&choices);
            if more.is_empty() {
                return added.into_iter().collect();
            }
            for (node, partitions) in more {
                let of_node = added.entry(node).or_default();
                partitions.iter().for_each(|partition| of_node.insert(partition));
            }
        }
    }

    fn one_of_each(&self, choices: &BTreeMap<PartitionId, Vec<&NodeId>>) -> Cover {
        let stays_in_zone = choices.values().all(|nodes| nodes.iter().any(|node| self.zone.contains(*node)));
        let holders = |partition: PartitionId| -> Vec<NodeId> {
            let nodes = choices[&partition].iter().copied();
            nodes.filter(|node| !stays_in_zone || self.zone.contains(*node)).cloned().collect()
        };
        cover(choices.keys().copied(), &self.local, holders).unwrap_or_default()
    }
}

/// Whether the cover reads this partition from this node.
pub fn includes(cover: &Cover, node: &NodeId, partition: PartitionId) -> bool {
    cover.iter().any(|(asked, partitions)| asked == node && partitions.contains(partition))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ring::Member;
    use crate::ring::claim::claim;

    fn node(at: usize) -> NodeId {
        NodeId::new(&format!("n{at:02}")).unwrap()
    }

    /// Three of five nodes hold each partition, and two are a quorum. The node 1 is sick.
    fn plans() -> impl Strategy<Value = CoverPlan> {
        let need = (0..5_usize, any::<[bool; 3]>()).prop_map(|(first, current)| {
            let holder = |place: usize| {
                let at = (first + place) % 5;
                let preference = if at == 1 { Preference::Sick } else { Preference::Sound };
                Holder { node: node(at), suffices: current[place], preference }
            };
            Need { holders: (0..3).map(holder).collect(), quorum: 2 }
        });
        (prop::collection::vec(need, 1..20), 0..5_usize).prop_map(|(needs, local)| CoverPlan {
            needs: (0..).map(PartitionId).zip(needs).collect(),
            local: node(local),
            zone: BTreeSet::from([node(local), node(4)]),
        })
    }

    proptest! {
        #[test]
        fn a_partition_is_read_from_one_current_replica_or_a_quorum_and_none_is_sick(plan in plans()) {
            let asked = plan.additions(&Cover::new(), |_, _| false);
            prop_assert!(asked.iter().all(|(asked, _)| *asked != node(1)));
            for (partition, need) in &plan.needs {
                let read = Vec::from_iter(need.holders.iter().filter(|holder| includes(&asked, &holder.node, *partition)));
                let has_current = read.iter().any(|holder| holder.suffices);
                prop_assert_eq!(read.len(), 2 - usize::from(has_current));
            }
        }

        #[test]
        fn any_node_is_replaced_and_no_replica_counts_twice(plan in plans(), lost in any::<prop::sample::Index>()) {
            let mut asked = plan.additions(&Cover::new(), |_, _| false);
            let (lost, _) = asked.remove(lost.index(asked.len()));
            prop_assert!(!plan.is_met_by(&[asked.clone(), asked.clone()].concat()));
            let more = plan.additions(&asked, |node, _| *node == lost);
            for (node, partitions) in &more {
                prop_assert!(*node != lost && partitions.iter().all(|partition| !includes(&asked, node, partition)));
            }
            prop_assert!(plan.is_met_by(&[asked, more].concat()));
        }
    }

    #[test]
    fn three_equal_zones_are_covered_by_the_coordinators_own() {
        for nodes in [3, 6, 12, 30] {
            let member = |at: usize| Member { id: node(at), zone: Some((at % 3).to_string()), weight: 1 };
            let members: Vec<Member> = (0..nodes).map(member).collect();
            let ring = claim(None, &members, 256, 3).unwrap();
            let holder = |node: &NodeId| Holder { node: node.clone(), suffices: true, preference: Preference::Sound };
            let need = |partition| Need { holders: ring.primaries(partition, 3).map(holder).collect(), quorum: 2 };
            let plan = CoverPlan {
                needs: ring.partition_ids().map(|partition| (partition, need(partition))).collect(),
                local: node(0),
                zone: (0..nodes).step_by(3).map(node).collect(),
            };
            let asked = plan.additions(&Cover::new(), |_, _| false);
            assert_eq!(BTreeSet::from_iter(asked.into_iter().map(|(node, _)| node)), plan.zone);
        }
    }
}
