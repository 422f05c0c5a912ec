//! The name of a backup. It becomes part of a file name, so it must never be a path.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The maximum length of a name.
const MAX_CHARACTERS: usize = 64;

/// Lower-case letters, digits and hyphens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BackupName(String);

/// The text is not a valid backup name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name:?} is not a valid backup name: use 1 to {MAX_CHARACTERS} characters from a-z, 0-9 and -")]
pub struct BackupNameError {
    name: String,
}

impl BackupName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for BackupName {
    type Err = BackupNameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        if (1..=MAX_CHARACTERS).contains(&text.len()) && text.bytes().all(is_allowed) {
            Ok(Self(text.to_owned()))
        } else {
            Err(BackupNameError { name: text.chars().take(MAX_CHARACTERS).collect() })
        }
    }
}

impl TryFrom<String> for BackupName {
    type Error = BackupNameError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<BackupName> for String {
    fn from(name: BackupName) -> Self {
        name.0
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_path() {
        for name in ["nightly", "2026-12-23", "-", &"a".repeat(64)] {
            assert_eq!(name.parse::<BackupName>().map(String::from).as_deref(), Ok(name));
        }
        for name in ["", "..", "a/b", "/etc", "a.b", "A", "ä", "a b", "a\0", &"a".repeat(65)] {
            assert!(name.parse::<BackupName>().is_err(), "{name:?}");
            assert!(serde_json::from_value::<BackupName>(name.into()).is_err(), "{name:?}");
        }
    }
}
