//! Runs the commands. `run` dispatches, and each other module has the commands of one topic.

pub(super) mod archives;
pub(super) mod backups;
pub(super) mod export;
pub mod import;
pub(super) mod indexes;
pub(super) mod leaders;
pub(super) mod members;
pub(super) mod query;
pub(super) mod repair;
pub(super) mod run;
pub(super) mod scan;
pub(super) mod security;
pub(super) mod status;
pub(super) mod tables;
pub(super) mod tasks;
pub(super) mod top;
