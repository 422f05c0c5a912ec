//! LAYER 0. A replicated log as values: what a member of it hears goes in, what it has to write,
//! send and apply comes out.
//!
//! ```text
//!   tick, step(message), propose, persisted ──▶ LogGroup ──▶ effects
//!
//!   Effect::Persist   in order; persisted() must follow each that says so
//!   Effect::Send      to another member of the log
//!   Effect::Apply     agreed on: the same on every member, in the same order
//!   Effect::Restore   forget what was applied: this is the state now
//! ```
//!
//! The protocol is Raft (Ongaro and Ousterhout, 2014), run by the crate `raft`. What this module
//! adds: forms of its own for what is sent and stored, so that nothing from outside is parsed as
//! protobuf; election time-outs that a seed decides; and a member whose disk was set back notices,
//! and says so instead of breaking what the others rely on. The crate ends the process where it is
//! used against its rules: `group` keeps them where a disk is slow or full, and `sound` keeps out
//! what no member says.

mod forms;
mod group;
mod inquiry;
mod memory_log;
mod recovery;
mod sound;
mod voters;

pub use forms::{Content, Electorate, Entry, HardState, Kind, MemberChange, Message, Rank, Snapshot};
pub use group::{Change, Effect, LogGroup, LogRole, ProposeRefusal, StepRefusal, Stored};
pub use recovery::{LEAP, Majority, VoterState, may_begin_anew};
pub use voters::{Candidate, VOTERS_MAX, next_change};

#[cfg(test)]
mod tests;
