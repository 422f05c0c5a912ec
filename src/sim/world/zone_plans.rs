//! The plans with zones. They have their own random numbers, so that no other plan depends on them.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::delay::Delay;
use super::fault::Fault;
use super::swarm::{Plan, TableMode};

/// Faults end sooner than in other runs, which pays for the readers and the final loss of a zone.
const FAULTY_MS: u64 = 170_000;

/// How long faults strike in a run that has only zones. It outlasts a [`Fault::LongReboot`].
const ONLY_ZONES_FAULTY_MS: u64 = 60_000;

/// The numbers of founders in such a run. Large clusters are rare, because they cost the most.
const FOUNDERS: &[usize] = &[3, 3, 3, 4, 4, 4, 5, 5, 5, 6, 6, 6, 7, 7, 8, 9, 10];

/// The faults of single nodes and links that such a run keeps, if its seed has them.
const KEPT_FAULTS: &[Fault] = &[Fault::Crash, Fault::SilentCrash, Fault::OneWay, Fault::SlowNode, Fault::Pause];

const NAMES: [char; 5] = ['a', 'b', 'c', 'd', 'e'];
const ZONE_COUNTS: &[usize] = &[2, 3, 3, 3, 3, 4];
const ROUND_TRIPS_MS: &[u64] = &[2, 10, 30, 60, 100];

impl Plan {
    /// Gives zones to half of the plans in which no disk forgets unawares. In the others, too few
    /// guarantees could be checked.
    pub(crate) fn with_drawn_zones(self, seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 1 << 53);
        if self.forgets_unawares() || rng.random_bool(0.5) {
            return self;
        }
        Self { faulty_ms: FAULTY_MS, ..self }.spread_over_zones(rng)
    }

    /// The plan of a seed with zones, and only the clients and faults that concern them. Such a run
    /// is much cheaper, and has up to twelve nodes.
    #[must_use]
    pub fn of_zones(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 1 << 53);
        let nodes = FOUNDERS.choose(rng).copied().unwrap_or(3);
        let mut plan = Self {
            nodes,
            partitions: 16,
            workers: 1,
            delay: Delay { min_ms: 0, max_ms: 2 },
            strike_interval_max_ms: rng.random_range(4_000..=16_000),
            faulty_ms: ONLY_ZONES_FAULTY_MS,
            table_mode: TableMode::Leader,
            has_only_zones: true,
            ..Self::drawn_from(seed).with_slow_reads(seed).without_moves().without_leaders()
        };
        plan.faults.retain(|fault| KEPT_FAULTS.contains(fault));
        plan.faults.dedup();
        // Most other quorums survive the loss of no zone.
        if rng.random_bool(0.8) {
            (plan.n, plan.r, plan.w) = (3, 2, 2);
        }
        if rng.random_bool(0.75) {
            plan.spares = rng.random_range(1..=2);
            plan.moves_every_max_ms = Some(rng.random_range(4_000..=12_000));
        } else {
            plan.other_n = Some(if nodes >= 5 { 5 } else { 1 });
        }
        plan.spread_over_zones(rng)
    }

    fn spread_over_zones(mut self, rng: &mut StdRng) -> Self {
        // At least a quarter of all faults then concern zones.
        let weight = 1 + self.faults.len() / 9;
        self.faults.extend(Fault::OF_ZONES.repeat(weight));
        let letters = draw_letters(self.nodes, self.spares, rng);
        let round_trip_ms = ROUND_TRIPS_MS.choose(rng).copied().unwrap_or_default();
        self.in_zones(&letters, round_trip_ms)
    }
}

/// Draws zones of any sizes. Now and then a spare is in a zone that has no founder.
fn draw_letters(founders: usize, spares: usize, rng: &mut StdRng) -> String {
    let zones = ZONE_COUNTS.choose(rng).copied().unwrap_or(3).min(founders);
    let mut letters = NAMES[..zones].to_vec();
    letters.resize_with(founders, || NAMES[rng.random_range(0..zones)]);
    // The first names vote at first, so a sorted layout gathers the voters in few zones.
    if rng.random_bool(0.5) {
        letters.sort_unstable();
    } else {
        letters.shuffle(rng);
    }
    letters.resize_with(founders + spares, || NAMES[rng.random_range(0..=zones)]);
    letters.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::Plan;

    #[test]
    fn some_seeds_get_zones_and_the_others_keep_their_plans() {
        let mut zoned = 0;
        for seed in 0..1_000 {
            let plan = Plan::drawn_from(seed).with_drawn_zones(seed);
            if plan.zones.is_empty() {
                assert_eq!(plan, Plan::drawn_from(seed));
            } else {
                assert!((0..plan.nodes + plan.spares).all(|node| plan.zones.zone_of(node).is_some()));
                zoned += 1;
            }
        }
        assert!((250..400).contains(&zoned), "{zoned}");
    }
}
