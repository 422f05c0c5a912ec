//! Chooses the members that keep a copy of a node's history, so that its past outlives it.

use crate::node_id::NodeId;
use crate::ring::Member;

const KEEPERS: usize = 2;

/// Returns the members that follow `node` in the list, those of other zones first.
pub fn keepers_of<'a>(node: &NodeId, members: &[&'a Member]) -> Vec<&'a NodeId> {
    let Some(at) = members.iter().position(|member| member.id == *node) else { return Vec::new() };
    let mut following: Vec<&Member> = members[at + 1..].iter().chain(&members[..at]).copied().collect();
    following.sort_by_key(|member| member.zone == members[at].zone);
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
            for own in &members {
                let keepers = keepers_of(&own.id, &Vec::from_iter(&members));
                prop_assert!(keepers.len() == KEEPERS.min(members.len() - 1) && !keepers.contains(&&own.id));
                let mut elsewhere = members.iter().filter(|member| member.zone != own.zone).peekable();
                prop_assert!(elsewhere.peek().is_none() || elsewhere.any(|member| keepers.contains(&&member.id)));
            }
        }
    }
}
