//! A Bloom filter of a fixed size, which spares most new hints a read of the disk.

use xxhash_rust::xxh3::xxh3_128;

/// How many bits each key sets. With a byte for each key, 3 % of the other keys seem present.
const PROBES: u64 = 3;

/// Knows of most keys that they were never inserted. A filter with too many keys knows it of fewer.
#[derive(Clone, Debug)]
pub struct KeyFilter {
    size_bytes: usize,
    /// Empty until a key is inserted.
    bits: Vec<u8>,
}

impl KeyFilter {
    pub fn new(size_bytes: usize) -> Self {
        Self { size_bytes: size_bytes.max(1), bits: Vec::new() }
    }

    pub fn insert(&mut self, key: &[u8]) {
        if self.bits.is_empty() {
            self.bits = vec![0; self.size_bytes];
        }
        for (at, mask) in self.places(key) {
            self.bits[at] |= mask;
        }
    }

    pub fn may_contain(&self, key: &[u8]) -> bool {
        !self.bits.is_empty() && self.places(key).all(|(at, mask)| self.bits[at] & mask != 0)
    }

    /// Forgets all keys, and frees the memory.
    pub fn clear(&mut self) {
        self.bits = Vec::new();
    }

    /// Returns the byte and the mask of each bit of a key.
    fn places(&self, key: &[u8]) -> impl Iterator<Item = (usize, u8)> + use<> {
        let hash = xxh3_128(key);
        let first = hash as u64;
        let step = (hash >> 64) as u64;
        let size_bits = self.size_bytes as u64 * 8;
        (0..PROBES).map(move |probe| {
            let bit = first.wrapping_add(step.wrapping_mul(probe)) % size_bits;
            ((bit / 8) as usize, 1 << (bit % 8))
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::KeyFilter;

    proptest! {
        #[test]
        fn no_inserted_key_is_missed(size_bytes in 0..50_usize, keys: Vec<Vec<u8>>) {
            let mut filter = KeyFilter::new(size_bytes);
            keys.iter().for_each(|key| filter.insert(key));
            prop_assert!(keys.iter().all(|key| filter.may_contain(key)));
            filter.clear();
            prop_assert!(!keys.iter().any(|key| filter.may_contain(key)));
        }
    }

    #[test]
    fn a_byte_for_each_key_rules_most_others_out() {
        let mut filter = KeyFilter::new(10_000);
        (0..10_000_u32).for_each(|key| filter.insert(&key.to_be_bytes()));
        let mistaken = (10_000..20_000_u32).filter(|key| filter.may_contain(&key.to_be_bytes())).count();
        assert!(mistaken < 400, "{mistaken}");
    }
}
