//! The storage engine in memory, whose disk can crash, tear and fill up on demand.

pub(super) mod journal;
pub(super) mod storage;
