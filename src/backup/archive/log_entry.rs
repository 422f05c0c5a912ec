//! An entry of the log that a node keeps for archives, in the keyspace of metadata.
//!
//! ```text
//!   changes/ archive time life shard count bytes   ──▶ the record's key and versions
//!   changes/ archive second                        ──▶ nothing: changes were not logged
//!   changes/ archive MAX                           ──▶ nothing: the table went on without it
//! ```

use bytes::Bytes;

use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::siblings::Siblings;
use crate::messages::archive::LoggedChange;

/// Begins the keys of all entries.
pub const LOG_PREFIX: &[u8] = b"changes/";

/// What a key takes, about.
const KEY_BYTES: u64 = 64;

fn key_of(words: &[u64]) -> Bytes {
    LOG_PREFIX.iter().copied().chain(words.iter().flat_map(|word| word.to_be_bytes())).collect()
}

fn word(key: &[u8], at: usize) -> u64 {
    let words = key.strip_prefix(LOG_PREFIX).unwrap_or_default().as_chunks().0;
    words.get(at).copied().map_or(0, u64::from_be_bytes)
}

/// Begins the keys of one archive.
#[must_use]
pub fn prefix(archive: u64) -> Bytes {
    key_of(&[archive])
}

/// The key and the value for a change. No other entry has the same life, shard and count.
#[must_use]
pub fn of_change(
    archive: u64,
    at_ms: u64,
    [life, shard, count]: [u64; 3],
    record: (&RecordKey, &Siblings),
) -> [Bytes; 2] {
    let value = rmp_serde::to_vec(&record).expect("a record is plain data");
    [key_of(&[archive, at_ms, life, shard, count, KEY_BYTES + value.len() as u64]), value.into()]
}

/// The key and the value that stand for all changes of a second that were not logged.
#[must_use]
pub fn of_gap(archive: u64, at_ms: u64) -> [Bytes; 2] {
    [key_of(&[archive, at_ms - at_ms % 1_000]), Bytes::new()]
}

/// The key of the last entry of an archive that was turned off or replaced. Its value is empty, so
/// it also reads as a gap.
pub(crate) fn end_key(archive: u64) -> Bytes {
    key_of(&[archive, u64::MAX])
}

/// What an entry says; `None`: changes are missing.
#[must_use]
pub fn change(key: &[u8], value: &[u8]) -> Option<LoggedChange> {
    let (record, siblings) = rmp_serde::from_slice(value).ok()?;
    Some(LoggedChange { at_ms: time_ms(key), key: record, siblings })
}

/// The archive that an entry is for.
#[must_use]
pub fn archive(key: &[u8]) -> u64 {
    word(key, 0)
}

/// When an entry was made.
#[must_use]
pub fn time_ms(key: &[u8]) -> u64 {
    word(key, 1)
}

/// What an entry counts toward the limit of the log.
#[must_use]
pub fn bytes(key: &[u8]) -> u64 {
    word(key, 5)
}
