//! Tests of the replicated log.

mod group;
mod inquiry;
mod process;
mod spread;
