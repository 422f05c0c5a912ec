//! Reads the files that `[tls]` names, without interpreting them.

use std::path::{Path, PathBuf};

use thiserror::Error;

use super::keys::Config;
use super::secret::{SecretError, read_private, read_public};
use super::setting::TlsMode;

/// The rest of a larger file is ignored. A system's whole bundle of CAs has a twentieth of this.
const FILE_MAX_BYTES: usize = 4 << 20;

/// The content of the files. It has no `Debug`, because it holds the private key.
#[derive(PartialEq, Eq)]
pub struct TlsFiles {
    pub chain: Vec<u8>,
    pub key: Vec<u8>,
    /// `None` unless the bridge has TLS.
    pub authorities: Option<Vec<u8>>,
}

/// One of the files cannot be read.
#[derive(Debug, Error)]
#[error("{key} = {path:?} {source}")]
pub struct TlsFileError {
    key: &'static str,
    path: PathBuf,
    source: SecretError,
}

impl TlsFiles {
    /// Returns `None` if the configuration has no certificate.
    pub fn read(Config { tls, .. }: &Config) -> Result<Option<Self>, TlsFileError> {
        let (Some(chain), Some(key)) = (&tls.certificate_file, &tls.key_file) else { return Ok(None) };
        let read = |key, path: &PathBuf, how: fn(&Path, usize) -> Result<Vec<u8>, SecretError>| {
            how(path, FILE_MAX_BYTES).map_err(|source| TlsFileError { key, path: path.clone(), source })
        };
        let authorities = tls.ca_file.as_ref().filter(|_| tls.bridge != TlsMode::Off);
        Ok(Some(Self {
            chain: read("tls.certificate_file", chain, read_public)?,
            key: read("tls.key_file", key, read_private)?,
            authorities: authorities.map(|path| read("tls.ca_file", path, read_public)).transpose()?,
        }))
    }
}
