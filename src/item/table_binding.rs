//! Identifies one table for the duration of a long task.
//!
//! A name alone is not enough, because the table may be dropped and created again meanwhile. A
//! request can carry the text of a binding in place of a table's name:
//!
//! ```text
//!   orders        whichever table has that name now
//!   orders#7      the table with the id 7
//!   orders#7#42   the table with the id 7, while the task 42 restores it
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use super::schema::{TableId, TableSchema};
use super::table_name::TableName;

/// One table, either while it is served or during one run of its restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableBinding {
    /// The name of the table.
    pub name: TableName,
    /// No other table has had this id, and none will.
    pub id: TableId,
    /// The task that restores the table. It is 0 where a released version has begun the restore.
    pub restore_run: Option<u64>,
}

impl TableBinding {
    /// The binding of a table as it is now.
    #[must_use]
    pub fn of(table: &TableSchema) -> Self {
        let later = &table.settings.later;
        let restore_run = later.is_restoring.then(|| later.restore.as_ref().map_or(0, |restore| restore.run));
        Self { name: table.name.clone(), id: table.id, restore_run }
    }

    /// Reads what [`Display`](fmt::Display) writes. A plain name is not a binding.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '#');
        let name = TableName::new(parts.next()?).ok()?;
        let id = TableId(parts.next()?.parse().ok()?);
        let restore_run = parts.next().map(str::parse).transpose().ok()?;
        Some(Self { name, id, restore_run })
    }

    /// Whether this is the bound table, in the bound state.
    #[must_use]
    pub fn holds_for(&self, table: &TableSchema) -> bool {
        *self == Self::of(table)
    }
}

impl fmt::Display for TableBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.name, self.id.0)?;
        self.restore_run.map_or(Ok(()), |run| write!(f, "#{run}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_is_read_as_it_was_written() {
        for text in ["kv#0", "orders#7", "orders#7#0", "a.b-c#4294967295#18446744073709551615"] {
            assert_eq!(TableBinding::parse(text).unwrap().to_string(), text);
        }
        for text in ["", "orders", "#7", "orders#", "orders#x", "orders#7#", "orders#7#1#2"] {
            assert_eq!(TableBinding::parse(text), None, "{text}");
        }
    }
}
