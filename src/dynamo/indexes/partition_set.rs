//! A bit set of partitions.

use serde::{Deserialize, Serialize};

use crate::ring::PartitionId;

const BITS: u32 = u64::BITS;

/// A set of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionSet(Vec<u64>);

impl PartitionSet {
    pub fn insert(&mut self, PartitionId(number): PartitionId) {
        let at = (number / BITS) as usize;
        if self.0.len() <= at {
            self.0.resize(at + 1, 0);
        }
        self.0[at] |= 1 << (number % BITS);
    }

    pub fn contains(&self, PartitionId(number): PartitionId) -> bool {
        self.0.get((number / BITS) as usize).is_some_and(|bits| bits >> (number % BITS) & 1 == 1)
    }

    pub fn len(&self) -> u32 {
        self.0.iter().map(|bits| bits.count_ones()).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|bits| *bits == 0)
    }

    /// Returns the partitions in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = PartitionId> {
        let count = u32::try_from(self.0.len()).unwrap_or(u32::MAX).saturating_mul(BITS);
        (0..count).map(PartitionId).filter(|partition| self.contains(*partition))
    }

    /// Returns the set difference.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let others = other.0.iter().chain(std::iter::repeat(&0));
        Self(self.0.iter().zip(others).map(|(bits, others)| bits & !others).collect())
    }

    /// Returns the intersection.
    #[must_use]
    pub fn shared_with(&self, other: &Self) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(bits, others)| bits & others).collect())
    }
}

impl FromIterator<PartitionId> for PartitionSet {
    fn from_iter<I: IntoIterator<Item = PartitionId>>(partitions: I) -> Self {
        let mut set = Self::default();
        partitions.into_iter().for_each(|partition| set.insert(partition));
        set
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::{PartitionId, PartitionSet};

    proptest! {
        #[test]
        fn it_is_a_set(one in prop::collection::btree_set(0..300_u32, 0..40), other in prop::collection::btree_set(0..300_u32, 0..40)) {
            let set = |numbers: &BTreeSet<u32>| numbers.iter().copied().map(PartitionId).collect::<PartitionSet>();
            let numbers = |set: PartitionSet| set.iter().map(|partition| partition.0).collect::<BTreeSet<u32>>();
            prop_assert_eq!(set(&one).len() as usize, one.len());
            prop_assert_eq!(set(&one).is_empty(), one.is_empty());
            prop_assert_eq!(numbers(set(&one).without(&set(&other))), &one - &other);
            prop_assert_eq!(numbers(set(&one).shared_with(&set(&other))), &one & &other);
            prop_assert_eq!(numbers(set(&one)), one);
        }
    }
}
