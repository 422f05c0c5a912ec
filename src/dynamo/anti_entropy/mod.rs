//! Anything about comparing replicas: digests of what they hold, and when to look.

pub mod exchange;
pub mod merkle;
pub mod pace;
pub mod refill;
pub mod tree_log;
pub mod tree_recovery;
