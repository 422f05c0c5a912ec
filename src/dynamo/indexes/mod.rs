//! Secondary indexes: where their entries are stored, and which nodes a query contacts.

pub(crate) mod cover;
pub mod entry;
pub mod merge;
pub mod partition_set;
pub mod projection;
pub mod ranking;
