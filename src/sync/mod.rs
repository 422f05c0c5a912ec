//! `slipring-admin sync`: copies live tables one way between two DynamoDB endpoints, through their
//! public API.
//!
//! ```text
//!   the source's stream ── keys ──▶ refresh: read the key at the source, write it at the target
//!   a scan of the source ── items ──▶ write them, unless a refresh has come between
//!                                       │
//!                                       └ acknowledged work ──▶ the state file
//! ```
//!
//! The stream only says which keys have changed. So its order and its repeats do no harm, and the
//! job may repeat any work after a crash. It all runs on one thread.
//!
//! | file | contents |
//! |---|---|
//! | `job` | the commands `run`, `verify` and `finish` |
//! | `prepare` | the checks before a table is copied, and the creation of its target |
//! | `follow`, `copy`, `verify` | reading the stream; the first copy and repairs; comparing |
//! | `mirror`, `claims` | refreshes and writes; no key has two of them under way |
//! | `lineage`, `numbering` | the place in each shard, and whether a shard may be missing |
//! | `state`, `state_file`, `status`, `metrics` | what is saved, and how it is shown |
//! | `table`, `stream`, `description`, `items` | the API's requests and replies |
//! | `side`, `rate` | retries, and the limit on capacity units |
//! | `endpoint`, `https`, `credentials` | one signed request |
//! | `settings`, `error` | the job file; why a job stops |

mod claims;
mod copy;
mod credentials;
mod description;
mod endpoint;
mod error;
mod follow;
mod https;
mod items;
mod job;
mod lineage;
mod metrics;
mod mirror;
mod numbering;
mod prepare;
mod rate;
mod settings;
mod side;
mod state;
mod state_file;
mod status;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod verify;

pub use error::SyncError;
pub(crate) use job::{Ending, Job};
pub(crate) use metrics::serve_metrics;
pub(crate) use prepare::Start;
pub(crate) use settings::{Settings, SideSettings};
pub(crate) use state::State;
pub(crate) use state_file::StateFile;
pub(crate) use status::{Stage, Status, TableStatus};
pub(crate) use verify::Findings;
