//! A list of hints in memory, which released programs may use. Nodes keep only the sums of
//! [`waiting`](super::waiting).

use std::collections::BTreeMap;

use crate::record_key::RecordKey;

#[derive(Clone, Copy, Debug)]
struct Listed {
    bytes: u64,
    since_ms: u64,
}

/// The keys, sizes and ages of the hints that wait for one node.
#[derive(Clone, Debug, Default)]
pub struct Waiting {
    keys: BTreeMap<RecordKey, Listed>,
    bytes: u64,
}

impl Waiting {
    /// Adds or resizes a hint that was first kept at `since_ms`. Returns its previous size in
    /// bytes, or `None` if it is new.
    pub fn insert(&mut self, key: RecordKey, bytes: u64, since_ms: u64) -> Option<u64> {
        let before = self.remove(&key);
        self.keys.insert(key, Listed { bytes, since_ms });
        self.bytes += bytes;
        before
    }

    /// Removes a hint. Returns its size in bytes, or `None` if there was none.
    pub fn remove(&mut self, key: &RecordKey) -> Option<u64> {
        let removed = self.keys.remove(key)?;
        self.bytes -= removed.bytes;
        Some(removed.bytes)
    }

    pub fn len(&self) -> usize {
        self.keys.len()
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the total size of the hints.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn contains(&self, key: &RecordKey) -> bool {
        self.keys.contains_key(key)
    }

    /// Returns the size of one hint, or 0 if there is none.
    pub fn bytes_of(&self, key: &RecordKey) -> u64 {
        self.keys.get(key).map_or(0, |listed| listed.bytes)
    }

    /// Returns when the oldest hint was first kept.
    pub fn oldest_ms(&self) -> Option<u64> {
        self.keys.values().map(|listed| listed.since_ms).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::PartitionId;

    #[test]
    fn the_sums_follow_hints_that_are_added_resized_and_removed() {
        let [first, second] = [1, 2].map(|number| RecordKey::new(PartitionId(0), "kv", &[number]));
        let mut waiting = Waiting::default();
        assert_eq!(waiting.insert(first.clone(), 10, 5), None);
        assert_eq!(waiting.insert(second.clone(), 20, 7), None);
        assert_eq!(waiting.insert(first.clone(), 15, 5), Some(10));
        assert_eq!((waiting.len(), waiting.bytes(), waiting.oldest_ms()), (2, 35, Some(5)));
        assert_eq!(waiting.remove(&first), Some(15));
        assert_eq!((waiting.contains(&first), waiting.bytes_of(&second), waiting.oldest_ms()), (false, 20, Some(7)));
    }
}
