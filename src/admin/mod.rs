//! LAYER 4. The admin program: commands, their answers, and the session they are typed in.
//!
//! ```text
//!   arguments, or a line ── parse ──▶ Command ── run ──▶ Answer { output, notes, exit } or Failure
//!                                        │                  └ View: text or JSON from one value
//!                                     Session ── Link ──▶ a node
//! ```
//!
//! | file | idea |
//! |---|---|
//! | `command`, `help_texts` | the commands, their arguments and examples |
//! | `words`, `json_text`, `parse` | a typed line, and what is wrong with it |
//! | `usage`, `failure`, `exit` | why something was not done, and the exit code of each reason |
//! | `link`, `session` | the connection that renews itself, and what commands share |
//! | `run` | carries out each command |
//! | `import`, `export`, `rename`, `retry` | tables in and out, through failures of nodes |
//! | `column_type`, `formulas` | what the cells of CSV mean |
//! | `output_file`, `part_files` | a file that appears once it is complete; devices and pipes |
//! | `members`, `tasks` | nodes that join and leave, and partitions that move |
//! | `tables` | tables: list, describe, create, alter, drop; who decides about them |
//! | `query`, `indexes` | items by a condition, and the indexes that help |
//! | `backups`, `archives`, `archive_command` | backups, and recovery to any second |
//! | `top` | which keys, partitions and nodes are asked for most |
//! | `repair` | anti-entropy: how it stands, run, pause, resume |
//! | `answer`, `view` | what is shown, as text or JSON |
//! | `program`, `repl` | one command, a script, or a session with history and completion |

pub mod answer;
mod cli;
mod commands;
mod conclusion;
mod connection;
pub mod exit;
pub mod failure;
mod files;
mod program;
mod repl;
pub mod view;

pub use cli::{archive_command, command, json_text, parse, usage, words};
pub use commands::import;
pub use commands::run::with_key;
pub use files::{column_type, encoding, rename};
pub use program::program;
