//! An archive: the history of a table, for point-in-time recovery.
//!
//! ```text
//!   archives/ID/NUMBER.changes    segments; each names the hash of the one before, and ends with
//!                                 its own
//!
//!   1 2 3 4 5 6 7 8 9 ...
//!   └base┘      └base┘            periodic copies of all records, among the changes
//! ```
//!
//! A change is a whole record with its versions, and the time at which a node stored it. Merging
//! records is commutative and idempotent. So the table at a given time is the merge of a base and
//! all changes up to that time, and a base need not be a consistent snapshot.
//!
//! A segment is never replaced. So if several nodes share the location, only one of them succeeds
//! in adding each segment.
//!
//! | file | idea |
//! |---|---|
//! | `log_entry` | a change as a node keeps it until it is archived |
//! | `timeline` | which times can be restored, when a base is due, and what can be deleted |
//! | `segment` | the file format of a segment |
//! | `chain` | the segments of one archive in their folder |
//! | `replay` | rebuilds the table at a point in time |
//! | `rewind` | the times at which the first base was still being copied |
//! | `cut` | which transactions belong to that time |
//! | `spill` | groups the changes by key, in bounded memory |

mod chain;
mod cut;
pub mod log_entry;
mod replay;
mod rewind;
mod segment;
mod spill;
#[cfg(test)]
mod tests;
mod timeline;

pub use chain::{Chain, Head, Inspection, KeysInUse, is_damage};
pub use replay::Replay;
pub use segment::Heading;
pub use timeline::{BaseCursor, BaseStep, Round, Timeline};
