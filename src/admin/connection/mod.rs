//! The connection to the cluster, with reconnects and retries.

pub(super) mod link;
pub(super) mod retry;
pub(super) mod session;
