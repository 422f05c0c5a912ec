//! The modules of `slipring` that know no actor and no storage engine. Programs import them from
//! `slipring`.
//!
//! They are a crate of their own, so that a second core can compile them while the first one
//! compiles the rest. Each log line here names its `target`, because log filters and collectors
//! expect `slipring::`, not `slipring_base::`.

pub mod calendar;
pub mod config;
pub mod consensus;
pub mod dynamo;
pub mod http;
pub mod item;
pub mod message_pack;
pub mod messages;
pub mod metadata;
pub mod metrics;
pub mod system;
