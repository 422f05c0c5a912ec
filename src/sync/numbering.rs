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
