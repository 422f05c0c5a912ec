//! Remembers exports and imports: one file when each begins, and one when it ends.

use std::io::ErrorKind;

use crate::backup::folder::{Folder, FolderError, TRANSFERS};
use crate::messages::transfer::Transfer;

const BEGUN: &str = ".begun";
const ENDED: &str = ".ended";

/// A larger file is of no transfer.
const MAX_BYTES: u64 = 16 * 1024 * 1024;

/// The transfers of all nodes that share a place for backups.
#[derive(Debug)]
pub struct Register(Folder);

impl Register {
    /// Opens it, or creates it.
    ///
    /// # Errors
    ///
    /// [`FolderError`] where that is not allowed.
    pub fn open(place: &Folder) -> Result<Self, FolderError> {
        place.create_within(TRANSFERS).map(Self)
    }

    /// Writes down the beginning or the end of a transfer. Returns false where that was done
    /// before.
    ///
    /// # Errors
    ///
    /// [`FolderError`] where it cannot be written.
    pub fn enter(&self, transfer: &Transfer) -> Result<bool, FolderError> {
        let name = format!("{:016x}{}", transfer.id, if transfer.end.is_some() { ENDED } else { BEGUN });
        let file = serde_json::to_vec_pretty(transfer).map_err(|error| self.0.unwritable(&error))?;
        match self.0.put(&name, &file) {
            Err(error) if error.is(ErrorKind::AlreadyExists) => Ok(false),
            entered => entered.map(|()| true),
        }
    }

    /// The transfer with this id.
    ///
    /// # Errors
    ///
    /// [`FolderError`] where it cannot be read.
    pub fn find(&self, id: u64) -> Result<Option<Transfer>, FolderError> {
        for name in [ENDED, BEGUN].map(|suffix| format!("{id:016x}{suffix}")) {
            match self.0.whole(&name, MAX_BYTES) {
                Err(error) if error.is(ErrorKind::NotFound) => {}
                file => return serde_json::from_slice(&file?).map(Some).map_err(|error| self.0.invalid(&name, &error)),
            }
        }
        Ok(None)
    }

    /// All transfers, oldest first.
    ///
    /// # Errors
    ///
    /// [`FolderError`] where one cannot be read.
    pub fn all(&self) -> Result<Vec<Transfer>, FolderError> {
        let names = self.0.names()?;
        let ids = names.iter().filter_map(|name| u64::from_str_radix(name.strip_suffix(BEGUN)?, 16).ok());
        let mut all: Vec<Transfer> = ids.filter_map(|id| self.find(id).transpose()).collect::<Result<_, _>>()?;
        all.sort_by_key(|transfer| (transfer.began_ms, transfer.id));
        Ok(all)
    }
}
