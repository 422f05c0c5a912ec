//! An attribute that is part of a table's key.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::key::{KeyError, KeyKind, KeyValue};
use super::value::{AttributeValue, Item};

/// An attribute that is part of a table's key, and that each of its items therefore has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyAttribute {
    /// The attribute's name.
    pub name: String,
    /// The type of its values.
    pub kind: KeyKind,
}

impl KeyAttribute {
    /// Gives an item this key attribute, which it may have already.
    ///
    /// # Errors
    ///
    /// It has another one.
    pub fn fill(&self, item: &mut Item, value: KeyValue) -> Result<(), OtherKey> {
        let given = value.to_string();
        let value = value.into();
        match item.get(&self.name) {
            Some(found) if *found != value => Err(OtherKey { attribute: self.name.clone(), given }),
            Some(_) => Ok(()),
            None => {
                item.insert(self.name.clone(), value);
                Ok(())
            }
        }
    }

    pub(super) fn value_in(&self, item: &Item) -> Result<KeyValue, KeyError> {
        let attribute = || self.name.clone();
        let found = item.get(&self.name).ok_or_else(|| KeyError::MissingAttribute { attribute: attribute() })?;
        self.key_value(found).ok_or_else(|| KeyError::WrongType {
            attribute: attribute(),
            expected: self.kind,
            found: found.type_name(),
        })
    }

    /// A value as that of this key attribute, if it is of its type.
    pub(super) fn key_value(&self, value: &AttributeValue) -> Option<KeyValue> {
        match (self.kind, value) {
            (KeyKind::S, AttributeValue::S(text)) => Some(KeyValue::S(text.clone())),
            (KeyKind::N, AttributeValue::N(number)) => Some(KeyValue::N(*number)),
            (KeyKind::B, AttributeValue::B(bytes)) => Some(KeyValue::B(bytes.clone())),
            _ => None,
        }
    }

    /// A value of this attribute as people type it.
    ///
    /// # Errors
    ///
    /// The text is no value of its type.
    pub fn value_from_text(&self, text: &str) -> Result<KeyValue, KeyError> {
        let attribute = || self.name.clone();
        match self.kind {
            KeyKind::S => Ok(KeyValue::S(text.to_owned())),
            KeyKind::N => {
                text.parse().map(KeyValue::N).map_err(|reason| KeyError::NotANumber { attribute: attribute(), reason })
            }
            KeyKind::B => match STANDARD.decode(text) {
                Ok(bytes) => Ok(KeyValue::B(bytes.into())),
                Err(_) => Err(KeyError::NotBase64 { attribute: attribute() }),
            },
        }
    }

    pub(super) fn check_kind(&self, value: &KeyValue) -> Result<(), KeyError> {
        match value.kind() {
            kind if kind == self.kind => Ok(()),
            kind => {
                Err(KeyError::WrongType { attribute: self.name.clone(), expected: self.kind, found: kind.type_name() })
            }
        }
    }
}

/// An item has a key attribute, and it is not that of the key that it shall be stored under. Leave
/// it out, or give the same.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the item's {attribute:?} is not {given}, as the key says")]
pub struct OtherKey {
    /// The key attribute.
    pub attribute: String,
    /// What the key says, as text.
    pub given: String,
}
