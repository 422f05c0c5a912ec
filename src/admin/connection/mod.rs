//! The connection to the cluster, with reconnects and retries.

pub(crate) mod audience;
pub mod credentials;
pub mod item_room;
pub mod link;
pub mod report;
pub(super) mod retry;
pub mod session;
