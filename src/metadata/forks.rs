//! Tells whether one metadata may replace another.
//!
//! Most voters can go back to snapshots without saying so, and then decide other changes than they
//! had before. The metadata has *forked*. If each branch has tables that the other lacks, whichever
//! wins deletes data, so only an operator may choose. A declared recovery is no fork, because its
//! revisions and table ids leap.

use std::collections::BTreeMap;

use slipring_item::{TableId, TableName};

use super::state::Metadata;

impl Metadata {
    /// Returns the tables that `other` lacks, if it is another branch of a fork.
    pub fn tables_lost_to(&self, other: &Self) -> Vec<TableName> {
        let (own, others) = (self.names_by_id(), other.names_by_id());
        if !disagree(&own, &others) && !disagree(&self.proposals_by_revision(), &other.proposals_by_revision()) {
            return Vec::new();
        }
        let lost = own.into_iter().filter(|(id, name)| others.get(id) != Some(name));
        lost.map(|(_, name)| name.clone()).collect()
    }

    fn names_by_id(&self) -> BTreeMap<TableId, &TableName> {
        self.tables.iter().map(|table| (table.id, &table.name)).collect()
    }

    /// Returns the proposal that has made each of the latest revisions.
    fn proposals_by_revision(&self) -> BTreeMap<u64, u64> {
        let mut proposals = BTreeMap::new();
        let mut previous = None;
        for (number, outcome) in &self.recent {
            let Ok(revision) = *outcome else { continue };
            if previous == Some(revision - 1) {
                proposals.insert(revision, *number);
            }
            previous = Some(revision);
        }
        proposals
    }
}

fn disagree<K: Ord, V: PartialEq>(one: &BTreeMap<K, V>, other: &BTreeMap<K, V>) -> bool {
    one.iter().any(|(key, value)| other.get(key).is_some_and(|others| others != value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::tests::{command, create, drop_table, founded, table};
    use super::super::{Command, DiskRecovery};
    use super::*;

    /// Applies the commands as proposals that are numbered from `first`.
    fn after(metadata: &Metadata, first: u64, commands: &[Command]) -> Metadata {
        let mut metadata = metadata.clone();
        for (number, command) in (first..).zip(commands) {
            let _ = metadata.apply(number, command);
        }
        metadata
    }

    fn snapshot() -> Metadata {
        after(&founded(), 0, &[create(table("shared"))])
    }

    #[test]
    fn a_branch_that_has_used_and_dropped_the_id_of_a_table_would_lose_it() {
        let intact = after(&snapshot(), 1_000, &[create(table("old"))]);
        let forked = after(&snapshot(), 2_000, &[create(table("new")), drop_table(table("new").name)]);
        assert_eq!(intact.tables_lost_to(&forked), [table("old").name]);
        assert_eq!(forked.tables_lost_to(&intact), []);
    }

    #[test]
    fn two_tables_with_one_id_reveal_a_fork_whose_proposals_are_forgotten() {
        let intact = after(&snapshot(), 1_000, &[create(table("old"))]);
        let forked = after(&snapshot(), 2_000, &vec![create(table("new")); 300]);
        assert_eq!(intact.tables_lost_to(&forked), [table("old").name]);
        assert_eq!(forked.tables_lost_to(&intact), [table("new").name]);
    }

    proptest! {
        #[test]
        fn neither_a_successor_nor_a_declared_recovery_is_a_fork(
            first in prop::collection::vec(command(), 0..40),
            second in prop::collection::vec(command(), 0..300),
        ) {
            let earlier = after(&snapshot(), 1_000, &first);
            let recovered = snapshot().restarted(&DiskRecovery { now_ms: 1 << 40, ..DiskRecovery::default() });
            for later in [after(&earlier, 2_000, &second), after(&recovered, 2_000, &second)] {
                prop_assert_eq!(earlier.tables_lost_to(&later), []);
                prop_assert_eq!(later.tables_lost_to(&earlier), []);
            }
        }
    }
}
