//! The mode of a table, which follows from its `Conflict` and its `Leadership`.

use std::fmt;

use serde::Serialize;

use super::{Conflict, TableSchema};

/// How a table orders its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Each partition's leader orders the writes, and reads are linearizable.
    Leader,
    /// Any replica takes writes, and the latest write wins.
    Lww,
    /// Any replica takes writes, and concurrent ones are all kept.
    Siblings,
}

impl TableSchema {
    pub(crate) fn mode(&self) -> Mode {
        match self.conflict {
            _ if self.has_leader() => Mode::Leader,
            Conflict::Lww => Mode::Lww,
            Conflict::Siblings => Mode::Siblings,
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
