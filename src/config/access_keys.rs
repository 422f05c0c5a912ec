//! The access keys that sign HTTP requests, and the file that holds them.
//!
//! ```text
//!   # a comment
//!   AKIDEXAMPLE wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY
//!   AKIDSHOP    je7MtGbClwBF/2Zp9Utk/h3yCo8nvbEXAMPLEKEY  write orders shop-*
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use thiserror::Error;

use super::rights::Rights;
use super::secret::{SecretError, read_private};

/// A larger file is assumed not to be a key file.
const FILE_MAX_BYTES: usize = 1 << 20;

/// A shorter secret could be guessed.
const SECRET_MIN_BYTES: usize = 16;

/// An access key. `Debug` does not show its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKeyPair {
    /// The access key id, which each request names.
    pub id: String,
    /// The secret that signs requests.
    pub secret: String,
    pub rights: Rights,
}

impl fmt::Debug for AccessKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeyPair").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Why a file of access keys cannot be used. No secret is ever shown.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AccessKeysError {
    /// The file cannot be read, or other users can read it.
    #[error(transparent)]
    File(#[from] SecretError),
    /// The file is not UTF-8, or is too long.
    #[error("is not a text of at most {FILE_MAX_BYTES} bytes")]
    NotText,
    /// A line is not a key.
    #[error("line {line} must be an id and a secret of at least {SECRET_MIN_BYTES} bytes with a blank between them")]
    Line {
        /// The number of the line, from 1.
        line: usize,
    },
    /// The words after a secret are not a role and tables.
    #[error(
        "line {line} may have only a role (read, write or admin) and then tables (`orders`, `shop-*`) after its secret, \
         and no comment"
    )]
    Rights {
        /// The number of the line, from 1.
        line: usize,
    },
    /// A line is not the key of a bucket.
    #[error("line {line} must be `ID SECRET` or `ID SECRET SESSION_TOKEN`")]
    BucketLine {
        /// The number of the line, from 1.
        line: usize,
    },
    /// An id appears twice.
    #[error("line {line} has the id of a line before it")]
    Twice {
        /// The number of the line, from 1.
        line: usize,
    },
    /// The file has no key.
    #[error("holds no key: nobody could send a request")]
    Empty,
}

/// Reads the access keys in a file.
pub fn read_access_keys(path: &Path) -> Result<Vec<AccessKeyPair>, AccessKeysError> {
    keys_of(&read_key_file(path)?)
}

pub(super) fn read_key_file(path: &Path) -> Result<String, AccessKeysError> {
    let bytes = read_private(path, FILE_MAX_BYTES + 1)?;
    let text = String::from_utf8(bytes).ok().filter(|text| text.len() <= FILE_MAX_BYTES);
    text.ok_or(AccessKeysError::NotText)
}

/// The lines that are neither empty nor comments, with their numbers from 1.
pub(super) fn key_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    (1..).zip(lines).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

fn keys_of(text: &str) -> Result<Vec<AccessKeyPair>, AccessKeysError> {
    let mut keys = Vec::new();
    let mut ids = BTreeSet::new();
    for (line_number, line) in key_lines(text) {
        let mut words = line.split_whitespace();
        let (Some(id), Some(secret)) = (words.next(), words.next()) else {
            return Err(AccessKeysError::Line { line: line_number });
        };
        if secret.len() < SECRET_MIN_BYTES {
            return Err(AccessKeysError::Line { line: line_number });
        }
        if !ids.insert(id) {
            return Err(AccessKeysError::Twice { line: line_number });
        }
        let rights = Rights::parse(&words.collect::<Vec<_>>()).ok_or(AccessKeysError::Rights { line: line_number })?;
        keys.push(AccessKeyPair { id: id.to_owned(), secret: secret.to_owned(), rights });
    }
    if keys.is_empty() { Err(AccessKeysError::Empty) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use super::{AccessKeysError, keys_of};

    #[test]
    fn a_line_is_a_key() {
        let keys =
            keys_of("\u{feff}# mine\n  # indented\n\nAKID 0123456789abcdef\r\nOTHER\tfedcba9876543210 \n").unwrap();
        let pairs: Vec<_> = keys.iter().map(|key| (key.id.as_str(), key.secret.as_str())).collect();
        assert_eq!(pairs, [("AKID", "0123456789abcdef"), ("OTHER", "fedcba9876543210")]);
        assert!(!format!("{keys:?}").contains("0123"), "secrets are not shown");
    }

    #[test]
    fn an_invalid_line_is_refused_with_its_number() {
        let cases = [
            ("AKID", AccessKeysError::Line { line: 1 }),
            ("\nAKID short", AccessKeysError::Line { line: 2 }),
            ("AKID 0123456789abcdef more", AccessKeysError::Rights { line: 1 }),
            ("A 0123456789abcdef\nA 0123456789abcdeg", AccessKeysError::Twice { line: 2 }),
            ("# none\n", AccessKeysError::Empty),
        ];
        for (text, error) in cases {
            assert_eq!(keys_of(text), Err(error), "{text}");
        }
    }
}
