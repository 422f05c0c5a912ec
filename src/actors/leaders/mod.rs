//! The control actors of leader tables. The logs themselves belong to the `Node` shards.

pub(crate) mod converter;
pub(crate) mod leader_monitor;
pub(crate) mod progress_poller;
pub(crate) mod substitutor;
