//! The output of commands: plain values that are printed as text or serialized as JSON.
//! `docs/reference/admin.md` describes the JSON.

pub(crate) mod access;
pub mod archive;
pub mod backup;
pub mod cluster;
pub mod configurations;
pub mod hints;
pub mod history;
pub(crate) mod home;
pub mod index;
pub mod item;
pub mod leaders;
pub mod links;
pub(crate) mod loss;
pub mod metadata;
pub mod metrics;
pub mod place;
pub mod plan;
pub mod rebalance;
pub mod recovery;
pub mod repair;
pub mod restore;
pub(crate) mod security;
pub mod settings;
pub mod sickness;
pub(crate) mod slow;
pub mod status;
pub mod stream;
pub mod survival;
pub(crate) mod sync;
pub mod table;
pub mod tasks;
pub mod tombstones;
pub mod top;
pub(crate) mod triggers;
pub mod units;
