//! The source of a whole table's entries: a backup, an archive, or files to import.

use serde::{Deserialize, Serialize};

use super::entry::Entry;
use super::folder::FolderError;

/// Yields the entries of a table in batches. All calls may block on a disk or a server.
pub trait Entries: Send {
    /// Returns the next batch, which may be empty, or `None` at the end. It belongs to the part
    /// that was begun last.
    ///
    /// # Errors
    ///
    /// Fails on damaged input. The batches returned earlier are still valid.
    fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError>;

    /// Returns the progress as `[parts begun, parts in total]`.
    fn parts(&self) -> [usize; 2];

    /// Lets a source that has yielded nothing yet leave out the parts before this one.
    fn skip_to_part(&mut self, _part: usize) {}
}

/// Sources with equal layouts yield the same entries, in the same parts and the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The hash of all else that the entries and their order depend on.
    pub digest: u64,
    pub parts: usize,
}
