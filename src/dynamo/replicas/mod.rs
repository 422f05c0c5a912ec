//! Quorum sizes, and the choice of replicas for a read.

pub mod copies;
pub mod hedge_budget;
pub mod replica_ranking;
