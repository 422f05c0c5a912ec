//! Attribute values and the items made of them.
//!
//! ```text
//!   Item   attribute name -> AttributeValue          level 1
//!                            ├ S N B BOOL NULL       one scalar
//!                            ├ SS NS BS              a set of scalars, never empty
//!                            └ L M                   more values, level 2, down to level 32
//! ```
//!
//! The ten types are those of the DynamoDB developer guide, "Supported data types and naming
//! rules". Values are ordered and hashable, so that siblings can be compared and kept in sorted
//! collections. The order between different types is arbitrary.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::sync::Arc;

use bytes::Bytes;

use super::number::Number;
use super::path::Path;

/// The maximum nesting depth (the quota "nested attribute depth" of the developer guide). As in
/// DynamoDB, an attribute of an item is on level 1, and an element inside it is on level 2.
pub const MAX_DEPTH: usize = 32;

/// The most bytes that an item may have by [`Item::size`]: 400 KB, names included.
pub const MAX_ITEM_BYTES: usize = 409_600;

/// The most bytes that an attribute name may have, in UTF-8.
pub const MAX_NAME_BYTES: usize = 65_535;

/// The value of an attribute, in one of DynamoDB's ten types.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttributeValue {
    /// Text, in UTF-8.
    S(String),
    /// A decimal number.
    N(Number),
    /// Bytes.
    B(Bytes),
    /// True or false.
    Bool(bool),
    /// The attribute exists and has no value.
    Null,
    /// A list of values of any types.
    L(Vec<AttributeValue>),
    /// A map from names to values of any types.
    M(BTreeMap<String, AttributeValue>),
    /// A set of texts.
    Ss(BTreeSet<String>),
    /// A set of numbers.
    Ns(BTreeSet<Number>),
    /// A set of byte strings.
    Bs(BTreeSet<Bytes>),
}

impl AttributeValue {
    /// The type's name as DynamoDB writes it, such as `S`, `BOOL` or `NS`.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::S(_) => "S",
            Self::N(_) => "N",
            Self::B(_) => "B",
            Self::Bool(_) => "BOOL",
            Self::Null => "NULL",
            Self::L(_) => "L",
            Self::M(_) => "M",
            Self::Ss(_) => "SS",
            Self::Ns(_) => "NS",
            Self::Bs(_) => "BS",
        }
    }

    /// Returns `string` or `binary` if the value is an empty text or byte string, which is not
    /// valid as a key.
    #[must_use]
    pub fn empty_key(&self) -> Option<&'static str> {
        match self {
            Self::S(text) if text.is_empty() => Some("string"),
            Self::B(bytes) if bytes.is_empty() => Some("binary"),
            _ => None,
        }
    }

    pub(super) fn is_empty_set(&self) -> bool {
        match self {
            Self::Ss(members) => members.is_empty(),
            Self::Ns(members) => members.is_empty(),
            Self::Bs(members) => members.is_empty(),
            _ => false,
        }
    }
}

/// A set of named attributes that a table stores under a key. It includes the key attributes.
///
/// An item built in memory may break a limit; code that accepts one from outside calls
/// [`Item::validate`]. Clones share their attributes until one of them is changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Item(Arc<BTreeMap<String, AttributeValue>>);

/// Why an item cannot be stored. Nothing was stored; change the item and send it again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ItemError {
    /// A value is nested deeper than [`MAX_DEPTH`] levels. Flatten the document, or store it as
    /// text.
    #[error("{path} is nested deeper than {MAX_DEPTH} levels")]
    TooDeep {
        /// The path of the first value that is too deep.
        path: String,
    },
    /// The item is larger than [`MAX_ITEM_BYTES`]. Split it, or keep large values elsewhere.
    #[error("the item has {bytes} bytes, more than the {MAX_ITEM_BYTES} that an item may have")]
    TooLarge {
        /// The size by [`Item::size`].
        bytes: usize,
    },
    /// A set has no members. Remove the attribute instead.
    #[error("{path} is an empty set")]
    EmptySet {
        /// The path of the set.
        path: String,
    },
    /// An attribute name, or a name within a map, is empty. Name it.
    #[error("an attribute name in {path} is empty")]
    EmptyName {
        /// The path of the item or map that has the name.
        path: String,
    },
    /// An attribute name, or a name within a map, is longer than [`MAX_NAME_BYTES`]. Shorten it.
    #[error("an attribute name in {path} has {bytes} bytes, more than {MAX_NAME_BYTES}")]
    NameTooLong {
        /// The path of the item or map that has the name.
        path: String,
        /// The length of the name in bytes of UTF-8.
        bytes: usize,
    },
}

impl Item {
    /// An item without attributes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub(super) fn from_map(attributes: BTreeMap<String, AttributeValue>) -> Self {
        Self(Arc::new(attributes))
    }

    /// The value of an attribute.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&AttributeValue> {
        self.0.get(name)
    }

    /// Sets an attribute and returns the value that it had.
    pub fn insert(&mut self, name: impl Into<String>, value: AttributeValue) -> Option<AttributeValue> {
        Arc::make_mut(&mut self.0).insert(name.into(), value)
    }

    /// Removes an attribute and returns the value that it had.
    pub fn remove(&mut self, name: &str) -> Option<AttributeValue> {
        Arc::make_mut(&mut self.0).remove(name)
    }

    /// The attributes in the order of their names.
    pub fn iter(&self) -> btree_map::Iter<'_, String, AttributeValue> {
        self.0.iter()
    }

    /// How many attributes the item has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the item has no attributes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks the limits of a stored item: nesting depth, size, length of names, and non-empty
    /// sets.
    ///
    /// # Errors
    ///
    /// [`ItemError`] for the first limit found broken.
    pub fn validate(&self) -> Result<(), ItemError> {
        validate_names(self, &Path::ITEM)?;
        // The depth must be checked first, because `size` recurses without a bound.
        match self.size() {
            bytes if bytes > MAX_ITEM_BYTES => Err(ItemError::TooLarge { bytes }),
            _ => Ok(()),
        }
    }
}

impl AttributeValue {
    /// Checks the nesting depth, the names and the sets of a value that is part of no item.
    pub(super) fn validate_alone(&self) -> Result<(), ItemError> {
        validate_value(self, &Path::VALUE)
    }
}

pub(super) fn is_valid_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
}

fn validate_names<'a>(
    entries: impl IntoIterator<Item = (&'a String, &'a AttributeValue)>,
    path: &Path<'_>,
) -> Result<(), ItemError> {
    for (name, value) in entries {
        if !is_valid_name(name) {
            let path = path.to_string();
            return Err(match name.len() {
                0 => ItemError::EmptyName { path },
                bytes => ItemError::NameTooLong { path, bytes },
            });
        }
        validate_value(value, &path.name(name))?;
    }
    Ok(())
}

fn validate_value(value: &AttributeValue, path: &Path<'_>) -> Result<(), ItemError> {
    if path.level() > MAX_DEPTH {
        return Err(ItemError::TooDeep { path: path.to_string() });
    }
    match value {
        AttributeValue::M(entries) => validate_names(entries, path),
        AttributeValue::L(values) => {
            values.iter().enumerate().try_for_each(|(index, value)| validate_value(value, &path.index(index)))
        }
        set if set.is_empty_set() => Err(ItemError::EmptySet { path: path.to_string() }),
        _ => Ok(()),
    }
}

impl<N: Into<String>> FromIterator<(N, AttributeValue)> for Item {
    fn from_iter<I: IntoIterator<Item = (N, AttributeValue)>>(attributes: I) -> Self {
        Self::from_map(attributes.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }
}

impl IntoIterator for Item {
    type Item = (String, AttributeValue);
    type IntoIter = btree_map::IntoIter<String, AttributeValue>;

    fn into_iter(self) -> Self::IntoIter {
        Arc::unwrap_or_clone(self.0).into_iter()
    }
}

impl<'a> IntoIterator for &'a Item {
    type Item = (&'a String, &'a AttributeValue);
    type IntoIter = btree_map::Iter<'a, String, AttributeValue>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Tests each limit of items at its last valid value and one past it.
#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::{AttributeValue, Item, ItemError, MAX_DEPTH, MAX_ITEM_BYTES, MAX_NAME_BYTES};
    use crate::arbitrary;

    fn item_of(value: AttributeValue) -> Item {
        Item::from_iter([("a", value)])
    }

    /// A value inside `wraps` alternating lists and maps.
    fn nested(wraps: usize) -> AttributeValue {
        (0..wraps).fold(AttributeValue::Null, |value, wrap| match wrap % 2 {
            0 => AttributeValue::L(vec![value]),
            _ => AttributeValue::M(BTreeMap::from([("m".to_owned(), value)])),
        })
    }

    #[test]
    fn nests_32_levels_and_no_more() {
        assert_eq!(item_of(nested(MAX_DEPTH - 1)).validate(), Ok(()));
        let path = format!("$.a{}", "[0].m".repeat(16));
        let flipped = AttributeValue::L(vec![nested(0)]);
        assert_eq!(item_of(flipped).validate(), Ok(()));
        let error = item_of(nested(MAX_DEPTH)).validate();
        assert_eq!(error, Err(ItemError::TooDeep { path: path.replace("[0].m", ".m[0]") }));
    }

    #[test]
    fn holds_400_kb_and_no_more() {
        let of_bytes = |bytes: usize| item_of(AttributeValue::S("x".repeat(bytes - "a".len())));
        assert_eq!(of_bytes(MAX_ITEM_BYTES).size(), MAX_ITEM_BYTES);
        assert_eq!(of_bytes(MAX_ITEM_BYTES).validate(), Ok(()));
        let bytes = MAX_ITEM_BYTES + 1;
        assert_eq!(of_bytes(bytes).validate(), Err(ItemError::TooLarge { bytes }));
    }

    #[test]
    fn names_have_1_to_65535_bytes_at_every_level() {
        let named = |name: String| Item::from_iter([(name, AttributeValue::Null)]);
        assert_eq!(named("x".repeat(MAX_NAME_BYTES)).validate(), Ok(()));
        let bytes = MAX_NAME_BYTES + 1;
        let too_long = ItemError::NameTooLong { path: "$".to_owned(), bytes };
        assert_eq!(named("é".repeat(bytes / 2)).validate(), Err(too_long));
        assert_eq!(named(String::new()).validate(), Err(ItemError::EmptyName { path: "$".to_owned() }));
        let map = AttributeValue::M(BTreeMap::from([(String::new(), AttributeValue::Null)]));
        let error = item_of(AttributeValue::L(vec![map])).validate();
        assert_eq!(error, Err(ItemError::EmptyName { path: "$.a[0]".to_owned() }));
    }

    #[test]
    fn sets_are_not_empty_at_any_level() {
        let sets = [
            AttributeValue::Ss(BTreeSet::new()),
            AttributeValue::Ns(BTreeSet::new()),
            AttributeValue::Bs(BTreeSet::new()),
        ];
        for set in sets {
            let error = item_of(AttributeValue::L(vec![AttributeValue::Null, set])).validate();
            assert_eq!(error, Err(ItemError::EmptySet { path: "$.a[1]".to_owned() }));
        }
        assert_eq!(item_of(AttributeValue::L(Vec::new())).validate(), Ok(()));
        assert_eq!(item_of(AttributeValue::M(BTreeMap::new())).validate(), Ok(()));
        assert_eq!(item_of(AttributeValue::S(String::new())).validate(), Ok(()));
    }

    #[test]
    fn behaves_as_a_map_of_names() {
        let mut item = Item::new();
        assert_eq!(item.insert("b", AttributeValue::Null), None);
        assert_eq!(item.insert("a", AttributeValue::Bool(true)), None);
        assert_eq!(item.insert("b", AttributeValue::Bool(false)), Some(AttributeValue::Null));
        assert_eq!(item.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(item.remove("a"), Some(AttributeValue::Bool(true)));
        assert_eq!((item.get("a"), item.len(), item.is_empty()), (None, 1, false));
    }

    proptest! {
        #[test]
        fn generated_items_keep_the_limits(item in arbitrary::item()) {
            prop_assert_eq!(item.validate(), Ok(()));
        }
    }
}
