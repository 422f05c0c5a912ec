//! The standard retry mode of the AWS SDKs: three attempts, backoff with full jitter, and a quota
//! that only successes refill.

use std::time::Duration;

const ATTEMPTS_MAX: u32 = 3;
const QUOTA: u32 = 500;
const RETRY_COST: u32 = 5;

/// The longest first pause after a throttle, and after any other failure.
const THROTTLE_BACKOFF: Duration = Duration::from_millis(500);
const FAILURE_BACKOFF: Duration = Duration::from_millis(50);

/// The retry quota of one instance of an SDK.
#[derive(Clone, Default)]
pub(super) struct RetryQuota {
    spent: u32,
}

impl RetryQuota {
    /// Pays for another attempt after this many, and returns the longest pause before it.
    pub(super) fn retry(&mut self, attempts: u32, is_throttled: bool) -> Option<Duration> {
        if attempts >= ATTEMPTS_MAX || self.spent + RETRY_COST > QUOTA {
            return None;
        }
        self.spent += RETRY_COST;
        let first = if is_throttled { THROTTLE_BACKOFF } else { FAILURE_BACKOFF };
        Some(first * 2_u32.pow(attempts - 1))
    }

    pub(super) fn succeeded(&mut self, attempts: u32) {
        let refund = if attempts > 1 { RETRY_COST } else { 1 };
        self.spent = self.spent.saturating_sub(refund);
    }
}

#[cfg(test)]
mod tests {
    use super::RetryQuota;

    #[test]
    fn retries_end_with_the_attempts_or_the_quota() {
        let mut quota = RetryQuota::default();
        assert_eq!(quota.retry(3, true), None);
        assert_eq!(std::iter::from_fn(|| quota.retry(1, true)).count(), 100);
        quota.succeeded(2);
        assert_eq!(std::iter::from_fn(|| quota.retry(2, false)).count(), 1);
    }
}
