//! The state that the whole cluster agrees on: the members, the ring with its moves, the tables,
//! and the cluster's settings.
//!
//! ```text
//!   Command ──▶ the log decides the order ──▶ Metadata::apply on every node
//!           ──▶ the same Metadata everywhere, revision by revision
//! ```
//!
//! This module knows neither the log nor the time, so the same commands in the same order always
//! yield the same metadata.

#![warn(unreachable_pub)]

mod backup_state;
mod backups;
mod changed_tables;
mod command;
mod command_error;
mod dropped_tables;
mod drops;
mod fences;
mod forks;
mod former_members;
mod live_tables;
pub mod log;
mod log_ids;
mod membership;
mod purges;
mod removals;
mod retention;
mod settings;
mod snapshot;
mod state;
mod streams;
mod tables;
mod timelines;
mod transaction_tables;
mod vector_indexes;

pub use backup_state::{BackupSchedule, BackupState};
pub use changed_tables::{ChangedTables, Definitions};
pub use command::{Alteration, Command, DiskRecovery, QuorumChoice, RingChange, StageReport, TableChange};
pub use command_error::{CommandError, TABLES_MAX};
pub use dropped_tables::{DroppedTable, DroppedTables};
pub use former_members::{FormerMember, MemberList};
pub use live_tables::LiveTables;
pub use log_ids::{is_log_id_of, next_log_id};
pub use membership::{Enrolled, MemberAddress, Plan, Share, StagedChange};
pub use settings::{ClusterSettings, Notation, Setting};
pub use state::Metadata;
pub use tables::Tables;
pub use transaction_tables::has_too_wide_transaction_table;

#[cfg(test)]
mod tests;
