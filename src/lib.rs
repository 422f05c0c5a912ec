//! Slipring is a self-hosted, replicated database that speaks the DynamoDB API. This crate holds
//! the server and its Rust client. Any DynamoDB SDK works with the server, too.
//!
//! Two modules are meant for programs:
//!
//! - [`client`] connects to a cluster and sends each request to a node that stores its key.
//! - [`item`] is the data model: items, attribute values, keys and table schemas.
//!
//! The other modules are the inside of the server. They are public because the `slipring-*`
//! programs and the tests use them. `ARCHITECTURE.md` in the repository describes them.

pub mod client;
pub mod item;

mod access;
#[doc(hidden)]
pub mod actors;
#[doc(hidden)]
pub mod admin;
mod backoff;
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod calendar;
#[doc(hidden)]
pub mod chart;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod consensus;
#[doc(hidden)]
pub mod console;
#[doc(hidden)]
pub mod dynamo;
#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod memory;
#[doc(hidden)]
pub mod message_pack;
#[doc(hidden)]
pub mod messages;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod seed;
#[doc(hidden)]
pub mod sim;
#[doc(hidden)]
pub mod storage;
#[doc(hidden)]
pub mod sync;
#[doc(hidden)]
pub mod system;
#[doc(hidden)]
pub mod wire;

mod record_reader;
