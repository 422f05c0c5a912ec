//! Hinted handoff: delivers the writes that were kept for a node once it is back.

pub mod hand_over;
pub mod hinted_handoff;
