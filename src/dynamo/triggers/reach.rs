//! Finds a node that can connect to a trigger's receiver, if the leader of its stream cannot.
//!
//! The leader says that it has lost the receiver. The other members then try to connect, and offer
//! to stand in. The leader picks one, so all members that hear it agree on the trigger's node. If
//! the receiver is down, no member offers, and the trigger stays where it is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::node_id::NodeId;

/// A node acts only after this many attempts in a row have had the same result. So the leader
/// notices the return of a receiver before any member offers to stand in.
const ATTEMPTS: u32 = 3;

/// What a member announces about a trigger's receiver. Usually that is nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reach {
    /// The leader cannot connect.
    Lost { stand_in: Option<NodeId> },
    /// This member can.
    Offered,
}

/// The announcements about one trigger.
pub(crate) type Reaches = BTreeMap<NodeId, Reach>;

/// Returns the node that should run a trigger.
pub fn runner<'a>(leader: &'a NodeId, reaches: &'a Reaches) -> &'a NodeId {
    match reaches.get(leader) {
        Some(Reach::Lost { stand_in: Some(stand_in) }) => stand_in,
        _ => leader,
    }
}

/// The latest attempts of one node to connect.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts {
    has_connected: bool,
    in_a_row: u32,
}

impl Attempts {
    pub fn record(&mut self, has_connected: bool) {
        let before = if has_connected == self.has_connected { self.in_a_row } else { 0 };
        *self = Self { has_connected, in_a_row: before.saturating_add(1) };
    }

    /// Returns the leader's announcement. It keeps its stand-in for as long as that one offers.
    pub fn of_leader(self, leader: &NodeId, reaches: &Reaches, may_hand_over: bool) -> Option<Reach> {
        if self.has_connected || self.in_a_row < ATTEMPTS {
            return None;
        }
        let present = runner(leader, reaches);
        let offers = reaches.iter().filter(|(_, reach)| may_hand_over && **reach == Reach::Offered);
        let stand_in = offers.map(|(member, _)| member).min_by_key(|member| *member != present);
        Some(Reach::Lost { stand_in: stand_in.cloned() })
    }

    /// Returns the announcement of another member.
    pub fn of_member(self) -> Option<Reach> {
        (self.has_connected && self.in_a_row >= ATTEMPTS).then_some(Reach::Offered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn after(results: &[bool]) -> Attempts {
        let mut attempts = Attempts::default();
        results.iter().for_each(|has_connected| attempts.record(*has_connected));
        attempts
    }

    fn lost(stand_in: Option<&str>) -> Reach {
        Reach::Lost { stand_in: stand_in.map(node) }
    }

    #[test]
    fn only_a_steady_result_is_announced() {
        let of_leader = |results| after(results).of_leader(&node("a"), &Reaches::new(), true);
        assert_eq!(of_leader(&[false, true, false, false]), None);
        assert_eq!(of_leader(&[false; 3]), Some(lost(None)));
        assert_eq!(of_leader(&[false, false, false, true]), None);
        assert_eq!(
            [after(&[false, true, true]), after(&[true; 3])].map(Attempts::of_member),
            [None, Some(Reach::Offered)]
        );
    }

    #[test]
    fn the_leader_keeps_its_stand_in_while_that_one_offers() {
        let mut reaches =
            Reaches::from([(node("a"), lost(Some("c"))), (node("b"), Reach::Offered), (node("c"), Reach::Offered)]);
        let choice =
            |reaches: &Reaches, may_hand_over| after(&[false; 3]).of_leader(&node("a"), reaches, may_hand_over);
        assert_eq!(runner(&node("a"), &reaches), &node("c"));
        assert_eq!(choice(&reaches, true), Some(lost(Some("c"))));
        assert_eq!(choice(&reaches, false), Some(lost(None)));
        reaches.remove(&node("c"));
        assert_eq!(choice(&reaches, true), Some(lost(Some("b"))));
    }
}
