//! Who the operator is: the holder of the cluster's secret, of an access key, or of a session.
//!
//! Only this program's own flags and variables say so. The `AWS_*` variables of a shell are never
//! read, because they may be meant for AWS or for `sync`.

use std::path::Path;

use encoding_rs::UTF_8;
use serde::Deserialize;
use slipring_access::Role;
use slipring_config::read_private;
use slipring_wire::handshake::{KeyName, Secret};

use crate::cli::command::ConnectionArguments;
use crate::cli::usage::UsageError;
use crate::failure::Failure;

/// A longer session token would not fit into the handshake.
const KEY_FILE_BYTES_MAX: usize = 60 << 10;

/// Returns the secret that the options name, if any.
pub(super) fn chosen_by(arguments: &ConnectionArguments) -> Result<Option<Secret>, Failure> {
    match (&arguments.access_key_file, &arguments.secret_file) {
        (Some(_), Some(_)) => {
            let text = "--access-key-file and --secret-file exclude each other: leave one out, or unset its \
                        variable, SLIPRING_ADMIN_ACCESS_KEY_FILE or SLIPRING_ADMIN_SECRET_FILE";
            Err(UsageError::Arguments { text: text.to_owned() }.into())
        }
        (Some(path), None) => read_key(path).map(Some),
        (None, Some(path)) => read_secret(path).map(Some),
        (None, None) => {
            // A container's health check runs with the node's environment.
            let of_node = std::env::var_os("SLIPRING__CLUSTER__SECRET_FILE").filter(|path| !path.is_empty());
            of_node.map(|path| read_secret(path.as_ref())).transpose()
        }
    }
}

fn read_secret(path: &Path) -> Result<Secret, Failure> {
    match slipring_config::Secret::read(path) {
        Ok(secret) => Ok(Secret::new(secret.as_bytes().to_vec())),
        Err(source) => Err(Failure::Secret { path: path.display().to_string(), source }),
    }
}

fn read_key(path: &Path) -> Result<Secret, Failure> {
    let unusable = |problem: String| Failure::AccessKeyFile { path: path.display().to_string(), problem };
    let bytes = read_private(path, KEY_FILE_BYTES_MAX + 1).map_err(|error| unusable(error.to_string()))?;
    let key = Key::parse(&bytes).map_err(|problem| unusable(problem.to_string()))?;
    let name = KeyName { id: key.access_key_id, session_token: key.session_token };
    Ok(Secret::of_key(name, key.secret_access_key.into_bytes()))
}

/// An access key or a session, with the names that AWS's tools print.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Key {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Json {
    OfSts {
        #[serde(rename = "Credentials")]
        credentials: Key,
    },
    Bare(Key),
}

/// Why a file holds no key. No part of its content is ever shown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("holds more than {KEY_FILE_BYTES_MAX} bytes")]
    TooLong,
    #[error("must hold one line `ID SECRET`, or JSON with AccessKeyId, SecretAccessKey and a session's SessionToken")]
    Malformed,
    #[error("has rights, as a node's key file does: keep only the id and the secret of your own key")]
    HasRights,
}

impl Key {
    pub fn parse(bytes: &[u8]) -> Result<Self, Problem> {
        if bytes.len() > KEY_FILE_BYTES_MAX {
            return Err(Problem::TooLong);
        }
        // PowerShell saves the output of the AWS tools as UTF-16, with a byte order mark.
        let (text, _, false) = UTF_8.decode(bytes) else { return Err(Problem::Malformed) };
        let text = text.trim();
        if text.starts_with('{') {
            let (Json::OfSts { credentials: key } | Json::Bare(key)) =
                serde_json::from_str(text).map_err(|_| Problem::Malformed)?;
            return Ok(key);
        }
        let words: Vec<&str> = text.split_whitespace().collect();
        match words[..] {
            [id, secret] if text.lines().count() == 1 => {
                Ok(Self { access_key_id: id.to_owned(), secret_access_key: secret.to_owned(), session_token: None })
            }
            [_, _, rights, ..] if Role::named(rights).is_some() || rights.starts_with("policy=") => {
                Err(Problem::HasRights)
            }
            _ => Err(Problem::Malformed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{KEY_FILE_BYTES_MAX, Key, Problem};

    fn parse(text: &str) -> Result<String, Problem> {
        let key = Key::parse(text.as_bytes())?;
        Ok(format!("{} {} {:?}", key.access_key_id, key.secret_access_key, key.session_token))
    }

    #[test]
    fn a_file_holds_a_line_or_the_json_of_the_aws_tools() {
        assert_eq!(parse("ann \t s3cret\r\n").unwrap(), "ann s3cret None");
        let exported = r#"{"Version": 1, "AccessKeyId": "ann", "SecretAccessKey": "s3cret"}"#;
        assert_eq!(parse(exported).unwrap(), "ann s3cret None");
        let assumed = r#"{"Credentials": {"AccessKeyId": "A", "SecretAccessKey": "s", "SessionToken": "t"}, "x": 1}"#;
        assert_eq!(parse(assumed).unwrap(), r#"A s Some("t")"#);
    }

    #[test]
    fn a_byte_order_mark_names_the_encoding() {
        let text = "\u{feff}ann s3cret\r\n";
        for bytes in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            assert_eq!(Key::parse(&bytes).map(|key| key.access_key_id), Ok("ann".to_owned()));
        }
    }

    #[test]
    fn no_other_file_is_taken_for_a_key() {
        for text in ["", "the-secret-of-the-cluster\n", "one\ntwo\n", "a b c", "{}", r#"{"AccessKeyId": "ann"}"#] {
            assert_eq!(parse(text), Err(Problem::Malformed), "{text}");
        }
        for text in ["ops s3cret admin\nann s3cret read\n", "ann s3cret policy=ann.json\n"] {
            assert_eq!(parse(text), Err(Problem::HasRights), "{text}");
        }
        assert_eq!(parse(&format!("ann {}", "s".repeat(KEY_FILE_BYTES_MAX))), Err(Problem::TooLong));
    }
}
