//! Checkpoints, which save the work of a backup that does not finish.
//!
//! A checkpoint is a manifest of the finished partitions. It is never listed or restored. The next
//! backup takes its own snapshot, and builds on the checkpoint as on any earlier backup.

use super::backup_name::BackupName;
use super::folder::{CHECKPOINTS, Folder, FolderError};
use super::manifest::Manifest;

/// A backup writes at least this many bytes between two checkpoints.
pub(super) const BYTES_BETWEEN: u64 = 8 * 1024 * 1024;

/// The most checkpoints of one backup. Each is costly, because it lists all finished partitions.
pub(super) const COUNT_MAX: u32 = 32;

/// Returns the readable checkpoints, and ignores the others.
pub(super) fn all(folder: &Folder) -> Vec<Manifest> {
    let Ok(folder) = folder.within(CHECKPOINTS) else { return Vec::new() };
    let names = folder.contents().unwrap_or_default().backups;
    names.iter().filter_map(|name| folder.manifest(name).ok()).collect()
}

pub(super) fn put(folder: &Folder, checkpoint: &Manifest) -> Result<(), FolderError> {
    folder.create_within(CHECKPOINTS)?.put_manifest(checkpoint)
}

/// Ignores errors, because a leftover checkpoint is harmless and is deleted after its packs.
pub(super) fn delete(folder: &Folder, name: &BackupName) {
    let _ = folder.within(CHECKPOINTS).and_then(|folder| folder.delete_manifest(name));
}
