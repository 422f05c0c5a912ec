//! Versions of an item: their causal order, client contexts, and the clocks behind them.

pub mod context;
pub mod hlc;
pub mod minter;
pub mod precedence;
pub mod replaceable;
pub mod sequencer_ceiling;
pub mod siblings;
pub mod version;
pub mod wall_clocks;
