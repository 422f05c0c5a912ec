//! Runs the commands. `run` dispatches, and each other module has the commands of one topic.

pub(super) mod archives;
pub(crate) mod backups;
pub(crate) mod count;
pub(crate) mod export;
pub(crate) mod history;
mod home;
pub mod import;
pub(super) mod indexes;
pub(super) mod leaders;
mod matches;
pub(crate) mod members;
mod neighbours;
pub(crate) mod query;
pub(super) mod repair;
pub(crate) mod run;
pub(super) mod scan;
pub(super) mod security;
pub(crate) mod sql;
pub(crate) mod status;
pub(crate) mod streams;
mod sync;
pub(super) mod tables;
pub(crate) mod tasks;
pub(super) mod top;
mod triggers;
mod truncate;
