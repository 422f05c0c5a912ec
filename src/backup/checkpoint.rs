//! What a backup leaves for the next one, in case it does not come to its end.
//!
//! A checkpoint is a manifest of the partitions that are done. It is never listed or restored. The
//! next backup takes an instant of its own and adds to the checkpoint as to any earlier backup.

use super::backup_name::BackupName;
use super::folder::{CHECKPOINTS, Folder, FolderError};
use super::manifest::Manifest;

/// A backup writes at least so many bytes between two checkpoints.
pub(super) const BYTES_BETWEEN: u64 = 8 * 1024 * 1024;

/// A backup writes at most so many, because each lists all that is done.
pub(super) const COUNT_MAX: u32 = 32;

/// Those that can be read. A backup does without the others.
pub(super) fn all(folder: &Folder) -> Vec<Manifest> {
    let Ok(folder) = folder.within(CHECKPOINTS) else { return Vec::new() };
    let names = folder.contents().unwrap_or_default().backups;
    names.iter().filter_map(|name| folder.manifest(name).ok()).collect()
}

pub(super) fn put(folder: &Folder, checkpoint: &Manifest) -> Result<(), FolderError> {
    folder.create_within(CHECKPOINTS)?.put_manifest(checkpoint)
}

/// One that cannot be deleted does no harm, and goes once its packs have gone.
pub(super) fn delete(folder: &Folder, name: &BackupName) {
    let _ = folder.within(CHECKPOINTS).and_then(|folder| folder.delete_manifest(name));
}
