//! The source of a whole table's entries: a backup, an archive, or files to import.

use super::entry::Entry;
use super::folder::FolderError;

/// Yields the entries of a table in batches. All calls may block on a disk or a server.
pub trait Entries: Send {
    /// Returns the next batch, which may be empty, or `None` at the end.
    ///
    /// # Errors
    ///
    /// Fails on damaged input. The batches returned earlier are still valid.
    fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError>;

    /// Returns the progress as `[parts begun, parts in total]`.
    fn parts(&self) -> [usize; 2];
}
