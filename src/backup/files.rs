//! Files and folders under plain names, on a disk or in a bucket.

use std::fmt;
use std::io;
use std::time::Duration;

/// Why something could not be done with a file.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    /// The system or the server says so.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Something else has the name of a file: a folder, a link, a pipe.
    #[error("is no ordinary file")]
    NotOrdinary,
}

impl From<rustix::io::Errno> for FileError {
    fn from(error: rustix::io::Errno) -> Self {
        if error == rustix::io::Errno::LOOP { Self::NotOrdinary } else { Self::Io(error.into()) }
    }
}

/// Whether the whole disk or server is busy or away. Such an error says nothing about the file.
pub(super) fn is_outage(error: &io::Error) -> bool {
    use io::ErrorKind::{HostUnreachable, NetworkDown, NetworkUnreachable, NotConnected, ResourceBusy, TimedOut};
    matches!(error.kind(), HostUnreachable | NetworkDown | NetworkUnreachable | NotConnected | ResourceBusy | TimedOut)
}

/// A place for files. All calls wait.
pub(super) trait Files: fmt::Debug + Send + Sync {
    /// The names of all files, in any order.
    fn names(&self) -> Result<Vec<String>, FileError>;

    /// The names of the folders in it, in any order.
    fn folders(&self) -> Result<Vec<String>, FileError>;

    /// The folder that these names lead to, one below the other. With `creates` missing ones are
    /// made.
    fn within(&self, names: &[&str], creates: bool) -> Result<Box<dyn Files>, FileError>;

    /// Deletes a folder that is empty.
    fn delete_folder(&self, name: &str) -> Result<(), FileError>;

    /// All of a file, or `max_bytes` of it.
    fn whole(&self, name: &str, max_bytes: u64) -> Result<Vec<u8>, FileError>;

    /// Some bytes of a file, and fewer where it ends before.
    fn part(&self, name: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, FileError>;

    /// How long a file is, and how long ago it was written.
    fn status(&self, name: &str) -> Result<(u64, Duration), FileError>;

    /// Stores a file: all of it, or none. It is safe when this returns. None is ever replaced.
    /// After an error other than `AlreadyExists`, the file may have been stored all the same.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), FileError>;

    /// Deletes a file.
    fn delete(&self, name: &str) -> Result<(), FileError>;
}
