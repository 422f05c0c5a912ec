//! Garbage collection of deleted items and expired values.

pub(super) mod collect_tombstones;
pub mod garbage_collector;
mod sweeper;
