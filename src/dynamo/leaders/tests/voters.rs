//! Which replicas are a majority, in a settled ring and during a move.

use std::collections::BTreeSet;

use crate::leaders::voters::Voters;
use crate::node_id::NodeId;
use crate::replicas::copies::{Quorum, Quorums};
use crate::ring::topology::{Level, Topology};
use crate::ring::{Member, PartitionId, Ring};

const PARTITION: PartitionId = PartitionId(0);

fn node(name: char) -> NodeId {
    NodeId::new(&name.to_string()).unwrap()
}

/// Returns a ring of nodes with these letters as names. They are the replicas of `PARTITION`.
fn ring(names: &str) -> Ring {
    let members: Vec<Member> = names.chars().map(|name| Member { id: node(name), zone: None, weight: 1 }).collect();
    let owners = (0..u16::try_from(members.len()).unwrap()).cycle().take(8).collect();
    Ring::new(1, members.len(), members, owners).unwrap()
}

fn majority_of(n: u8) -> Quorum {
    Quorum::new(n, n / 2 + 1, n / 2 + 1).unwrap()
}

fn voters(topology: &Topology, n: u8) -> Voters {
    Voters::of(topology, PARTITION, majority_of(n).into())
}

pub(super) fn settled_voters(n: u8) -> Voters {
    voters(&Topology::settled(ring(&"abcde"[..usize::from(n)])), n)
}

fn moving(from: &str, to: &str, lost: &str) -> Topology {
    let mut topology = Topology::settled(ring(from));
    topology.begin(ring(to), vec![from.len()], lost.chars().map(node).collect()).unwrap();
    topology
}

/// Returns those of the sets of nodes that are a majority.
fn majorities<'a>(voters: &Voters, sets: &[&'a str]) -> Vec<&'a str> {
    let is_majority = |set: &&str| voters.is_majority(|voter| set.contains(voters.nodes()[voter].as_str()));
    sets.iter().copied().filter(is_majority).collect()
}

#[test]
fn a_majority_agrees_on_the_median() {
    assert_eq!(settled_voters(3).agreed(|voter| [9, 2, 5][voter]), 5);
    assert_eq!(settled_voters(5).agreed(|voter| [9, 2, 8, 0, 4][voter]), 4);
}

#[test]
fn a_move_needs_a_majority_of_both_rings_until_it_is_settled() {
    let (mut topology, sets) = (moving("abc", "abd", ""), ["ab", "ac", "ad", "cd", "acd"]);
    assert_eq!(majorities(&voters(&topology, 3), &sets), ["ab", "acd"]);
    assert!(topology.arrived(&node('d'), &[PARTITION]));
    assert_eq!(majorities(&voters(&topology, 3), &sets), ["ab", "acd"]);
    assert!(topology.release(&[PARTITION]));
    assert_eq!(majorities(&voters(&topology, 3), &sets), ["ab", "ad", "acd"]);
    assert_eq!(voters(&topology, 3).number(&node('c')), None);
}

#[test]
fn each_ring_keeps_its_own_n_while_n_changes() {
    let mut topology = Topology::settled(ring("abcde"));
    let levels = vec![Level { before: 3, now: 5, raises_w: false }];
    topology.begin_resizing(ring("abcde"), levels, [(1, [3, 2, 2])].into(), BTreeSet::new()).unwrap();
    let (quorums, sets) = (Quorums { before: majority_of(3), now: majority_of(5) }, ["ab", "cde", "abe"]);
    assert_eq!(majorities(&Voters::of(&topology, PARTITION, quorums), &sets), ["abe"]);
    "abcde".chars().for_each(|name| assert!(topology.arrived(&node(name), &[PARTITION])));
    assert_eq!(majorities(&Voters::of(&topology, PARTITION, quorums), &sets), ["abe"]);
}

#[test]
fn a_lost_node_lowers_a_majority_only_if_the_others_are_too_few() {
    assert_eq!(majorities(&voters(&moving("abc", "abd", "c"), 3), &["ab", "ad"]), ["ab"]);
    assert_eq!(majorities(&voters(&moving("ab", "ac", "b"), 2), &["a", "c", "ac"]), ["ac"]);
    assert_eq!(majorities(&voters(&moving("ab", "ac", ""), 2), &["ac", "abc"]), ["abc"]);
    assert_eq!(majorities(&voters(&moving("a", "b", "a"), 1), &["", "b"]), ["b"]);
}
