//! Estimates a quantile of a stream in constant memory, and adapts when the stream changes.
//!
//! A sample above the estimate moves it up by `step * q`, and one below moves it down by
//! `step * (1 - q)`. So in equilibrium a share of `q` of the samples lies below it. The step is
//! relative to the estimate, so it works for microseconds and seconds alike.

/// How far one sample moves the estimate, as a share of it.
const STEP: f64 = 0.05;

#[derive(Clone, Copy, Debug)]
pub struct Quantile {
    q: f64,
    estimate: f64,
    least: f64,
    step: f64,
}

impl Quantile {
    /// Estimates the `q` quantile (0..1), beginning with `first` and never going below `least`.
    pub fn new(q: f64, first: f64, least: f64) -> Self {
        Self { q, estimate: first.max(least), least, step: STEP }
    }

    /// Sets the step. A larger one adapts sooner, and is less exact.
    pub(crate) fn with_step(self, step: f64) -> Self {
        Self { step, ..self }
    }

    pub fn record(&mut self, sample: f64) {
        let toward = if sample > self.estimate { self.q } else { self.q - 1.0 };
        self.estimate = (self.estimate * (1.0 + self.step * toward)).max(self.least);
    }

    pub fn estimate(&self) -> f64 {
        self.estimate
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Quantile;

    proptest! {
        #[test]
        fn settles_near_the_quantile_and_follows_a_change(seed in any::<u64>(), first in 0.5_f64..50.0, then in 0.5_f64..50.0) {
            let mut state = seed | 1;
            let mut uniform = || {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (state >> 11) as f64 / (1_u64 << 53) as f64
            };
            let mut quantile = Quantile::new(0.95, 1.0, 0.001);
            for scale in [first, then] {
                (0..5_000).for_each(|_| quantile.record(scale * uniform()));
                prop_assert!((0.75 * scale..=1.1 * scale).contains(&quantile.estimate()), "{} of {scale}", quantile.estimate());
            }
        }
    }
}
