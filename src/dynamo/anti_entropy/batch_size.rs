//! Decides how many records share a round trip and a sync. The replica that lists them bounds their
//! bytes.

use std::time::Duration;

/// Only failures make a batch smaller than this, as with large items on a slow link.
const RECORDS_MIN: u32 = 16;
const RECORDS_MAX: u32 = 512;

/// A batch has the budget of this many seconds, so it is small while repair yields to requests.
const BUDGET_S: f64 = 0.1;

/// A batch that takes longer comes too close to the timeout of its messages.
const TIME_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSize(pub u32);

impl Default for BatchSize {
    fn default() -> Self {
        Self(RECORDS_MIN)
    }
}

impl BatchSize {
    /// Returns the size that follows a batch of this duration.
    pub fn after(self, took: Duration, records_per_s: f64) -> Self {
        let by_time = if took > TIME_MAX { (self.0 / 2).max(self.0.min(RECORDS_MIN)) } else { self.0 * 2 };
        let by_budget = ((records_per_s * BUDGET_S) as u32).clamp(RECORDS_MIN, RECORDS_MAX);
        Self(by_time.min(by_budget))
    }

    pub fn after_failure(self) -> Self {
        Self((self.0 / 4).clamp(1, RECORDS_MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_until_they_are_slow_or_exceed_the_budget() {
        assert_eq!(BatchSize(64).after(TIME_MAX, 5_000.0), BatchSize(128));
        assert_eq!(BatchSize(64).after(2 * TIME_MAX, 5_000.0), BatchSize(32));
        assert_eq!(BatchSize(500).after(Duration::ZERO, 500.0), BatchSize(50));
        assert_eq!(BatchSize(500).after(Duration::ZERO, 1e9), BatchSize(RECORDS_MAX));
        assert_eq!(BatchSize(500).after(Duration::ZERO, 1.0), BatchSize::default());
    }

    #[test]
    fn failures_shrink_a_batch_to_one_record_which_stays_while_it_is_slow() {
        let least = BatchSize(RECORDS_MAX).after_failure().after_failure().after_failure();
        assert_eq!([least, least.after_failure(), least.after(2 * TIME_MAX, 5_000.0)], [BatchSize(1); 3]);
    }
}
