//! Coordinates client reads and writes, from the request to the reply.

mod confirmations;
pub(super) mod coordinate_get;
pub(super) mod coordinate_gets;
pub(super) mod coordinate_index;
pub(super) mod coordinate_put;
pub(super) mod coordinate_scan;
mod coordinate_vectors;
pub(super) mod coordinate_where;
pub mod coordination;
mod covers;
mod follower_reads;
mod hedging;
mod leader_tables;
pub mod read_routing;
pub(super) mod replicas;
pub mod replication_coordinator;
pub(super) mod settle_intents;
mod waves;
pub mod write_gate;
