//! Records the packs in which damage was found, so that no later backup builds on them.
//!
//! The notes are stored in the backup folder, because any node may take the next backup.

use std::collections::BTreeSet;

use tracing::warn;

use super::folder::{DAMAGED, Finding, Folder, FolderError};
use super::piece::PackName;

const SUFFIX: &str = ".txt";

/// Notes that a pack is damaged. A failure only logs a warning, so that backups in a read-only
/// folder can still be verified.
pub(super) fn note(folder: &Folder, pack: PackName) {
    let text = b"Damage was found in this pack, so further backups do not build on it.\n";
    let noted = folder.create_within(DAMAGED).and_then(|notes| notes.put(&format!("{pack}{SUFFIX}"), text));
    if let Some(error) = noted.err().filter(|error| !error.is(std::io::ErrorKind::AlreadyExists)) {
        warn!(%pack, %error, "could not mark a pack as damaged: take the next backup with --full");
    }
}

/// The packs in which damage was found.
pub(super) fn noted(folder: &Folder) -> Result<BTreeSet<PackName>, FolderError> {
    let names = match folder.within(DAMAGED) {
        Err(error) if error.finding() == Finding::Absent => Vec::new(),
        notes => notes?.names()?,
    };
    Ok(names.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse().ok()).collect())
}

/// Deletes the notes on packs that no longer exist.
pub(super) fn forget_deleted(folder: &Folder) -> Result<(), FolderError> {
    for pack in noted(folder)? {
        if folder.pack_bytes(pack).is_err_and(|error| error.finding() == Finding::Absent) {
            folder.within(DAMAGED)?.delete(&format!("{pack}{SUFFIX}"))?;
        }
    }
    Ok(())
}
