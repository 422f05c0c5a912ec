//! Measures how many nodes may fail before some key has lost all of its replicas.
//!
//! A set of nodes is a bit mask. A ring is reduced to the distinct sets of primaries of its
//! partitions, and it survives as long as each of those sets has a live node.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde::Serialize;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::claim::{ClaimError, claim};
use slipring_dynamo::ring::{Member, Ring};

use super::movement::newcomer;
use super::plan::Availability;

/// How many failures one ring survives.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Tolerance {
    pub nodes: usize,
    /// Whether the ring has grown from one node by joins, instead of being founded at this size.
    pub is_grown: bool,
    /// The published formula, n − ⌈n/N⌉.
    pub claimed: usize,
    /// If the most favourable nodes fail.
    pub best: usize,
    /// The mean over random orders of failure.
    pub random: f64,
    /// If the least favourable nodes fail.
    pub worst: usize,
}

pub(super) fn measure(plan: &Availability, rng: &mut StdRng) -> Result<Vec<Tolerance>, ClaimError> {
    let (mut members, mut grown, mut tolerances) = (Vec::<Member>::new(), None, Vec::new());
    for nodes in 1..=plan.nodes.iter().copied().max().unwrap_or(0) {
        members.extend(newcomer(nodes, 0));
        let ring = claim(grown.as_ref(), &members, plan.partitions, plan.n)?;
        if plan.nodes.contains(&nodes) {
            tolerances.push(tolerance(&claim(None, &members, plan.partitions, plan.n)?, false, plan, rng));
            tolerances.push(tolerance(&ring, true, plan, rng));
        }
        grown = Some(ring);
    }
    tolerances.sort_by_key(|tolerance| tolerance.is_grown);
    Ok(tolerances)
}

fn tolerance(ring: &Ring, is_grown: bool, plan: &Availability, rng: &mut StdRng) -> Tolerance {
    let bit = |node: &NodeId| ring.members().iter().position(|member| member.id == *node).map_or(0, |at| 1_u32 << at);
    let sets = ring.partition_ids().map(|partition| ring.primaries(partition, plan.n).map(bit).sum());
    let (sets, nodes) = (Vec::from_iter(sets.collect::<BTreeSet<u32>>()), ring.members().len());
    let mut order = Vec::from_iter(0..nodes);
    let survived = (0..plan.draws).map(|_| {
        order.shuffle(rng);
        failures_survived(&sets, &order)
    });
    Tolerance {
        nodes,
        is_grown,
        claimed: nodes - nodes.div_ceil(plan.n),
        random: survived.sum::<usize>() as f64 / plan.draws.max(1) as f64,
        best: nodes - fewest_survivors(&sets, 0, 0, nodes),
        worst: sets.iter().map(|set| set.count_ones() as usize - 1).min().unwrap_or(0),
    }
}

fn failures_survived(sets: &[u32], order: &[usize]) -> usize {
    let mut dead = 0;
    let survives = |node: &&usize| {
        dead |= 1 << **node;
        sets.iter().all(|set| set & !dead != 0)
    };
    order.iter().take_while(survives).count()
}

/// Finds the size of the smallest set that meets every one of `sets`, by branch and bound. It must
/// include `alive` and exclude `dead`. Returns `best` if there is no smaller one.
fn fewest_survivors(sets: &[u32], alive: u32, mut dead: u32, mut best: usize) -> usize {
    let count = alive.count_ones() as usize;
    let unmet = sets.iter().filter(|set| *set & alive == 0).map(|set| set & !dead);
    let Some(mut candidates) = unmet.min_by_key(|set| set.count_ones()) else { return best.min(count) };
    while candidates != 0 && count + 1 < best {
        let node = 1 << candidates.trailing_zeros();
        best = fewest_survivors(sets, alive | node, dead, best);
        (dead, candidates) = (dead | node, candidates & !node);
    }
    best
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{failures_survived, fewest_survivors};

    proptest! {
        #[test]
        fn the_search_agrees_with_trying_every_set(sets in prop::collection::vec(1_u32..256, 1..20)) {
            let enough = (0..256_u32).filter(|alive| sets.iter().all(|set| set & alive != 0));
            prop_assert_eq!(Some(fewest_survivors(&sets, 0, 0, 8) as u32), enough.map(u32::count_ones).min());
        }
    }

    #[test]
    fn failures_are_survived_until_one_set_is_dead() {
        assert_eq!([[0, 1, 2, 3], [0, 2, 1, 3]].map(|order| failures_survived(&[0b0011, 0b1100], &order)), [1, 2]);
    }
}
