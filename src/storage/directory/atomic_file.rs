//! Replacing a small file so that a crash leaves its old or its new contents, never a mixture.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// Suffix of the file that is written first. One that a crash left behind is overwritten.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";

/// Writes `bytes` as the whole contents of `path`, durably: it has reached the disk on return.
///
/// # Errors
///
/// The file then has its old or its new contents, whole.
pub fn atomic_write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = temporary_path(path);
    let replaced = write_new(&temporary, bytes).and_then(|()| std::fs::rename(&temporary, path));
    if replaced.is_err() {
        // Where the disk is full it would keep its room from others.
        let _ = std::fs::remove_file(&temporary);
    }
    replaced?;
    // The rename itself lives in the directory.
    sync_directory(path.parent().unwrap_or(Path::new(".")))
}

/// On the disk when it returns: the new name must not point to contents that are not there yet.
fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// The most that a device writes whole or not at all, in bytes.
const SECTOR_BYTES: usize = 512;

/// Like [`atomic_write`], but on a full device it writes over the file in place, if the new
/// contents are as long as the old ones and fit into one sector.
///
/// # Errors
///
/// The file then has its old or its new contents, whole.
pub(crate) fn write_without_room(path: &Path, bytes: &[u8]) -> io::Result<()> {
    match atomic_write(path, bytes) {
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
            let file = OpenOptions::new().write(true).open(path).map_err(|_| error)?;
            if bytes.len() > SECTOR_BYTES || file.metadata()?.len() != bytes.len() as u64 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            file.write_all_at(bytes, 0)?;
            file.sync_all()
        }
        written => written,
    }
}

/// Makes the names in `directory` durable.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    File::open(directory)?.sync_all()
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(TEMPORARY_SUFFIX);
    PathBuf::from(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_are_replaced_whole_and_nothing_is_left_beside_them() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("STATE");
        std::fs::write(temporary_path(&path), "left behind by a crash, and longer").unwrap();

        atomic_write(&path, b"one").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"one");
        atomic_write(&path, b"2").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"2");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_failed_write_leaves_the_old_contents() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("STATE");
        atomic_write(&path, b"old").unwrap();
        std::fs::create_dir(temporary_path(&path)).unwrap();

        assert!(atomic_write(&path, b"new").is_err());
        assert_eq!(std::fs::read(&path).unwrap(), b"old");
    }
}
