//! Items and keys as DynamoDB JSON. They are passed on unchanged, and only parsed to compare them.

use serde_json::{Map, Value};
use xxhash_rust::xxh3::xxh3_128;

use crate::item::item_from_dynamodb_json;

/// A hash of an item or a key. It ignores the spelling of numbers and the order of sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Digest(u128);

impl Digest {
    pub(super) fn of(item: &Value) -> Self {
        match item_from_dynamodb_json(item) {
            Ok(item) => Self(xxh3_128(&item.to_bytes())),
            // Another server may hold values that Slipring refuses.
            Err(_) => Self(xxh3_128(item.to_string().as_bytes())),
        }
    }
}

/// The key of an item.
#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) id: Digest,
    pub(super) json: Value,
}

impl Key {
    pub(super) fn new(json: Value) -> Self {
        Self { id: Digest::of(&json), json }
    }

    /// Returns `None` if the item lacks one of the key attributes with these names.
    pub(super) fn of_item(item: &Value, names: &[String]) -> Option<Self> {
        let attributes = names.iter().map(|name| Some((name.clone(), item.get(name)?.clone())));
        attributes.collect::<Option<Map<_, _>>>().map(|key| Self::new(key.into()))
    }
}

/// A key with its item, or with none if the item is deleted.
pub(super) struct Version {
    pub(super) key: Key,
    pub(super) item: Option<Value>,
}

/// Whether two items are equal, or both absent.
pub(super) fn are_equal(one: Option<&Value>, other: Option<&Value>) -> bool {
    one == other || one.map(Digest::of) == other.map(Digest::of)
}

/// Takes an array out of a reply.
pub(super) fn take_array(reply: &mut Value, pointer: &str) -> Option<Vec<Value>> {
    reply.pointer_mut(pointer)?.as_array_mut().map(std::mem::take)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::are_equal;
    use crate::item::{arbitrary, item_to_dynamodb_json};

    /// Reverses all sets, and gives all numbers a leading zero.
    fn respell(value: &mut Value) {
        let pad = |number: &mut Value| {
            let text = number.as_str().unwrap();
            *number = text.strip_prefix('-').map_or(format!("0{text}"), |rest| format!("-0{rest}")).into();
        };
        let (kind, content) = value.as_object_mut().unwrap().iter_mut().next().unwrap();
        match (kind.as_str(), content) {
            ("N", number) => pad(number),
            ("NS", Value::Array(numbers)) => numbers.iter_mut().for_each(pad),
            ("SS" | "BS", Value::Array(members)) => members.reverse(),
            ("L", Value::Array(elements)) => elements.iter_mut().for_each(respell),
            ("M", Value::Object(members)) => members.values_mut().for_each(respell),
            _ => {}
        }
    }

    proptest! {
        #[test]
        fn items_are_compared_by_value(one in arbitrary::item(), other in arbitrary::item()) {
            let (json, other_json) = (item_to_dynamodb_json(&one), item_to_dynamodb_json(&other));
            let mut respelled = json.clone();
            respelled.as_object_mut().unwrap().values_mut().for_each(respell);
            prop_assert!(are_equal(Some(&json), Some(&respelled)));
            prop_assert_eq!(are_equal(Some(&respelled), Some(&other_json)), one == other);
            prop_assert!(!are_equal(Some(&json), None));
        }
    }
}
