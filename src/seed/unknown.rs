//! Values that only a deployment knows, and `--seed-var`, which supplies them.
//!
//! Most of a template has nothing to do with its tables. So a value that cannot be resolved is no
//! error at first: a mark with the reason takes its place, and counts only where a table needs it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::allowance::Unbounded;

/// A mark has the form of a call to an intrinsic function of this name.
pub(super) const MARK: &str = "Fn::Unknown";

const ADVICE: &str = "; supply it with --seed-var ";

/// Why a variable or a function has no value.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unresolved {
    Unknown(String),
    Unbounded(Unbounded),
}

/// The values of `--seed-var`.
#[derive(Default)]
pub(super) struct Supplied {
    values: BTreeMap<String, String>,
    used: RefCell<BTreeSet<String>>,
}

impl Unresolved {
    /// Explains `why` there is no value, and how to supply one under `name`.
    pub(super) fn supply(why: &str, name: &str) -> Self {
        let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || ":/._-".contains(letter));
        let quote = if is_plain { "" } else { "'" };
        Self::Unknown(format!("{why}{ADVICE}{quote}{name}=VALUE{quote}"))
    }

    /// Adds how to supply the value under `name`, unless the reason has such advice already.
    pub(super) fn or_supply(self, name: &str) -> Self {
        match self {
            Self::Unknown(why) if !why.contains(ADVICE) => Self::supply(&why, name),
            other => other,
        }
    }

    /// Turns an unknown value into its mark.
    pub(super) fn into_mark(self) -> Result<Value, Unbounded> {
        match self {
            Self::Unknown(reason) => Ok(json!({MARK: reason})),
            Self::Unbounded(unbounded) => Err(unbounded),
        }
    }

    /// Returns the reason, for a value whose failure need not fail the seed.
    pub(super) fn into_reason(self) -> String {
        match self {
            Self::Unknown(reason) => reason,
            Self::Unbounded(unbounded) => unbounded.to_string(),
        }
    }

    /// See [`Unbounded::blame`].
    pub(super) fn blame(self, culprit: &str) -> Self {
        match self {
            Self::Unbounded(unbounded) => Self::Unbounded(unbounded.blame(culprit)),
            unknown => unknown,
        }
    }
}

impl From<Unbounded> for Unresolved {
    fn from(unbounded: Unbounded) -> Self {
        Self::Unbounded(unbounded)
    }
}

/// Returns the reason if `value` itself is a mark.
pub(super) fn reason_of(value: &Value) -> Option<&str> {
    value.get(MARK)?.as_str()
}

/// Returns the reasons of all marks within `value`.
pub(super) fn reasons_within(value: &Value) -> BTreeSet<&str> {
    match (reason_of(value), value) {
        (Some(reason), _) => BTreeSet::from([reason]),
        (None, Value::Array(elements)) => elements.iter().flat_map(reasons_within).collect(),
        (None, Value::Object(members)) => members.values().flat_map(reasons_within).collect(),
        (None, _) => BTreeSet::new(),
    }
}

impl Supplied {
    /// The last value of a name counts.
    pub(super) fn new(values: &[(String, String)]) -> Self {
        Self { values: values.iter().cloned().collect(), used: RefCell::default() }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let value = self.values.get(name)?;
        self.used.borrow_mut().insert(name.to_owned());
        Some(value)
    }

    /// Returns the names that no file has asked for, which are probably mistyped.
    pub(super) fn unused(&self) -> impl Iterator<Item = &String> {
        self.values.keys().filter(|name| !self.used.borrow().contains(*name))
    }
}

/// CloudFormation and Serverless treat all scalars as strings.
pub(super) fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
