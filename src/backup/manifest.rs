//! The file that makes a backup of its packs. It is written last, so that there is a whole backup
//! or none, and ends with the hash of all that stands before.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::backup_name::BackupName;
use super::compressed::Compressed;
use super::entry::ContentDigest;
use super::layers::{Layer, is_worn_out};
use super::piece::{PackName, PackWriter, Piece, PieceError};
use crate::item::TableSchema;

/// What this version writes, and the latest that it reads.
const FORMAT: u32 = 1;

/// A larger file is no manifest: 10,000 tables take a tenth of it.
pub const MAX_MANIFEST_BYTES: u64 = 64 * 1024 * 1024;

/// What a backup holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// What it is called.
    pub name: BackupName,
    /// What a client calls it, in whatever letters; mostly nothing.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The cluster that it is of.
    pub cluster: String,
    /// Its instant, in ms since the Unix epoch.
    pub taken_at_ms: u64,
    /// How many partitions the cluster has.
    pub partitions: u32,
    /// Its tables.
    pub tables: Vec<TableBackup>,
    /// Tables that it lacks, because they were being restored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The packs that it needs, with their lengths. Some are of earlier backups.
    pub packs: BTreeMap<PackName, u64>,
}

/// One table of a backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TableBackup {
    /// The table as it was.
    pub schema: TableSchema,
    /// How many keys it had.
    pub keys: u64,
    /// Stands for all that it held.
    pub digest: ContentDigest,
    parts: Compressed,
}

/// Why a file is no manifest that can be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// It does not end with its hash.
    #[error("its end is missing: it was cut, or is no backup")]
    Cut,
    /// Its hash is another one.
    #[error("it was changed after it was written")]
    Changed,
    /// It can be read, but not understood.
    #[error("it cannot be read: {reason}")]
    Unreadable {
        /// What is wrong with it.
        reason: String,
    },
    /// A later version has written it.
    #[error("it has format {found}, and this version reads formats up to {FORMAT}: use a later version")]
    LaterFormat {
        /// Its format.
        found: u32,
    },
    /// A file was renamed, or stands in the place of another one.
    #[error("it is the backup {found}")]
    OtherName {
        /// The name that it has itself.
        found: BackupName,
    },
    /// It refers to what it does not list.
    #[error("it needs {bytes} bytes at {offset} of {pack}, which it does not list")]
    NotListed {
        /// The pack.
        pack: PackName,
        /// Where in it.
        offset: u64,
        /// How many.
        bytes: u32,
    },
}

impl Manifest {
    /// Of a backup without tables so far.
    #[must_use]
    pub fn new(name: BackupName, cluster: String, taken_at_ms: u64, partitions: u32) -> Self {
        let (tables, packs) = (Vec::new(), BTreeMap::new());
        Self {
            format: FORMAT,
            name,
            title: String::new(),
            cluster,
            taken_at_ms,
            partitions,
            tables,
            left_out: Vec::new(),
            packs,
        }
    }

    /// The bytes of its file.
    ///
    /// # Errors
    ///
    /// [`serde_json::Error`] never comes: all of it can be written.
    pub fn to_file(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut file = serde_json::to_vec_pretty(self)?;
        file.push(b'\n');
        let hash = hex::encode(Sha256::digest(&file));
        file.extend([hash.as_bytes(), b"\n"].concat());
        Ok(file)
    }

    /// Reads the file of the backup `name`.
    ///
    /// # Errors
    ///
    /// [`ManifestError`] where it is not as it was written.
    pub fn from_file(name: &BackupName, file: &[u8]) -> Result<Self, ManifestError> {
        let body = file.strip_suffix(b"\n").ok_or(ManifestError::Cut)?;
        let end = body.iter().rposition(|byte| *byte == b'\n').ok_or(ManifestError::Cut)? + 1;
        let (text, hash) = body.split_at(end);
        if hash.len() != 2 * 32 || !hash.iter().all(u8::is_ascii_hexdigit) {
            return Err(ManifestError::Cut);
        }
        if hex::encode(Sha256::digest(text)).as_bytes() != hash {
            return Err(ManifestError::Changed);
        }
        /// What all formats have.
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let unreadable = |error: serde_json::Error| ManifestError::Unreadable { reason: error.to_string() };
        let Format { format } = serde_json::from_slice(text).map_err(unreadable)?;
        if format > FORMAT {
            return Err(ManifestError::LaterFormat { found: format });
        }
        let manifest: Self = serde_json::from_slice(text).map_err(unreadable)?;
        if manifest.name != *name {
            return Err(ManifestError::OtherName { found: manifest.name });
        }
        manifest.tables.iter().try_for_each(|table| manifest.check_listed(&table.parts.piece))?;
        Ok(manifest)
    }

    /// Looks whether a piece lies in a pack that the manifest lists.
    ///
    /// # Errors
    ///
    /// [`ManifestError::NotListed`].
    pub fn check_listed(&self, piece: &Piece) -> Result<(), ManifestError> {
        let Piece { pack, offset, bytes, .. } = *piece;
        let end = offset.checked_add(bytes.into());
        if self.packs.get(&pack).is_some_and(|length| end.is_some_and(|end| end <= *length)) {
            return Ok(());
        }
        Err(ManifestError::NotListed { pack, offset, bytes })
    }
}

impl TableBackup {
    /// Puts the places of all layers into `packs`. There is one list of layers for each partition.
    ///
    /// # Errors
    ///
    /// [`rmp_serde::encode::Error`] never comes: memory takes all.
    pub fn new(
        schema: TableSchema,
        (keys, digest): (u64, ContentDigest),
        parts: &[Vec<Layer>],
        packs: &mut PackWriter,
    ) -> Result<Self, rmp_serde::encode::Error> {
        let parts = Compressed::add(&rmp_serde::to_vec(parts)?, packs);
        Ok(Self { schema, keys, digest, parts })
    }

    /// Where its layers are written down.
    #[must_use]
    pub const fn parts(&self) -> &Piece {
        &self.parts.piece
    }

    /// The layers of each partition, oldest first. `found` is what lies at the place of
    /// [`parts`](Self::parts).
    ///
    /// # Errors
    ///
    /// [`PieceError`] where that is not what was written.
    pub fn read_parts(&self, found: &[u8]) -> Result<Vec<Vec<Layer>>, PieceError> {
        let parts = self.parts.unpack(found)?;
        rmp_serde::from_slice(&parts).map_err(|error| self.parts.piece.unreadable(&error))
    }

    /// Whether a further backup writes this partition anew. `layers` are those that it has.
    #[must_use]
    pub fn is_worn_out(&self, layers: &[Layer], partitions: usize) -> bool {
        is_worn_out(layers, self.keys / partitions.max(1) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> BackupName {
        text.parse().unwrap()
    }

    fn manifest() -> Manifest {
        let mut manifest = Manifest::new(name("nightly"), "6f".to_owned(), 1_700_000_000_000, 2);
        let mut packs = PackWriter::new(5);
        let parts = vec![vec![Layer { sections: Vec::new(), listed: 0 }], Vec::new()];
        let table = TableBackup::new(TableSchema::kv(), (3, ContentDigest::default()), &parts, &mut packs).unwrap();
        manifest.tables.push(table);
        packs.rest().unwrap();
        manifest.packs = packs.closed().clone();
        manifest
    }

    #[test]
    fn a_manifest_reads_back() {
        let manifest = manifest();
        let file = manifest.to_file().unwrap();
        assert_eq!(Manifest::from_file(&manifest.name, &file), Ok(manifest));
    }

    #[test]
    fn whatever_was_done_to_it_is_found() {
        let whole = manifest();
        let file = whole.to_file().unwrap();
        let read = |file: &[u8]| Manifest::from_file(&name("nightly"), file).map(|_| ());
        for length in 0..file.len() {
            assert!(read(&file[..length]).is_err(), "cut to {length}");
        }
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(read(&changed).is_err(), "changed at {at}");
        }
        assert_eq!(
            Manifest::from_file(&name("weekly"), &file),
            Err(ManifestError::OtherName { found: name("nightly") })
        );
        let later = Manifest { format: 2, ..whole.clone() }.to_file().unwrap();
        assert_eq!(read(&later), Err(ManifestError::LaterFormat { found: 2 }));
        let poor = Manifest { packs: BTreeMap::new(), ..whole.clone() }.to_file().unwrap();
        assert!(matches!(read(&poor), Err(ManifestError::NotListed { .. })));
        let mut greedy = whole;
        greedy.tables[0].parts.piece.offset = u64::MAX;
        assert!(matches!(read(&greedy.to_file().unwrap()), Err(ManifestError::NotListed { .. })));
    }
}
