//! Quorum sizes, and the choice of replicas for a read.

pub mod copies;
pub(crate) mod cover_plan;
pub mod hedge_budget;
pub(crate) mod hedge_schedule;
pub(crate) mod preference;
pub(crate) mod read_kind;
pub mod replica_ranking;
