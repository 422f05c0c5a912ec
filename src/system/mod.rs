//! LAYER 2. What the operating system lends a process, and how a node does with little of it: a log
//! that may be stuck, few open files, one thread for many tasks.

pub mod log_queue;
pub mod open_files;
pub mod tasks;
