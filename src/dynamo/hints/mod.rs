//! Hinted handoff: writes that are kept for a node that is away.

mod ages;
pub mod handoff_rate;
pub mod hint;
pub mod key_filter;
mod listed_hints;
pub mod waiting;
