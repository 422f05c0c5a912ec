//! The best entries of a vector search, as slices find them and a coordinator joins them.
//!
//! A ranking is bounded, so it may be cut off. It then says nothing about entries that come after
//! its last one, and a search that needs those goes on from there.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::entry::EntryPlace;

/// An entry with the cost of its vector. The order is by cost, and then by position.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Candidate {
    pub cost: f64,
    pub place: EntryPlace,
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> Ordering {
        self.cost.total_cmp(&other.cost).then_with(|| self.place.cmp(&other.place))
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}

/// Candidates in order, without any gap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranking {
    best: Vec<Candidate>,
    /// Whether candidates after the last one may have been left out.
    is_cut: bool,
}

impl Ranking {
    pub fn candidates(&self) -> &[Candidate] {
        &self.best
    }

    /// Returns the candidate after which others may be missing.
    pub fn cut_at(&self) -> Option<&Candidate> {
        self.best.last().filter(|_| self.is_cut)
    }

    /// Whether a candidate with this cost could still enter.
    pub fn admits(&self, cost: f64) -> bool {
        self.cut_at().is_none_or(|last| cost <= last.cost)
    }

    /// Adds a candidate, and keeps the best `limit`.
    pub fn offer(&mut self, candidate: Candidate, limit: usize) {
        if self.cut_at().is_some_and(|last| *last < candidate) {
            return;
        }
        if let Err(at) = self.best.binary_search(&candidate) {
            self.best.insert(at, candidate);
            self.cut_to(limit);
        }
    }

    /// Keeps at most `length` candidates, but never less than one.
    pub fn cut_to(&mut self, length: usize) {
        let length = length.max(1);
        self.is_cut |= self.best.len() > length;
        self.best.truncate(length);
    }

    /// Adds the ranking of other entries, as far as both have no gap.
    pub fn join(&mut self, other: Self, limit: usize) {
        let cut_at = self.cut_at().into_iter().chain(other.cut_at()).min().cloned();
        self.best.extend(other.best);
        self.best.sort_unstable();
        self.best.dedup();
        self.best.retain(|candidate| cut_at.as_ref().is_none_or(|last| candidate <= last));
        self.is_cut = cut_at.is_some();
        self.cut_to(limit);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::record_key::RecordKey;
    use crate::ring::PartitionId;

    fn candidate((cost, key): (i8, u8)) -> Candidate {
        Candidate { cost: cost.into(), place: EntryPlace::new(&[], &RecordKey::new(PartitionId(0), "t#1", &[key])) }
    }

    proptest! {
        #[test]
        fn rounds_of_joined_slices_yield_every_candidate_once_and_in_order(
            slices in prop::collection::vec((prop::collection::vec((-4..4_i8, 0..9_u8), 0..12), 1..6_usize), 1..5),
            limit in 1..6_usize,
        ) {
            let mut all: Vec<Candidate> = slices.iter().flat_map(|(entries, _)| entries.clone()).map(candidate).collect();
            all.sort();
            all.dedup();
            let mut seen: Vec<Candidate> = Vec::new();
            loop {
                let mut joined = Ranking::default();
                for (entries, room) in &slices {
                    let mut slice = Ranking::default();
                    for next in entries.iter().copied().map(candidate).filter(|next| Some(next) > seen.last()) {
                        if slice.admits(next.cost) {
                            slice.offer(next, limit);
                        }
                    }
                    slice.cut_to(*room);
                    joined.join(slice, limit);
                }
                prop_assert!(joined.candidates().len() <= limit);
                seen.extend_from_slice(joined.candidates());
                if joined.cut_at().is_none() {
                    break;
                }
            }
            prop_assert_eq!(seen, all);
        }
    }
}
