//! The range of keys that a scan or query reads, and its direction.
//!
//! ```text
//!   prefix     a partition key, optionally followed by the start of a sort key; empty for the
//!              whole table
//!   from, to   bounds within the prefix
//! ```

use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::record_key::RecordKey;
use super::ring::PartitionId;

/// A range of the keys of a table, as `item::Key` orders their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The common prefix of the keys.
    pub prefix: Bytes,
    /// The lower bound.
    pub from: Bound<Bytes>,
    /// The upper bound.
    pub to: Bound<Bytes>,
    /// Whether the keys are read in descending order.
    pub descends: bool,
}

impl Default for KeyRange {
    /// All keys, in ascending order.
    fn default() -> Self {
        Self::prefix(Bytes::new())
    }
}

impl KeyRange {
    /// The keys with this prefix, in ascending order.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        Self { prefix: prefix.into(), from: Bound::Unbounded, to: Bound::Unbounded, descends: false }
    }

    /// Returns the rest of the range after `last`, in the range's direction.
    #[must_use]
    pub fn after(self, last: Bytes) -> Self {
        if self.descends {
            Self { to: Bound::Excluded(last), ..self }
        } else {
            Self { from: Bound::Excluded(last), ..self }
        }
    }

    /// Like [`after`](Self::after), but the rest includes `first`.
    pub fn starting_at(self, first: Bytes) -> Self {
        if self.descends {
            Self { to: Bound::Included(first), ..self }
        } else {
            Self { from: Bound::Included(first), ..self }
        }
    }

    pub fn contains(&self, key: &Bytes) -> bool {
        key.starts_with(&self.prefix) && RangeBounds::<Bytes>::contains(&(self.from.as_ref(), self.to.as_ref()), key)
    }

    /// Converts the range to the storage keys of a table in one partition.
    pub fn in_storage(&self, partition: PartitionId, table: &str) -> StorageRange {
        let place = |key: &Bytes| RecordKey::new(partition, table, key).as_bytes().clone();
        let bound = |bound: &Bound<Bytes>| bound.as_ref().map(place);
        StorageRange { prefix: place(&self.prefix), from: bound(&self.from), to: bound(&self.to) }
    }

    /// Returns the position that comes first in the range's direction.
    pub fn nearer<K: Ord>(&self, one: K, other: K) -> K {
        if self.descends { one.max(other) } else { one.min(other) }
    }

    /// Whether `key` comes no later than `last`.
    pub fn reaches<K: Ord>(&self, key: &K, last: &K) -> bool {
        if self.descends { key >= last } else { key <= last }
    }
}

/// A [`KeyRange`] as storage keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageRange {
    /// The common prefix of the keys.
    pub prefix: Bytes,
    /// The lower bound.
    pub from: Bound<Bytes>,
    /// The upper bound.
    pub to: Bound<Bytes>,
}

#[cfg(test)]
mod tests {
    use super::{Bound, KeyRange};
    use crate::ring::PartitionId;

    #[test]
    fn the_rest_of_a_range_follows_the_last_key_in_either_direction() {
        let up = KeyRange::prefix("a").after("ab".into());
        assert_eq!((up.from, up.to), (Bound::Excluded("ab".into()), Bound::Unbounded));
        let down = KeyRange { descends: true, ..KeyRange::prefix("a") }.after("ab".into());
        assert_eq!((down.from, down.to), (Bound::Unbounded, Bound::Excluded("ab".into())));
    }

    #[test]
    fn storage_keys_carry_partition_and_table() {
        let range = KeyRange { from: Bound::Included("k1".into()), ..KeyRange::prefix("k") };
        let stored = range.in_storage(PartitionId(3), "t");
        assert_eq!(stored.prefix, &b"\0\0\0\x03t\0k"[..]);
        assert_eq!(stored.from, Bound::Included((&b"\0\0\0\x03t\0k1"[..]).into()));
        assert_eq!(stored.to, Bound::Unbounded);
    }
}
