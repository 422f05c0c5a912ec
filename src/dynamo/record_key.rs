//! A record's storage key: partition, table and key in one byte string.
//!
//! ```text
//!  +-----------------+-----------+---+------------------------+
//!  | partition, BE32 | table     | 0 | order-preserving key   |
//!  +-----------------+-----------+---+------------------------+
//! ```
//!
//! The partition comes first, so that it is one contiguous range that can be scanned, moved and
//! dropped as a whole.

use std::borrow::Borrow;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::{Key, TableSchema};
use thiserror::Error;

use super::ring::{PartitionId, Ring};

const TABLE_END: u8 = 0;
const PARTITION_BYTES: usize = 4;

/// A record's storage key. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Bytes", into = "Bytes")]
pub struct RecordKey(Bytes);

/// The bytes are not a record key. No peer of this version sends such bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid record key: the partition, table or key is missing")]
pub struct RecordKeyError;

impl RecordKey {
    /// Joins the three parts. `table` holds no zero byte (table names are letters, digits, `_`, `-`
    /// and `.`).
    pub fn new(partition: PartitionId, table: &str, key: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(PARTITION_BYTES + table.len() + 1 + key.len());
        put_prefix(&mut bytes, partition, table);
        bytes.extend_from_slice(key);
        Self(bytes.into())
    }

    /// Builds the key in one allocation. `append_key` appends about `key_bytes` bytes of key and
    /// returns the length of the partition key within them. `partition_of` maps that partition key
    /// to its partition.
    pub fn placed(
        table: &str,
        key_bytes: usize,
        append_key: impl FnOnce(&mut Vec<u8>) -> usize,
        partition_of: impl FnOnce(&[u8]) -> PartitionId,
    ) -> Self {
        let mut bytes = Vec::with_capacity(PARTITION_BYTES + table.len() + 1 + key_bytes);
        put_prefix(&mut bytes, PartitionId(0), table);
        Self::completed(bytes, append_key, partition_of)
    }

    /// Returns the key of an item's record. Items with the same partition key share a partition.
    pub fn of_item(ring: &Ring, table: &TableSchema, key: &Key) -> Self {
        let mut bytes =
            Vec::with_capacity(PARTITION_BYTES + table.storage_name_capacity() + 1 + key.encoded_capacity());
        bytes.extend_from_slice(&[0; PARTITION_BYTES]);
        table.append_storage_name(&mut bytes);
        bytes.push(TABLE_END);
        Self::completed(bytes, |bytes| key.append_to(bytes), |partition_key| ring.partition_of(partition_key))
    }

    /// Appends the key to a prefix, and then fills in the partition.
    fn completed(
        mut bytes: Vec<u8>,
        append_key: impl FnOnce(&mut Vec<u8>) -> usize,
        partition_of: impl FnOnce(&[u8]) -> PartitionId,
    ) -> Self {
        let begin = bytes.len();
        let end = begin + append_key(&mut bytes);
        let partition = partition_of(&bytes[begin..end]);
        bytes[..PARTITION_BYTES].copy_from_slice(&partition.0.to_be_bytes());
        Self(bytes.into())
    }

    pub fn partition(&self) -> PartitionId {
        let (partition, _) = self.0.split_first_chunk::<PARTITION_BYTES>().unwrap_or((&[0; PARTITION_BYTES], &[]));
        PartitionId(u32::from_be_bytes(*partition))
    }

    /// Returns the table's name, or an empty string if it is not UTF-8.
    pub fn table(&self) -> &str {
        let rest = &self.0[PARTITION_BYTES..];
        let end = rest.iter().position(|byte| *byte == TABLE_END).unwrap_or(0);
        std::str::from_utf8(&rest[..end]).unwrap_or_default()
    }

    /// The item's key bytes, as `item::Key` orders them.
    pub fn key(&self) -> &[u8] {
        let rest = &self.0[PARTITION_BYTES..];
        let end = rest.iter().position(|byte| *byte == TABLE_END).unwrap_or(rest.len() - 1);
        &rest[end + 1..]
    }

    /// Like [`key`](Self::key), but shares the bytes.
    pub fn item_key(&self) -> Bytes {
        self.0.slice_ref(self.key())
    }

    /// Returns the bytes that all keys of this table and partition begin with.
    pub fn table_prefix(&self) -> &[u8] {
        &self.0[..self.0.len() - self.key().len()]
    }

    /// The whole storage key.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }
}

impl AsRef<[u8]> for RecordKey {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for RecordKey {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

fn put_prefix(bytes: &mut Vec<u8>, partition: PartitionId, table: &str) {
    bytes.extend_from_slice(&partition.0.to_be_bytes());
    bytes.extend_from_slice(table.as_bytes());
    bytes.push(TABLE_END);
}

impl TryFrom<Bytes> for RecordKey {
    type Error = RecordKeyError;

    fn try_from(bytes: Bytes) -> Result<Self, RecordKeyError> {
        let table_ends = bytes.get(PARTITION_BYTES..).is_some_and(|rest| rest.contains(&TABLE_END));
        if table_ends { Ok(Self(bytes)) } else { Err(RecordKeyError) }
    }
}

impl From<RecordKey> for Bytes {
    fn from(key: RecordKey) -> Self {
        key.0
    }
}

impl fmt::Debug for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.partition().0, self.key().escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::{PartitionId, RecordKey};

    proptest! {
        #[test]
        fn parts_read_back(partition in any::<u32>(), table in "[a-z.]{1,9}", key in prop::collection::vec(any::<u8>(), 0..20)) {
            let record = RecordKey::new(PartitionId(partition), &table, &key);
            prop_assert_eq!(record.partition(), PartitionId(partition));
            prop_assert_eq!((record.table(), record.key()), (table.as_str(), &key[..]));
            prop_assert!(record.as_bytes().starts_with(RecordKey::new(PartitionId(partition), &table, b"").as_bytes()));
            let append = |bytes: &mut Vec<u8>| { bytes.extend_from_slice(&key); key.len() / 2 };
            let placed = RecordKey::placed(&table, key.len(), append, |partition_key| {
                assert_eq!(partition_key, &key[..key.len() / 2]);
                PartitionId(partition)
            });
            prop_assert_eq!(&placed, &record);
            prop_assert_eq!(RecordKey::try_from(record.as_bytes().clone()), Ok(record));
        }

        #[test]
        fn any_bytes_are_refused_or_taken_apart(bytes in prop::collection::vec(any::<u8>(), 0..20)) {
            if let Ok(record) = RecordKey::try_from(Bytes::from(bytes)) {
                let _ = (record.partition(), record.key().len());
            }
        }
    }
}
