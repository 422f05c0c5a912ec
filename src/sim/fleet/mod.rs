//! Large clusters: what their requests cost, and how they get through the events of their life.

mod costs;
mod life;
mod traffic;

#[cfg(test)]
pub(crate) use costs::Request;
pub use costs::{FleetCosts, measure_fleet};
pub(crate) use life::live;
#[cfg(test)]
pub(crate) use traffic::Volume;

use crate::liveness::steady_plan;
use crate::world::swarm::Plan;

/// The default of a real cluster.
const PARTITIONS: u32 = 256;

const ZONES: [char; 3] = ['a', 'b', 'c'];
const ZONE_ROUND_TRIP_MS: u64 = 2;

/// Returns the plan of a healthy cluster, in which a tenth as many nodes wait to be joined.
pub(crate) fn growing_plan(nodes: usize) -> Plan {
    plan(nodes, nodes.div_ceil(10), true)
}

fn plan(nodes: usize, spares: usize, has_zones: bool) -> Plan {
    let plan = Plan { nodes, spares, partitions: PARTITIONS, memory_bytes: 1 << 30, ..steady_plan() };
    if !has_zones {
        return plan;
    }
    let letters: String = ZONES.iter().cycle().take(nodes + spares).collect();
    plan.in_zones(&letters, ZONE_ROUND_TRIP_MS)
}
