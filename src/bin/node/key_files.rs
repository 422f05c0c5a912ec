//! Loads the cluster's secret, the access keys and the keys of backups, and loads them again when
//! they change.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use slipring::actors::access::AccessCheck;
use slipring::backup::BackupKeys;
use slipring::config::{self, AccessKeyPair, AccessKeysError, BackupKeyBytes, Config, SecretError};
use slipring::metrics::Metrics;
use slipring::wire::handshake::Secret;
use thiserror::Error;
use tokio::sync::watch;
use tracing::{info, warn};

use super::followed::{Followed, LOOK_INTERVAL};

#[derive(Clone, Debug, Error, PartialEq)]
pub enum KeyFileError {
    #[error("cluster.secret_file {0}")]
    Secret(SecretError),
    #[error("the file `.next` beside cluster.secret_file {0}")]
    NextSecret(SecretError),
    #[error("http.access_keys_file {0}")]
    AccessKeys(#[from] AccessKeysError),
    #[error("backup.encryption_key_file {0}")]
    BackupKeys(AccessKeysError),
}

/// The current secret and keys.
pub struct KeyFiles {
    pub secret: Option<Secret>,
    pub access_keys: watch::Receiver<Vec<AccessKeyPair>>,
    pub access: AccessCheck,
    pub backup_keys: BackupKeys,
}

impl KeyFiles {
    /// Also returns the loop that follows the files. It needs a thread of its own, because a read
    /// from a network mount can hang.
    pub fn load(config: &Config, metrics: &Metrics) -> Result<(Self, impl FnOnce() + Send + use<>), KeyFileError> {
        warn_of_readers(config);
        let mut secrets = Followed::new("keys", read_secrets(config)?);
        let mut keys = Followed::new("keys", config.access_keys()?);
        let mut backup_keys = Followed::new("keys", config.backup_keys().map_err(KeyFileError::BackupKeys)?);
        let secret = secrets.in_use.first().map(|first| Secret::new(first.clone()));
        let (sender, access_keys) = watch::channel(Vec::new());
        let access = AccessCheck::new(access_keys.clone(), config, metrics);
        let current = Self { secret: secret.clone(), access_keys, access, backup_keys: BackupKeys::default() };
        let users =
            Users { secret, access_keys: sender, backup_keys: current.backup_keys.clone(), metrics: metrics.clone() };
        users.set_backup_keys(&backup_keys.in_use);
        users.set_secrets(&secrets.in_use);
        users.set_keys(&keys.in_use);
        let config = config.clone();
        let follow = move || loop {
            std::thread::sleep(LOOK_INTERVAL);
            if secrets.has_changed(read_secrets(&config)) {
                users.set_secrets(&secrets.in_use);
                info!(accepted = secrets.in_use.len(), "the cluster's secret has been reloaded");
            }
            if keys.has_changed(config.access_keys().map_err(KeyFileError::from)) {
                users.set_keys(&keys.in_use);
                info!(keys = keys.in_use.len(), "the access keys have been reloaded");
            }
            if backup_keys.has_changed(config.backup_keys().map_err(KeyFileError::BackupKeys)) {
                users.set_backup_keys(&backup_keys.in_use);
                info!(ids = users.backup_keys.ids().join(" "), "the keys of backups have been reloaded");
            }
            let problems = [&secrets.problem, &keys.problem, &backup_keys.problem];
            let problems: Vec<String> = problems.into_iter().flatten().map(ToString::to_string).collect();
            users.metrics.security.set_key_file_problems(&problems);
        };
        Ok((current, follow))
    }
}

/// Where changes go.
struct Users {
    secret: Option<Secret>,
    access_keys: watch::Sender<Vec<AccessKeyPair>>,
    backup_keys: BackupKeys,
    metrics: Metrics,
}

impl Users {
    fn set_secrets(&self, secrets: &[Vec<u8>]) {
        if let (Some(secret), Some(current)) = (&self.secret, secrets.first()) {
            secret.replace(current.clone(), secrets.get(1).cloned());
        }
        self.metrics.security.set_cluster_secrets(secrets.len());
    }

    fn set_keys(&self, keys: &[AccessKeyPair]) {
        self.access_keys.send_replace(keys.to_vec());
        self.metrics.security.set_access_keys(keys.iter().map(|key| key.rights.kind()));
    }

    fn set_backup_keys(&self, keys: &[BackupKeyBytes]) {
        self.backup_keys.replace(keys.iter().map(|key| key.0));
        self.metrics.security.set_backup_keys(&self.backup_keys.ids());
    }
}

/// Returns the secret, and during a rotation also the next one.
fn read_secrets(config: &Config) -> Result<Vec<Vec<u8>>, KeyFileError> {
    let Some(path) = &config.cluster.secret_file else { return Ok(Vec::new()) };
    let read = |path: &Path| config::Secret::read(path).map(|secret| secret.as_bytes().to_vec());
    let mut secrets = vec![read(path).map_err(KeyFileError::Secret)?];
    let next = path.with_added_extension("next");
    if next.exists() {
        secrets.push(read(&next).map_err(KeyFileError::NextSecret)?);
    }
    Ok(secrets)
}

/// Such a file is accepted on a read-only mount, which only a container keeps from other users.
fn warn_of_readers(config: &Config) {
    let files = [
        &config.cluster.secret_file,
        &config.http.access_keys_file,
        &config.tls.key_file,
        &config.backup.s3_key_file,
        &config.backup.encryption_key_file,
    ];
    for path in files.into_iter().flatten() {
        if path.metadata().is_ok_and(|file| file.permissions().mode() & 0o004 != 0) {
            warn!(path = %path.display(), "every user can read this secret file: unless it is in a container, run chmod o-r on it");
        }
    }
}
