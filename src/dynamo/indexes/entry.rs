//! The storage key of an index entry, which also identifies the entry's record.
//!
//! ```text
//!  +-------+-------+------------------+-----------+-----------------+----------------------+
//!  | table | index | key of the index | partition | key of the item | length of the former |
//!  | BE32  | BE64  |                  | BE32      |                 | BE16                 |
//!  +-------+-------+------------------+-----------+-----------------+----------------------+
//!                  └ the place, by which the entries of an index sort ─────────────────────┘
//! ```
//!
//! An entry is stored on the replicas of its record, and is written in the same batch. So it exists
//! if and only if the record does. `projection` has its value, except in a vector index.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::partition_set::PartitionSet;
use crate::record_key::RecordKey;
use crate::ring::PartitionId;

/// The length of the prefix that identifies an entry's index.
pub const OWNER_BYTES: usize = 12;

const PARTITION_BYTES: usize = 4;
const LENGTH_BYTES: usize = 2;

/// Identifies an index among those of all tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IndexOwner {
    /// The number of its table.
    pub table: u32,
    /// The number of the index.
    pub index: u64,
}

/// The position of an entry within its index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EntryPlace(Bytes);

impl IndexOwner {
    /// Returns the common prefix of the storage keys of this index's entries.
    pub fn to_bytes(self) -> [u8; OWNER_BYTES] {
        let mut bytes = [0; OWNER_BYTES];
        bytes[..4].copy_from_slice(&self.table.to_be_bytes());
        bytes[4..].copy_from_slice(&self.index.to_be_bytes());
        bytes
    }

    /// The index that a stored entry belongs to.
    pub fn of_entry(stored: &[u8]) -> Option<Self> {
        let (table, rest) = stored.split_first_chunk::<4>()?;
        let (index, _) = rest.split_first_chunk::<8>()?;
        Some(Self { table: u32::from_be_bytes(*table), index: u64::from_be_bytes(*index) })
    }

    /// The storage key of an entry, or of a bound of entries.
    pub fn stored(self, place: &[u8]) -> Bytes {
        [&self.to_bytes()[..], place].concat().into()
    }
}

impl EntryPlace {
    /// Returns the position of a record under an index key.
    pub fn new(index_key: &[u8], record: &RecordKey) -> Self {
        let mut bytes = Vec::with_capacity(index_key.len() + PARTITION_BYTES + record.key().len() + LENGTH_BYTES);
        bytes.extend_from_slice(index_key);
        bytes.extend_from_slice(&record.partition().0.to_be_bytes());
        bytes.extend_from_slice(record.key());
        // The length fits, because even an escaped key of eight attributes has at most 25 KB.
        bytes.extend_from_slice(&u16::try_from(index_key.len()).unwrap_or(u16::MAX).to_be_bytes());
        Self(bytes.into())
    }

    /// Parses the position from a storage key. Returns `None` if the key is malformed.
    pub fn of_entry(stored: &Bytes) -> Option<Self> {
        (stored.len() >= OWNER_BYTES).then(|| stored.slice(OWNER_BYTES..)).and_then(Self::from_bytes)
    }

    /// The inverse of [`as_bytes`](Self::as_bytes).
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        let (rest, length) = bytes.split_last_chunk::<LENGTH_BYTES>()?;
        (rest.len() >= usize::from(u16::from_be_bytes(*length)) + PARTITION_BYTES).then_some(Self(bytes))
    }

    /// Returns the bytes by which entries sort.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The key of the index under which the record is found.
    pub fn index_key(&self) -> &[u8] {
        self.parts().0
    }

    /// The partition of the record.
    pub fn partition(&self) -> PartitionId {
        PartitionId(u32::from_be_bytes(*self.parts().1))
    }

    /// The item's key, as `Key::to_bytes` encodes it.
    pub fn item_key(&self) -> &[u8] {
        self.parts().2
    }

    /// Returns the record's key. `table` is the storage name of its table.
    pub fn record(&self, table: &str) -> RecordKey {
        RecordKey::new(self.partition(), table, self.parts().2)
    }

    /// Returns a copy that does not keep a block of the storage engine in memory.
    pub fn detached(&self) -> Self {
        Self(Bytes::copy_from_slice(&self.0))
    }

    /// Returns the position after which the next entry with this index key can lie in one of these
    /// partitions, or `None` if there is no such entry.
    pub fn skipping_to(&self, partitions: &PartitionSet) -> Option<Bytes> {
        let own = self.partition();
        if partitions.contains(own) {
            return Some(self.detached().0);
        }
        let next = partitions.iter().find(|partition| *partition > own)?;
        Some([self.index_key(), &next.0.to_be_bytes()].concat().into())
    }

    fn parts(&self) -> (&[u8], &[u8; PARTITION_BYTES], &[u8]) {
        // Bytes from a peer may be truncated. They then yield empty parts, which match no record.
        let (rest, length) = self.0.split_last_chunk::<LENGTH_BYTES>().unwrap_or((&[], &[0; LENGTH_BYTES]));
        let (index_key, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*length))).unwrap_or_default();
        let (partition, item_key) = rest.split_first_chunk::<PARTITION_BYTES>().unwrap_or((&[0; PARTITION_BYTES], &[]));
        (index_key, partition, item_key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::{EntryPlace, IndexOwner, PartitionId, RecordKey};

    proptest! {
        #[test]
        fn parts_read_back(
            table in any::<u32>(), index in any::<u64>(), index_key in vec(any::<u8>(), 0..9), partition in any::<u32>(), key in vec(any::<u8>(), 0..9),
        ) {
            let owner = IndexOwner { table, index };
            let record = RecordKey::new(PartitionId(partition), "t#1", &key);
            let place = EntryPlace::new(&index_key, &record);
            let stored = owner.stored(place.as_bytes());
            prop_assert_eq!(IndexOwner::of_entry(&stored), Some(owner));
            prop_assert_eq!(EntryPlace::of_entry(&stored), Some(place.clone()));
            prop_assert_eq!((place.index_key(), place.partition(), place.record("t#1")), (&index_key[..], PartitionId(partition), record));
        }

        #[test]
        fn any_bytes_are_a_place_or_refused(bytes in vec(any::<u8>(), 0..20)) {
            if let Some(place) = EntryPlace::from_bytes(bytes.into()) {
                let _ = (place.index_key(), place.partition(), place.record("t"));
            }
        }
    }
}
