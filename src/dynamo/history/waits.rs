//! Decides what has held a request up, from the long waits that its node has noticed.

use std::time::Duration;

use crate::node_id::NodeId;

/// A shorter wait is not worth a note.
pub const LONG_WAIT: Duration = Duration::from_millis(50);

/// What a request can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The rest of its body.
    Client,
    /// Its turn, or memory.
    Admission,
    /// The node that orders its write, or coordinates its transaction.
    Leader,
    /// A successor of that node.
    Failover,
    /// A leader's follower.
    Follower,
    Replica,
    /// Replicas that its node cannot reach.
    Quorum,
    /// Nothing in particular: the node's own disk or processor, or many short waits.
    Work,
    /// Nothing, because it has failed at once.
    Nothing,
}

impl Stage {
    pub const fn name(self) -> &'static str {
        ["client", "admission", "leader", "failover", "follower", "replica", "quorum", "work", "none"][self as usize]
    }
}

/// A wait during one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// `None` for the node that has received the request.
    pub node: Option<NodeId>,
    pub stage: Stage,
    /// How much of the request's time it has taken.
    pub lasted: Duration,
    pub is_over: bool,
}

/// The replicas of a failed request that its node cannot reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Absence {
    pub nodes: Vec<NodeId>,
    /// Whether the others are too few for the table's quorum.
    pub breaks_quorum: bool,
    /// Whether they are known to be the request's replicas, and not just any members.
    pub is_exact: bool,
}

/// What has held a request up, or has made it fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blame {
    /// Empty for the node that has received the request.
    pub nodes: Vec<NodeId>,
    pub stage: Stage,
    pub lasted: Duration,
}

/// `absence` is `None` unless the request has failed.
///
/// Without a quorum, no wait can end well, so the missing replicas come first. Fewer missing
/// replicas still explain a failure that nothing else does, because a request may ask for all.
pub fn blame(waits: &[Wait], took: Duration, absence: Option<Absence>) -> Blame {
    let Wait { node, stage, lasted, .. } = culprit(waits, took, absence.is_none());
    let is_explained = stage != Stage::Work && lasted >= LONG_WAIT;
    let is_own = is_explained && matches!(stage, Stage::Client | Stage::Admission);
    match absence {
        Some(Absence { nodes, breaks_quorum, is_exact })
            if !nodes.is_empty() && !is_own && (breaks_quorum || is_exact && !is_explained) =>
        {
            Blame { nodes, stage: Stage::Quorum, lasted: took }
        }
        Some(_) if took < LONG_WAIT => Blame { nodes: Vec::new(), stage: Stage::Nothing, lasted: Duration::ZERO },
        _ => Blame { nodes: Vec::from_iter(node), stage, lasted },
    }
}

/// Returns the wait that explains at least half of a request's time.
///
/// A request that was served has not needed a replica that has still not answered. A message to a
/// follower belongs to no request in particular, so it only explains the wait for this node's
/// leader.
fn culprit(waits: &[Wait], took: Duration, is_served: bool) -> Wait {
    let was_needed = |wait: &Wait| wait.is_over || !is_served || wait.stage == Stage::Leader;
    let (of_followers, others): (Vec<&Wait>, Vec<&Wait>) = waits
        .iter()
        .filter(|wait| 2 * wait.lasted >= took && was_needed(wait))
        .partition(|wait| wait.stage == Stage::Follower);
    let longest = |waits: Vec<&Wait>| waits.into_iter().max_by_key(|wait| wait.lasted).cloned();
    match longest(others) {
        Some(own @ Wait { node: None, stage: Stage::Leader, .. }) => longest(of_followers).unwrap_or(own),
        Some(wait) => wait,
        None => Wait { node: None, stage: Stage::Work, lasted: took, is_over: true },
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TOOK: Duration = Duration::from_millis(800);

    fn wait(node: &str, stage: Stage, lasted_ms: u64, is_over: bool) -> Wait {
        Wait { node: NodeId::new(node).ok(), stage, lasted: Duration::from_millis(lasted_ms), is_over }
    }

    #[test]
    fn a_replica_that_has_not_answered_is_blamed_only_for_a_failure() {
        let waits = [wait("b", Stage::Replica, 700, true), wait("c", Stage::Replica, 790, false)];
        assert_eq!([true, false].map(|is_served| culprit(&waits, TOOK, is_served)), waits);
    }

    #[test]
    fn a_follower_is_blamed_only_by_its_own_leader() {
        let follower = wait("c", Stage::Follower, 790, true);
        let blamed = |leader| culprit(&[wait(leader, Stage::Leader, 795, true), follower.clone()], TOOK, true).stage;
        assert_eq!([blamed(""), blamed("b")], [Stage::Follower, Stage::Leader]);
        assert_eq!(culprit(&[follower], TOOK, true).stage, Stage::Work);
    }

    fn absent(nodes: &[&str], breaks_quorum: bool, is_exact: bool) -> Option<Absence> {
        Some(Absence { nodes: nodes.iter().map(|node| NodeId::new(node).unwrap()).collect(), breaks_quorum, is_exact })
    }

    #[test]
    fn a_missing_quorum_is_blamed_with_all_its_nodes_whatever_the_request_has_waited_for() {
        for waits in [vec![], vec![wait("b", Stage::Failover, 790, true)]] {
            let blamed = blame(&waits, TOOK, absent(&["b", "c"], true, false));
            assert_eq!((blamed.stage, blamed.nodes.len()), (Stage::Quorum, 2));
        }
        let upload = [wait("", Stage::Client, 790, true)];
        assert_eq!(blame(&upload, TOOK, absent(&["b", "c"], true, true)).stage, Stage::Client);
    }

    #[test]
    fn one_missing_node_is_blamed_only_if_it_is_a_replica_and_nothing_else_explains_the_failure() {
        let stage = |waits: &[Wait], is_exact| blame(waits, TOOK, absent(&["c"], false, is_exact)).stage;
        assert_eq!([stage(&[], true), stage(&[], false)], [Stage::Quorum, Stage::Work]);
        assert_eq!(stage(&[wait("b", Stage::Replica, 790, false)], true), Stage::Replica);
    }

    #[test]
    fn a_request_that_fails_at_once_has_waited_for_nothing() {
        assert_eq!(blame(&[], Duration::from_millis(1), Some(Absence::default())).stage, Stage::Nothing);
    }

    proptest! {
        #[test]
        fn no_node_is_blamed_for_less_than_half_of_the_time(
            waits in prop::collection::vec((0..3_usize, 0..800_u64, any::<bool>()), 0..6),
            is_served: bool,
        ) {
            let stages = [Stage::Leader, Stage::Follower, Stage::Replica];
            let waits = Vec::from_iter(waits.into_iter().map(|(at, ms, is_over)| wait("b", stages[at], ms, is_over)));
            let blamed = culprit(&waits, TOOK, is_served);
            prop_assert!(2 * blamed.lasted >= TOOK);
            prop_assert!(waits.contains(&blamed) || blamed.stage == Stage::Work);
        }
    }
}
