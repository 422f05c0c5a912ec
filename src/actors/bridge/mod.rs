//! Connections with other nodes and with native clients.

pub mod bridge_listener;
pub mod bridge_session;
pub(super) mod farewell;
pub(super) mod link;
pub mod links;
pub mod peer;
pub mod peer_register;
pub mod routes;
mod session_recipients;
