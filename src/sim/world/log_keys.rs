//! Recognizes the keys of the logs of leader tables in the keyspace `meta`.

/// The prefix of all these keys.
pub(crate) const PREFIX: &[u8] = b"partition_log/";

/// The partition and the table follow the prefix.
const LOG_ID_BYTES: usize = 8;

/// Whether this is the key of an entry.
pub(crate) fn is_of_an_entry(key: &[u8]) -> bool {
    kind(key) == Some(b'e')
}

/// Whether this is the key of a promised ballot.
pub(crate) fn is_of_a_promise(key: &[u8]) -> bool {
    kind(key) == Some(b'p')
}

fn kind(key: &[u8]) -> Option<u8> {
    key.strip_prefix(PREFIX)?.get(LOG_ID_BYTES).copied()
}
