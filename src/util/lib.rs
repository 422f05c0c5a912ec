//! Small helpers that several packages share.

pub mod backoff;
pub mod calendar;
pub mod record_reader;
