//! Recognizes the keys of the logs of leader tables in the keyspace `meta`.

use slipring_dynamo::meta_keys;

/// The prefix of the segments, which hold the latest changes of many logs.
pub(crate) const SEGMENT_PREFIX: &[u8] = meta_keys::LOG_SEGMENTS;

/// The prefix of the keys of single logs.
pub(crate) const PREFIX: &[u8] = meta_keys::PARTITION_LOGS;

/// The partition and the table follow the prefix.
const LOG_ID_BYTES: usize = 8;

/// Whether this is the key of an entry, or of a segment with entries.
pub(crate) fn is_of_an_entry(key: &[u8]) -> bool {
    kind(key) == Some(b'e') || key.starts_with(SEGMENT_PREFIX)
}

/// Whether this is the key of a promised ballot.
pub(crate) fn is_of_a_promise(key: &[u8]) -> bool {
    kind(key) == Some(b'p')
}

fn kind(key: &[u8]) -> Option<u8> {
    key.strip_prefix(PREFIX)?.get(LOG_ID_BYTES).copied()
}
