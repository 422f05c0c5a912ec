//! The message from a `Node` to the code that ends the process.

use actix::Message;

/// The storage has failed in a way that leaves the state of the disk unknown. The process ends, and
/// the next start recovers.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct StorageFailed {
    /// The error from the storage engine.
    pub reason: String,
}
