//! The modules of `slipring` that know no actor and no storage engine. Programs find them there.
//!
//! They are a crate of their own, because it compiles beside the rest, and in one piece. Its log
//! lines name their `target`, because filters and collectors know the modules by `slipring::`.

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
