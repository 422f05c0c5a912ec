//! Decides whether a read is stale or a write is lost, from what the clients of one key have seen.
//!
//! It uses neither dots nor contexts, so that it does not depend on what it judges. A set of values
//! *accounts for* an acknowledged write as follows.
//!
//! | table | the set must hold |
//! |---|---|
//! | siblings | that write, or one whose client had seen it, directly or through other writes |
//! | `lww`, leader | any write that was not already acknowledged when that write was sent |

use std::collections::BTreeSet;

/// The writes of one key, numbered in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    keeps_siblings: bool,
    writes: Vec<Write>,
    /// The acknowledged writes that no acknowledged write replaces.
    due: BTreeSet<usize>,
}

#[derive(Debug)]
struct Write {
    replaces: Vec<usize>,
    /// How many writes had been sent when this one was acknowledged.
    acknowledged_before: Option<usize>,
}

impl Ledger {
    pub(super) fn new(keeps_siblings: bool) -> Self {
        Self { keeps_siblings, ..Self::default() }
    }

    /// Notes a put of a client that has `seen` these writes, and returns its number.
    pub(super) fn send(&mut self, seen: &BTreeSet<usize>) -> usize {
        let replaces = if self.keeps_siblings { seen } else { &self.due };
        self.writes.push(Write { replaces: replaces.iter().copied().collect(), acknowledged_before: None });
        self.writes.len() - 1
    }

    pub(super) fn acknowledge(&mut self, write: usize) {
        self.writes[write].acknowledged_before = Some(self.writes.len());
        let replaced = self.with_replaced(&[write], self.due.first().copied().unwrap_or(write));
        self.due.retain(|due| !replaced.contains(due));
        self.due.insert(write);
    }

    /// Returns the writes that a read which begins now must account for.
    pub(super) fn due(&self) -> Vec<usize> {
        self.due.iter().copied().collect()
    }

    /// Counts the `due` writes, in ascending order, that the `found` ones do not account for.
    pub(super) fn missing(&self, due: &[usize], found: &[usize]) -> usize {
        if self.keeps_siblings {
            let accounted = self.with_replaced(found, due.first().copied().unwrap_or(usize::MAX));
            return due.iter().filter(|write| !accounted.contains(write)).count();
        }
        let precedes = |one: usize, other| self.writes[one].acknowledged_before.is_some_and(|next| next <= other);
        due.iter().filter(|write| found.iter().all(|one| precedes(*one, **write))).count()
    }

    /// Counts the acknowledged writes that the `found` ones do not account for.
    pub(super) fn lost(&self, found: &[usize]) -> usize {
        let acknowledged = (0..self.writes.len()).filter(|at| self.writes[*at].acknowledged_before.is_some());
        self.missing(&acknowledged.collect::<Vec<_>>(), found)
    }

    /// Returns these writes and all that they replace, back to the write `earliest`.
    fn with_replaced(&self, writes: &[usize], earliest: usize) -> BTreeSet<usize> {
        let (mut reached, mut waiting) = (BTreeSet::new(), writes.to_vec());
        while let Some(write) = waiting.pop() {
            if write >= earliest && reached.insert(write) {
                waiting.extend(&self.writes[write].replaces);
            }
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::Ledger;

    fn acknowledged(ledger: &mut Ledger, seen: &[usize]) -> usize {
        let write = ledger.send(&seen.iter().copied().collect());
        ledger.acknowledge(write);
        write
    }

    #[test]
    fn a_sibling_is_accounted_for_only_by_a_write_that_has_seen_it() {
        let mut ledger = Ledger::new(true);
        let (milk, eggs) = (acknowledged(&mut ledger, &[]), acknowledged(&mut ledger, &[]));
        assert_eq!([&[milk, eggs][..], &[eggs], &[]].map(|found| ledger.missing(&ledger.due(), found)), [0, 1, 2]);
        let unacknowledged_merge = ledger.send(&BTreeSet::from([milk, eggs]));
        assert_eq!(ledger.lost(&[unacknowledged_merge]), 0);
    }

    #[test]
    fn without_siblings_either_of_two_concurrent_writes_may_win() {
        let mut ledger = Ledger::new(false);
        let earlier = acknowledged(&mut ledger, &[]);
        let [one, other] = [(); 2].map(|()| ledger.send(&BTreeSet::new()));
        ledger.acknowledge(other);
        ledger.acknowledge(one);
        assert_eq!([&[one][..], &[other], &[earlier], &[]].map(|found| ledger.lost(found)), [0, 0, 2, 3]);
    }

    proptest! {
        #[test]
        fn a_value_of_one_client_lacks_exactly_the_later_writes(
            keeps_siblings: bool,
            count in 1_usize..30,
            found in 0_usize..30,
        ) {
            let (mut ledger, found) = (Ledger::new(keeps_siblings), found % count);
            for write in 0..count {
                acknowledged(&mut ledger, &Vec::from_iter(write.checked_sub(1)));
            }
            prop_assert_eq!(ledger.lost(&[found]), count - 1 - found);
            prop_assert_eq!(ledger.missing(&ledger.due(), &[found]) == 0, found == count - 1);
        }
    }
}
