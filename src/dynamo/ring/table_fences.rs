//! Keeps a node from acting on a table's former definition.
//!
//! A request to a replica names its table's id and the sender's epoch. A change of a table on which
//! requests rely takes a new epoch, which becomes the table's *fence*. A replica refuses requests
//! from before the fence, so their sender catches up. No partition's fence rises, so the other
//! tables and the ballots of all leaders stay as they are.
//!
//! A fence belongs to the name, because it must outlast a dropped table.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The fences of this many dropped tables are kept, for later tables of their names. Replicas know
/// all dropped tables by their ids.
const DROPPED_MAX: usize = 256;

/// The last change of a table on which requests rely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableFence {
    pub epoch: u64,
    /// The table's number of replicas before the change.
    pub n: u8,
}

/// The fences, by the names of their tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TableFences(BTreeMap<Arc<str>, TableFence>);

impl TableFences {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, table: &str) -> Option<TableFence> {
        self.0.get(table).copied()
    }

    /// Returns the fences in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, TableFence)> {
        self.0.iter().map(|(name, fence)| (&**name, *fence))
    }

    /// Returns the least epoch that a request for this table must assume.
    pub fn epoch_of(&self, table: &str) -> u64 {
        self.get(table).map_or(0, |fence| fence.epoch)
    }

    /// Returns the epoch of the last change of any table.
    pub fn newest(&self) -> u64 {
        self.0.values().map(|fence| fence.epoch).max().unwrap_or(0)
    }

    pub fn raise(&mut self, table: &str, fence: TableFence) {
        self.0.insert(table.into(), fence);
    }

    /// Forgets the oldest fences of the names that no table has. `tables` are sorted.
    pub fn trim<'a>(&mut self, tables: impl Iterator<Item = &'a str>) {
        if self.0.len() <= DROPPED_MAX {
            return;
        }
        let mut tables = tables.peekable();
        let mut dropped = Vec::new();
        for (name, fence) in &self.0 {
            while tables.next_if(|table| *table < &**name).is_some() {}
            if tables.peek() != Some(&&**name) {
                dropped.push((fence.epoch, Arc::clone(name)));
            }
        }
        dropped.sort_unstable();
        let Some(&(oldest_kept, _)) = dropped.iter().nth_back(DROPPED_MAX - 1) else { return };
        for (_, name) in dropped.iter().take_while(|(epoch, _)| *epoch < oldest_kept) {
            self.0.remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trimming_keeps_the_fences_of_live_tables_and_of_the_last_dropped_ones() {
        let mut fences = TableFences::default();
        for epoch in 1..=1_000 {
            fences.raise(&format!("table{epoch}"), TableFence { epoch, n: 3 });
            fences.trim(["other", "table1", "without-a-fence"].into_iter());
        }
        assert_eq!(fences.0.len(), DROPPED_MAX + 1);
        assert_eq!(fences.epoch_of("table1"), 1);
        assert_eq!(fences.epoch_of("table2"), 0);
        assert_eq!(fences.newest(), 1_000);
    }
}
