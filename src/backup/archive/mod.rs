//! An archive: all that a table has been, so that it can be restored as it was at any time.
//!
//! ```text
//!   archives/ID/NUMBER.changes    segments; each names the hash of the one before, and ends with
//!                                 its own
//!
//!   1 2 3 4 5 6 7 8 9 ...
//!   └base┘      └base┘            now and then all records are copied, between the changes
//! ```
//!
//! A change is a whole record with its versions, and the time at which a node stored it. Records
//! merge in any order and any number of times. So the table at a time is the merge of a base and of
//! all changes up to that time, and a base need not be of one instant.
//!
//! A segment is never replaced. So where several nodes share the place, only one of them adds each.
//!
//! | file | idea |
//! |---|---|
//! | `log_entry` | a change as a node keeps it until it is archived |
//! | `timeline` | which times can be restored, when a base is due, and what may go |
//! | `segment` | the bytes of a segment |
//! | `chain` | the segments of one archive in their folder |
//! | `replay` | the table at a time |
//! | `cut` | which transactions belong to that time |
//! | `spill` | brings the changes of each key together, in little memory |

mod chain;
mod cut;
pub mod log_entry;
mod replay;
mod segment;
mod spill;
#[cfg(test)]
mod tests;
mod timeline;

pub use chain::{Chain, Head};
pub(crate) use chain::{Inspection, is_damage};
pub use replay::Replay;
pub use segment::Heading;
pub use timeline::{BaseCursor, BaseStep, Round, Timeline};
