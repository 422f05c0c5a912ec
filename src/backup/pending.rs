//! Notes of the backups that a client was promised and that are not finished: one file for each.

use std::io::ErrorKind;

use serde::{Deserialize, Serialize};
use slipring_item::TableId;

use super::backup_name::BackupName;
use super::folder::{Folder, FolderError, PENDING};

const SUFFIX: &str = ".pending";

/// A larger file is not a note.
const MAX_BYTES: u64 = 64 * 1024;

/// Everything that another node needs to take over the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingBackup {
    pub name: BackupName,
    pub title: String,
    pub cluster: String,
    pub table: TableId,
    /// The number of the task, by which clients ask for it.
    pub task: u64,
}

impl PendingBackup {
    pub fn write(&self, place: &Folder) -> Result<(), FolderError> {
        let folder = place.create_within(PENDING)?;
        folder.put(&self.file_name(), &serde_json::to_vec_pretty(self).map_err(|error| folder.unwritable(&error))?)
    }

    pub fn delete(&self, place: &Folder) -> Result<(), FolderError> {
        match place.within(PENDING).and_then(|folder| folder.delete(&self.file_name())) {
            Err(error) if error.is(ErrorKind::NotFound) => Ok(()),
            deleted => deleted,
        }
    }

    /// Returns the notes of one cluster. A file that is not a note is skipped.
    pub fn all(place: &Folder, cluster: &str) -> Result<Vec<Self>, FolderError> {
        let folder = match place.within(PENDING) {
            Err(error) if error.is(ErrorKind::NotFound) => return Ok(Vec::new()),
            folder => folder?,
        };
        let mut notes = Vec::new();
        for name in folder.names()?.iter().filter(|name| name.ends_with(SUFFIX)) {
            match folder.whole(name, MAX_BYTES) {
                Err(error) if error.is(ErrorKind::NotFound) => {}
                file => {
                    notes.extend(serde_json::from_slice::<Self>(&file?).ok().filter(|note| note.cluster == cluster))
                }
            }
        }
        Ok(notes)
    }

    fn file_name(&self) -> String {
        format!("{}{SUFFIX}", self.name)
    }
}
