//! Combines requests, bytes and CPU time into one weighted load per node or partition.
//!
//! ```text
//!   requests ─ share of total ─┐
//!   bytes ──── share of total ─┼─ weighted mean ──▶ share of all load × all requests per second
//!   CPU ────── share of total ─┘
//! ```
//!
//! Shares have no unit, so no exchange rate between bytes and requests is needed. A measure that is
//! missing on any node is ignored.
//!
//! CPU time is known only per process. It is attributed to the node's copies in proportion to their
//! load by the other measures. A partition's CPU time is the sum over its replicas.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::load::LoadRates;
use crate::node_id::NodeId;
use crate::ring::{PartitionId, Ring};

/// How much each measure counts, relative to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadWeights {
    /// Copies read and written.
    pub requests: u32,
    /// Their bytes.
    pub bytes: u32,
    /// Processor time.
    pub cpu: u32,
}

impl LoadWeights {
    /// Only requests count.
    pub const REQUESTS: Self = Self { requests: 1, bytes: 0, cpu: 0 };
}

/// The measured load of one node or partition.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Measures {
    /// Requests for copies, per second.
    pub requests: f64,
    /// Their bytes, per second.
    pub bytes: f64,
    /// CPU time in any unit, or `None` if unknown.
    pub cpu: Option<f64>,
}

impl Measures {
    pub fn of(rates: &LoadRates, cpu: Option<f64>) -> Self {
        Self { requests: rates.requests_per_s(), bytes: rates.bytes_per_s, cpu }
    }
}

/// Returns the combined load of each entry, in order. The loads add up to the total requests.
pub fn weighed(weights: LoadWeights, all: &[Measures]) -> Vec<f64> {
    let requests: f64 = all.iter().map(|one| one.requests).sum();
    let cpus: Option<Vec<f64>> = all.iter().map(|one| one.cpu).collect();
    let measures = [
        (weights.requests, Some(all.iter().map(|one| one.requests).collect::<Vec<f64>>())),
        (weights.bytes, Some(all.iter().map(|one| one.bytes).collect())),
        (weights.cpu, cpus),
    ];
    let counts = |(weight, values): (u32, Option<Vec<f64>>)| {
        let values = values.filter(|values| weight > 0 && values.iter().sum::<f64>() > 0.0)?;
        Some((f64::from(weight), values))
    };
    let counted: Vec<(f64, Vec<f64>)> = measures.into_iter().filter_map(counts).collect();
    let total: f64 = counted.iter().map(|(weight, _)| weight).sum();
    if total <= 0.0 {
        return all.iter().map(|one| one.requests).collect();
    }
    let mut borne = vec![0.0; all.len()];
    for (weight, values) in counted {
        let sum: f64 = values.iter().sum();
        borne.iter_mut().zip(values).for_each(|(borne, value)| *borne += requests * weight / total * value / sum);
    }
    borne
}

/// Returns the combined load of each partition, over all its copies. `cpu` is the CPU time per
/// node, and is ignored if it is missing for any replica.
pub fn weighed_partitions(
    weights: LoadWeights,
    ring: &Ring,
    rates: &BTreeMap<PartitionId, LoadRates>,
    cpu: &BTreeMap<NodeId, f64>,
) -> BTreeMap<PartitionId, f64> {
    let partitions: Vec<PartitionId> = ring.partition_ids().collect();
    let rates_of = |partition: &PartitionId| rates.get(partition).copied().unwrap_or_default();
    let plain: Vec<Measures> = partitions.iter().map(|partition| Measures::of(&rates_of(partition), None)).collect();
    let costs = weighed(LoadWeights { cpu: 0, ..weights }, &plain);
    let spent = if weights.cpu > 0 { spent(ring, &costs, cpu) } else { None };
    let all: Vec<Measures> = match spent {
        Some(spent) => plain.iter().zip(spent).map(|(plain, cpu)| Measures { cpu: Some(cpu), ..*plain }).collect(),
        None => plain,
    };
    partitions.into_iter().zip(weighed(weights, &all)).collect()
}

/// Returns the CPU time of each partition, or `None` if that of a replica is missing.
fn spent(ring: &Ring, costs: &[f64], cpu: &BTreeMap<NodeId, f64>) -> Option<Vec<f64>> {
    let copies = || {
        let holders = |(slot, partition)| ring.primaries(partition, ring.n()).map(move |node| (slot, node));
        ring.partition_ids().enumerate().flat_map(holders)
    };
    let mut held: BTreeMap<&NodeId, f64> = BTreeMap::new();
    copies().for_each(|(slot, node)| *held.entry(node).or_default() += costs[slot]);
    let mut spent = vec![0.0; costs.len()];
    for (slot, node) in copies() {
        let (of_node, held) = (cpu.get(node).copied()?, held.get(node).copied().unwrap_or(0.0));
        if held > 0.0 {
            spent[slot] += of_node * costs[slot] / held;
        }
    }
    Some(spent)
}

/// Loads add up, units do not matter, unknown measures are ignored, and a node's load is the sum of
/// its copies' loads.
#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::{LoadWeights, Measures, weighed, weighed_partitions};
    use crate::load::LoadRates;
    use crate::load::placement::place;
    use crate::node_id::NodeId;
    use crate::ring::claim::claim;
    use crate::ring::{Member, PartitionId, Ring};

    fn ring(nodes: usize, n: usize) -> Ring {
        let member =
            |number| Member { id: NodeId::new(&format!("n{number:02}")).expect("a name"), zone: None, weight: 1 };
        claim(None, &(0..nodes).map(member).collect::<Vec<_>>(), 64, n).expect("a ring")
    }

    fn weights() -> impl Strategy<Value = LoadWeights> {
        (0..5_u32, 0..5_u32, 0..5_u32).prop_map(|(requests, bytes, cpu)| LoadWeights { requests, bytes, cpu })
    }

    fn rates(loads: &[(f64, f64)]) -> BTreeMap<PartitionId, LoadRates> {
        let of = |(requests, bytes): &(f64, f64)| LoadRates {
            reads_per_s: *requests,
            writes_per_s: 0.0,
            bytes_per_s: *bytes,
        };
        (0..).map(PartitionId).zip(loads.iter().map(of)).collect()
    }

    fn close(one: f64, other: f64) -> bool {
        (one - other).abs() <= 1e-6 * (1.0 + one.abs().max(other.abs()))
    }

    proptest! {
        #[test]
        fn it_adds_up_to_the_requests_and_units_do_not_matter(
            weights in weights(),
            all in prop::collection::vec((0.0..1e4_f64, 0.0..1e7_f64, 0.0..400.0_f64), 1..12),
            unit in 0.001..1000.0_f64,
        ) {
            let measures = |unit: f64| -> Vec<Measures> {
                all.iter().map(|(requests, bytes, cpu)| Measures { requests: *requests, bytes: bytes * unit, cpu: Some(cpu * unit) }).collect()
            };
            let borne = weighed(weights, &measures(1.0));
            prop_assert!(close(borne.iter().sum(), all.iter().map(|one| one.0).sum()));
            for (one, other) in borne.iter().zip(weighed(weights, &measures(unit))) {
                prop_assert!(close(*one, other), "{one} in one unit is {other} in another");
            }
        }

        #[test]
        fn a_measure_missing_on_one_node_is_ignored_on_all(
            weights in weights(),
            all in prop::collection::vec((1.0..1e4_f64, 1.0..1e7_f64, 1.0..400.0_f64), 2..12),
            silent in any::<prop::sample::Index>(),
        ) {
            let silent = silent.index(all.len());
            let measures: Vec<Measures> = all
                .iter()
                .enumerate()
                .map(|(at, (requests, bytes, cpu))| Measures { requests: *requests, bytes: *bytes, cpu: (at != silent).then_some(*cpu) })
                .collect();
            let without = LoadWeights { cpu: 0, ..weights };
            prop_assert_eq!(weighed(weights, &measures), weighed(without, &measures));
        }

        #[test]
        fn with_only_requests_weighted_the_load_is_the_requests(all in prop::collection::vec((0.0..1e4_f64, 0.0..1e7_f64), 1..12)) {
            let measures: Vec<Measures> =
                all.iter().map(|(requests, bytes)| Measures { requests: *requests, bytes: *bytes, cpu: Some(1.0) }).collect();
            for (borne, (requests, _)) in weighed(LoadWeights::REQUESTS, &measures).into_iter().zip(&all) {
                prop_assert!(close(borne, *requests));
            }
        }

        /// If replicas share requests evenly and work costs the same everywhere, the load estimated
        /// from partitions equals the load measured on nodes.
        #[test]
        fn nodes_bear_what_their_copies_bear(
            weights in weights(),
            nodes in 4..9_usize,
            loads in prop::collection::vec((0.0..100.0_f64, 0.0..1e5_f64), 64),
        ) {
            let ring = ring(nodes, 3);
            let partitions = rates(&loads);
            let costs: Vec<f64> = {
                let plain: Vec<Measures> = partitions.values().map(|rates| Measures::of(rates, None)).collect();
                weighed(LoadWeights { cpu: 0, ..weights }, &plain)
            };
            let mut measured: BTreeMap<NodeId, Measures> = BTreeMap::new();
            for ((partition, rates), cost) in partitions.iter().zip(&costs) {
                for holder in ring.primaries(*partition, 3) {
                    let of_node = measured.entry(holder.clone()).or_default();
                    of_node.requests += rates.requests_per_s() / 3.0;
                    of_node.bytes += rates.bytes_per_s / 3.0;
                    *of_node.cpu.get_or_insert(0.0) += cost / 3.0;
                }
            }
            let cpu = measured.iter().map(|(node, of_node)| (node.clone(), of_node.cpu.unwrap_or(0.0))).collect();
            let of_partitions = weighed_partitions(weights, &ring, &partitions, &cpu);
            let of_nodes = weighed(weights, &measured.values().copied().collect::<Vec<_>>());
            for ((node, _), borne) in measured.iter().zip(of_nodes) {
                let held: f64 = ring
                    .partition_ids()
                    .filter(|partition| ring.primaries(*partition, 3).any(|holder| holder == node))
                    .map(|partition| of_partitions[&partition] / 3.0)
                    .sum();
                prop_assert!(close(held, borne), "{node}: {held} of its copies, {borne} by itself");
            }
        }
    }

    /// All partitions get equal requests, but those of one node hold large items.
    #[test]
    fn bytes_move_partitions_where_requests_do_not() {
        let ring = ring(5, 2);
        let first = ring.members()[0].id.clone();
        let is_great = |partition: &PartitionId| ring.owner(*partition) == &first;
        let load = |partition: PartitionId| (10.0, if is_great(&partition) { 100_000.0 } else { 100.0 });
        let partitions = rates(&ring.partition_ids().map(load).collect::<Vec<_>>());
        let spread = |weights: LoadWeights| {
            let placed = place(&ring, &weighed_partitions(weights, &ring, &partitions, &BTreeMap::new()));
            (placed.owners.len(), placed.spread())
        };
        let (moved, _) = spread(LoadWeights::REQUESTS);
        assert_eq!(moved, 0, "requests are even");
        let (moved, [before, after]) = spread(LoadWeights { requests: 1, bytes: 1, cpu: 0 });
        assert!(moved > 0 && before > 0.15 && after < 0.15, "{moved} partitions: {before} became {after}");
    }

    /// A node whose requests take more CPU has more load, which is attributed to its partitions.
    #[test]
    fn processor_time_is_put_down_to_the_copies_of_the_node() {
        let ring = ring(4, 1);
        let partitions = rates(&[(10.0, 0.0); 64]);
        let (slow, quick) = (ring.members()[0].id.clone(), ring.members()[1].id.clone());
        let cpu = ring.members().iter().map(|member| (member.id.clone(), if member.id == slow { 80.0 } else { 20.0 }));
        let weights = LoadWeights { requests: 0, bytes: 0, cpu: 1 };
        let of = weighed_partitions(weights, &ring, &partitions, &cpu.collect());
        let held = |node: &NodeId| ring.owned_by(node).map(|partition| of[&partition]).sum::<f64>();
        assert!(close(held(&slow), 4.0 * held(&quick)), "{} and {}", held(&slow), held(&quick));
        // CPU time is not guessed for nodes that do not report it.
        let silent = weighed_partitions(weights, &ring, &partitions, &[(slow, 80.0)].into());
        assert!(silent.values().all(|borne| close(*borne, 10.0)));
    }
}
