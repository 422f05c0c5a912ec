//! The mode of a table, which `create` and `alter` take, and `tables` and `describe` show.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;

use crate::item::{Conflict, TableSchema};

/// How a table orders its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Each partition's leader orders the writes, and reads are linearizable
    Leader,
    /// Any replica takes writes, and the latest write wins
    Lww,
    /// Any replica takes writes, and concurrent ones are all kept
    Siblings,
}

impl Mode {
    pub(crate) fn of(table: &TableSchema) -> Self {
        match table.conflict {
            _ if table.has_leader() => Self::Leader,
            Conflict::Lww => Self::Lww,
            Conflict::Siblings => Self::Siblings,
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Lww => "lww",
            Self::Siblings => "siblings",
        })
    }
}
