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
pub mod archive_command;
mod archives;
mod backups;
pub mod column_type;
pub mod command;
mod conclusion;
pub mod encoding;
pub mod exit;
mod export;
mod export_form;
pub mod failure;
mod formulas;
mod help_texts;
pub mod import;
mod indexes;
pub mod json_text;
mod link;
mod members;
mod output_file;
pub mod parse;
mod part_files;
mod program;
mod query;
pub mod rename;
mod repair;
mod repl;
mod retry;
mod run;
mod scan;
mod session;
mod status;
mod tables;
mod tasks;
mod top;
pub mod usage;
pub mod view;
pub mod words;

pub use program::program;
pub use run::with_key;
