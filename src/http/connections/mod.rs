//! Accepts the connections of the HTTP port, and decides how long each stays open.

pub(super) mod client_deadline;
mod closing_listener;
pub(super) mod connection_slots;
mod hang_up;
pub(super) mod server;
