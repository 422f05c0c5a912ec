//! The liveness phase: a cluster is judged while one of its nodes or links stays sick.
//!
//! ```text
//!   falls sick ── 30 s ──▶ requests are judged ──▶ is killed ──▶ the same requests ──▶ restarts
//!                          warnings name it                      for comparison
//! ```
//!
//! The phase has a new cluster, so it can be replayed without the faults that a seed runs first.

mod benchmark;
pub(super) mod clients;
mod comparison;
pub(super) mod phase;
pub(super) mod requests;
mod ward;

pub use benchmark::measure_sickness;
pub(super) use benchmark::steady_plan;
pub use comparison::Comparison;
pub(super) use phase::compare_drawn;
pub(super) use ward::Ward;
