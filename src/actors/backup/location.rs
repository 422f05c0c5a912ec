//! Where this node keeps its backups.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::AwsCredential;
use slipring_backup::{
    BackupKeys, BucketAccess, BucketSettings, Folder, FolderError, MemoryFolder, try_creating, try_using,
};
use slipring_config::{BACKUPS_IN_MEMORY, BucketKey, Config};
use slipring_dynamo::meta_keys;
use slipring_storage::{Batch, Persist, Space, Storage};

use super::error::BackupError;

/// A client is waiting for the answer, so a request to a bucket is repeated only for this long.
const BRIEF_RETRY_TIME: Duration = Duration::from_secs(3);

/// How long a check of the configuration waits for each answer of a bucket.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The key prefix under which a node records the folders that its cluster has written to.
const KNOWN_PREFIX: &[u8] = meta_keys::BACKUP_FOLDERS;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BackupLocation {
    /// A folder of this machine.
    Folder(PathBuf),
    /// A bucket, and the file with its access key.
    Bucket(BucketSettings, PathBuf),
    /// The memory of a node for tests.
    InMemory(MemoryFolder),
}

impl BackupLocation {
    /// Returns the configured backup location. One in memory is new and empty.
    #[must_use]
    pub(crate) fn configured(config: &Config) -> Option<Self> {
        match config.backup_bucket() {
            Some((bucket, prefix)) => Self::on_server(config, bucket, prefix),
            None if config.has_backups_in_memory() => Some(Self::InMemory(MemoryFolder::default())),
            None => config.backup.directory.clone().map(Self::Folder),
        }
    }

    /// Returns where the buckets of exports and imports are: on the S3 server if a key for one is
    /// configured, and otherwise beside the backups. Memory has no address, so it gives `None`.
    #[must_use]
    pub(crate) fn of_buckets(config: &Config) -> Option<Self> {
        let beside_backups = || Self::configured(config).filter(|location| !matches!(location, Self::InMemory(_)));
        Self::on_server(config, "", "").or_else(beside_backups)
    }

    /// Opens a bucket in [`of_buckets`](Self::of_buckets). `creates` has no effect on an S3 server.
    pub(super) fn open_bucket(self, name: &str, creates: bool) -> Result<Folder, FolderError> {
        match self {
            Self::Folder(_) | Self::InMemory(_) => self.open()?.as_bucket(name, creates),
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

    /// Opens the location. This blocks on the disk.
    fn open(&self) -> Result<Folder, FolderError> {
        self.open_with(None)
    }

    fn open_with(&self, retry_for: Option<Duration>) -> Result<Folder, FolderError> {
        match self {
            Self::Folder(path) => Folder::open(path),
            Self::InMemory(files) => Ok(Folder::in_memory(Path::new(BACKUPS_IN_MEMORY), files.clone())),
            Self::Bucket(settings, key_file) => {
                let retry_for = retry_for.unwrap_or_else(|| BucketAccess::of(settings).retry_for);
                Folder::in_bucket(settings, BucketAccess { credential: credential_in(key_file)?, retry_for })
            }
        }
    }
}

/// Fails unless this process could use the configured backup location. This blocks on the disk or
/// the server.
pub fn check_location(config: &Config) -> Result<(), FolderError> {
    let location = match BackupLocation::configured(config) {
        None | Some(BackupLocation::InMemory(_)) => return Ok(()),
        Some(BackupLocation::Folder(path)) if !path.exists() => return try_creating(&path),
        Some(folder @ BackupLocation::Folder(_)) => folder,
        Some(BackupLocation::Bucket(settings, key_file)) => {
            let timeout = settings.timeout.min(CHECK_TIMEOUT);
            BackupLocation::Bucket(BucketSettings { timeout, ..settings }, key_file)
        }
    };
    let keys = BackupKeys::default();
    // Loading the configuration has reported a key file that cannot be used.
    keys.replace(config.backup_keys().unwrap_or_default().iter().map(|key| key.0));
    try_using(location.open_with(Some(BRIEF_RETRY_TIME))?, &keys)
}

/// Reads the key anew for each request. While the file is being replaced, the first key is used.
fn credential_in(key_file: &Path) -> Result<Box<dyn Fn() -> AwsCredential + Send + Sync>, FolderError> {
    let path = key_file.to_owned();
    let unusable = |error| FolderError::Io { path: path.clone(), error: io::Error::other(error) };
    let first = BucketKey::read(&path).map_err(unusable)?;
    Ok(Box::new(move || {
        let BucketKey { id, secret, token } = BucketKey::read(&path).unwrap_or_else(|_| first.clone());
        AwsCredential { key_id: id, secret_key: secret, token }
    }))
}

/// A location, with this node's record of whether it was written to. A used folder that is now
/// empty is refused even for reading, because its disk may not be mounted. All calls block.
#[derive(Clone)]
pub(super) struct GuardedLocation {
    pub(super) location: BackupLocation,
    /// Without any, the location must be plain.
    pub(super) keys: BackupKeys,
    pub(super) storage: Arc<dyn Storage>,
}

impl GuardedLocation {
    /// Opens the location for a task, which retries a busy bucket for minutes.
    pub(super) fn open(&self) -> Result<Folder, FolderError> {
        self.guarded(self.location.open()?)
    }

    /// Opens the location for a waiting client, which learns of an outage within seconds.
    pub(super) fn open_briefly(&self) -> Result<Folder, FolderError> {
        self.guarded(self.location.open_with(Some(BRIEF_RETRY_TIME))?)
    }

    fn guarded(&self, folder: Folder) -> Result<Folder, FolderError> {
        if self.is_used() {
            folder.refuse_if_exchanged()?;
        }
        folder.with_encryption(&self.keys)
    }

    /// Opens the location for writing. A folder without a marker gets one, unless it `is_used`.
    pub(super) fn open_and_mark(&self, is_used: bool) -> Result<Folder, BackupError> {
        let folder = self.location.open()?;
        if self.path().is_some() {
            folder.mark(is_used)?;
            folder.make_private()?;
            self.remember_used()?;
        }
        if self.keys.is_empty() {
            folder.refuse_if_encrypted()?;
        }
        Ok(folder.with_encryption(&self.keys)?)
    }

    /// The path by which members recognise the same folder. A bucket needs no guard, and has none.
    pub(super) fn folder_path(&self) -> Option<String> {
        Some(std::path::absolute(self.path()?).ok()?.components().collect::<PathBuf>().display().to_string())
    }

    /// Whether the folder was written to. If the record cannot be read, the node assumes that it
    /// was.
    pub(super) fn is_used(&self) -> bool {
        self.key().is_some_and(|key| !matches!(self.storage.get(Space::Meta, &key), Ok(None)))
    }

    pub(super) fn remember_used(&self) -> Result<(), BackupError> {
        if let Some(key) = self.key().filter(|_| !self.is_used()) {
            let mut batch = Batch::default();
            batch.put(Space::Meta, bytes::Bytes::from(key), bytes::Bytes::from_static(b"1"));
            self.storage.commit(&batch, Persist::Sync)?;
        }
        Ok(())
    }

    /// Records the folder as used if it has a marker or a backup. A missing folder is not created.
    pub(super) fn remember_if_marked(&self) -> Result<(), BackupError> {
        if self.path().is_some_and(Path::is_dir) {
            self.location.open()?.refuse_if_exchanged()?;
            self.remember_used()?;
        }
        Ok(())
    }

    fn path(&self) -> Option<&Path> {
        match &self.location {
            BackupLocation::Folder(path) => Some(path),
            BackupLocation::Bucket(..) | BackupLocation::InMemory(_) => None,
        }
    }

    fn key(&self) -> Option<Vec<u8>> {
        Some([KNOWN_PREFIX, self.path()?.as_os_str().as_encoded_bytes()].concat())
    }
}
