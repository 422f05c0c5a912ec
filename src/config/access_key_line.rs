//! One line of the file of access keys. A line that could be a slip is refused, and the error says
//! what to write instead.
//!
//! ```text
//!   AKIDSHOP    <a-random-secret>  write orders shop-*  rate=500
//!   AKIDBILLING <a-random-secret>  policy=billing.json  # a comment
//!   tenants     <a-random-secret>  policy=tenant.json  trust=shop-trust.json  tag:team=shop
//! ```

use std::fmt;
use std::num::NonZeroU32;

use slipring_access::{Policies, Policy, Principal, Rights, RoleError, TagError, TrustPolicy, check_tags, is_iam_name};
use thiserror::Error;

use super::key_text::words_of;
use super::secret::SECRET_MIN_BYTES;

const QUOTES: [char; 6] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}'];

const OPTIONS: [&str; 3] = ["policy=", "trust=", "tag:"];

/// The marks with which templates and manuals enclose what is still to be filled in.
const PLACEHOLDERS: [(&str, &str); 4] = [("${", "}"), ("$(", ")"), ("{{", "}}"), ("<", ">")];

/// These secrets are public, because published manuals show them.
const PUBLISHED_SECRETS: [&str; 4] = [
    "4f1c9a7be2d05836a1b7c3e9d4f60a25",
    "9d27e0b5c8a3416f7e2b90c4d1a85f63",
    "c6a81f3e5b7d2049e8f1a3c5b6d70e92",
    "0b7e41c95d2a68f3e1c7940a5b3d8f26",
];

/// An access key. `Debug` does not show its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKeyPair {
    /// The access key id, which each request names.
    pub id: String,
    /// The secret that signs requests.
    pub secret: String,
    pub rights: Rights,
    /// Who may assume the key, if it is a role.
    pub trust: Option<TrustPolicy>,
}

impl AccessKeyPair {
    pub fn new(id: impl Into<String>, secret: impl Into<String>, rights: Rights) -> Self {
        Self { id: id.into(), secret: secret.into(), rights, trust: None }
    }

    /// Whether the key can only be assumed. Its secret then signs only session tokens.
    pub fn is_role(&self) -> bool {
        self.trust.is_some()
    }
}

impl fmt::Debug for AccessKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeyPair").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Why a line gives no key. No secret is ever shown.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(super) enum LineError {
    #[error("a key must begin with an id and a secret of at least {SECRET_MIN_BYTES} bytes, with a blank between them")]
    NoKey,
    #[error("quotes would count as a part of the id or the secret: remove them")]
    Quotes,
    #[error("this looks like a comment, but would still be a key: begin a comment with `#`")]
    ForeignComment,
    #[error("the secret is a placeholder: fill it in, for example with the output of `openssl rand -hex 16`")]
    Placeholder,
    #[error("the secret is an example from the manual: replace it with the output of `openssl rand -hex 16`")]
    Published,
    #[error(transparent)]
    Role(#[from] RoleError),
    #[error(
        "the comment may hide the key's tables, and then it would have all of them: write its tables, or `*` for all, \
         before the `#`, or comment out the whole line"
    )]
    CommentForTables,
    #[error("a key has a role or policies, never both")]
    RoleAndPolicies,
    #[error("`rate=` takes a whole number of requests per second, from 1 up")]
    Rate,
    #[error("a key has at most one `trust=FILE`: put all statements into that file")]
    Trust,
    #[error("the id of a key with `trust=` is the name of a role, so it takes only letters, digits and `_+=,.@-`")]
    RoleName,
    #[error("a tag is written as `tag:NAME=VALUE`")]
    TagWithoutValue,
    #[error("a tag limits nothing by itself: add a `policy=FILE` with a condition on it, or remove it")]
    UnusedTag,
    #[error(transparent)]
    Tag(#[from] TagError),
    #[error("{0}")]
    Policy(String),
    #[error("another line has the same id: remove one of them")]
    Twice,
    #[error("the next line may be the rest of this one: join them, or correct that line")]
    Wrapped,
    #[error(
        "the file ends within the line, which may have lost its tables or a policy: if the line is whole, end it \
         with a line break"
    )]
    Unfinished,
}

impl LineError {
    /// Whether the line may be the rest of a wrapped one.
    pub(super) fn may_be_a_rest(&self) -> bool {
        matches!(self, Self::NoKey | Self::Role(RoleError::Missing | RoleError::Unknown))
    }
}

/// `policy` and `trust` return the policy in a file, or what is wrong with that file.
pub(super) fn parse<'a>(
    line: &'a str,
    policy: impl FnMut(&'a str) -> Result<Policy, String>,
    trust: impl FnOnce(&'a str) -> Result<TrustPolicy, String>,
) -> Result<AccessKeyPair, LineError> {
    let words = Vec::from_iter(words_of(line, 2));
    let [id, secret, after_secret @ ..] = &words[..] else { return Err(LineError::NoKey) };
    check_id_and_secret(id, secret)?;
    let mut words = after_secret.to_vec();
    let trust_files = take_options(&mut words, "trust=");
    let tags = tags_of(&take_options(&mut words, "tag:"))?;
    let has_policy = words.iter().any(|word| word.starts_with("policy="));
    if !tags.is_empty() && !has_policy && trust_files.is_empty() {
        return Err(LineError::UnusedTag);
    }
    let principal = Principal { name: Some((*id).to_owned()), tags, claims: Vec::new() };
    let rights = rights_of(&words, policy)?.with_principal(principal);
    if has_comment(line) && rights.names_no_table() {
        return Err(LineError::CommentForTables);
    }
    let trust = match trust_files[..] {
        [] => None,
        [_] if !is_iam_name(id) => return Err(LineError::RoleName),
        [name] if !name.is_empty() => Some(trust(name).map_err(LineError::Policy)?),
        _ => return Err(LineError::Trust),
    };
    Ok(AccessKeyPair { trust, ..AccessKeyPair::new(*id, *secret, rights) })
}

/// Removes the words with this prefix, and returns their rests.
fn take_options<'a>(words: &mut Vec<&'a str>, prefix: &str) -> Vec<&'a str> {
    words.extract_if(.., |word| word.starts_with(prefix)).map(|word| &word[prefix.len()..]).collect()
}

fn tags_of(words: &[&str]) -> Result<Vec<(String, String)>, LineError> {
    let mut tags = Vec::new();
    for word in words {
        let (name, value) = word.split_once('=').filter(|(_, it)| !it.is_empty()).ok_or(LineError::TagWithoutValue)?;
        tags.push((name.to_owned(), value.to_owned()));
    }
    check_tags(&tags)?;
    tags.sort_unstable();
    Ok(tags)
}

pub(super) fn has_comment(line: &str) -> bool {
    line.split_whitespace().count() > words_of(line, 2).count()
}

fn check_id_and_secret(id: &str, secret: &str) -> Result<(), LineError> {
    let is_quoted = |word: &str| word.starts_with(QUOTES) && word.ends_with(QUOTES);
    // The second case is a line without its secret, or the rest of a wrapped one.
    if secret.len() < SECRET_MIN_BYTES || OPTIONS.iter().any(|option| secret.starts_with(option)) {
        Err(LineError::NoKey)
    } else if is_quoted(id) || is_quoted(secret) {
        Err(LineError::Quotes)
    } else if [";", "//", "--"].iter().any(|mark| id.starts_with(mark)) {
        Err(LineError::ForeignComment)
    } else if is_placeholder(secret) {
        Err(LineError::Placeholder)
    } else if PUBLISHED_SECRETS.contains(&secret) {
        Err(LineError::Published)
    } else {
        Ok(())
    }
}

fn is_placeholder(secret: &str) -> bool {
    let is_variable = |name: &str| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    let is_enclosed = |(open, close): &(&str, &str)| secret.starts_with(open) && secret.ends_with(close);
    secret.strip_prefix('$').is_some_and(is_variable) || PLACEHOLDERS.iter().any(is_enclosed)
}

fn rights_of<'a>(
    words: &[&'a str],
    mut policy: impl FnMut(&'a str) -> Result<Policy, String>,
) -> Result<Rights, LineError> {
    let (mut role_and_tables, mut policies, mut rate) = (Vec::new(), Vec::new(), None);
    for &word in words {
        match word.split_once('=') {
            Some(("policy", name)) if !name.is_empty() => policies.push(policy(name).map_err(LineError::Policy)?),
            Some(("rate", number)) if rate.is_none() => {
                rate = Some(number.parse::<NonZeroU32>().map_err(|_| LineError::Rate)?);
            }
            _ => role_and_tables.push(word),
        }
    }
    let rights = match (policies.is_empty(), role_and_tables.is_empty()) {
        (true, _) => Rights::parse_role(&role_and_tables)?,
        (false, true) => Rights::of_policies(Policies::new(policies).map_err(LineError::Policy)?),
        (false, false) => return Err(LineError::RoleAndPolicies),
    };
    Ok(rights.with_rate(rate))
}

#[cfg(test)]
mod tests {
    use slipring_access::{Action, Policy, RoleError, TagError, TrustPolicy};

    use super::{AccessKeyPair, LineError};

    fn parse(line: &str) -> Result<AccessKeyPair, LineError> {
        let read_only = r#"{"Statement": {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*"}}"#;
        let policy =
            |name| if name == "read.json" { Policy::parse(name, read_only) } else { Err("missing".to_owned()) };
        let by_ops = r#"{"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole",
            "Principal": {"AWS": "arn:aws:iam::000000000000:user/ops"}}}"#;
        super::parse(&line.replace("SECRET", "0123456789abcdef"), policy, |name| TrustPolicy::parse(name, by_ops))
    }

    #[test]
    fn a_key_may_have_tags_and_a_trust_policy() {
        let key = parse("a SECRET tag:tenant=acme read trust=ops.json orders tag:plan=a=b").unwrap();
        let principal = key.rights.principal();
        let tags = Vec::from_iter(principal.tags.iter().map(|(name, value)| format!("{name} {value}")));
        assert_eq!((principal.name.as_deref(), tags.join(", ")), (Some("a"), "plan a=b, tenant acme".to_owned()));
        assert!(key.is_role() && key.rights.covers("orders") && !parse("a SECRET read").unwrap().is_role());
    }

    #[test]
    fn a_key_has_a_role_or_policies_and_may_have_a_rate() {
        let [shop, reader] =
            ["a SECRET write shop-* rate=500", "b\tSECRET policy=read.json"].map(|it| parse(it).unwrap());
        let may_put = |key: &AccessKeyPair| key.rights.allows(&Action::PUT_ITEM.on_table("shop-carts"));
        assert_eq!((shop.rights.rate().map(u32::from), may_put(&shop)), (Some(500), true));
        assert_eq!((reader.rights.kind(), may_put(&reader)), ("policy", false));
        assert!(!format!("{shop:?}").contains("0123"), "secrets are not shown");
    }

    #[test]
    fn a_comment_may_follow_tables_and_a_secret_may_begin_like_one() {
        assert_eq!(parse("a SECRET read orders # admin"), parse("a SECRET read orders"));
        assert!(parse("a SECRET admin * # operators").is_ok() && parse("a SECRET policy=read.json # a").is_ok());
        assert_eq!(parse("a #123456789abcdef read").unwrap().secret, "#123456789abcdef");
    }

    #[test]
    fn a_line_that_could_be_a_slip_is_refused() {
        let cases = [
            ("a", LineError::NoKey),
            ("a short read", LineError::NoKey),
            ("a policy=read-everything.json", LineError::NoKey),
            ("\"a\" SECRET read", LineError::Quotes),
            ("a 'SECRET' read", LineError::Quotes),
            (";a SECRET read", LineError::ForeignComment),
            ("a ${PASSWORD_OF_THE_SHOP} read", LineError::Placeholder),
            ("a $PASSWORD_OF_THE_SHOP read", LineError::Placeholder),
            ("a <a-random-secret> read", LineError::Placeholder),
            ("ops 4f1c9a7be2d05836a1b7c3e9d4f60a25 admin", LineError::Published),
            ("a SECRET", RoleError::Missing.into()),
            ("a SECRET #read", RoleError::Missing.into()),
            ("a SECRET rate=5", RoleError::Missing.into()),
            ("a SECRET write #orders", LineError::CommentForTables),
            ("a SECRET write rate=5 # orders", LineError::CommentForTables),
            ("trust=a.json tag:tenant=acme-and-sons read", LineError::NoKey),
            ("a SECRET trust=a.json", RoleError::Missing.into()),
            ("a SECRET read trust a.json", RoleError::OptionWithoutSign.into()),
            ("a SECRET read trust=a.json trust=b.json", LineError::Trust),
            ("a/b SECRET read trust=a.json", LineError::RoleName),
            ("a SECRET read tag:tenant", LineError::TagWithoutValue),
            ("a SECRET write app tag:tenant=acme", LineError::UnusedTag),
            ("a SECRET read tag:tenant=", LineError::TagWithoutValue),
            ("a SECRET read tag:tenant=*", TagError::Value.into()),
            ("a SECRET read tag:tenant=a tag:Tenant=b", TagError::Twice.into()),
            ("a SECRET read rate=0", LineError::Rate),
            ("a SECRET read rate=1 rate=2", RoleError::NotATable.into()),
            ("a SECRET read policy=read.json", LineError::RoleAndPolicies),
            ("a SECRET policy=other.json", LineError::Policy("missing".to_owned())),
        ];
        for (line, error) in cases {
            assert_eq!(parse(line), Err(error), "{line}");
        }
    }
}
