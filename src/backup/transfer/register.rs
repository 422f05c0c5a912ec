//! Records exports and imports: one file when a transfer begins, and one when it ends.

use std::io::ErrorKind;

use slipring_messages::transfer::Transfer;

use crate::files::KeyStanding;
use crate::folder::{Folder, FolderError, TRANSFERS};

const BEGUN: &str = ".begun";
const ENDED: &str = ".ended";

/// The maximum size of a transfer's file.
const MAX_BYTES: u64 = 16 * 1024 * 1024;

/// The transfers of all nodes that share a backup location.
#[derive(Debug)]
pub struct Register {
    folder: Folder,
    /// The transfers that an earlier version recorded without their cluster.
    unowned: Option<Box<Self>>,
}

impl Register {
    /// Opens the register that belongs to no cluster, or creates it.
    pub fn open(place: &Folder) -> Result<Self, FolderError> {
        Ok(Self { folder: place.create_within(TRANSFERS)?, unowned: None })
    }

    /// Opens the register of one cluster, which does not show the transfers of other clusters.
    pub fn of_cluster(place: &Folder, cluster: &str) -> Result<Self, FolderError> {
        let unowned = Self::open(place)?;
        Ok(Self { folder: unowned.folder.create_within(cluster)?, unowned: Some(Box::new(unowned)) })
    }

    /// Records the beginning or the end of a transfer. Returns false if it was already recorded.
    pub fn enter(&self, transfer: &Transfer) -> Result<bool, FolderError> {
        if let Some(unowned) = &self.unowned
            && unowned.find(transfer.id)?.is_some()
        {
            return unowned.enter(transfer);
        }
        let name = format!("{:016x}{}", transfer.id, if transfer.end.is_some() { ENDED } else { BEGUN });
        let file = serde_json::to_vec_pretty(transfer).map_err(|error| self.folder.unwritable(&error))?;
        match self.folder.put(&name, &file) {
            Err(error) if error.is(ErrorKind::AlreadyExists) => Ok(false),
            entered => entered.map(|()| true),
        }
    }

    /// The transfer with this id.
    pub fn find(&self, id: u64) -> Result<Option<Transfer>, FolderError> {
        for name in [ENDED, BEGUN].map(|suffix| format!("{id:016x}{suffix}")) {
            match self.folder.whole(&name, MAX_BYTES) {
                Err(error) if error.is(ErrorKind::NotFound) => {}
                file => {
                    return serde_json::from_slice(&file?)
                        .map(Some)
                        .map_err(|error| self.folder.invalid(&name, &error));
                }
            }
        }
        self.unowned.as_ref().map_or(Ok(None), |unowned| unowned.find(id))
    }

    /// All transfers, oldest first, except those that were recorded under a key which is gone.
    pub fn all(&self) -> Result<Vec<Transfer>, FolderError> {
        let names = self.folder.names()?;
        let ids = names.iter().filter_map(|name| u64::from_str_radix(name.strip_suffix(BEGUN)?, 16).ok());
        let mut all = Vec::new();
        for id in ids {
            match self.find(id) {
                Err(_) if self.lacks_key_of(id) => {}
                found => all.extend(found?),
            }
        }
        all.extend(self.unowned.as_deref().map(Self::all).transpose()?.unwrap_or_default());
        all.sort_by_key(|transfer| (transfer.began_ms, transfer.id));
        Ok(all)
    }

    fn lacks_key_of(&self, id: u64) -> bool {
        let standing = |suffix| self.folder.key_standing(&format!("{id:016x}{suffix}"));
        [BEGUN, ENDED].into_iter().any(|suffix| matches!(standing(suffix), KeyStanding::Missing(_)))
    }
}
