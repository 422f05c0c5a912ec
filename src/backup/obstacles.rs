//! Finds the backups that this node cannot restore, without reading their packs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use slipring_messages::backup::NEEDS_KEY;

use super::backup_name::BackupName;
use super::catalog::Catalog;
use super::encrypted::describe_missing;
use super::folder::{Finding, Folder, FolderError, SUFFIX};
use super::manifest::Manifest;
use super::piece::PackName;

/// Says for each backup that cannot be restored why that is. Only an outage is an error.
pub fn obstacles(folder: &Folder, catalog: &Catalog) -> Result<BTreeMap<BackupName, Vec<String>>, FolderError> {
    let mut obstacles = BTreeMap::new();
    let mut keys_of_packs = BTreeMap::new();
    for manifest in &catalog.manifests {
        let keys = missing_keys(folder, manifest, &mut keys_of_packs)?;
        let pack = missing_pack(folder, catalog, manifest).map(|pack| format!("{pack} is missing"));
        let found: Vec<String> = pack.into_iter().chain(describe_keys(keys)).collect();
        if !found.is_empty() {
            obstacles.insert(manifest.name.clone(), found);
        }
    }
    for (name, error) in &catalog.unreadable {
        let key = folder.missing_key(&format!("{name}{SUFFIX}"))?;
        let obstacle = describe_keys(BTreeSet::from_iter(key)).unwrap_or_else(|| error.to_string());
        obstacles.insert(name.clone(), vec![obstacle]);
    }
    Ok(obstacles)
}

fn describe_keys(missing: BTreeSet<String>) -> Option<String> {
    (!missing.is_empty()).then(|| format!("{NEEDS_KEY}{}", describe_missing(missing)))
}

/// The catalog may have missed a pack that was stored while the folder was being listed.
fn missing_pack(folder: &Folder, catalog: &Catalog, manifest: &Manifest) -> Option<PackName> {
    let mut unlisted = manifest.packs.keys().copied().filter(|pack| catalog.packs.binary_search(pack).is_err());
    unlisted.find(|pack| folder.pack_bytes(*pack).is_err_and(|error| error.finding() == Finding::Absent))
}

/// Each look costs a request to a bucket. So the first and the last of the packs that one backup
/// has written speak for the others. They differ only if the key has changed during that backup.
fn missing_keys(
    folder: &Folder,
    manifest: &Manifest,
    known: &mut BTreeMap<PackName, Option<String>>,
) -> Result<BTreeSet<String>, FolderError> {
    let packs: Vec<PackName> = manifest.packs.keys().copied().collect();
    let mut missing = BTreeSet::new();
    for written_together in packs.chunk_by(|one, next| one.id() == next.id()) {
        for pack in [written_together[0], written_together[written_together.len() - 1]] {
            if let Entry::Vacant(unknown) = known.entry(pack) {
                unknown.insert(folder.missing_key(&pack.to_string())?);
            }
            missing.extend(known[&pack].clone());
        }
    }
    Ok(missing)
}
