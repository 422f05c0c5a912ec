//! How a node copes with limits of the operating system: a log that may be stuck, and a low limit
//! on open files.

pub mod log_queue;
pub mod open_files;
pub mod tasks;
