//! The Dynamo paper as pure logic, without actors, I/O, clocks or randomness of its own.

pub mod anti_entropy;
mod baselines;
pub mod bulletins;
pub mod census;
pub mod deadline;
pub mod encryption_at_rest;
pub mod failure_detection;
pub mod fair_share;
pub mod feature_level;
pub mod flow;
pub mod health;
pub mod hints;
pub mod history;
pub mod indexes;
pub mod key_range;
pub mod latency;
pub mod leaders;
pub mod load;
pub mod meta_keys;
pub mod node_id;
pub mod pacing;
pub mod progress;
pub mod quantile;
pub mod quorum;
pub mod record_key;
pub mod replicas;
pub mod ring;
pub mod shared_files;
pub mod streams;
pub mod survival;
pub mod timelines;
pub mod tombstones;
pub mod triggers;
pub mod trouble;
pub mod versions;
mod words;

// The paths that programs written against 0.1.0 import.
#[doc(hidden)]
pub use anti_entropy::{exchange, merkle, pace, tree_log, tree_recovery};
#[doc(hidden)]
pub use failure_detection::{link_matrix, link_meter, lives, own_time, standing, steadiness, swim};
#[doc(hidden)]
pub use hints::{handoff_rate, hint};
#[doc(hidden)]
pub use load::{decay, key_index, patience, placement, ranking, top_k, work};
#[doc(hidden)]
pub use replicas::{hedge_budget, replica_ranking};
#[doc(hidden)]
pub use ring::{claim, preference_list, sidelining, topology, transfer};
#[doc(hidden)]
pub use tombstones::collection;
#[doc(hidden)]
pub use versions::{context, hlc, minter, precedence, siblings, version, wall_clocks};
