//! Exponential backoff with jitter, for everything that is tried again.
//!
//! ```text
//!   failed, failed, failed, ...   50 ms, 100 ms, 200 ms ... 2 s, each cut to a random 50 to 100 %
//!   succeeded                     back to 50 ms
//! ```
//!
//! The random part keeps those who failed together from coming back together.

use std::time::Duration;

use rand::{Rng, RngExt as _};

/// The default bounds of a pause, before jitter. The upper one limits how long a recovered server
/// goes unnoticed.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pauses between the attempts at one thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    longest_now: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self::between(PAUSE_MIN, PAUSE_MAX)
    }
}

impl Backoff {
    pub const fn between(first: Duration, longest: Duration) -> Self {
        Self { first, longest, longest_now: first }
    }

    /// Keeps the next pause within this time.
    pub fn shorten(&mut self, longest: Duration) {
        self.longest_now = self.longest_now.min(longest);
    }

    /// Records a failed attempt, and returns how long to wait.
    pub fn failed(&mut self, rng: &mut impl Rng) -> Duration {
        let pause = self.longest_now.mul_f64(rng.random_range(0.5..1.0));
        self.longest_now = (self.longest_now * 2).min(self.longest);
        pause
    }

    /// Resets the pause after a successful attempt.
    pub fn succeeded(&mut self) {
        self.longest_now = self.first;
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
