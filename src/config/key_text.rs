//! The text that all files of keys have in common: one key on each line, and comments after `#`.

use std::path::Path;

use thiserror::Error;

use super::file_text::decode;
use super::secret::{SecretError, read_private, read_public};

/// A larger file is assumed not to be a key file.
const FILE_MAX_BYTES: usize = 1 << 20;

/// Why a file of keys cannot be used. No secret is ever shown. Lines count from 1.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum KeyFileError {
    /// The file cannot be read, or other users can read it.
    #[error(transparent)]
    File(#[from] SecretError),
    #[error("is not a text of at most {FILE_MAX_BYTES} bytes")]
    NotText,
    #[error("holds no key: nobody could send a request")]
    NoAccessKey,
    #[error("line {line}: {reason}")]
    AccessKeyLine { line: usize, reason: String },
    #[error("line {line} must be `ID SECRET` or `ID SECRET SESSION_TOKEN`")]
    BucketLine { line: usize },
    #[error("line {line} must be 64 hexadecimal digits, as `openssl rand -hex 32` prints them")]
    BackupKeyLine { line: usize },
    #[error("holds no key: make one with `openssl rand -hex 32`")]
    NoBackupKey,
}

pub(super) fn read_key_file(path: &Path) -> Result<String, KeyFileError> {
    text_of(&read_private(path, FILE_MAX_BYTES + 1)?)
}

/// Also reads a file that other users can read.
pub(super) fn read_exposed_key_file(path: &Path) -> Result<String, KeyFileError> {
    text_of(&read_public(path, FILE_MAX_BYTES + 1)?)
}

fn text_of(bytes: &[u8]) -> Result<String, KeyFileError> {
    decode(bytes).ok().filter(|_| bytes.len() <= FILE_MAX_BYTES).ok_or(KeyFileError::NotText)
}

/// The lines that are neither empty nor comments, with their numbers from 1.
pub(super) fn key_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    (1..).zip(lines).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

/// Splits a line into words, up to its comment. The first `literal` words may begin with `#`.
pub(super) fn words_of(line: &str, literal: usize) -> impl Iterator<Item = &str> {
    let numbered = line.split_whitespace().enumerate();
    numbered.take_while(move |(at, word)| *at < literal || !word.starts_with('#')).map(|(_, word)| word)
}
