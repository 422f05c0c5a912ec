//! A bit set of partitions.

use serde::{Deserialize, Serialize};

use crate::ring::PartitionId;

const BITS: u32 = u64::BITS;

/// A set of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionSet(Vec<u64>);

impl PartitionSet {
    /// Returns the partitions from `first` up to, but without, `end`.
    pub fn between(PartitionId(first): PartitionId, PartitionId(end): PartitionId) -> Self {
        let below = |number: u32, word: u32| match number.saturating_sub(word * BITS) {
            count @ ..BITS => (1 << count) - 1,
            _ => u64::MAX,
        };
        Self((0..end.div_ceil(BITS)).map(|word| below(end, word) & !below(first, word)).collect())
    }

    pub fn insert(&mut self, PartitionId(number): PartitionId) {
        let at = (number / BITS) as usize;
        if self.0.len() <= at {
            self.0.resize(at + 1, 0);
        }
        self.0[at] |= 1 << (number % BITS);
    }

    pub fn remove(&mut self, PartitionId(number): PartitionId) {
        if let Some(bits) = self.0.get_mut((number / BITS) as usize) {
            *bits &= !(1 << (number % BITS));
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(bits, others)| *bits |= others);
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
        let words = (0..).step_by(BITS as usize).zip(&self.0);
        words.flat_map(|(first, &bits): (u32, &u64)| {
            let without_lowest = |bits: &u64| Some(bits & bits.wrapping_sub(1));
            let remainders = std::iter::successors(Some(bits), without_lowest).take_while(|bits| *bits != 0);
            remainders.map(move |bits| PartitionId(first + bits.trailing_zeros()))
        })
    }

    pub fn is_within(&self, other: &Self) -> bool {
        let others = other.0.iter().chain(std::iter::repeat(&0));
        self.0.iter().zip(others).all(|(bits, others)| bits & !others == 0)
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
            let mut changed = set(&one);
            changed.add_all(&set(&other));
            prop_assert_eq!(numbers(changed.clone()), &one | &other);
            other.iter().for_each(|number| changed.remove(PartitionId(*number)));
            prop_assert_eq!(numbers(changed), &one - &other);
            prop_assert!(set(&(&one & &other)).is_within(&set(&other)));
            prop_assert_eq!(set(&one).is_within(&set(&other)), one.is_subset(&other));
            prop_assert_eq!(numbers(set(&one)), one);
        }

        #[test]
        fn a_range_has_the_partitions_between_its_ends(first in 0..200_u32, end in 0..200_u32) {
            let set = PartitionSet::between(PartitionId(first), PartitionId(end));
            prop_assert!(set.iter().eq((first..end).map(PartitionId)));
        }
    }
}
