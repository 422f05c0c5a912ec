//! The earlier backup that an incremental one builds on, and which parts of it can be reused.
//!
//! A partition is written anew if one of its layers is damaged. The writer finds most damage
//! itself, because it compares the hashes of the sections that it reuses. The exception is a large
//! section in a bucket, whose download would cost as much as a full backup. For those the writer
//! relies on the notes that `backup verify` and restores leave.

use std::collections::BTreeSet;

use slipring_item::TableId;
use tracing::warn;

use super::backup_name::BackupName;
use super::catalog::Catalog;
use super::files::KeyStanding;
use super::folder::{Finding, Folder, FolderError};
use super::layers::{Known, Layer};
use super::manifest::Manifest;
use super::piece::PackName;
use super::reading::layers_of;
use super::section::{Listing, Section};
use super::{checkpoint, damage};

/// The entries of a section in a bucket are downloaded and checked up to this size.
const CHECKED_BYTES_MAX: u32 = 128 * 1024;

/// The latest backup or checkpoint of a cluster.
#[derive(Debug)]
pub(super) struct Base {
    pub(super) manifest: Manifest,
    pub(super) is_checkpoint: bool,
    /// The packs that must not be built on.
    damaged: BTreeSet<PackName>,
    /// The backups that keep its packs from being deleted, each with the time of its snapshot.
    keepers: Vec<(BackupName, u64)>,
}

impl Base {
    /// Finds the base for the backup `new`. A candidate that lacks a pack is skipped.
    pub(super) fn find(folder: &Folder, catalog: &Catalog, new: &Manifest) -> Result<Option<Self>, FolderError> {
        let checkpoints = checkpoint::all(folder);
        let latest = (checkpoints.iter().map(|found| (found, true)))
            .chain(catalog.manifests.iter().map(|found| (found, false)))
            .filter(|(found, _)| found.cluster == new.cluster && found.partitions == new.partitions)
            .filter(|(found, _)| catalog.has_packs_of(found))
            .max_by_key(|(found, is_checkpoint)| (found.taken_at_ms, !is_checkpoint));
        let Some((manifest, is_checkpoint)) = latest else { return Ok(None) };
        let mut damaged = damage::noted(folder)?;
        for (pack, bytes) in &manifest.packs {
            let lacks_key = || matches!(folder.key_standing(&pack.to_string()), KeyStanding::Missing(_));
            match folder.pack_bytes(*pack) {
                Ok(found) if found == *bytes && !lacks_key() => {}
                Err(error) if error.is_outage() => return Err(error),
                Ok(_) | Err(_) => damaged.extend([*pack]),
            }
        }
        let keeps = |backup: &&Manifest| match is_checkpoint {
            true => backup.packs.keys().any(|pack| manifest.packs.contains_key(pack)),
            false => backup.name == manifest.name,
        };
        let keepers = catalog.manifests.iter().filter(keeps).map(|backup| (backup.name.clone(), backup.taken_at_ms));
        Ok(Some(Self { manifest: manifest.clone(), is_checkpoint, damaged, keepers: keepers.collect() }))
    }

    /// Fails if another node may be deleting the packs of this base.
    ///
    /// A deletion removes its manifest first, and then reads which packs the other backups list. So
    /// a backup that passes this check after it has stored its own manifest keeps its packs.
    pub(super) fn check_kept(&self, folder: &Folder) -> Result<(), FolderError> {
        for (name, taken_at_ms) in &self.keepers {
            match folder.manifest(name) {
                Ok(found) if found.taken_at_ms == *taken_at_ms => {}
                Err(error) if error.finding() == Finding::Unknown => return Err(error),
                Ok(_) | Err(_) => return Err(FolderError::BaseDeleted { base: name.clone() }),
            }
        }
        Ok(())
    }

    /// The layers of each partition of a table. A partition that should be written anew has none.
    pub(super) fn layers(&self, folder: &Folder, table: TableId) -> Vec<Vec<Layer>> {
        let table = self.manifest.tables.iter().find(|found| found.schema.id == table);
        let Some(table) = table.filter(|table| !self.damaged.contains(&table.parts().pack)) else { return Vec::new() };
        let mut partitions = layers_of(folder, table).unwrap_or_default();
        for layers in &mut partitions {
            if table.is_worn_out(layers, self.manifest.partitions as usize) {
                layers.clear();
            }
        }
        partitions
    }

    /// Returns the keys in these layers, or `None` if the partition has to be written anew.
    pub(super) fn known(&mut self, folder: &Folder, layers: &[Layer]) -> Result<Option<Known>, FolderError> {
        let sections = || layers.iter().flat_map(|layer| &layer.sections);
        if sections().flat_map(Section::packs).any(|pack| self.damaged.contains(&pack)) {
            return Ok(None);
        }
        let mut known = Known::default();
        for section in sections() {
            match checked_listing(folder, section) {
                Ok(listing) => known.learn(listing),
                Err(error) if error.is_outage() => return Err(error),
                Err(error) => {
                    warn!(backup = %self.manifest.name, %error, "an earlier backup cannot be read, so its items are backed up again");
                    self.damaged.extend(section.packs());
                    if let FolderError::Piece(damage) = error {
                        damage::note(folder, damage.pack());
                    }
                    return Ok(None);
                }
            }
        }
        Ok(Some(known))
    }
}

fn checked_listing(folder: &Folder, section: &Section) -> Result<Listing, FolderError> {
    let entries = section.entries.as_ref().map(|entries| &entries.piece);
    if folder.is_bucket() && entries.is_some_and(|entries| entries.bytes > CHECKED_BYTES_MAX) {
        return Ok(section.read_listing(&folder.bytes_alone(&section.listing)?)?);
    }
    if let Some(entries) = entries {
        entries.check(&folder.bytes(entries)?)?;
    }
    Ok(section.read_listing(&folder.bytes(&section.listing)?)?)
}
