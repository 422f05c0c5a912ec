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

impl KeyValue {
    /// Returns the text that [`KeyAttribute::value_from_text`] reads.
    #[doc(hidden)]
    pub fn to_text(&self) -> String {
        match self {
            Self::S(text) => text.clone(),
            Self::N(number) => number.to_string(),
            Self::B(bytes) => STANDARD.encode(bytes),
        }
    }
}

impl KeyAttribute {
    /// Sets this key attribute in `item`, unless the item already has the same value.
    ///
    /// # Errors
    ///
    /// [`OtherKey`] if the item has a different value for the attribute.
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

    /// Converts a value to a key value, if it has this attribute's type.
    pub(super) fn key_value(&self, value: &AttributeValue) -> Option<KeyValue> {
        match (self.kind, value) {
            (KeyKind::S, AttributeValue::S(text)) => Some(KeyValue::S(text.clone())),
            (KeyKind::N, AttributeValue::N(number)) => Some(KeyValue::N(*number)),
            (KeyKind::B, AttributeValue::B(bytes)) => Some(KeyValue::B(bytes.clone())),
            _ => None,
        }
    }

    /// Parses a value of this attribute from typed text. Bytes are given in base64.
    ///
    /// # Errors
    ///
    /// [`KeyError`] if the text is not a value of the attribute's type.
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

/// An item's key attribute differs from the key that the item is to be stored under. Leave the
/// attribute out, or make it match.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the item's {attribute:?} is not {given}, as the key says")]
pub struct OtherKey {
    /// The key attribute.
    pub attribute: String,
    /// The value in the key, as text.
    pub given: String,
}
