//! The access keys that sign HTTP requests, and the file that holds them.
//!
//! ```text
//!   # a comment
//!   AKIDEXAMPLE wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY
//!   AKIDSHOP    je7MtGbClwBF/2Zp9Utk/h3yCo8nvbEXAMPLEKEY  write orders shop-*  rate=500
//!   AKIDBILLING 2YbPq7LwXe0/Tn4Kd8Rs+vA6hJzU1mCgEXAMPLEKEY  policy=billing.json
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::num::NonZeroU32;
use std::path::Path;

use slipring_access::{POLICY_BYTES_MAX, Policies, Policy, Rights};
use thiserror::Error;

use super::file_text::decode;
use super::secret::{SecretError, read_private};

/// A larger file is assumed not to be a key file.
const FILE_MAX_BYTES: usize = 1 << 20;

/// A shorter secret could be guessed.
const SECRET_MIN_BYTES: usize = 16;

const QUOTES: [char; 6] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}'];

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
    /// The file is no text, or is too long.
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
         or else `policy=FILE`, and also `rate=N`"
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
    /// A key's rate or policies cannot be used.
    #[error("line {line}: {reason}")]
    Option {
        /// The number of the line, from 1.
        line: usize,
        reason: String,
    },
    /// A line is not a key for backups.
    #[error("line {line} must be 64 hexadecimal digits, as `openssl rand -hex 32` prints them")]
    BackupKeyLine {
        /// The number of the line, from 1.
        line: usize,
    },
    /// The file has no key for backups.
    #[error("holds no key: make one with `openssl rand -hex 32`")]
    NoBackupKey,
}

/// Reads the access keys in a file, and the policies that lie beside it.
pub fn read_access_keys(path: &Path) -> Result<Vec<AccessKeyPair>, AccessKeysError> {
    let folder = path.parent().unwrap_or(Path::new(""));
    keys_of(&read_key_file(path)?, |name| read_policy_text(&folder.join(name)))
}

fn read_policy_text(path: &Path) -> Result<String, String> {
    let unreadable = |error: std::io::Error| format!("cannot be read: {error}");
    // Opening a pipe would wait for its writer.
    if !path.metadata().map_err(unreadable)?.is_file() {
        return Err("is not a regular file".to_owned());
    }
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(unreadable)?;
    file.take(POLICY_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > POLICY_BYTES_MAX {
        return Err(format!("is larger than {} KiB", POLICY_BYTES_MAX >> 10));
    }
    decode(&bytes).map_err(|reason| format!("cannot be read: {reason}"))
}

pub(super) fn read_key_file(path: &Path) -> Result<String, AccessKeysError> {
    let bytes = read_private(path, FILE_MAX_BYTES + 1)?;
    decode(&bytes).ok().filter(|_| bytes.len() <= FILE_MAX_BYTES).ok_or(AccessKeysError::NotText)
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

/// Describes the keys whose lines load, but probably do not mean what they say.
pub fn doubts_about(keys: &[AccessKeyPair]) -> Vec<String> {
    let is_quoted = |word: &str| word.starts_with(QUOTES) && word.ends_with(QUOTES);
    let mut doubts = Vec::new();
    for AccessKeyPair { id, secret, rights } in keys {
        if let Some(second) = rights.role_among_tables() {
            doubts.push(format!(
                "the access key `{id}` has the role `{}` on all of its tables, because `{second}` counts as the name \
                 of a table: a key has one role, so use two keys or a policy",
                rights.role()
            ));
        }
        if is_quoted(id) || is_quoted(secret) {
            doubts.push(format!(
                "the quotes count as a part of the id or the secret of the access key `{id}`: remove them"
            ));
        }
    }
    doubts
}

/// `read` returns the text of a policy file, or what is wrong with that file.
fn keys_of(text: &str, read: impl Fn(&str) -> Result<String, String>) -> Result<Vec<AccessKeyPair>, AccessKeysError> {
    let mut policy_files = PolicyFiles { read: &read, parsed: BTreeMap::new() };
    let mut keys = Vec::new();
    let mut ids = BTreeSet::new();
    let mut first_without_role = None;
    for (line, words) in key_lines(text) {
        let mut words = words_of(words, 2);
        let (Some(id), Some(secret)) = (words.next(), words.next()) else {
            return Err(AccessKeysError::Line { line });
        };
        // The second case is a line without its secret, or the rest of a wrapped one.
        if secret.len() < SECRET_MIN_BYTES || secret.starts_with("policy=") {
            return Err(AccessKeysError::Line { line });
        }
        if !ids.insert(id) {
            return Err(AccessKeysError::Twice { line });
        }
        let rights = rights_of(line, words, &mut policy_files)?;
        if rights.is_unstated() {
            first_without_role.get_or_insert(line);
        }
        keys.push(AccessKeyPair { id: id.to_owned(), secret: secret.to_owned(), rights });
    }
    // Earlier versions know neither word, so no file that they accept is refused here.
    let has_options = keys.iter().any(|key| key.rights.has_policies() || key.rights.rate().is_some());
    if let Some(line) = first_without_role.filter(|_| has_options) {
        let reason = "the key has neither a role nor a policy, as if the line before it were wrapped: join the lines, \
                      or add `admin`";
        return Err(AccessKeysError::Option { line, reason: reason.to_owned() });
    }
    if keys.is_empty() { Err(AccessKeysError::Empty) } else { Ok(keys) }
}

/// Parses the words after a secret.
fn rights_of<'a>(
    line: usize,
    words: impl Iterator<Item = &'a str>,
    policy_files: &mut PolicyFiles<'a>,
) -> Result<Rights, AccessKeysError> {
    let refused = |reason: String| AccessKeysError::Option { line, reason };
    let (mut role_and_tables, mut policies, mut rate) = (Vec::new(), Vec::new(), None);
    for word in words {
        match word.split_once('=') {
            Some(("policy", name)) if !name.is_empty() => policies.push(policy_files.get(name).map_err(refused)?),
            Some(("rate", number)) if rate.is_none() => {
                let invalid = |_| refused("`rate=` takes a whole number of requests per second, from 1 up".to_owned());
                rate = Some(number.parse::<NonZeroU32>().map_err(invalid)?);
            }
            _ => role_and_tables.push(word),
        }
    }
    let of_role = Rights::parse_role(&role_and_tables).ok_or(AccessKeysError::Rights { line })?;
    let rights = match (policies.is_empty(), role_and_tables.is_empty()) {
        (true, _) => of_role,
        (false, true) => Rights::of_policies(Policies::new(policies).map_err(refused)?),
        (false, false) => return Err(refused("a key has a role or policies, never both".to_owned())),
    };
    Ok(rights.with_rate(rate))
}

/// Reads each file once, however many keys name it.
struct PolicyFiles<'a> {
    read: &'a dyn Fn(&str) -> Result<String, String>,
    parsed: BTreeMap<&'a str, Policy>,
}

impl<'a> PolicyFiles<'a> {
    fn get(&mut self, name: &'a str) -> Result<Policy, String> {
        if let Some(policy) = self.parsed.get(name) {
            return Ok(policy.clone());
        }
        let text = (self.read)(name).map_err(|reason| format!("{name} {reason}"))?;
        let policy = Policy::parse(name, &text)?;
        self.parsed.insert(name, policy.clone());
        Ok(policy)
    }
}

#[cfg(test)]
mod tests {
    use slipring_access::Action;

    use super::{AccessKeyPair, AccessKeysError, POLICY_BYTES_MAX, read_policy_text};

    const READ_ONLY: &str = r#"{"Statement": {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*"}}"#;

    fn keys_of(text: &str) -> Result<Vec<AccessKeyPair>, AccessKeysError> {
        super::keys_of(text, |name| (name == "read.json").then(|| READ_ONLY.to_owned()).ok_or("is missing".to_owned()))
    }

    #[test]
    fn a_key_has_a_role_or_policies_and_may_have_a_rate() {
        let keys = keys_of("a 0123456789abcdef write shop-* rate=500\nb 0123456789abcdef policy=read.json").unwrap();
        let may_put = |key: &AccessKeyPair| key.rights.allows(&Action::PUT_ITEM.on_table("shop-carts"));
        assert_eq!((keys[0].rights.rate().map(u32::from), may_put(&keys[0])), (Some(500), true));
        assert_eq!((keys[1].rights.kind(), may_put(&keys[1])), ("policy", false));
    }

    #[test]
    fn a_mistake_in_an_option_is_explained() {
        let cases = [
            ("read rate=0", "line 1: `rate=` takes a whole number"),
            ("read rate=1 rate=2", "line 1 may have only a role"),
            ("read policy=read.json", "line 1: a key has a role or policies"),
            ("policy=other.json", "line 1: other.json is missing"),
            ("rate=5", "line 1: the key has neither a role nor a policy"),
            (
                "read rate=5 orders\nbilling-refunds billing-customers",
                "line 2: the key has neither a role nor a policy",
            ),
            ("read\nbilling policy=read-everything.json", "line 2 must be an id and a secret"),
        ];
        for (rest, beginning) in cases {
            let error = keys_of(&format!("a 0123456789abcdef {rest}")).unwrap_err().to_string();
            assert!(error.starts_with(beginning), "{rest}: {error}");
        }
    }

    #[test]
    fn a_policy_loads_as_editors_save_it_unless_it_is_too_large() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let saved_as = |bytes: Vec<u8>| {
            std::fs::write(file.path(), bytes).unwrap();
            super::keys_of("a 0123456789abcdef policy=read.json", |_| read_policy_text(file.path()))
        };
        let marked = format!("\u{feff}{}\r\n", READ_ONLY.replace(", ", ",\r\n"));
        let expected = keys_of("a 0123456789abcdef policy=read.json");
        assert_eq!(saved_as(marked.clone().into_bytes()), expected);
        assert_eq!(saved_as(marked.encode_utf16().flat_map(u16::to_le_bytes).collect()), expected);
        let error = saved_as(vec![b' '; POLICY_BYTES_MAX + 1]).unwrap_err();
        assert_eq!(error.to_string(), "line 1: read.json is larger than 64 KiB");
    }

    #[test]
    fn a_line_is_a_key() {
        let keys =
            keys_of("\u{feff}# mine\n  # indented\n\nAKID 0123456789abcdef\r\nOTHER\tfedcba9876543210 \n").unwrap();
        let pairs: Vec<_> = keys.iter().map(|key| (key.id.as_str(), key.secret.as_str())).collect();
        assert_eq!(pairs, [("AKID", "0123456789abcdef"), ("OTHER", "fedcba9876543210")]);
        assert!(!format!("{keys:?}").contains("0123"), "secrets are not shown");
    }

    #[test]
    fn a_comment_may_follow_a_key_whose_secret_begins_like_one() {
        assert_eq!(keys_of("a #123456789abcdef read orders # admin"), keys_of("a #123456789abcdef read orders"));
        assert_eq!(keys_of("a #123456789abcdef read").unwrap()[0].secret, "#123456789abcdef");
    }

    #[test]
    fn a_key_file_loads_in_utf_16() {
        let (file, text) = (tempfile::NamedTempFile::new().unwrap(), "\u{feff}a 0123456789abcdef read\r\n");
        std::fs::write(file.path(), Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
        assert_eq!(super::read_access_keys(file.path()), keys_of(text));
    }

    #[test]
    fn a_second_role_and_quotes_load_with_a_warning() {
        let doubts = |line| super::doubts_about(&keys_of(line).unwrap()).concat();
        assert!(doubts("shop 0123456789abcdef write orders read payroll").contains("`read` counts as the name"));
        assert!(doubts("\"shop\" 0123456789abcdef read").contains("the quotes"));
        assert!(!doubts("shop '0123456789abcdef' read").contains("0123"));
        assert_eq!(doubts("shop 0123456789abcdef write orders readings"), "");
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
