//! Garbage collection of deleted and expired items.

pub mod collection;
pub mod dead_runs;
pub mod garbage_list;
pub mod sweep_mark;
