//! Items and keys as DynamoDB JSON. They are passed on unchanged, and only hashed to compare them.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use slipring_item::Number;
use slipring_item::Raw;
use xxhash_rust::xxh3::xxh3_128;

/// DynamoDB allows 32 levels. Values below this one are compared as text.
const DEPTH_MAX: usize = 64;

/// A hash of an item or a key. It ignores the spelling of numbers and the order of sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Digest(u128);

impl Digest {
    pub(super) fn of(item: &Raw) -> Self {
        Self(hash_content("M", item, 0))
    }
}

fn hash_value(value: &Raw, depth: usize) -> u128 {
    unordered(value.members().map(|(kind, content)| joined(kind.as_bytes(), hash_content(&kind, &content, depth + 1))))
}

fn hash_content(kind: &str, content: &Raw, depth: usize) -> u128 {
    let elements = content.elements_at(&[]).into_iter().flatten();
    match kind {
        _ if depth > DEPTH_MAX => xxh3_128(content.as_bytes()),
        "M" => unordered(content.members().map(|(name, value)| joined(name.as_bytes(), hash_value(&value, depth)))),
        "L" => elements.fold(0, |before, value| joined(&before.to_le_bytes(), hash_value(&value, depth))),
        "SS" | "NS" | "BS" => unordered(elements.map(|member| hash_scalar(&member, kind == "NS"))),
        _ => hash_scalar(content, kind == "N"),
    }
}

fn hash_scalar(scalar: &Raw, is_number: bool) -> u128 {
    let Some(text) = scalar.to_text() else { return xxh3_128(scalar.as_bytes()) };
    // Another server may hold numbers that Slipring refuses.
    let number = if is_number { text.parse::<Number>().ok() } else { None };
    xxh3_128(number.map_or(text, |number| number.to_string()).as_bytes())
}

fn joined(label: &[u8], hash: u128) -> u128 {
    xxh3_128(&[label, &hash.to_le_bytes()].concat())
}

fn unordered(hashes: impl Iterator<Item = u128>) -> u128 {
    hashes.fold(0, u128::wrapping_add)
}

/// The key of an item. It does not keep the reply in memory that it came with.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub(super) struct Key {
    pub(super) id: Digest,
    pub(super) json: Raw,
}

impl From<Value> for Key {
    fn from(value: Value) -> Self {
        let json = Raw::of(&value);
        Self { id: Digest::of(&json), json }
    }
}

impl From<Key> for Value {
    fn from(key: Key) -> Self {
        key.json.to_value()
    }
}

impl Key {
    /// Returns `None` if the item lacks one of the key attributes with these names.
    pub(super) fn of_item(item: &Raw, names: &[String]) -> Option<Self> {
        let attributes = names.iter().map(|name| Some((name.clone(), item.at(&[name])?.to_value())));
        attributes.collect::<Option<Map<_, _>>>().map(|key| Value::Object(key).into())
    }
}

/// A key with its item, or with none if the item is deleted.
pub(super) struct Version {
    pub(super) key: Key,
    pub(super) item: Option<Raw>,
}

/// Whether two items are equal, or both absent.
pub(super) fn are_equal(one: Option<&Raw>, other: Option<&Raw>) -> bool {
    one == other || one.zip(other).is_some_and(|(one, other)| Digest::of(one) == Digest::of(other))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;
    use slipring_item::{arbitrary, item_to_dynamodb_json};

    use super::{Raw, are_equal};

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
            let [json, other_json, respelled] = [&json, &other_json, &respelled].map(Raw::of);
            prop_assert!(are_equal(Some(&json), Some(&respelled)));
            prop_assert_eq!(are_equal(Some(&respelled), Some(&other_json)), one == other);
            prop_assert!(!are_equal(Some(&json), None));
        }
    }

    #[test]
    fn items_with_the_same_parts_in_other_places_differ() {
        let items = [
            r#"{"a": {"N": "1"}, "b": {"N": "2"}}"#,
            r#"{"a": {"N": "2"}, "b": {"N": "1"}}"#,
            r#"{"a": {"S": "1"}, "b": {"N": "2"}}"#,
            r#"{"a": {"S": "01"}, "b": {"N": "2"}}"#,
            r#"{"a": {"L": [{"N": "1"}, {"N": "2"}]}}"#,
            r#"{"a": {"L": [{"N": "2"}, {"N": "1"}]}}"#,
            r#"{"a": {"L": [{"L": [{"N": "1"}]}, {"N": "2"}]}}"#,
            r#"{"a": {"L": []}}"#,
            r#"{"a": {"M": {}}}"#,
        ];
        let digests = items.map(|item| super::Digest::of(&Raw::parse(&item.into()).unwrap()));
        assert_eq!(std::collections::BTreeSet::from(digests).len(), items.len());
    }
}
