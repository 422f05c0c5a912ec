//! A change of one item that depends on the item's current value. The item's sequencer evaluates
//! it.
//!
//! ```text
//!   the current item ───▶ condition holds? ──no──▶ ConditionFailed
//!                               │ yes
//!                               ▼
//!                          put | delete | update | keep ──▶ the new item
//! ```

use serde::{Deserialize, Serialize};

use super::expression::{Condition, Update, UpdateError};
use super::index_key_rules::{IndexKeyError, IndexKeyRules};
use super::value::{Item, ItemError};

/// The action that a [`Modification`] applies to an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Replaces the item with this one.
    Put(Item),
    /// Deletes the item.
    Delete,
    /// Changes some attributes. A missing item is created from its key.
    Update(Update),
    /// Leaves the item unchanged, so that only the condition is checked.
    Keep,
}

/// A change of an item, with an optional condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Modification {
    /// The condition on the current item. A missing item counts as one without attributes.
    pub condition: Option<Condition>,
    /// The change to make if the condition holds.
    pub action: Action,
}

/// Why nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The condition does not hold.
    #[error("The conditional request failed")]
    ConditionFailed,
    /// The update cannot be applied to this item.
    #[error(transparent)]
    Update(#[from] UpdateError),
    /// The new item would break a limit.
    #[error(transparent)]
    Item(#[from] ItemError),
    /// The item would get a value that cannot be the key of an index.
    #[error(transparent)]
    IndexKey(#[from] IndexKeyError),
}

impl Modification {
    /// Returns a change whose condition no item meets.
    #[doc(hidden)]
    pub fn impossible_check() -> Self {
        Self { condition: Some(Condition::Any(Vec::new())), action: Action::Keep }
    }

    /// Returns the new item, or `None` if no item remains. `key` holds the key attributes.
    ///
    /// # Errors
    ///
    /// [`Refused`] if the condition fails or the result is invalid. The item must then stay
    /// unchanged.
    pub fn decide(&self, present: Option<&Item>, key: &Item) -> Result<Option<Item>, Refused> {
        self.decide_in_place(present.cloned(), key)
    }

    /// Whether the outcome depends on the current item.
    pub(super) fn reads_the_item(&self) -> bool {
        self.condition.is_some() || matches!(self.action, Action::Update(_) | Action::Keep)
    }

    fn decide_in_place(&self, present: Option<Item>, key: &Item) -> Result<Option<Item>, Refused> {
        if let Some(condition) = &self.condition
            && !condition.holds(present.as_ref().unwrap_or(&Item::new()))
        {
            return Err(Refused::ConditionFailed);
        }
        let next = match &self.action {
            Action::Put(item) => Some(item.clone()),
            Action::Delete => None,
            Action::Update(update) => update.apply_in_place(present, key)?,
            Action::Keep => return Ok(present),
        };
        next.as_ref().map_or(Ok(()), Item::validate)?;
        Ok(next)
    }

    /// Decides as [`decide`](Self::decide) does, and checks the index keys that the change writes.
    pub(super) fn decide_under(
        &self,
        rules: &IndexKeyRules,
        present: Option<Item>,
        key: &Item,
    ) -> Result<Option<Item>, Refused> {
        // An invalid put is refused whether or not its condition holds.
        if let Action::Put(item) = &self.action {
            rules.check(item)?;
        }
        let index_keys_before = present.as_ref().map(|item| item.select(rules.attributes().map(|key| &key.name)));
        let next = self.decide_in_place(present, key)?;
        if let (Action::Update(_), Some(next)) = (&self.action, &next) {
            rules.check_update(index_keys_before.as_ref(), next)?;
        }
        Ok(next)
    }
}
