//! Access keys on a running node. `slipring_access` has the decisions.
//!
//! | file | contents |
//! |---|---|
//! | `check` | the one check that the requests of every surface pass |
//! | `account` | the figures and the rate of one key |
//! | `audit` | the records of the audit log |
//! | `key_monitor` | the actor that follows the key file, and answers operators |

mod account;
mod audit;
mod check;
pub(super) mod key_monitor;

pub use account::Account;
pub use audit::Details;
pub use check::{AccessCheck, Attempt, Authorized, Holder, Refusal};
