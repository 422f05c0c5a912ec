//! Exponential backoff with jitter, for reconnecting to a node.
//!
//! ```text
//!   failed, failed, failed, ...   50 ms, 100 ms, 200 ms ... 2 s, each cut to a random 50 to 100 %
//!   connected                     back to 50 ms
//! ```
//!
//! The random part keeps clients that lost a node together from coming back together.

use std::time::Duration;

use rand::{Rng, RngExt as _};

/// The first pause, before jitter. Each later one is twice the one before.
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest pause, which bounds how long a recovered node goes unnoticed.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pauses between attempts to reach one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backoff {
    longest_now: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { longest_now: PAUSE_MIN }
    }
}

impl Backoff {
    /// Records a failed attempt, and returns how long to wait.
    pub fn failed(&mut self, rng: &mut impl Rng) -> Duration {
        let pause = self.longest_now.mul_f64(rng.random_range(0.5..1.0));
        self.longest_now = (self.longest_now * 2).min(PAUSE_MAX);
        pause
    }

    /// Resets the pause after a successful attempt.
    pub fn succeeded(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::{Backoff, PAUSE_MAX, PAUSE_MIN};

    proptest! {
        #[test]
        fn pauses_double_within_their_bounds_and_begin_again_after_a_success(
            failures in prop::collection::vec(0_u32..20, 1..5), seed in any::<u64>(),
        ) {
            let (mut backoff, mut rng) = (Backoff::default(), StdRng::seed_from_u64(seed));
            for count in failures {
                for turn in 0..count {
                    let longest = PAUSE_MAX.min(PAUSE_MIN * 2_u32.pow(turn));
                    let pause = backoff.failed(&mut rng);
                    prop_assert!(pause >= longest / 2 && pause < longest, "{pause:?} of {longest:?}");
                }
                backoff.succeeded();
            }
        }

        #[test]
        fn clients_that_failed_together_do_not_return_together(one in any::<u64>(), other in any::<u64>()) {
            prop_assume!(one != other);
            let pauses = |seed| {
                let (mut backoff, mut rng) = (Backoff::default(), StdRng::seed_from_u64(seed));
                [(); 8].map(|()| backoff.failed(&mut rng))
            };
            prop_assert_ne!(pauses(one), pauses(other));
        }
    }
}
