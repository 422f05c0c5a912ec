//! The connection to the cluster, with reconnects and retries.

pub(crate) mod item_room;
pub(crate) mod link;
pub(crate) mod report;
pub(super) mod retry;
pub(crate) mod session;
