//! Files and folders under plain names, on a disk, in a bucket or in memory.

use std::fmt;
use std::io;
use std::time::Duration;

/// Why a file operation failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    /// An error from the operating system or the server.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The name belongs to a folder, a link or a pipe.
    #[error("is not a regular file")]
    NotOrdinary,
}

impl From<rustix::io::Errno> for FileError {
    fn from(error: rustix::io::Errno) -> Self {
        if error == rustix::io::Errno::LOOP { Self::NotOrdinary } else { Self::Io(error.into()) }
    }
}

/// What the key of a file is to this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum KeyStanding {
    /// New files get the same key, or the location is plain.
    #[default]
    Current,
    /// The key with this id only decrypts.
    Retired(String),
    /// The node lacks the key with this id.
    Missing(String),
}

impl KeyStanding {
    pub(super) fn missing(self) -> Option<String> {
        if let Self::Missing(id) = self { Some(id) } else { None }
    }
}

/// Whether the whole disk or server is busy or unreachable, so the file itself may be sound.
pub(super) fn is_outage(error: &io::Error) -> bool {
    use io::ErrorKind::{HostUnreachable, NetworkDown, NetworkUnreachable, NotConnected, ResourceBusy, TimedOut};
    matches!(error.kind(), HostUnreachable | NetworkDown | NetworkUnreachable | NotConnected | ResourceBusy | TimedOut)
}

/// A folder on a disk, in a bucket or in memory. All calls block.
pub(super) trait Files: fmt::Debug + Send + Sync {
    /// The names of all files, in any order.
    fn names(&self) -> Result<Vec<String>, FileError>;

    /// The names of the folders in it, in any order.
    fn folders(&self) -> Result<Vec<String>, FileError>;

    /// Opens the nested folder whose path is `names`. With `creates`, missing folders are created.
    fn within(&self, names: &[&str], creates: bool) -> Result<Box<dyn Files>, FileError>;

    /// Deletes a folder that is empty.
    fn delete_folder(&self, name: &str) -> Result<(), FileError>;

    /// Reads a file, up to `max_bytes`.
    fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FileError>;

    /// Reads a range of a file. The result is shorter if the file ends first.
    fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FileError>;

    /// Returns the size and the age of a file.
    fn status(&self, name: &str) -> Result<(u64, Duration), FileError>;

    /// Stores a file atomically and durably, and never replaces one. After an error other than
    /// `AlreadyExists`, the file may still have been stored.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FileError>;

    fn delete(&self, name: &str) -> Result<(), FileError>;

    /// Keeps other users of the machine from listing the folder.
    fn make_private(&self) -> Result<(), FileError> {
        Ok(())
    }

    fn key_standing(&self, _name: &str) -> Result<KeyStanding, FileError> {
        Ok(KeyStanding::Current)
    }

    /// Returns the ids of the keys that reads of this folder have needed so far.
    fn used_keys(&self) -> Vec<String> {
        Vec::new()
    }
}
