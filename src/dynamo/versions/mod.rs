//! Anything about versions of an item: which one follows which, what a client has seen, and by
//! which clock.

pub mod context;
pub mod hlc;
pub mod minter;
pub mod precedence;
pub mod sequencer_ceiling;
pub mod siblings;
pub mod version;
pub mod wall_clocks;
