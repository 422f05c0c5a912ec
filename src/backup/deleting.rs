//! Deletes backups, and the packs that no backup needs any more.
//!
//! An unreadable manifest may be repaired from a copy, so the packs that it may list are kept.
//! Those are the packs written before it. Newer packs are deleted as usual, because otherwise one
//! damaged file would fill the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::backup_name::BackupName;
use super::catalog::{Catalog, is_written_by};
use super::folder::{Finding, Folder, FolderError};
use super::manifest::Manifest;
use super::piece::PackName;
use super::{checkpoint, damage};

/// The age at which files count as abandoned. A running backup writes packs more often than this.
pub(super) const LEFT_OVER_AGE: Duration = Duration::from_secs(24 * 60 * 60);

/// The times of two files may be wrong by this much, because different machines wrote them.
const CLOCK_MARGIN: Duration = Duration::from_secs(60);

/// Deletes a backup and the packs that no other backup needs. Returns its manifest, or one with
/// only the name if the manifest was damaged.
///
/// # Errors
///
/// An error may leave packs behind, which only cost disk space.
pub fn delete_backup(folder: &Folder, name: &BackupName) -> Result<Manifest, FolderError> {
    let deleted = match folder.manifest(name) {
        Err(error) if error.finding() == Finding::Damaged => return delete_damaged(folder, name),
        manifest => manifest?,
    };
    // In this order, a backup that is being taken either shows in the catalog, or notices that its
    // base is gone. See `Base::check_kept`.
    folder.delete_manifest(name)?;
    let unneeded = unneeded(folder, &Catalog::read(folder)?, deleted.packs.keys().copied())?;
    delete_packs(folder, &unneeded)?;
    Ok(deleted)
}

/// A damaged manifest names neither its packs nor its cluster. So all leftover packs are deleted
/// with it, unless the folder has a trace of a second cluster.
fn delete_damaged(folder: &Folder, name: &BackupName) -> Result<Manifest, FolderError> {
    folder.delete_manifest(name)?;
    let manifests = Catalog::read(folder)?.manifests.into_iter().chain(checkpoint::all(folder));
    if manifests.map(|manifest| manifest.cluster).collect::<BTreeSet<_>>().len() <= 1 {
        delete_left_over(folder)?;
    }
    Ok(Manifest::new(name.clone(), String::new(), 0, 0))
}

/// Deletes the packs that unfinished backups of any cluster have left, and returns their number. A
/// backup may still be running, so its packs stay until the newest one is a day old.
/// Temporary files of that age are deleted too.
pub(crate) fn delete_left_over(folder: &Folder) -> Result<usize, FolderError> {
    sweep(folder, None)
}

/// Like `delete_left_over`, but leaves the packs and checkpoints of other clusters alone.
pub fn delete_own_left_over(folder: &Folder, cluster: &str) -> Result<usize, FolderError> {
    sweep(folder, Some(cluster))
}

fn sweep(folder: &Folder, owner: Option<&str>) -> Result<usize, FolderError> {
    let mut catalog = Catalog::read(folder)?;
    let own = catalog.packs.iter().copied().filter(|pack| owner.is_none_or(|owner| is_written_by(*pack, owner)));
    let mut by_backup: BTreeMap<u64, Vec<PackName>> = BTreeMap::new();
    for pack in unneeded(folder, &catalog, own)? {
        by_backup.entry(pack.id()).or_default().push(pack);
    }
    let mut deleted = 0;
    for packs in by_backup.into_values() {
        // Packs are numbered in the order of writing.
        let newest = packs.last().map(|pack| folder.pack_age(*pack)).transpose()?;
        if newest.is_some_and(|age| age >= LEFT_OVER_AGE) {
            delete_packs(folder, &packs)?;
            deleted += packs.len();
        }
    }
    // Read the checkpoints first, because a backup stores its packs before its checkpoint.
    let checkpoints = checkpoint::all(folder);
    if !checkpoints.is_empty() {
        catalog.packs = folder.contents()?.packs;
    }
    for found in checkpoints.iter().filter(|found| owner.is_none_or(|owner| found.cluster == owner)) {
        if !catalog.has_packs_of(found) {
            checkpoint::delete(folder, &found.name);
        }
    }
    damage::forget_deleted(folder)?;
    folder.delete_unfinished(LEFT_OVER_AGE)?;
    Ok(deleted)
}

/// Returns the `packs` that exist in the folder and that no backup of the catalog can need.
fn unneeded(
    folder: &Folder,
    catalog: &Catalog,
    packs: impl Iterator<Item = PackName>,
) -> Result<Vec<PackName>, FolderError> {
    let listed: BTreeSet<&PackName> = catalog.manifests.iter().flat_map(|manifest| manifest.packs.keys()).collect();
    let ages = catalog.unreadable.iter().map(|(name, _)| folder.manifest_age(name));
    let youngest_unreadable = ages.collect::<Result<Vec<_>, _>>()?.into_iter().min();
    let mut unneeded = Vec::new();
    for pack in packs.filter(|pack| !listed.contains(pack) && catalog.packs.binary_search(pack).is_ok()) {
        match youngest_unreadable {
            Some(age) if folder.pack_age(pack)? + CLOCK_MARGIN >= age => {}
            _ => unneeded.push(pack),
        }
    }
    Ok(unneeded)
}

fn delete_packs(folder: &Folder, packs: &[PackName]) -> Result<(), FolderError> {
    for pack in packs {
        match folder.delete_pack(*pack) {
            Err(error) if error.finding() == Finding::Absent => {}
            deleted => deleted?,
        }
    }
    Ok(())
}
