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
    /// Takes all of the tokens if the bucket has one, and it then stays empty until the rest is
    /// paid for. A batch that waited for all of its tokens would starve beside single requests,
    /// because they take each token as it comes.
    pub fn take(&mut self, tokens: u32, per_second: NonZeroU32, now: Duration) -> bool {
        let cost = |tokens: u32| Duration::from_secs(tokens.into()) / per_second.get();
        let missing = self.full_at.saturating_sub(now);
        let has_a_token = missing + cost(1) <= BURST;
        if has_a_token {
            self.full_at = now + missing + cost(tokens);
        }
        has_a_token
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
        fn a_batch_passes_whenever_a_single_request_would_and_the_rate_holds(
            requests in prop::collection::vec((0..300_u64, 1..30_u32), 1..100),
        ) {
            let (mut bucket, mut now, mut taken) = (TokenBucket::default(), Duration::ZERO, 0);
            for (pause_ms, tokens) in requests {
                now += Duration::from_millis(pause_ms);
                let mut with_a_single = bucket;
                let passes = bucket.take(tokens, TEN, now);
                prop_assert_eq!(passes, with_a_single.take(1, TEN, now));
                if passes {
                    prop_assert!(taken < 10 + now.as_millis() / 100, "the earlier requests are paid for");
                    taken += u128::from(tokens);
                }
            }
        }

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
