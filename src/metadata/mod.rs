//! LAYER 0. What the whole cluster has to agree on, as a value: the members, who owns what and how
//! far it has come, and the tables.
//!
//! ```text
//!   Command ──▶ the log decides the order ──▶ Metadata::apply on every node
//!           ──▶ the same Metadata everywhere, revision by revision
//! ```
//!
//! Nothing here knows how the log works, nor what time it is: the same commands in the same order
//! lead to the same metadata.

mod command;
mod command_error;
mod membership;
mod state;

pub use command::{Alteration, Command, QuorumChoice, RingChange, TableChange};
pub use command_error::{CommandError, TABLES_MAX};
pub use membership::{Enrolled, MemberAddress, Plan, Share, StagedChange};
pub use state::{LiveTables, Metadata};

#[cfg(test)]
mod tests;
