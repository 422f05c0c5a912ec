//! Changes and reads of many items, all or nothing.
//!
//! ```text
//!   begin the record, prepare every item
//!     ├─ all ready ──▶ commit the record ──▶ answer ──▶ settle every item ──▶ forget
//!     └─ else ───────▶ abort the record ───▶ settle ──▶ answer ─────────────▶ forget
//! ```
//!
//! The transaction's record is a single item, changed on its sequencer. So a transaction is as
//! atomic as a change of one item.
//!
//! - A decision counts only once W replicas hold the record, because the sequencer may have written
//!   it to its own disk only. Write the record back before acting on a decision.
//! - The record is deleted only after W replicas hold each settled item. A reader that finds an
//!   intent but no record reads the item again.
//! - An older transaction waits for a younger one, and a younger one is refused (wait-die). So
//!   transactions cannot deadlock.
//! - A client's idempotency token is one more item of the transaction. So it is stored if and only
//!   if the other items are.
//! - `transact_get` reads all items and the records of their intents until two reads match.

pub(super) mod transact_get;
pub(super) mod transact_write;
pub mod transaction_coordinator;
pub mod transaction_recovery;
