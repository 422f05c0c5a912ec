//! How a node starts, refuses to start, and stops.

mod bad_start;
mod open_files;
mod platforms;
mod stopping;
