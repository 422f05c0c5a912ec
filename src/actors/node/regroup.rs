//! Prepares a node's disk for another number of shards.

use std::io;

use slipring_storage::{Persist, Storage};

use super::index_marks::regroup_marks;
use super::logs::regroup_logs;

/// Call it before anything else writes. It changes nothing if the number is the same.
///
/// # Errors
///
/// Fails if the disk cannot be read or written.
pub fn regroup(storage: &dyn Storage, shards: usize) -> io::Result<()> {
    regroup_logs(storage, shards)?;
    let batch = regroup_marks(storage, shards).map_err(io::Error::other)?;
    if !batch.is_empty() {
        storage.commit(&batch, Persist::Sync).map_err(io::Error::other)?;
    }
    Ok(())
}
