//! `slipring-admin`: its commands, their output, and the session in which they run.
//!
//! ```text
//!   arguments, or a line ── parse ──▶ Command ── run ──▶ Answer { output, notes, exit } or Failure
//!                                        │                  └ View: text or JSON from one value
//!                                     Session ── Link ──▶ a node
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `program`, `script`, `repl` | runs one command, a script, or a session at a terminal |
//! | `cli` | the commands and their help, the parsing of a typed line, usage errors and advice |
//! | `commands` | the implementation of each command; `commands::run` dispatches |
//! | `connection` | the connection with reconnects and retries, and the state that commands share |
//! | `files` | encodings, CSV column types and atomic output for `import` and `export` |
//! | `answer`, `view` | the output of commands, as blocks or JSON |
//! | `blocks`, `paint` | the parts of an output, which the console renders too; their text |
//! | `failure`, `exit`, `conclusion` | why a command failed, and the exit code for each reason |

#![warn(unreachable_pub)]

pub mod answer;
pub mod blocks;
mod cli;
pub mod commands;
mod conclusion;
pub mod connection;
pub mod exit;
pub mod failure;
mod files;
mod paint;
mod program;
mod repl;
mod script;
pub mod view;

pub use cli::slips::tests_of;
pub use cli::{archive_command, command, doubts, json_text, parse, statement_text, usage, words};
pub use commands::import;
pub use commands::keys::with_key;
pub use commands::new_table::new_table;
pub use files::export_form::row as csv_row;
pub use files::formulas::Formulas;
pub use files::{encoding, rename};
pub use program::program;
