//! The actors. They know each other only as recipients, and `assembly` wires them together.

pub mod access;
pub mod admin_session;
pub mod anti_entropy;
pub mod archive_backlog;
pub mod assembly;
pub mod backup;
pub mod batching;
pub mod blueprint;
pub mod boot_clock;
pub mod bridge;
mod bulletin_board;
pub mod client_recipients;
pub mod cluster_time;
pub mod coordinator;
pub mod current_tables;
mod disk_usage;
pub mod expiry;
pub mod failure_detector;
pub mod health;
pub mod hints;
mod history;
pub mod indexes;
mod item_counter;
mod leaders;
pub mod load;
pub mod membership;
pub mod metadata_log;
pub mod node;
mod progress;
pub mod recovery;
mod retention_declarer;
pub mod sequencer;
mod settings_keeper;
pub(crate) mod shared_progress;
mod streams;
mod survival;
pub mod tombstones;
pub mod transactions;
pub mod views;

// The module paths that released versions made public.
#[doc(hidden)]
pub use anti_entropy::{repair_marks, repair_recipients};
#[doc(hidden)]
pub use batching::gathering;
#[doc(hidden)]
pub use bridge::{bridge_listener, bridge_session, links, peer, peer_register};
#[doc(hidden)]
pub use coordinator::{coordination, read_routing, replication_coordinator};
#[doc(hidden)]
pub use hints::{hand_over, hinted_handoff};
#[doc(hidden)]
pub use load::{client_load, load_balancer, load_monitor};
#[doc(hidden)]
pub use membership::{founding, life_watch, partition_transfer, planner, ring_manager};
#[doc(hidden)]
pub use metadata_log::{log_on_disk, log_recipients};
#[doc(hidden)]
pub use node::node_trees;
#[doc(hidden)]
pub use recovery::{disk_marks, rollback_guard, unfilled};
#[doc(hidden)]
pub use sequencer::{sideliner, write_sequencer};
#[doc(hidden)]
pub use tombstones::garbage_collector;
#[doc(hidden)]
pub use transactions::{transaction_coordinator, transaction_recovery};
