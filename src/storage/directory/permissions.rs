//! Checks that this user can access all files of a data directory. That may not be so after a start
//! as another user.
//!
//! The engine would fail on one file after another, without naming any.

use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// Returns the first file or folder, in path order, that this user may not access, with the error.
/// Missing paths pass, because they can be created.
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
