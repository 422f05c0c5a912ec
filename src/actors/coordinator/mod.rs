//! Coordinates client reads and writes, from the request to the reply.

mod collector;
mod confirmations;
pub(super) mod coordinate_get;
pub(super) mod coordinate_gets;
pub(super) mod coordinate_index;
pub(super) mod coordinate_put;
mod coordinate_scan;
mod coordinate_vectors;
pub(super) mod coordinate_where;
pub mod coordination;
mod covers;
mod failed_stamps;
mod follower_reads;
mod hedged_reads;
mod hedging;
mod item_checks;
mod leader_tables;
mod ordered_writes;
mod range_reads;
pub mod read_routing;
pub(super) mod replicas;
pub mod replication_coordinator;
mod scan_ranges;
pub(super) mod settle_intents;
mod sources;
mod survey;
pub mod write_gate;
