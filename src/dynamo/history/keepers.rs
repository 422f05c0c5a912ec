//! Chooses the members that keep a copy of a node's history, so that its past outlives it.

use crate::node_id::NodeId;
use crate::ring::Member;

const KEEPERS: usize = 2;

/// Returns the members that follow `node` by name, those of other zones first. A former member has
/// keepers too. `members` are sorted by name.
pub fn keepers_of<'a>(node: &NodeId, members: &[&'a Member]) -> Vec<&'a NodeId> {
    let (earlier, later) = members.split_at(members.partition_point(|member| member.id < *node));
    let zone = later.first().filter(|member| member.id == *node).map(|member| &member.zone);
    let mut following = Vec::from_iter(later.iter().chain(earlier).copied().filter(|member| member.id != *node));
    following.sort_by_key(|member| Some(&member.zone) == zone);
    following.into_iter().take(KEEPERS).map(|member| &member.id).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{KEEPERS, Member, NodeId, keepers_of};

    proptest! {
        #[test]
        fn a_history_outlives_its_node_and_its_zone(zones in prop::collection::vec(prop::option::of("[xyz]"), 1..9)) {
            let member = |(at, zone)| Member { id: NodeId::new(&format!("n{at}")).unwrap(), zone, weight: 1 };
            let members = Vec::from_iter(zones.into_iter().enumerate().map(member));
            let of_former = keepers_of(&NodeId::new("n3-former").unwrap(), &Vec::from_iter(&members));
            prop_assert_eq!(of_former.len(), KEEPERS.min(members.len()));
            for own in &members {
                let keepers = keepers_of(&own.id, &Vec::from_iter(&members));
                prop_assert!(keepers.len() == KEEPERS.min(members.len() - 1) && !keepers.contains(&&own.id));
                let mut elsewhere = members.iter().filter(|member| member.zone != own.zone).peekable();
                prop_assert!(elsewhere.peek().is_none() || elsewhere.any(|member| keepers.contains(&&member.id)));
            }
        }
    }
}
