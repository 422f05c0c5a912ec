//! TLS with certificates, under the bridge and under HTTP.
//!
//! ```text
//!   dialler ── Trust: is the certificate from one of my CAs, and for the host that I dialled? ──┐
//!   listener ◀── first byte ── a TLS record: answer with the current Credentials ◀──────────────┘
//!                           └─ anything else: no certificate, if that is still allowed
//! ```
//!
//! One port takes both kinds of connection, so that a cluster can turn TLS on node by node. TLS
//! authenticates only the listener. The dialler proves the cluster's secret inside it, or signs its
//! requests. Without a certificate, the bridge's `handshake` starts TLS by itself.

mod bridge;
mod credentials;
mod error;
mod listener;
#[cfg(test)]
mod tests;
mod trust;

pub use bridge::{TlsAcceptor, TlsConnector};
pub use credentials::{Credentials, CurrentCredentials};
pub use error::TlsError;
pub use listener::{Accepted, TlsPort};
pub use trust::Trust;
