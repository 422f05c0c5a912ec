//! The replicas to contact for a partition, in order.
//!
//! ```text
//!  walk of the partition    a    b    c  |  d    e    f        N = 3, b and d are unreachable
//!  strict                   a    -    c                        absent: b
//!  sloppy                   a    e    c                        e stands in for b; spare: f
//! ```
//!
//! While the partition moves, the list has two parts. The replicas in the ring for reads come
//! first, followed by those that the other ring adds ([`topology`](super::topology)). A write needs
//! a quorum in both rings.
//!
//! A fallback takes its primary's position, so a node that goes down affects no other position
//! (Dynamo, section 4.6). If a fallback is full, a spare takes the position.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::topology::{Phase, Topology};
use crate::node_id::NodeId;
use crate::replicas::copies::{Quorum, Quorums};
use crate::ring::{PartitionId, Ring};

/// The role of a node in a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    /// It is one of the N nodes that store the partition.
    Primary,
    /// It stands in for a primary that is unreachable, and keeps a hint for it.
    Fallback {
        /// The primary that the write belongs to.
        for_node: NodeId,
    },
}

/// A node and its role in a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Replica {
    /// The node to contact. It was reachable when the list was made.
    pub node: NodeId,
    pub role: Role,
}

/// The replicas to contact for a partition, in order. Clones share the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreferenceList(Arc<ListParts>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct ListParts {
    primaries: Vec<NodeId>,
    replicas: Vec<Replica>,
    absent: Vec<NodeId>,
    spares: Vec<NodeId>,
    /// The number of leading replicas that serve reads. The rest come only from the other ring.
    reading: usize,
    writing_too: Option<WritingToo>,
}

/// The second quorum that a write needs while its partition moves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WritingToo {
    /// The replicas in the other ring, as indexes into the list.
    pub places: Vec<usize>,
    /// How many of them must acknowledge.
    pub w: usize,
}

impl PreferenceList {
    /// The list of a partition whose primaries are all reachable.
    pub fn of_primaries<'a>(primaries: impl Iterator<Item = &'a NodeId>) -> Self {
        let primaries: Vec<NodeId> = primaries.cloned().collect();
        let replicas: Vec<Replica> = primaries.iter().map(Replica::primary).collect();
        Self::of(ListParts::of_one_ring(primaries, replicas, Vec::new(), Vec::new()))
    }

    /// Returns the reachable replicas, in the order of the primaries that they are or replace.
    pub fn replicas(&self) -> &[Replica] {
        &self.0.replicas
    }

    /// Returns the replicas that serve reads and mint dots. It omits those still being filled.
    pub fn reading(&self) -> &[Replica] {
        self.0.replicas.get(..self.0.reading).unwrap_or(&self.0.replicas)
    }

    /// Returns the second quorum that a write needs while the partition moves.
    pub fn writing_too(&self) -> Option<&WritingToo> {
        self.0.writing_too.as_ref()
    }

    /// Returns the primaries that are unreachable and have no fallback.
    pub fn absent(&self) -> &[NodeId] {
        &self.0.absent
    }

    /// Returns up to N reachable nodes outside this list, in walk order, that can replace a
    /// fallback that refuses. Empty if the list has no fallbacks.
    pub fn spares(&self) -> &[NodeId] {
        &self.0.spares
    }

    /// Returns the list with spares replacing the fallbacks in `full`, or `None` if there are no
    /// such fallbacks or no spares.
    pub fn without(&self, full: &[&NodeId]) -> Option<Self> {
        let mut spares = self.0.spares.iter();
        let mut replicas = self.0.replicas.clone();
        for replica in &mut replicas {
            if matches!(replica.role, Role::Fallback { .. })
                && full.contains(&&replica.node)
                && let Some(spare) = spares.next()
            {
                replica.node = spare.clone();
            }
        }
        let spares = spares.cloned().collect();
        (replicas != self.0.replicas).then(|| Self::of(ListParts { replicas, spares, ..self.0.as_ref().clone() }))
    }

    /// The nodes that store the partition and answer reads, reachable or not, its owner first: N of
    /// them, or all owners if fewer.
    pub fn primaries(&self) -> &[NodeId] {
        &self.0.primaries
    }

    fn of(places: ListParts) -> Self {
        Self(Arc::new(places))
    }

    /// Appends the replicas of the other ring to this list for reads. `w` of the other ring's
    /// replicas must acknowledge a write.
    fn joined_with(&self, other: &Self, w: usize) -> Self {
        let mut joined = self.0.as_ref().clone();
        let mut places = Vec::with_capacity(other.0.replicas.len());
        for replica in &other.0.replicas {
            let known = joined.replicas.iter().position(|known| known == replica);
            places.push(known.unwrap_or(joined.replicas.len()));
            if known.is_none() {
                joined.replicas.push(replica.clone());
            }
        }
        let more_absent = other.0.absent.iter().filter(|node| !self.0.absent.contains(node));
        joined.absent.extend(more_absent.cloned());
        let taken = |node: &NodeId| joined.replicas.iter().any(|replica| replica.node == *node);
        joined.spares.retain(|node| !taken(node));
        joined.writing_too = Some(WritingToo { places, w });
        Self::of(joined)
    }
}

impl ListParts {
    fn of_one_ring(primaries: Vec<NodeId>, replicas: Vec<Replica>, absent: Vec<NodeId>, spares: Vec<NodeId>) -> Self {
        let reading = replicas.len();
        Self { primaries, replicas, absent, spares, reading, writing_too: None }
    }
}

/// Returns a partition's preference list, and the quorum of the ring for reads, capped to the size
/// of the cluster.
pub fn replicas_of(
    topology: &Topology,
    partition: PartitionId,
    quorums: impl Into<Quorums>,
    sloppy: bool,
    is_reachable: impl Fn(&NodeId) -> bool,
) -> (PreferenceList, Quorum) {
    let Quorums { before, now } = quorums.into();
    let (of_reading, of_other) = match topology.phase(partition) {
        Phase::Copying => (before, now),
        Phase::Switched | Phase::Settled => (now, before),
    };
    // A joining or leaving node is never a fallback, because it may be removed together with its
    // hints.
    let is_in_both = |ring: &Ring, node: &NodeId| ring.member(node).is_some() && topology.ring().member(node).is_some();
    let stays = |node: &NodeId| topology.transition().is_none_or(|moving| is_in_both(moving.from(), node));
    let list = |ring: &Ring, quorum: Quorum| {
        let quorum = quorum.in_cluster_of(ring.owners());
        (preference_list(ring, partition, quorum.n(), sloppy, &is_reachable, stays), quorum)
    };
    let rings = topology.rings(partition);
    let (reading, in_force) = list(rings.reading, of_reading);
    let Some(other) = rings.writing_too else { return (reading, in_force) };
    let (other, also) = list(other, of_other);
    (reading.joined_with(&other, also.w()), in_force)
}

impl Replica {
    fn primary(node: &NodeId) -> Self {
        Self { node: node.clone(), role: Role::Primary }
    }
}

/// Returns the N primaries of a partition in the order of its [walk](Ring::walk). If `sloppy`, a
/// fallback replaces each unreachable one.
///
/// Fallbacks come from the walk after the first N. The next reachable node that `may_stand_in`
/// takes the first empty position. If none is left, or if not sloppy, the primary is
/// [absent](PreferenceList::absent).
///
/// If `n` is the ring's claimed N, or all owners of a smaller ring, and all primaries are
/// reachable, the list is shared and needs no allocation.
pub fn preference_list(
    ring: &Ring,
    partition: PartitionId,
    n: usize,
    sloppy: bool,
    is_reachable: impl Fn(&NodeId) -> bool,
    may_stand_in: impl Fn(&NodeId) -> bool,
) -> PreferenceList {
    let healthy = ring.healthy(partition);
    let has_these_primaries = n == ring.n() || n == healthy.primaries().len();
    if has_these_primaries && healthy.primaries().iter().all(&is_reachable) {
        return healthy.clone();
    }
    let primaries: Vec<NodeId> = ring.primaries(partition, n).cloned().collect();
    let mut stand_ins = ring.walk(partition).skip(n).filter(|node| sloppy && is_reachable(node) && may_stand_in(node));
    let mut replicas = Vec::with_capacity(primaries.len());
    let mut absent = Vec::new();
    for primary in &primaries {
        if is_reachable(primary) {
            replicas.push(Replica::primary(primary));
        } else if let Some(stand_in) = stand_ins.next() {
            let role = Role::Fallback { for_node: primary.clone() };
            replicas.push(Replica { node: stand_in.clone(), role });
        } else {
            absent.push(primary.clone());
        }
    }
    let is_stood_in = replicas.iter().any(|replica| replica.role != Role::Primary);
    let spares = if is_stood_in { stand_ins.take(n).cloned().collect() } else { Vec::new() };
    PreferenceList::of(ListParts::of_one_ring(primaries, replicas, absent, spares))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::super::claim::claim;
    use super::*;
    use crate::ring::Member;

    fn ring(count: usize, n: usize) -> Ring {
        let members: Vec<Member> = (0..count)
            .map(|number| Member { id: NodeId::new(&format!("n{number:02}")).unwrap(), zone: None, weight: 1 })
            .collect();
        claim(None, &members, 32, n).unwrap()
    }

    #[derive(Debug, Clone)]
    struct Scene {
        ring: Ring,
        partition: PartitionId,
        n: usize,
        up: BTreeSet<NodeId>,
    }

    impl Scene {
        fn list(&self, sloppy: bool) -> PreferenceList {
            preference_list(&self.ring, self.partition, self.n, sloppy, |id| self.up.contains(id), |_| true)
        }
    }

    /// A partition of a ring whose nodes are up or down, shrinking toward up. `n` may differ from
    /// the claimed N.
    fn scene() -> impl Strategy<Value = Scene> {
        (1..9_usize, 1..5_usize, 1..6_usize, 0..32_u32).prop_flat_map(|(count, claimed_n, n, at)| {
            prop::collection::vec(any::<bool>(), count).prop_map(move |down| {
                let ring = ring(count, claimed_n);
                let is_up = |&(_, &down): &(&Member, &bool)| !down;
                let up = ring.members().iter().zip(&down).filter(is_up);
                let up = up.map(|(member, _)| member.id.clone()).collect();
                Scene { ring, partition: PartitionId(at), n, up }
            })
        })
    }

    fn stands_for(replica: &Replica) -> &NodeId {
        match &replica.role {
            Role::Primary => &replica.node,
            Role::Fallback { for_node } => for_node,
        }
    }

    proptest! {
        #[test]
        fn the_primaries_are_the_first_n_of_the_walk(scene in scene(), sloppy: bool) {
            let first: Vec<NodeId> = scene.ring.walk(scene.partition).take(scene.n).cloned().collect();
            let list = scene.list(sloppy);
            prop_assert_eq!(list.primaries(), first);
        }

        #[test]
        fn replicas_are_reachable_distinct_and_in_their_roles(scene in scene(), sloppy: bool) {
            let list = scene.list(sloppy);
            let mut nodes = BTreeSet::new();
            for replica in list.replicas() {
                prop_assert!(scene.up.contains(&replica.node));
                prop_assert!(nodes.insert(&replica.node));
                let is_primary = list.primaries().contains(&replica.node);
                match &replica.role {
                    Role::Primary => prop_assert!(is_primary),
                    Role::Fallback { for_node } => {
                        prop_assert!(sloppy && !is_primary);
                        prop_assert!(list.primaries().contains(for_node));
                        prop_assert!(!scene.up.contains(for_node));
                    }
                }
            }
        }

        #[test]
        fn every_primary_has_one_place_in_order_or_is_absent(scene in scene(), sloppy: bool) {
            let list = scene.list(sloppy);
            let held: Vec<&NodeId> = list.replicas().iter().map(stands_for).collect();
            let (absent, present): (Vec<&NodeId>, Vec<&NodeId>) =
                list.primaries().iter().partition(|id| list.absent().contains(id));
            prop_assert_eq!(held, present);
            prop_assert_eq!(absent, list.absent().iter().collect::<Vec<_>>());
            prop_assert_eq!(list.replicas().len() + list.absent().len(), list.primaries().len());
        }

        #[test]
        fn spares_are_the_next_n_reachable_nodes_and_exist_only_with_a_fallback(scene in scene(), sloppy: bool) {
            let list = scene.list(sloppy);
            let idle: Vec<NodeId> = scene.ring.walk(scene.partition).skip(scene.n)
                .filter(|id| scene.up.contains(id) && list.replicas().iter().all(|replica| replica.node != **id))
                .take(scene.n).cloned().collect();
            let is_stood_in = list.replicas().iter().any(|replica| replica.role != Role::Primary);
            prop_assert_eq!(list.spares(), if is_stood_in { &idle[..] } else { &[] });
            prop_assert!(list.spares().is_empty() || list.absent().is_empty());
        }

        /// Spares replace full fallbacks while any are left. Nothing else changes, and the
        /// replacing terminates.
        #[test]
        fn without_the_full_stand_ins_spares_hold_their_places(scene in scene(), full in prop::collection::btree_set(0..9_usize, 0..9)) {
            let full: Vec<NodeId> = full.iter().filter_map(|at| scene.ring.members().get(*at)).map(|member| member.id.clone()).collect();
            let full: Vec<&NodeId> = full.iter().collect();
            let mut list = scene.list(true);
            let is_full = |replica: &Replica| replica.role != Role::Primary && full.contains(&&replica.node);
            while let Some(next) = list.without(&full) {
                let gone = list.replicas().iter().filter(|replica| is_full(replica)).count().min(list.spares().len());
                prop_assert!(gone > 0);
                prop_assert_eq!(next.spares(), &list.spares()[gone..]);
                prop_assert_eq!((next.primaries(), next.absent()), (list.primaries(), list.absent()));
                let mut taken = list.spares().iter();
                for (before, after) in list.replicas().iter().zip(next.replicas()) {
                    let expected = if is_full(before) { taken.next().unwrap_or(&before.node) } else { &before.node };
                    prop_assert_eq!((&after.node, &after.role), (expected, &before.role));
                }
                list = next;
            }
            prop_assert!(list.spares().is_empty() || !list.replicas().iter().any(is_full));
        }

        #[test]
        fn a_primary_is_absent_only_if_strict_or_nobody_is_left(scene in scene()) {
            let list = scene.list(true);
            if !list.absent().is_empty() {
                prop_assert_eq!(list.replicas().len(), scene.up.len());
            }
            let strict = scene.list(false);
            prop_assert!(strict.absent().iter().all(|id| !scene.up.contains(id)));
            prop_assert!(strict.replicas().iter().all(|replica| replica.role == Role::Primary));
        }

        #[test]
        fn a_node_that_goes_down_changes_only_its_own_place(scene in scene(), index in 0..9_usize) {
            let all = Scene {
                up: scene.ring.members().iter().map(|member| member.id.clone()).collect(),
                ..scene
            };
            let down = &all.ring.members()[index % all.ring.members().len()].id;
            let mut fewer = all.clone();
            fewer.up.remove(down);
            let (before, after) = (all.list(true), fewer.list(true));
            let others = |list: &PreferenceList| -> Vec<Replica> {
                list.replicas().iter().filter(|replica| stands_for(replica) != down).cloned().collect()
            };
            prop_assert_eq!(others(&before), others(&after));
            let position = |list: &PreferenceList| {
                list.replicas().iter().position(|replica| stands_for(replica) == down)
            };
            if after.absent().is_empty() {
                prop_assert_eq!(position(&before), position(&after));
            }
        }
    }

    #[test]
    fn the_nearest_node_after_the_primaries_stands_in_where_one_is_missing() {
        let members = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| Member {
            id: NodeId::new(name).unwrap(),
            zone: None,
            weight: 1,
        });
        let ring = Ring::new(1, 3, members.to_vec(), (0..8).collect()).unwrap();
        let down = |names: &'static str| move |id: &NodeId| !names.contains(id.as_str());
        let shown = |list: &PreferenceList| {
            let place = |replica: &Replica| format!("{}>{}", replica.node, stands_for(replica));
            list.replicas().iter().map(place).collect::<Vec<_>>().join(" ")
        };
        let list = |names, sloppy| preference_list(&ring, PartitionId(0), 3, sloppy, down(names), |_| true);
        assert_eq!(shown(&list("", true)), "a>a b>b c>c");
        assert_eq!(shown(&list("bd", true)), "a>a e>b c>c");
        assert_eq!(shown(&list("ac", true)), "d>a b>b e>c");
        assert_eq!(shown(&list("bd", false)), "a>a c>c");
        let spares = |list: PreferenceList| list.spares().iter().map(NodeId::as_str).collect::<String>();
        assert_eq!((spares(list("b", true)), spares(list("bdf", true))), ("efg".to_owned(), "gh".to_owned()));
        assert_eq!((spares(list("", true)), spares(list("b", false))), (String::new(), String::new()));
        let few = list("abcdefg", true);
        assert_eq!(shown(&few), "h>a");
        assert_eq!(few.absent().iter().map(NodeId::as_str).collect::<String>(), "bc");
    }

    /// Otherwise its hints would be lost when the move is cancelled or completed.
    #[test]
    fn a_joining_or_leaving_node_is_never_a_fallback() {
        let member = |name: &str| Member { id: NodeId::new(name).unwrap(), zone: None, weight: 1 };
        let (four, five) = (["a", "b", "c", "d"].map(member), ["a", "b", "c", "e", "f"].map(member));
        let before = claim(None, &four, 8, 3).unwrap();
        let next = claim(Some(&before), &five, 8, 3).unwrap();
        let mut topology = Topology::settled(before);
        topology.begin(next, vec![3], BTreeSet::new()).unwrap();
        let gone = NodeId::new("a").unwrap();
        for partition in topology.ring().partition_ids() {
            let quorum = Quorum::new(3, 2, 2).unwrap();
            let (list, _) = replicas_of(&topology, partition, quorum, true, |node| *node != gone);
            for Replica { node, role } in list.replicas() {
                let comes_or_goes = ["d", "e", "f"].contains(&node.as_str());
                assert!(*role == Role::Primary || !comes_or_goes, "{node} stands in in {partition}");
            }
        }
    }
}
