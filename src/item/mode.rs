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
    /// Whether the DynamoDB API serves the table. That API has neither siblings nor short names.
    #[doc(hidden)]
    pub fn fits_dynamodb(&self) -> bool {
        self.mode() != Mode::Siblings && self.name.fits_dynamodb()
    }

    #[doc(hidden)]
    pub fn mode(&self) -> Mode {
        match self.conflict {
            _ if self.has_leader() => Mode::Leader,
            Conflict::Lww => Mode::Lww,
            Conflict::Siblings => Mode::Siblings,
        }
    }

    /// Says how the items of this leaderless table get into a leader table.
    #[doc(hidden)]
    pub fn way_to_leader_mode(&self) -> String {
        match self.conflict {
            Conflict::Lww => format!("run `alter {} --mode leader` first", self.name),
            Conflict::Siblings => "this one cannot be converted, so export it, and import the file into a new table \
                                   from `create TABLE --key ATTR --mode leader`"
                .to_owned(),
        }
    }

    /// Whether every acknowledged write is on a majority of its own replicas. A leaderless write
    /// may be only on fallbacks, also one from before a conversion that has not ended.
    #[doc(hidden)]
    pub fn writes_to_a_majority(&self) -> bool {
        let is_led = self.leadership().is_some_and(|leadership| leadership.conversion.is_none());
        is_led && !self.has_asynchronous_followers()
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

#[cfg(feature = "clap")]
impl clap::ValueEnum for Mode {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Leader, Self::Lww, Self::Siblings]
    }

    fn to_possible_value(&self) -> Option<clap::builder::PossibleValue> {
        let (name, help) = match self {
            Self::Leader => ("leader", "Each partition's leader orders the writes, and reads are linearizable"),
            Self::Lww => ("lww", "Any replica takes writes, and the latest write wins"),
            Self::Siblings => ("siblings", "Any replica takes writes, and concurrent ones are all kept"),
        };
        Some(clap::builder::PossibleValue::new(name).help(help))
    }
}
