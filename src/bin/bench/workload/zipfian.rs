//! YCSB's Zipfian distribution, in which rank `r` has a weight of `1 / (r + 1)^0.99`.

use rand::{Rng, RngExt};

const SKEW: f64 = 0.99;

/// The weights of this many ranks are added one by one. An integral stands in for the others.
const EXACT_RANKS: u64 = 1000;

/// Draws ranks in constant time. The first two have their exact shares, and the others follow a
/// continuous approximation.
pub struct Zipfian {
    ranks: u64,
    total_weight: f64,
    weight_of_two: f64,
    /// The factor that makes the approximation begin at the third rank.
    tail_scale: f64,
}

impl Zipfian {
    /// Creates a distribution over more than two ranks.
    pub fn new(ranks: u64) -> Self {
        let (total_weight, weight_of_two) = (weight_of_first(ranks), weight_of_first(2));
        let tail_scale = (1.0 - (2.0 / ranks as f64).powf(1.0 - SKEW)) / (1.0 - weight_of_two / total_weight);
        Self { ranks, total_weight, weight_of_two, tail_scale }
    }

    /// Draws a rank. Rank 0 is the most likely.
    pub fn sample(&self, rng: &mut impl Rng) -> u64 {
        let share: f64 = rng.random();
        let weight = share * self.total_weight;
        if weight < self.weight_of_two {
            return u64::from(weight >= 1.0);
        }
        let place = (1.0 - self.tail_scale * (1.0 - share)).powf(1.0 / (1.0 - SKEW));
        ((place * self.ranks as f64) as u64).min(self.ranks - 1)
    }
}

fn weight_of_first(ranks: u64) -> f64 {
    let exact = ranks.min(EXACT_RANKS);
    let integral = |end: u64| (end as f64 + 0.5).powf(1.0 - SKEW) / (1.0 - SKEW);
    (1..=exact).map(|rank| (rank as f64).powf(-SKEW)).sum::<f64>() + integral(ranks) - integral(exact)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::Zipfian;

    #[test]
    fn the_first_ranks_get_the_share_of_their_weights() {
        let (zipfian, mut rng) = (Zipfian::new(100_000), StdRng::seed_from_u64(1));
        let drawn: Vec<u64> = (0..20_000).map(|_| zipfian.sample(&mut rng)).collect();
        let weight = |ranks: u64| (1..=ranks).map(|rank| (rank as f64).powf(-0.99)).sum::<f64>();
        for first in [1, 2, 100, 10_000, 100_000] {
            let share = drawn.iter().filter(|rank| **rank < first).count() as f64 / drawn.len() as f64;
            assert!((share - weight(first) / weight(100_000)).abs() < 0.02, "the first {first} get {share}");
        }
    }
}
