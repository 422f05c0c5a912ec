//! What a run with zones adds to the others, and a benchmark of distant zones.
//!
//! ```text
//!   faults strike, also whole zones ──▶ healed, settled ──▶ one zone is lost
//!   the home changes, each zone reads   warnings are read   every partition must serve
//! ```

mod benchmark;
mod requests;
pub(super) mod survival;
pub(super) mod workload;

pub use benchmark::{ZoneCosts, measure_zones};
