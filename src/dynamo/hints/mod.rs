//! Hinted handoff: writes that are kept for a node that is away.

pub mod handoff_rate;
pub mod hint;
