//! A change of one item that depends on the item's current value. The item's sequencer evaluates
//! it.
//!
//! ```text
//!   the current item ───▶ condition holds? ──no──▶ ConditionFailed
//!                               │ yes
//!                               ▼
//!                          put | delete | update | keep ──▶ the new item
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::{CodecError, EMPTY_ITEM};
use super::expression::{Condition, EncodedFilter, Update, UpdateError, UpdateFailure};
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
        let present = present.map(Item::to_bytes);
        let next = self.decide_encoded(&IndexKeyRules::default(), present.as_ref(), key);
        // Nothing else keeps an item that was just encoded from being read.
        let next = next.unwrap_or(Err(UpdateError::ItemTooDeep.into()))?;
        next.map(|next| Item::from_bytes(&next).map_err(|_| UpdateError::ItemTooDeep.into())).transpose()
    }

    /// Like [`decide`](Self::decide), from and to encoded items. It also checks the index keys that
    /// the change writes. The outer error means that the present item is damaged.
    pub(super) fn decide_encoded(
        &self,
        rules: &IndexKeyRules,
        present: Option<&Bytes>,
        key: &Item,
    ) -> Result<Result<Option<Bytes>, Refused>, CodecError> {
        // An invalid put is refused whether or not its condition holds.
        if let Action::Put(item) = &self.action
            && let Err(error) = rules.check(item)
        {
            return Ok(Err(error.into()));
        }
        let old = present.map(Bytes::as_ref);
        if let Some(condition) = &self.condition
            && !EncodedFilter::new(condition).holds(old.unwrap_or(EMPTY_ITEM))?
        {
            return Ok(Err(Refused::ConditionFailed));
        }
        Ok(match &self.action {
            Action::Put(item) => item.validate().map(|()| Some(item.to_bytes())).map_err(Refused::from),
            Action::Delete => Ok(None),
            Action::Keep => Ok(present.cloned()),
            Action::Update(update) => match update.apply_to_encoded(old, key) {
                Ok(None) => Ok(None),
                Ok(Some(new)) => rules.check_update(old, &new)?.map(|()| Some(new)).map_err(Refused::from),
                Err(UpdateFailure::Refused(error)) => Err(error.into()),
                Err(UpdateFailure::Damaged(error)) => return Err(error),
            },
        })
    }
}
