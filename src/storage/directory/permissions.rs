//! Whether this user may work with all files of a data directory, as it may not after a start as
//! another user.
//!
//! The engine would find out one file after the other, and name none.

use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// Returns the first file or folder, in the order of their paths, that this user may not use, and
/// why. What is not there can be created.
pub(crate) fn forbidden(mut paths: Vec<PathBuf>) -> Option<(PathBuf, io::Error)> {
    paths.sort_unstable();
    paths.into_iter().find_map(|path| {
        let is_folder = path.is_dir();
        let wanted = match is_folder {
            true => Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK,
            false if is_written_in_place(&path) => Access::READ_OK | Access::WRITE_OK,
            false => Access::READ_OK,
        };
        match access(&path, wanted).map_err(io::Error::from) {
            Ok(()) if is_folder => match std::fs::read_dir(&path) {
                Ok(entries) => forbidden(entries.filter_map(|entry| Some(entry.ok()?.path())).collect()),
                Err(error) => Some((path, error)),
            },
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Some((path, error)),
            _ => None,
        }
    })
}

/// All other files are replaced or deleted, for which their folder's permissions count.
fn is_written_in_place(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "jnl")
        || path.file_name().is_some_and(|name| name.eq_ignore_ascii_case("lock"))
}
