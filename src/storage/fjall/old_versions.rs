//! Deletes the files that merges have superseded.
//!
//! fjall keeps a version of a tree, with all its files, until a later write has been sealed. So
//! merges that go on after the writes have stopped would fill the disk.

use fjall::{AbstractTree as _, Keyspace};

use super::options::MAX_SEALED_BUFFERS;

/// An unused key. Writing it gives a keyspace something to flush.
pub(crate) const UNUSED_KEY: &[u8] = b"reclaim";

/// Makes a write to the keyspace `meta` and seals it, which drops the old versions of all trees.
pub(crate) fn drop_old_versions(meta: &Keyspace) -> fjall::Result<()> {
    // With more sealed buffers fjall would wait for flushes, for ever if they fail.
    if meta.tree.sealed_memtable_count() < MAX_SEALED_BUFFERS {
        meta.remove(UNUSED_KEY)?;
        meta.rotate_memtable()?;
    }
    Ok(())
}
