//! Parses `{"Item": {...}}` straight into an item, and gives up once the item is too large.
//!
//! A tree of `serde_json::Value` takes over 600 bytes for each `{"S": ""}`, which counts as one
//! byte of an item. So the tree of a valid item could take 250 MB of the node's memory.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use slipring_item::{AttributeValue, Item, MAX_ITEM_BYTES, value_from_dynamodb_json};

/// The bytes that the item may still take. Each part is charged at most its size, so
/// [`Item::validate`] makes the exact check.
struct Budget(Cell<usize>);

/// The object around the item.
struct Line<'a>(&'a Budget);

/// The attributes of the item or of a map.
struct Attributes<'a>(&'a Budget);

/// A value with its type tag, such as `{"N": "1"}`.
struct Typed<'a>(&'a Budget);

struct List<'a>(&'a Budget);

/// Hands the next object or array to a visitor.
struct Visit<V>(V);

pub(super) fn parse_item(json: &[u8]) -> serde_json::Result<Item> {
    let mut parser = serde_json::Deserializer::from_slice(json);
    let item = (&mut parser).deserialize_map(Line(&Budget(Cell::new(MAX_ITEM_BYTES))))?;
    parser.end().map(|()| item)
}

impl Budget {
    fn spend<E: Error>(&self, bytes: usize) -> Result<(), E> {
        let left = self.0.get().checked_sub(bytes);
        self.0.set(left.ok_or_else(|| E::custom(format_args!("the item is larger than {MAX_ITEM_BYTES} bytes")))?);
        Ok(())
    }
}

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for Visit<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<V::Value, D::Error> {
        parser.deserialize_any(self.0)
    }
}

impl<'de> Visitor<'de> for Line<'_> {
    type Value = Item;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"{"Item": {...}}"#)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Item, A::Error> {
        let mut item = None;
        while let Some(name) = members.next_key::<String>()? {
            if name != "Item" {
                members.next_value::<IgnoredAny>()?;
            } else if item.replace(members.next_value_seed(Visit(Attributes(self.0)))?).is_some() {
                return Err(A::Error::duplicate_field("Item"));
            }
        }
        item.map(Item::from_iter).ok_or_else(|| A::Error::custom(r#"it is not of the form {"Item": {...}}"#))
    }
}

impl<'de> Visitor<'de> for Attributes<'_> {
    type Value = BTreeMap<String, AttributeValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of attributes")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut attributes = BTreeMap::new();
        while let Some(name) = members.next_key::<String>()? {
            self.0.spend(name.len())?;
            let value = members.next_value_seed(Visit(Typed(self.0)));
            let value = value.map_err(|error| A::Error::custom(format_args!("{name:.100}: {error}")))?;
            if attributes.contains_key(&name) {
                return Err(A::Error::custom(format_args!("the attribute {name:.100} stands twice")));
            }
            attributes.insert(name, value);
        }
        Ok(attributes)
    }
}

impl<'de> Visitor<'de> for Typed<'_> {
    type Value = AttributeValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a value with one type, such as {"S": "x"}"#)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<AttributeValue, A::Error> {
        let not_one_type = || A::Error::custom(r#"a value has one type, as in {"S": "x"}"#);
        let kind: String = members.next_key()?.ok_or_else(not_one_type)?;
        if matches!(kind.as_str(), "L" | "M") {
            self.0.spend(AttributeValue::L(Vec::new()).size())?;
        }
        let value = match kind.as_str() {
            "L" => AttributeValue::L(members.next_value_seed(Visit(List(self.0)))?),
            "M" => AttributeValue::M(members.next_value_seed(Visit(Attributes(self.0)))?),
            _ => {
                let content: Value = match kind.as_str() {
                    "S" | "N" | "B" => members.next_value::<String>()?.into(),
                    "SS" | "NS" | "BS" => members.next_value::<Vec<String>>()?.into(),
                    "BOOL" | "NULL" => members.next_value::<bool>()?.into(),
                    _ => return Err(not_one_type()),
                };
                let value = value_from_dynamodb_json(&Map::from_iter([(kind, content)]).into());
                let value = value.map_err(A::Error::custom)?;
                self.0.spend::<A::Error>(value.size()).map(|()| value)?
            }
        };
        if members.next_key::<IgnoredAny>()?.is_some() { Err(not_one_type()) } else { Ok(value) }
    }
}

impl<'de> Visitor<'de> for List<'_> {
    type Value = Vec<AttributeValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of values")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(value) = elements.next_element_seed(Visit(Typed(self.0)))? {
            self.0.spend(1)?;
            list.push(value);
        }
        Ok(list)
    }
}
