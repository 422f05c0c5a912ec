//! Checks that need more than the history of a key: disks, indexes, logs and linearizability.

pub(super) mod disk_checker;
pub(super) mod indexes;
pub(super) mod leader_tables;
pub(super) mod linearizability;
pub(super) mod overlap;
pub(super) mod replay;
pub(super) mod table_history;
