//! The key with which a node signs its requests to a bucket, and the file that holds it.
//!
//! ```text
//!   # a comment
//!   ID SECRET [SESSION_TOKEN]
//! ```
//!
//! The bucket's server has chosen the secret, so it may have any length.

use std::fmt;
use std::path::Path;

use super::key_text::{KeyFileError, key_lines, read_key_file, words_of};

/// The access key of a bucket. `Debug` shows only its id.
#[derive(Clone, PartialEq, Eq)]
pub struct BucketKey {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// The session token of a temporary key.
    pub token: Option<String>,
}

impl BucketKey {
    /// Reads the first key of a file.
    pub fn read(path: &Path) -> Result<Self, KeyFileError> {
        Self::parse(&read_key_file(path)?)
    }

    fn parse(text: &str) -> Result<Self, KeyFileError> {
        let (line, text) = key_lines(text).next().ok_or(KeyFileError::BucketLine { line: 1 })?;
        let mut words = words_of(text, 2).map(str::to_owned);
        // The id and the token are sent in HTTP headers.
        let fits_header = |word: &String| word.bytes().all(|byte| byte.is_ascii_graphic());
        match (words.next(), words.next(), words.next(), words.next()) {
            (Some(id), Some(secret), token, None) if fits_header(&id) && token.iter().all(fits_header) => {
                Ok(Self { id, secret, token })
            }
            _ => Err(KeyFileError::BucketLine { line }),
        }
    }
}

impl fmt::Debug for BucketKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketKey").field("id", &self.id).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::{BucketKey, KeyFileError};

    #[test]
    fn a_key_may_have_a_short_secret_and_a_session_token() {
        let key =
            |token: Option<&str>| BucketKey { id: "id".into(), secret: "a//b".into(), token: token.map(Into::into) };
        assert_eq!(BucketKey::parse("# mine\nid a//b # new\r\n"), Ok(key(None)));
        assert_eq!(BucketKey::parse("id a//b Fwo+G/Z=\n"), Ok(key(Some("Fwo+G/Z="))));
        assert_eq!(format!("{:?}", key(Some("token"))), "BucketKey { id: \"id\", .. }");
    }

    #[test]
    fn other_lines_are_refused() {
        for text in ["", "id", "id secret token more", "i\u{1}d secret", "id secret tö"] {
            assert_eq!(BucketKey::parse(text), Err(KeyFileError::BucketLine { line: 1 }), "{text}");
        }
    }
}
