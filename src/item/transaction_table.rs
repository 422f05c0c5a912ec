//! The hidden tables that hold the records of transactions.
//!
//! A record must survive whatever its items survive. So it lives in a leader table with as many
//! replicas as the widest table has. When that number changes, a new *generation* of the table
//! takes the new transactions, and the former one is dropped once it is empty. No record ever
//! moves, and a transaction's id names its generation.
//!
//! Generation 0 is [`TableSchema::transactions`], which has the cluster's N, R and W and no leader.
//! It serves clusters that are not upgraded yet, and those whose tables are all of that kind.

use std::sync::Arc;

use super::schema::{TableId, TableSchema};
use super::table_name::TableName;

const NAME_PREFIX: &str = "slipring.transactions.generation-";

impl TableName {
    /// Returns the name of the transaction table of this generation.
    #[doc(hidden)]
    pub fn of_transactions(generation: u16) -> Self {
        match generation {
            0 => Self::transactions(),
            _ => Self::new(format!("{NAME_PREFIX}{generation}")).expect("the prefix and digits are a valid name"),
        }
    }

    /// Whether a transaction table may need this name.
    #[doc(hidden)]
    pub fn is_reserved_for_transactions(&self) -> bool {
        generation_in(self.as_str()).is_some()
    }
}

fn generation_in(name: &str) -> Option<u16> {
    name.strip_prefix(NAME_PREFIX)?.parse().ok()
}

impl TableSchema {
    /// Returns a new transaction table with `n` replicas.
    #[doc(hidden)]
    pub fn for_transactions(generation: u16, id: TableId, n: u8) -> Self {
        let name = TableName::of_transactions(generation);
        Self { name, id, n: Some(n), ..Self::transactions().clone().with_leader() }
    }

    /// Returns the generation of a transaction table, or `None` for any other table.
    #[doc(hidden)]
    pub fn transaction_generation(&self) -> Option<u16> {
        if self.id == TableId::TRANSACTIONS { Some(0) } else { generation_in(self.name.as_str()) }
    }

    /// Whether the table with this storage name holds the records of transactions.
    #[doc(hidden)]
    pub fn stores_transactions(storage_name: &str) -> bool {
        Self::stored_id(storage_name) == Some(TableId::TRANSACTIONS)
            || generation_in(Self::shown_name(storage_name)).is_some()
    }

    /// Whether the cluster keeps this table for itself, so that clients never see it listed.
    #[doc(hidden)]
    pub fn is_hidden(&self) -> bool {
        self.stream().is_some() || self.transaction_generation().is_some()
    }
}

/// The generations that may hold records.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct TransactionTables<'a> {
    /// New transactions begin only here.
    pub current: &'a TableSchema,
    pub former: Vec<&'a TableSchema>,
}

impl<'a> TransactionTables<'a> {
    /// Finds them among all tables of a cluster, which are sorted by name.
    pub fn among(tables: &'a [Arc<TableSchema>]) -> Self {
        let first_name = TableSchema::transactions().name.as_str();
        let start = tables.partition_point(|table| table.name.as_str() < first_name);
        let similar =
            tables[start..].iter().map(Arc::as_ref).take_while(|table| table.name.as_str().starts_with(first_name));
        let mut former: Vec<_> = similar.filter(|table| table.transaction_generation().is_some()).collect();
        former.sort_unstable_by_key(|table| table.transaction_generation());
        let current = former.pop().unwrap_or_else(|| TableSchema::transactions());
        Self { current, former }
    }

    pub fn current_generation(&self) -> u16 {
        self.current.transaction_generation().expect("it is a transaction table")
    }

    pub fn all(&self) -> impl Iterator<Item = &'a TableSchema> {
        self.former.iter().copied().chain([self.current])
    }

    /// Returns `None` if the generation has been dropped, or is not known here yet.
    pub fn get(&self, generation: u16) -> Option<&'a TableSchema> {
        self.all().find(|table| table.transaction_generation() == Some(generation))
    }
}
