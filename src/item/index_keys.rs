//! The keys of indexes: their attributes, and their encoding as the bytes by which an index is
//! sorted.
//!
//! ```text
//!   IndexSchema ── TableSchema::index_keys ──▶ IndexKeys { partition, sort }
//!   IndexKeys ── of_stored ──▶ bytes that sort like the keys;
//!                              none for an item that lacks one of the attributes
//! ```
//!
//! An index has an entry for every item that has all its key attributes with the declared types.
//! The query planner relies on that. So a value that is empty or too long for a key gets an entry
//! too, although the DynamoDB API hides such an item.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::key::{KeyValue, MAX_PARTITION_KEY_BYTES, MAX_SORT_KEY_BYTES};
use super::key_attribute::KeyAttribute;
use super::key_bytes::decode;
use super::schema::TableSchema;
use super::table_settings::{IndexSchema, Projected};
use super::transaction::Intent;
use super::value::Item;

/// Most encoded keys fit into this many bytes.
const USUAL_KEY_BYTES: usize = 64;

/// Identifies an index within its table by its keys. Two indexes with the same keys share one set
/// of entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct IndexId(pub u64);

/// The attributes that make up the keys of an index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexKeys {
    /// The attributes of the partition key, at least one.
    pub partition: Vec<KeyAttribute>,
    /// The attributes of the sort key, if there is one.
    pub sort: Vec<KeyAttribute>,
}

impl IndexKeys {
    /// Returns the id of these keys, which is a hash of their names and types.
    #[must_use]
    pub fn id(&self) -> IndexId {
        let mut bytes = Vec::new();
        for (part, attributes) in [(0_u8, &self.partition), (1, &self.sort)] {
            for KeyAttribute { name, kind } in attributes {
                bytes.push(part);
                bytes.extend_from_slice(kind.type_name().as_bytes());
                bytes.extend_from_slice(&(name.len() as u64).to_be_bytes());
                bytes.extend_from_slice(name.as_bytes());
            }
        }
        IndexId(xxh3_64(&bytes))
    }

    /// All attributes, in the order of the key.
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.partition.iter().chain(&self.sort)
    }

    /// Returns the encoded value that all index keys with this prefix have for an attribute of the
    /// index's partition key.
    #[doc(hidden)]
    pub fn fixed_value(&self, attribute: &str, prefix: &Bytes) -> Option<Bytes> {
        let mut rest = &prefix[..];
        for part in &self.partition {
            let (_, after) = decode(rest).ok()?;
            if part.name == attribute {
                return Some(prefix.slice_ref(&rest[..rest.len() - after.len()]));
            }
            rest = after;
        }
        None
    }

    /// Returns all attributes, each with the size limit of its values in bytes.
    pub(super) fn with_limits(&self) -> impl Iterator<Item = (&KeyAttribute, usize)> {
        let partition = self.partition.iter().map(|part| (part, MAX_PARTITION_KEY_BYTES));
        partition.chain(self.sort.iter().map(|part| (part, MAX_SORT_KEY_BYTES)))
    }

    /// The key of an item as bytes; `None` if the item lacks an attribute, or has one that is not a
    /// valid key.
    #[must_use]
    pub fn of_item(&self, item: &Item) -> Option<Bytes> {
        self.encode(|part, max_bytes| value_in(item, part).filter(|value| value.fits(max_bytes)))
    }

    /// Returns the key of the item's entry, or `None` if an attribute is missing or has the wrong
    /// type. The result equals [`of_item`](Self::of_item) whenever that returns a key.
    #[doc(hidden)]
    pub fn of_entry(&self, item: &Item) -> Option<Bytes> {
        self.encode(|part, max_bytes| Some(clipped(value_in(item, part)?, max_bytes)))
    }

    /// Whether an encoded item has a valid key in this index.
    #[doc(hidden)]
    pub fn has_valid_key(&self, item: &[u8]) -> bool {
        self.with_limits()
            .all(|(part, max_bytes)| value_in_encoded(item, part).is_some_and(|value| value.fits(max_bytes)))
    }

    /// Like [`of_item`](Self::of_item), for an encoded item.
    #[doc(hidden)]
    pub fn valid_key_of(&self, item: &[u8]) -> Option<Bytes> {
        self.encode(|part, max_bytes| value_in_encoded(item, part).filter(|value| value.fits(max_bytes)))
    }

    /// Returns the attributes from which a valid key was made, or `None` if it is damaged.
    #[doc(hidden)]
    pub fn attributes_of(&self, key: &[u8]) -> Option<Item> {
        let mut item = Item::default();
        let mut rest = key;
        for part in self.attributes() {
            let (value, after) = decode(rest).ok()?;
            item.insert(part.name.clone(), value.into());
            rest = after;
        }
        Some(item)
    }

    fn encode(&self, value_of: impl Fn(&KeyAttribute, usize) -> Option<KeyValue>) -> Option<Bytes> {
        let mut bytes = Vec::with_capacity(USUAL_KEY_BYTES);
        for (part, max_bytes) in self.with_limits() {
            value_of(part, max_bytes)?.append_to(&mut bytes);
        }
        Some(bytes.into())
    }

    /// Returns the index keys of a stored value. For a transaction's intent these are the keys both
    /// before and after the change, because either may become visible.
    #[must_use]
    pub fn of_stored(&self, stored: &Bytes) -> BTreeSet<Bytes> {
        Self::items_in(stored).filter_map(|item| self.of_encoded(&item)).collect()
    }

    /// Returns the encoded items in a stored value: both sides of an intent, or else the value.
    #[doc(hidden)]
    pub fn items_in(stored: &Bytes) -> impl Iterator<Item = Bytes> {
        let items = match Intent::is_one(stored) {
            true => Intent::from_bytes(stored).map_or([None, None], |intent| [intent.before, intent.after]),
            false => [Some(stored.clone()), None],
        };
        items.into_iter().flatten()
    }

    /// Whether `key` is among the index keys of a stored value.
    #[doc(hidden)]
    pub fn is_key_of(&self, key: &[u8], stored: &Bytes) -> bool {
        match Intent::is_one(stored) {
            true => self.of_stored(stored).contains(key),
            false => self.of_encoded(stored).is_some_and(|own| own == key),
        }
    }

    #[doc(hidden)]
    pub fn of_encoded(&self, item: &[u8]) -> Option<Bytes> {
        self.encode(|part, max_bytes| Some(clipped(value_in_encoded(item, part)?, max_bytes)))
    }
}

fn value_in(item: &Item, part: &KeyAttribute) -> Option<KeyValue> {
    part.key_value(item.get(&part.name)?)
}

fn value_in_encoded(item: &[u8], part: &KeyAttribute) -> Option<KeyValue> {
    part.key_value(&Item::attribute_of_encoded(item, &part.name).ok()??)
}

/// Cuts a value just after the limit. It stays longer than every valid key, so it compares with
/// each of them as the whole value does.
fn clipped(value: KeyValue, max_bytes: usize) -> KeyValue {
    match value {
        KeyValue::S(mut text) => {
            text.truncate(text.ceil_char_boundary(max_bytes + 1));
            KeyValue::S(text)
        }
        KeyValue::B(mut bytes) => {
            bytes.truncate(max_bytes + 1);
            KeyValue::B(bytes)
        }
        KeyValue::N(_) => value,
    }
}

impl TableSchema {
    /// Returns an index's key attributes with their types. Returns `None` if an attribute is not
    /// defined, which cannot happen for an index of this table.
    #[must_use]
    pub fn index_keys(&self, index: &IndexSchema) -> Option<IndexKeys> {
        let own = || std::iter::once(&self.partition_key).chain(&self.sort_key);
        let defined = |name: &str| self.settings.attributes.iter().chain(own()).find(|known| known.name == name);
        let all = |names: &[&str]| names.iter().map(|name| defined(name).cloned()).collect::<Option<Vec<_>>>();
        let [partition, sort] = self.settings.key_names(index);
        Some(IndexKeys { partition: all(&partition)?, sort: all(&sort)? })
    }

    /// Returns the attributes that an index projects, including all keys. `None` stands for all.
    #[doc(hidden)]
    pub fn projected_names(&self, index: &IndexSchema) -> Option<BTreeSet<String>> {
        let mut names = match &index.projection {
            Projected::All => return None,
            Projected::KeysOnly => BTreeSet::new(),
            Projected::Include(names) => names.iter().cloned().collect(),
        };
        let of_table = std::iter::once(&self.partition_key).chain(&self.sort_key);
        names.extend(of_table.map(|key| key.name.clone()));
        names.extend(self.settings.key_names(index).into_iter().flatten().map(str::to_owned));
        Some(names)
    }

    /// Returns the distinct keys of the table's indexes.
    #[must_use]
    pub fn keys_of_indexes(&self) -> Vec<IndexKeys> {
        let indexes = self.settings.local_indexes.iter().chain(&self.settings.global_indexes);
        let mut all: Vec<IndexKeys> = Vec::new();
        for keys in indexes.filter_map(|index| self.index_keys(index)) {
            if !all.contains(&keys) {
                all.push(keys);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{IndexKeys, KeyAttribute};
    use crate::{AttributeValue, Intent, Item, KeyKind, TransactionId, arbitrary};

    fn keys(partition: &[(&str, KeyKind)], sort: &[(&str, KeyKind)]) -> IndexKeys {
        let all = |parts: &[(&str, KeyKind)]| {
            parts.iter().map(|(name, kind)| KeyAttribute { name: (*name).to_owned(), kind: *kind }).collect()
        };
        IndexKeys { partition: all(partition), sort: all(sort) }
    }

    fn item(attributes: &[(&str, AttributeValue)]) -> Item {
        attributes.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect()
    }

    fn text(text: &str) -> AttributeValue {
        AttributeValue::S(text.to_owned())
    }

    #[test]
    fn an_item_without_a_key_attribute_is_not_in_the_index() {
        let by_city = keys(&[("city", KeyKind::S)], &[("age", KeyKind::N)]);
        let age = |age: i64| ("age", AttributeValue::N(age.into()));
        assert!(by_city.of_item(&item(&[("city", text("Oslo")), age(3)])).is_some());
        assert_eq!(by_city.of_item(&item(&[("city", text("Oslo"))])), None);
        assert_eq!(by_city.of_item(&item(&[("city", text("")), age(3)])), None, "no key is empty");
        assert_eq!(by_city.of_item(&item(&[("city", AttributeValue::Null), age(3)])), None);
        assert_eq!(by_city.of_item(&item(&[("city", text(&"x".repeat(2049))), age(3)])), None);
    }

    #[test]
    fn an_intent_is_indexed_under_its_old_and_new_value() {
        let by_city = keys(&[("city", KeyKind::S)], &[]);
        let [before, after] = ["Oslo", "Rome"].map(|city| item(&[("city", text(city))]));
        let intent = |before: Option<&Item>, after: Option<&Item>| Intent {
            transaction: TransactionId(7),
            deadline_ms: 1,
            before: before.map(Item::to_bytes),
            after: after.map(Item::to_bytes),
        };
        let found = by_city.of_stored(&intent(Some(&before), Some(&after)).to_bytes());
        assert_eq!(found, [&before, &after].map(|item| by_city.of_item(item).unwrap()).into());
        assert_eq!(by_city.of_stored(&intent(None, None).to_bytes()).len(), 0);
    }

    #[test]
    fn keys_are_told_apart_by_place_name_and_type() {
        let all = [
            keys(&[("a", KeyKind::S)], &[]),
            keys(&[("a", KeyKind::N)], &[]),
            keys(&[("b", KeyKind::S)], &[]),
            keys(&[("a", KeyKind::S)], &[("b", KeyKind::S)]),
            keys(&[("a", KeyKind::S), ("b", KeyKind::S)], &[]),
            keys(&[("b", KeyKind::S)], &[("a", KeyKind::S)]),
        ];
        let ids: std::collections::BTreeSet<_> = all.iter().map(IndexKeys::id).collect();
        assert_eq!(ids.len(), all.len());
    }

    proptest! {
        /// Decoding only the key attributes gives the same key as decoding the whole item.
        #[test]
        fn stored_items_have_the_keys_of_their_values(item in arbitrary::item()) {
            let by = keys(&[("a", KeyKind::S)], &[("b", KeyKind::N)]);
            prop_assert_eq!(by.of_stored(&item.to_bytes()), by.of_entry(&item).into_iter().collect());
            prop_assert!(by.of_item(&item).is_none_or(|key| Some(key) == by.of_entry(&item)));
        }
    }
}
