//! The engines in memory: one for simulations, whose disk can crash, tear and fill up on demand,
//! and a `volatile` one without any disk.

pub(super) mod journal;
pub(super) mod storage;
mod tables;
pub(super) mod volatile;
