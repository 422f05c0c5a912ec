//! Decides what becomes of an item that matches.
//!
//! A run may be repeated after a kill or a lost answer, and cannot tell which items it has seen.
//! So an update must leave each item in a state that it would not change again: the item no longer
//! matches, or the update has no further effect on it.

use bytes::Bytes;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Condition, DocumentPath, Update, UpdateError};
use slipring_item::{IndexKeyError, IndexKeyRules, Item, Key, TableSchema};
use thiserror::Error;

use crate::cli::usage::UsageError;
use crate::commands::matches::Match;
use crate::failure::Failure;

/// What a command does to each item.
pub(super) enum Edit {
    Delete,
    /// Deletes the item in whatever state it is.
    Truncate,
    Update(Box<Updating>),
}

pub(super) struct Updating {
    pub(super) update: Update,
    condition: Condition,
    index_keys: IndexKeyRules,
}

/// A write that is due.
pub(super) struct Change {
    pub(super) key: Key,
    /// The siblings that were read.
    pub(super) seen: Vec<Version>,
    /// The encoded item of the first of them.
    pub(super) old: Bytes,
    /// `None` deletes the item.
    pub(super) new: Option<Bytes>,
}

pub(super) enum Verdict {
    Write(Change),
    /// The item is already as the update would leave it.
    Unchanged,
    Refused(Key, Refusal),
}

/// Why an item is left as it is.
#[derive(Debug, PartialEq, Error)]
pub(super) enum Refusal {
    #[error("only some of its siblings match: merge them first")]
    OtherSiblings,
    #[error("its siblings differ: merge them first")]
    Siblings,
    #[error("a second run would update it again")]
    Repeats,
    #[error(transparent)]
    Update(#[from] UpdateError),
    #[error(transparent)]
    IndexKey(#[from] IndexKeyError),
}

impl Edit {
    /// Fails if the update changes a key attribute.
    pub(super) fn update(table: &TableSchema, update: Update, condition: Condition) -> Result<Self, UsageError> {
        let names = std::iter::once(&table.partition_key).chain(&table.sort_key).map(|key| key.name.as_str());
        update.check_keys(names).map_err(|error| UsageError::Arguments { text: error.to_string() })?;
        Ok(Self::Update(Box::new(Updating { update, condition, index_keys: table.index_key_rules() })))
    }

    /// Describes a finished item.
    pub(super) fn writes(&self, path: &DocumentPath) -> bool {
        matches!(self, Self::Update(it) if it.update.paths().any(|written| written.root() == path.root()))
    }

    pub(super) fn verb(&self) -> &'static str {
        match self {
            Self::Delete | Self::Truncate => "deleted",
            Self::Update(_) => "updated",
        }
    }

    /// Fails only if the stored item is damaged.
    pub(super) fn decide(&self, table: &TableSchema, found: Match) -> Result<Verdict, Failure> {
        let Match { versions: seen, has_others } = found;
        let old = seen.first().and_then(|version| version.value.clone()).unwrap_or_default();
        let item = Item::from_bytes(&old)?;
        let key = table.key_of(&item).map_err(UsageError::from)?;
        let is_one_item = seen.iter().all(|version| version.value.as_ref() == Some(&old));
        let new = match self {
            _ if has_others => Err(Refusal::OtherSiblings),
            Self::Delete | Self::Truncate => Ok(None),
            Self::Update(_) if !is_one_item => Err(Refusal::Siblings),
            Self::Update(updating) => updating.apply(&item).map(Some),
        };
        Ok(match new {
            Ok(Some(new)) if new == item => Verdict::Unchanged,
            Ok(new) => Verdict::Write(Change { key, seen, old, new: new.as_ref().map(Item::to_bytes) }),
            Err(refusal) => Verdict::Refused(key, refusal),
        })
    }
}

impl Updating {
    fn apply(&self, old: &Item) -> Result<Item, Refusal> {
        let new = self.updated(old)?;
        if let Some(violation) = self.index_keys.violations(Some(old), &new).next() {
            return Err(violation.into());
        }
        let repeats = self.condition.holds(&new) && self.updated(&new).is_ok_and(|again| again != new);
        if repeats { Err(Refusal::Repeats) } else { Ok(new) }
    }

    /// An update needs the key only to create an item.
    fn updated(&self, item: &Item) -> Result<Item, UpdateError> {
        Ok(self.update.apply(Some(item), &Item::new())?.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use slipring_item::item_from_json;

    use super::{Condition, IndexKeyRules, Refusal, Update, Updating};

    #[test]
    fn an_update_is_refused_exactly_if_a_second_run_would_change_the_item_again() {
        let item = item_from_json(&json!({"n": 1, "m": 2, "l": [1, 2]})).unwrap();
        let cases = [
            ("set n = 7", "n > 0", false),
            ("set n = m + 1", "n > 0", false),
            ("set k = if_not_exists(k, 0)", "n > 0", false),
            ("set k = n remove n", "m = 2", false),
            ("set n = n + 1", "n = 1", false),
            ("set n = n + 1, run = 7", "n > 0 and run != 7", false),
            ("set n = n + 1", "n > 0", true),
            ("set n = n + 1, run = 7", "run != 6", true),
            ("add n 1", "n < 5", true),
            ("set n = m, m = n", "n > 0", true),
            ("set l = list_append(l, [3])", "n > 0", true),
            ("remove l[0]", "n > 0", true),
        ];
        for (changes, condition, repeats) in cases {
            let updating = Updating {
                update: Update::from_plain_text(changes).unwrap(),
                condition: Condition::from_plain_text(condition).unwrap(),
                index_keys: IndexKeyRules::default(),
            };
            assert!(updating.condition.holds(&item), "{condition}");
            assert_eq!(updating.apply(&item).err(), repeats.then_some(Refusal::Repeats), "{changes} if {condition}");
        }
    }
}
