//! LAYER 2. What the operating system lends a process, and how a node does with little of it: a log
//! that may be stuck, and few open files.

pub mod log_queue;
pub mod open_files;
pub mod tasks;
