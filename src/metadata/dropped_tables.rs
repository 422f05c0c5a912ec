//! What the cluster remembers of dropped tables while it keeps their streams.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use slipring_item::{TableId, TableSchema};

/// The tables that are dropped, and still drain or have streams.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DroppedTables(pub(super) BTreeMap<TableId, DroppedTable>);

/// What the cluster remembers of a dropped table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedTable {
    /// It has the table's name and keys, but none of its settings.
    pub schema: TableSchema,
    /// The stream that was open at the drop. It takes the transactions that are settled later.
    pub last_stream: Option<TableId>,
    pub is_draining: bool,
}

impl DroppedTables {
    pub fn get(&self, id: TableId) -> Option<&DroppedTable> {
        self.0.get(&id)
    }

    pub fn contains(&self, id: TableId) -> bool {
        self.0.contains_key(&id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &DroppedTable> {
        self.0.values()
    }

    pub fn draining(&self) -> impl Iterator<Item = &TableSchema> {
        self.iter().filter(|dropped| dropped.is_draining).map(|dropped| &dropped.schema)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
