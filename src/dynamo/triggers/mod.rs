//! What a trigger decides. It posts the records of a stream to a receiver, by AWS Lambda's rules.
//!
//! | file | contents |
//! |---|---|
//! | `filter` | which records are sent |
//! | `backlog` | the batches of one page, and what follows when one fails |
//! | `verdict` | what a receiver's reply means |
//! | `checkpoint` | how far a trigger has come, and who may go on from there |
//! | `reach` | which node stands in for one that cannot connect to the receiver |
//!
//! # Why every change arrives, and first in order
//!
//! 1. A checkpoint passes a record only once the receiver has accepted it, a filter has dropped it,
//!    or it was reported as skipped or lost. While members have different definitions of the
//!    trigger, nothing is dropped or skipped.
//! 2. All changes of a partition key are in one shard and one lane, and a lane sends a batch only
//!    after its earlier ones are done.
//! 3. Any node begins at a checkpoint. So even two that both take themselves for the owner only
//!    repeat records. The terms of `checkpoint` keep that rare and short.

pub mod backlog;
pub mod checkpoint;
pub mod filter;
pub mod reach;
mod record_shape;
pub mod verdict;
