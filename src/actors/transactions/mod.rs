//! Changes and reads of many items, all or nothing.
//!
//! ```text
//!   begin the record, prepare every item
//!     ├─ all ready ──▶ commit the record ──▶ answer ──▶ settle every item ──▶ forget
//!     └─ else ───────▶ abort the record ───▶ settle ──▶ answer ─────────────▶ forget
//! ```
//!
//! The record is one item, changed at its sequencer. So a transaction is as atomic as one change of
//! one item.
//!
//! - A decision counts once W replicas hold the record, because the sequencer may have written it
//!   on its own disk alone. Before acting on a decision, put the record back.
//! - The record goes only after W replicas of each item hold the item settled. A reader that finds
//!   an intent and no record reads the item again.
//! - An older transaction waits for a younger one, and a younger one is refused. So no circle of
//!   waiting can form.
//! - A client's token is one more item of the transaction. So it is remembered exactly if the rest
//!   is written.
//! - `transact_get` reads all items and the records of their intents, until two readings are the
//!   same.

pub(super) mod transact_get;
pub(super) mod transact_write;
pub mod transaction_coordinator;
pub mod transaction_recovery;
