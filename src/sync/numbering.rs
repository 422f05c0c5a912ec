//! Exact places in the shards of a Slipring source.
//!
//! DynamoDB refuses a shard's `StartingSequenceNumber` once its first record is trimmed, which
//! reveals a gap. Slipring's starting number leads to the oldest record that is kept, which would
//! hide one. But Slipring counts its records: the last 20 digits of a sequence number go up by one
//! from a shard to its child, and are 0 in a starting number.

const COUNTER_DIGITS: usize = 20;

/// Returns the counter in a sequence number, if it comes from Slipring.
pub(super) fn counter(number: &str) -> Option<u64> {
    number.get(number.len().checked_sub(COUNTER_DIGITS)?..)?.parse().ok()
}

/// Whether a shard with this starting number counts its records.
pub(super) fn is_counted(starting: &str) -> bool {
    counter(starting) == Some(0)
}

/// Whether a starting number comes from any version of Slipring. In 0.3.0, its counter is 1.
pub(super) fn is_of_slipring(starting: &str) -> bool {
    matches!(counter(starting), Some(0 | 1))
}

/// Returns the number of the record with this counter. Without one, or in a shard that does not
/// count, it returns the starting number.
pub(super) fn number_in(starting: &str, counter: Option<u64>) -> String {
    match counter.filter(|_| is_counted(starting)) {
        Some(counter) => format!("{}{counter:0COUNTER_DIGITS$}", &starting[..starting.len() - COUNTER_DIGITS]),
        None => starting.to_owned(),
    }
}

/// Returns the counter of the record at which one of Slipring's iterators stands.
pub(super) fn counter_of_iterator(iterator: &str) -> Option<u64> {
    iterator.split('|').nth(2)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::is_of_slipring;

    #[test]
    fn each_version_of_slipring_is_told_from_other_servers() {
        assert!(is_of_slipring("100000000000000000001"));
        assert!(is_of_slipring("700100000000000000000000"));
        assert!(!is_of_slipring("1100000000017454423009"));
        assert!(!is_of_slipring("1"));
    }
}
