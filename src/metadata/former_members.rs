//! The members that have left the cluster, and what follows if one of them runs again.
//!
//! A node that was removed as dead was never told, and several of them can be a quorum of their old
//! ring. One with an empty disk may found a cluster. They may know no present member, so the
//! cluster keeps their addresses and calls on them.
//!
//! When two nodes meet and one refuses the other, they compare their [`MemberList`]s.

use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;

use super::log_ids::is_log_id_of;
use super::membership::{Enrolled, MemberAddress};

/// A member that has left, or was removed or replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMember {
    pub member: Enrolled,
    /// When an operator gave it up, in ms since the Unix epoch. Revisions cannot order the two
    /// sides of a split.
    pub given_up_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FormerMembers {
    /// The oldest first.
    pub(super) latest: Vec<FormerMember>,
    /// When an operator last began a move, or gave a node up.
    pub(super) changed_ms: u64,
}

impl FormerMembers {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The present and the former members, as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberList {
    pub revision: u64,
    pub members: Vec<Enrolled>,
    pub former: Vec<FormerMember>,
}

impl Enrolled {
    /// Whether this is that node with that data directory.
    pub(super) fn is(&self, node: &NodeId, directory: u64) -> bool {
        self.known.member.id == *node && is_log_id_of(directory, self.log_id)
    }
}

impl MemberList {
    /// Whether the node `local`, whose list is `own`, must stop because `answerer` has this one.
    pub fn expels(&self, answerer: &NodeId, own: &Self, local: &MemberAddress, directory: u64) -> bool {
        if self.admits(local, directory) {
            return false;
        }
        match (self.first_removal_from(own), own.first_removal_from(self)) {
            // Two sides of a split have removed each other. The later one had been removed by then.
            (Some(theirs), Some(ours)) => theirs <= ours,
            (Some(_), None) => true,
            // A recovery raises the revision, so only a node's own members may outrank it that way.
            (None, _) => self.revision > own.revision && own.names(answerer),
        }
    }

    /// Whether the node is a member. One with a new disk is known only by its name and address.
    fn admits(&self, node: &MemberAddress, directory: u64) -> bool {
        let name = &node.member.id;
        let is_enrolled = self.members.iter().any(|member| member.is(name, directory));
        let has_its_place = |member: &Enrolled| member.known.member.id == *name && member.known.address == node.address;
        let was_removed = self.former.iter().any(|former| former.member.is(name, directory));
        is_enrolled || (self.members.iter().any(has_its_place) && !was_removed)
    }

    fn names(&self, node: &NodeId) -> bool {
        self.members.iter().any(|member| member.known.member.id == *node)
    }

    /// Returns the time of the first removal of a node that `other` still takes for a member.
    fn first_removal_from(&self, other: &Self) -> Option<u64> {
        let is_unknown_there = |former: &&FormerMember| {
            let Enrolled { known, log_id } = &former.member;
            let is_member_there = other.members.iter().any(|member| member.is(&known.member.id, *log_id));
            is_member_there && !other.former.contains(former)
        };
        self.former.iter().filter(is_unknown_there).map(|former| former.given_up_ms).min()
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::ring::Member;

    use super::*;

    /// Each name has one data directory, whose id is the name's letter.
    fn enrolled(name: char) -> Enrolled {
        let member = Member { id: NodeId::new(&name.to_string()).unwrap(), zone: None, weight: 1 };
        Enrolled { known: MemberAddress { member, address: format!("{name}:7400") }, log_id: name.into() }
    }

    fn list(revision: u64, members: &str, former: &[(char, u64)]) -> MemberList {
        let former = former.iter().map(|&(name, given_up_ms)| FormerMember { member: enrolled(name), given_up_ms });
        MemberList { revision, members: members.chars().map(enrolled).collect(), former: former.collect() }
    }

    fn stops((local, own): (char, &MemberList), (answerer, theirs): (char, &MemberList)) -> bool {
        let local = enrolled(local);
        theirs.expels(&enrolled(answerer).known.member.id, own, &local.known, local.log_id)
    }

    #[test]
    fn a_member_with_newer_metadata_expels_a_node_that_it_lacks() {
        let before = list(6, "abc", &[]);
        assert!(stops(('c', &before), ('a', &list(7, "ab", &[]))));
        assert!(!stops(('c', &before), ('a', &list(6, "ab", &[]))), "c may have joined since");
        assert!(!stops(('b', &before), ('a', &list(7, "ab", &[('c', 6)]))));
    }

    #[test]
    fn a_removed_node_stops_whatever_it_has_decided_since_and_whoever_asks() {
        let cluster = list(20, "def", &[('b', 7), ('c', 7)]);
        let recovered = list(9_000, "abc", &[]);
        assert!(stops(('b', &recovered), ('d', &cluster)));
        assert!(!stops(('d', &cluster), ('b', &recovered)));
    }

    #[test]
    fn of_two_sides_that_have_removed_each_other_all_nodes_of_the_later_one_stop() {
        let first = list(30, "bce", &[('a', 10)]);
        let later = list(9_000, "ad", &[('b', 8_000), ('c', 8_000)]);
        assert!(!stops(('b', &first), ('d', &later)) && !stops(('e', &first), ('a', &later)));
        assert!(stops(('d', &later), ('b', &first)) && stops(('a', &later), ('e', &first)));
    }

    #[test]
    fn a_new_node_in_the_place_of_a_removed_one_does_not_keep_it_a_member() {
        let mut cluster = list(20, "abc", &[('c', 7)]);
        cluster.members[2].log_id += 1;
        assert!(stops(('c', &list(6, "abc", &[])), ('a', &cluster)));
    }

    #[test]
    fn a_member_that_is_behind_does_not_expel_a_node_that_has_joined_again() {
        assert!(!stops(('c', &list(20, "abc", &[('c', 7)])), ('a', &list(8, "ab", &[('c', 7)]))));
    }
}
