//! Checks that this user can access all files of a data directory, and keeps other users out.
//!
//! After a start as another user, the engine would fail on one file after another, without naming
//! any.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The permissions of the group and of all other users.
const OF_OTHERS: u32 = 0o077;

/// The permission of all users to reach the files in a folder.
const ENTRY_FOR_ALL: u32 = 0o001;

/// Takes a folder's permissions from everyone but its owner. Only the owner may do that.
pub(crate) fn close(folder: &Path) -> io::Result<()> {
    match folder.metadata()?.permissions().mode() {
        mode if mode & OF_OTHERS == 0 => Ok(()),
        mode => std::fs::set_permissions(folder, Permissions::from_mode(mode & !OF_OTHERS)),
    }
}

pub(crate) fn is_open_to_all(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|found| found.permissions().mode() & ENTRY_FOR_ALL != 0)
}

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
