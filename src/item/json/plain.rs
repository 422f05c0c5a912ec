//! Plain JSON, which uses native JSON types where they exist and tags for the others. The parent
//! module describes the dialect.

use std::collections::btree_map;

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::{JsonError, parts};
use crate::number::Number;
use crate::path::Path;
use crate::value::{AttributeValue, Item};

const BINARY: &str = "$binary";
const STRING_SET: &str = "$stringSet";
const NUMBER_SET: &str = "$numberSet";
const BINARY_SET: &str = "$binarySet";
const MAP: &str = "$map";

/// Reads an item from plain JSON.
///
/// # Errors
///
/// [`JsonError`] with the path of the first invalid value.
pub fn item_from_json(json: &Value) -> Result<Item, JsonError> {
    parts::entries(parts::object(json, &Path::ITEM)?, &Path::ITEM, read)
}

/// Writes an item as plain JSON.
#[must_use]
pub fn item_to_json(item: &Item) -> Value {
    entries_to_json(item)
}

/// Reads a value from plain JSON.
///
/// # Errors
///
/// [`JsonError`] with the path of the first invalid value.
pub fn value_from_json(json: &Value) -> Result<AttributeValue, JsonError> {
    read(json, &Path::VALUE)
}

/// Writes a value as plain JSON.
#[must_use]
pub fn value_to_json(value: &AttributeValue) -> Value {
    match value {
        AttributeValue::S(text) => Value::String(text.clone()),
        AttributeValue::N(number) => number_to_json(number),
        AttributeValue::B(bytes) => tagged(BINARY, parts::bytes_to_json(bytes)),
        AttributeValue::Bool(boolean) => Value::Bool(*boolean),
        AttributeValue::Null => Value::Null,
        AttributeValue::L(values) => values.iter().map(value_to_json).collect(),
        AttributeValue::M(entries) if looks_tagged(entries.keys()) => tagged(MAP, entries_to_json(entries)),
        AttributeValue::M(entries) => entries_to_json(entries),
        AttributeValue::Ss(members) => tagged(STRING_SET, members.iter().cloned().collect()),
        AttributeValue::Ns(members) => tagged(NUMBER_SET, members.iter().map(number_to_json).collect()),
        AttributeValue::Bs(members) => tagged(BINARY_SET, members.iter().map(parts::bytes_to_json).collect()),
    }
}

fn read(json: &Value, path: &Path<'_>) -> Result<AttributeValue, JsonError> {
    parts::check_level(path)?;
    match json {
        Value::Null => Ok(AttributeValue::Null),
        Value::Bool(boolean) => Ok(AttributeValue::Bool(*boolean)),
        Value::Number(_) => parts::number(json, path).map(AttributeValue::N),
        Value::String(text) => Ok(AttributeValue::S(text.clone())),
        Value::Array(_) => parts::list(json, path, read).map(AttributeValue::L),
        Value::Object(object) => read_object(object, path),
    }
}

/// Reads an object as a tagged value if its only member is a tag, and otherwise as a map.
fn read_object(object: &Map<String, Value>, path: &Path<'_>) -> Result<AttributeValue, JsonError> {
    let mut names = object.iter();
    let (Some((name, content)), None) = (names.next(), names.next()) else {
        return parts::entries(object, path, read).map(AttributeValue::M);
    };
    let within = path.tag(name);
    match name.as_str() {
        BINARY => parts::bytes(content, &within).map(AttributeValue::B),
        STRING_SET => parts::set(content, &within, parts::text).map(AttributeValue::Ss),
        NUMBER_SET => parts::set(content, &within, parts::number).map(AttributeValue::Ns),
        BINARY_SET => parts::set(content, &within, parts::bytes).map(AttributeValue::Bs),
        MAP => match parts::object(content, &within)? {
            map if looks_tagged(map.keys()) => parts::entries(map, &within, read).map(AttributeValue::M),
            _ => Err(JsonError::NeedlessMapTag { path: within.to_string() }),
        },
        _ => parts::entries(object, path, read).map(AttributeValue::M),
    }
}

/// Whether a map with these names would be taken for a tagged value.
fn looks_tagged<'a>(mut names: impl Iterator<Item = &'a String>) -> bool {
    match (names.next(), names.next()) {
        (Some(name), None) => matches!(name.as_str(), BINARY | STRING_SET | NUMBER_SET | BINARY_SET | MAP),
        _ => false,
    }
}

fn tagged(tag: &str, content: Value) -> Value {
    Value::Object(Map::from_iter([(tag.to_owned(), content)]))
}

fn entries_to_json<'a>(entries: impl IntoIterator<Item = (&'a String, &'a AttributeValue)>) -> Value {
    entries.into_iter().map(|(name, value)| (name.clone(), value_to_json(value))).collect()
}

fn number_to_json(number: &Number) -> Value {
    let text = number.to_string();
    match text.parse() {
        Ok(number) => Value::Number(number),
        // Plain decimal notation always is a JSON number, so this does not happen.
        Err(_) => Value::String(text),
    }
}

impl Item {
    /// Returns the text of [`item_to_json`] without building its tree, which is as large as the
    /// decoded item.
    #[doc(hidden)]
    pub fn to_plain_json(&self) -> String {
        serde_json::to_string(&PlainEntries(self.iter())).expect("all names are strings")
    }
}

struct PlainEntries<'a>(btree_map::Iter<'a, String, AttributeValue>);

impl Serialize for PlainEntries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.clone().map(|(name, value)| (name, PlainValue(value))))
    }
}

struct PlainValue<'a>(&'a AttributeValue);

impl Serialize for PlainValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            AttributeValue::L(values) => serializer.collect_seq(values.iter().map(PlainValue)),
            AttributeValue::M(entries) if looks_tagged(entries.keys()) => {
                serializer.collect_map([(MAP, PlainEntries(entries.iter()))])
            }
            AttributeValue::M(entries) => PlainEntries(entries.iter()).serialize(serializer),
            flat => value_to_json(flat).serialize(serializer),
        }
    }
}
