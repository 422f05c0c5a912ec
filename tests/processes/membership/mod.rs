//! Nodes that join, leave, move, run twice and are replaced.

mod a_node_runs_twice;
mod another_address;
mod feature_level;
mod former_members;
mod lost_voters;
mod members;
mod plans;
mod rebalance;
mod rolling_restart;
