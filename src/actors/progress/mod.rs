//! Measures this node's moves, refills, drops and restores, and reports those of all members to
//! operators.

mod fetches;
pub(crate) mod progress_meter;
pub(crate) mod sizes;
