//! A purge removes from the files of all members what was deleted or overwritten before it began.
//!
//! Each member takes four stages, and begins one only when all members have ended the one before.
//!
//! | stage | what holds for a member at its end |
//! |---|---|
//! | draining | The transactions, log entries and hints that it had are in records. |
//! | comparing | Its replicas hold all that the others held, so none keeps a replaced value. |
//! | collecting | It has no leftovers, and none of the tombstones that any member had by then. |
//! | erasing | Its engine has rewritten the files that held any of this. |
//!
//! After comparing, a member also removes expired items, and intents that no transaction's record
//! lists. An operator cannot delete these, because no read shows them.
//!
//! A purge deletes nothing by rules of its own. It lifts the minimum age of the tombstones and the
//! expired values that it covers, has the usual jobs run at once, and checks their results. Only
//! expiry depends on clocks.

mod backlog;
mod state;

pub use backlog::{Backlog, LogWatch};
pub use state::{Layout, Purge, PurgeChange, Purges, Stage};
