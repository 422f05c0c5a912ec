//! Where this node keeps its backups.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::error::BackupError;
use crate::backup::{BucketSettings, Folder, FolderError};
use crate::config::{Config, read_access_keys};
use crate::storage::{Batch, Persist, Space, Storage};

/// Begins what a node remembers of the folders that it has written backups to.
const KNOWN_PREFIX: &[u8] = b"backup-folder/";

/// A folder, or a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    /// A folder of this machine.
    Folder(PathBuf),
    /// A bucket, and the file with its access key.
    Bucket(BucketSettings, PathBuf),
}

// The name that released versions have.
#[doc(hidden)]
pub use BackupLocation as Place;

impl BackupLocation {
    /// The one that the configuration names.
    #[must_use]
    pub fn configured(config: &Config) -> Option<Self> {
        match config.backup_bucket() {
            Some((bucket, prefix)) => Self::on_server(config, bucket, prefix),
            None => config.backup.directory.clone().map(Self::Folder),
        }
    }

    /// Where the buckets of exports and imports are: on the server if the configuration has a key
    /// for one, and else beside the backups.
    #[must_use]
    pub fn of_buckets(config: &Config) -> Option<Self> {
        Self::on_server(config, "", "").or_else(|| Self::configured(config))
    }

    /// Opens a bucket of [`of_buckets`](Self::of_buckets). None is ever created on a server.
    pub(super) fn open_bucket(self, name: &str, creates: bool) -> Result<Folder, FolderError> {
        match self {
            Self::Folder(_) => self.open()?.as_bucket(name, creates),
            Self::Bucket(server, key_file) => {
                Self::Bucket(BucketSettings { bucket: name.to_owned(), ..server }, key_file).open()
            }
        }
    }

    fn on_server(config: &Config, bucket: &str, prefix: &str) -> Option<Self> {
        let backup = &config.backup;
        let settings = BucketSettings {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            endpoint: backup.s3_endpoint.clone(),
            region: backup.s3_region.clone(),
            key_id: String::new(),
            secret: String::new(),
            timeout: Duration::from_millis(backup.s3_timeout_ms),
        };
        Some(Self::Bucket(settings, backup.s3_key_file.clone()?))
    }

    /// Opens it. This waits for the disk.
    pub(super) fn open(&self) -> Result<Folder, FolderError> {
        match self {
            Self::Folder(path) => Folder::open(path),
            Self::Bucket(settings, key_file) => {
                let unusable = |error: &dyn ToString| {
                    let error = io::Error::other(error.to_string());
                    FolderError::Io { path: key_file.clone(), error }
                };
                let keys = read_access_keys(key_file).map_err(|error| unusable(&error))?;
                let key = keys.into_iter().next().ok_or_else(|| unusable(&"holds no key"))?;
                Folder::in_bucket(&BucketSettings { key_id: key.id, secret: key.secret, ..settings.clone() })
            }
        }
    }

    /// Opens it for a new backup. A folder that was used before and is empty now is refused: the
    /// disk with it may not be mounted. Buckets have no such day.
    pub(super) fn open_to_write(&self, storage: &Arc<dyn Storage>) -> Result<Folder, BackupError> {
        let folder = self.open()?;
        if let Self::Folder(path) = self {
            let key = [KNOWN_PREFIX, path.as_os_str().as_encoded_bytes()].concat();
            let known = storage.get(Space::Meta, &key)?;
            folder.mark(known.is_some())?;
            if known.is_none() {
                let mut batch = Batch::default();
                batch.put(Space::Meta, bytes::Bytes::from(key), bytes::Bytes::from_static(b"1"));
                storage.commit(&batch, Persist::Sync)?;
            }
        }
        Ok(folder)
    }
}
