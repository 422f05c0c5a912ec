//! Slipring is a self-hosted, replicated database that speaks the DynamoDB API. This crate holds
//! the server and its Rust client. Any DynamoDB SDK works with the server, too.
//!
//! Two modules are meant for programs:
//!
//! - [`client`] connects to a cluster and sends each request to a node that stores its key.
//! - [`item`] is the data model: items, attribute values, keys and table schemas.
//!
//! They are the crates `slipring-client` and `slipring-item`. A program that depends on those two
//! directly does not compile the server.
//!
//! The other modules are the inside of the server, and most of them are crates too.
//! `ARCHITECTURE.md` in the repository describes them. Whatever is hidden from this documentation
//! is `pub` only so that Slipring's own crates, programs and tests can use it. That is no promise:
//! an item that a release has not made public for programs may change in any version.

#[doc(hidden)]
pub mod console;
#[doc(hidden)]
pub mod message_pack;
#[doc(hidden)]
pub mod seed;

#[doc(inline)]
pub use slipring_client as client;
#[doc(inline)]
pub use slipring_item as item;

#[doc(hidden)]
pub use slipring_actors as actors;
#[doc(hidden)]
pub use slipring_admin as admin;
#[doc(hidden)]
pub use slipring_backup as backup;
#[doc(hidden)]
pub use slipring_config as config;
#[doc(hidden)]
pub use slipring_consensus as consensus;
#[doc(hidden)]
pub use slipring_dynamo as dynamo;
#[doc(hidden)]
pub use slipring_http as http;
#[doc(hidden)]
pub use slipring_memory as memory;
#[doc(hidden)]
pub use slipring_messages as messages;
#[doc(hidden)]
pub use slipring_metadata as metadata;
#[doc(hidden)]
pub use slipring_metrics as metrics;
#[doc(hidden)]
pub use slipring_sim as sim;
#[doc(hidden)]
pub use slipring_sim::chart;
#[doc(hidden)]
pub use slipring_storage as storage;
#[doc(hidden)]
pub use slipring_sync as sync;
#[doc(hidden)]
pub use slipring_system as system;
#[doc(hidden)]
pub use slipring_util::calendar;
#[doc(hidden)]
pub use slipring_wire as wire;
