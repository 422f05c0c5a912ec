//! Keeps the current transaction table at least as wide as every table that takes transactions.
//! `item::transaction_table` explains its generations.

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::ring::Ring;
use slipring_item::{Mode, TableId, TableSchema, TransactionId};

use super::state::Metadata;
use super::tables::Tables;

/// Narrowing stops here, so that enough generations remain to widen the table to any N.
const NARROWED_GENERATION_MAX: u16 = TransactionId::GENERATION_MAX - u8::MAX as u16;

fn takes_transactions(table: &TableSchema) -> bool {
    table.mode() != Mode::Siblings && !table.is_hidden()
}

/// Whether generation 0 is replicated exactly like this table.
fn has_default_replication(table: &TableSchema) -> bool {
    !table.has_leader() && [table.n, table.r, table.w] == [None; 3]
}

/// Returns the greatest N, unless a smaller one already covers all nodes. An N beyond that only
/// raises the quorum, which would make all transactions less available than the narrower tables.
fn needed_replicas<'a>(tables: impl Iterator<Item = &'a TableSchema>, default_n: u8, ring: &Ring) -> u8 {
    let own = tables.filter(|table| takes_transactions(table)).filter_map(|table| table.n);
    let in_use: Vec<u8> = own.filter(|n| *n > default_n).chain([default_n]).collect();
    let covering = in_use.iter().filter(|n| usize::from(**n) >= ring.owners()).min();
    *covering.or(in_use.iter().max()).expect("the default is in use")
}

/// Whether the current transaction table should make way for one with fewer replicas.
pub fn has_too_wide_transaction_table(tables: &Tables, default_n: u8, ring: &Ring) -> bool {
    let generations = tables.of_transactions();
    generations.current.n > Some(needed_replicas(tables.iter(), default_n, ring))
        && generations.current_generation() < NARROWED_GENERATION_MAX
}

impl Metadata {
    /// Begins a new generation if the tables need one, including a `new` one that is about to be
    /// created. That table gets the higher id, which shows that it has no tokens in former ones.
    pub(super) fn widen_transaction_table(&mut self, new: Option<&TableSchema>) {
        let tables = || self.tables.iter().chain(new);
        let needed = needed_replicas(tables(), self.default_n(), self.topology.ring());
        let is_enough = match self.tables.of_transactions().current.n {
            Some(n) => n >= needed,
            None => tables().filter(|table| takes_transactions(table)).all(has_default_replication),
        };
        if !is_enough && self.feature_level() >= FeatureLevel::FAILURE_RECOVERY {
            self.begin_generation(needed);
        }
    }

    /// Waits for the end of a move, because a table may still have its former N until then.
    pub(super) fn narrow_transaction_table(&mut self) -> bool {
        let is_due = self.topology.transition().is_none()
            && has_too_wide_transaction_table(&self.tables, self.default_n(), self.topology.ring());
        if is_due {
            self.begin_generation(needed_replicas(self.tables.iter(), self.default_n(), self.topology.ring()));
        }
        is_due
    }

    pub(super) fn drop_transaction_table(&mut self, id: TableId) -> bool {
        let is_former = self.tables.of_transactions().former.iter().any(|table| table.id == id);
        if is_former {
            self.tables.retain(|table| table.id != id);
        }
        is_former
    }

    fn begin_generation(&mut self, n: u8) {
        let generation = self.tables.of_transactions().current_generation() + 1;
        if self.tables.iter().any(takes_transactions) {
            // A sequencer that has not heard of this must begin no transaction in the former table.
            self.renew_ballots();
            if generation == 1 {
                self.tables.insert(TableSchema::transactions().clone());
            }
        }
        self.tables.insert(TableSchema::for_transactions(generation, TableId(self.next_table), n));
        self.next_table += 1;
    }
}
