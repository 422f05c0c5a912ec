//! Limits a rate, and allows a burst of one second.

use std::num::NonZeroU32;
use std::time::Duration;

const BURST: Duration = Duration::from_secs(1);

/// It starts full. All times must be monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenBucket {
    /// When the bucket is full again.
    full_at: Duration,
}

impl TokenBucket {
    /// Takes all of the tokens, or none. More than the bucket holds are taken from a full one,
    /// which then stays empty for longer. Otherwise a large batch could never pass.
    pub fn take(&mut self, tokens: u32, per_second: NonZeroU32, now: Duration) -> bool {
        let cost = Duration::from_secs(tokens.into()) / per_second.get();
        let missing = self.full_at.saturating_sub(now);
        let is_enough = missing + cost.min(BURST) <= BURST;
        if is_enough {
            self.full_at = now + missing + cost;
        }
        is_enough
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEN: NonZeroU32 = NonZeroU32::new(10).unwrap();

    #[test]
    fn a_batch_beyond_the_rate_passes_and_is_paid_for_afterwards() {
        let mut bucket = TokenBucket::default();
        assert!(bucket.take(25, TEN, Duration::ZERO));
        assert!(!bucket.take(1, TEN, Duration::from_millis(1_500)));
        assert!(bucket.take(1, TEN, Duration::from_millis(1_600)));
    }

    proptest! {
        #[test]
        fn a_greedy_client_gets_its_rate_and_one_burst(pauses_ms in prop::collection::vec(0..900_u64, 1..50)) {
            let (mut bucket, mut now, mut taken) = (TokenBucket::default(), Duration::ZERO, 0);
            for pause_ms in [0].into_iter().chain(pauses_ms) {
                now += Duration::from_millis(pause_ms);
                while bucket.take(1, TEN, now) {
                    taken += 1;
                }
            }
            prop_assert_eq!(taken, 10 + now.as_millis() / 100);
        }
    }
}
