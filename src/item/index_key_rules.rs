//! The check of index keys and vectors that every write into a table of the DynamoDB API must pass.
//!
//! The coordinator checks plain puts, the sequencer checks the writes that it decides, and an
//! import checks its records. Items that are older than an index may break its rules. They stay in
//! the table, and a restore brings them back unchecked.

use super::codec::CodecError;
use super::key::{KeyKind, MAX_PARTITION_KEY_BYTES};
use super::key_attribute::KeyAttribute;
use super::schema::{Conflict, TableSchema};
use super::value::{AttributeValue, Item};
use super::vector::{VectorError, VectorIndex, VectorRule};

/// Why a value cannot be the key of an index, with DynamoDB's message. Nothing was written. Correct
/// the attribute or leave it out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexKeyError {
    /// The value has another type than the index declares.
    #[error(
        "One or more parameter values were invalid: Type mismatch for Index Key {attribute} \
         Expected: {expected} Actual: {found} IndexName: {index}"
    )]
    WrongType {
        /// The name of the index.
        index: String,
        /// The name of the key attribute.
        attribute: String,
        /// The type that the index declares.
        expected: KeyKind,
        /// The type of the value.
        found: &'static str,
    },
    /// The value is an empty text or has no bytes.
    #[error(
        "One or more parameter values are not valid. A value specified for a secondary index key is not supported. \
         The AttributeValue for a key attribute cannot contain an empty {what} value. \
         IndexName: {index}, IndexKey: {attribute}"
    )]
    Empty {
        /// The name of the index.
        index: String,
        /// The name of the key attribute.
        attribute: String,
        /// Either `string` or `binary`.
        what: &'static str,
    },
    /// The value is longer than this part of a key may be.
    #[error(
        "One or more parameter values were invalid: Size limit exceeded for Index Key {attribute} \
         Actual Size: {bytes} bytes Max Size: {max_bytes} bytes IndexName: {index}"
    )]
    TooLong {
        /// The name of the index.
        index: String,
        /// The name of the key attribute.
        attribute: String,
        /// The length of the value in bytes.
        bytes: usize,
        /// The limit in bytes.
        max_bytes: usize,
    },
}

/// What the indexes of a table require of an item. The default requires nothing.
#[derive(Clone, Debug, Default)]
pub struct IndexKeyRules {
    keys: Vec<Rule>,
    vectors: Vec<VectorRule>,
}

/// What one index requires of one attribute.
#[derive(Clone, Debug)]
struct Rule {
    index: String,
    attribute: KeyAttribute,
    max_bytes: usize,
}

impl TableSchema {
    /// The rules of the table's indexes. A table that keeps siblings has none, because the DynamoDB
    /// API does not serve it.
    #[must_use]
    pub fn index_key_rules(&self) -> IndexKeyRules {
        if self.conflict == Conflict::Siblings {
            return IndexKeyRules::default();
        }
        let mut rules = Vec::new();
        for index in self.settings.local_indexes.iter().chain(&self.settings.global_indexes) {
            let Some(keys) = self.index_keys(index) else { continue };
            rules.extend(keys.with_limits().map(|(attribute, max_bytes)| Rule {
                index: index.name.clone(),
                attribute: attribute.clone(),
                max_bytes,
            }));
        }
        // DynamoDB names the first index in the alphabet that refuses an item.
        rules.sort_by(|one, other| one.index.cmp(&other.index));
        IndexKeyRules { keys: rules, vectors: Vec::new() }
    }
}

impl IndexKeyRules {
    /// Adds the rules of vector indexes. The attributes of their search schemas count as keys.
    #[doc(hidden)]
    pub fn with_vector_indexes(mut self, indexes: &[VectorIndex]) -> Self {
        for VectorIndex { name, attribute, dimensions, partition_key, filters, .. } in indexes {
            let partition_key = partition_key.iter().map(|key| (key, MAX_PARTITION_KEY_BYTES));
            for (key, max_bytes) in partition_key.chain(filters.iter().map(|filter| (filter, usize::MAX))) {
                self.keys.push(Rule { index: name.clone(), attribute: key.clone(), max_bytes });
            }
            self.vectors.push(VectorRule {
                index: name.clone(),
                attribute: attribute.clone(),
                dimensions: *dimensions,
            });
        }
        self
    }

    /// Checks the vectors that differ from those of `old`.
    #[doc(hidden)]
    pub fn check_vectors(&self, old: Option<&Item>, new: &Item) -> Result<(), VectorError> {
        self.vectors.iter().try_for_each(|rule| rule.check(old, new))
    }

    /// Decodes the vectors of an encoded item.
    pub(super) fn vectors_of(&self, item: &[u8]) -> Result<Item, CodecError> {
        Item::decode_named(item, self.vectors.iter().map(|rule| rule.attribute.as_str()))
    }

    pub(super) fn is_vector(&self, attribute: &str) -> bool {
        self.vectors.iter().any(|rule| rule.attribute == attribute)
    }

    /// Checks an item that is put. An absent attribute breaks no rule.
    ///
    /// # Errors
    ///
    /// [`IndexKeyError`] for the first rule that the item breaks.
    pub fn check(&self, item: &Item) -> Result<(), IndexKeyError> {
        self.violations(None, item).next().map_or(Ok(()), Err)
    }

    /// Checks only the attributes that an update changes, so that an item that is older than an
    /// index can still be updated. The items are encoded.
    pub(super) fn check_update(&self, old: Option<&[u8]>, new: &[u8]) -> Result<Result<(), IndexKeyError>, CodecError> {
        let keys = |item| Item::decode_named(item, self.attributes().map(|key| key.name.as_str()));
        if self.keys.is_empty() {
            return Ok(Ok(()));
        }
        let (old, new) = (old.map(keys).transpose()?, keys(new)?);
        Ok(self.violations(old.as_ref(), &new).next().map_or(Ok(()), Err))
    }

    /// One error for each rule that a changed attribute breaks.
    #[doc(hidden)]
    pub fn violations(&self, old: Option<&Item>, new: &Item) -> impl Iterator<Item = IndexKeyError> {
        self.keys.iter().filter_map(move |rule| {
            let name = &rule.attribute.name;
            let changed = new.get(name).filter(|value| old.and_then(|old| old.get(name)) != Some(*value))?;
            rule.check(changed).err()
        })
    }

    /// The key attributes of all indexes.
    #[doc(hidden)]
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.keys.iter().map(|rule| &rule.attribute)
    }
}

impl Rule {
    fn check(&self, value: &AttributeValue) -> Result<(), IndexKeyError> {
        let key = self.attribute.key_value(value);
        if key.as_ref().is_some_and(|key| key.fits(self.max_bytes)) {
            return Ok(());
        }
        let (index, attribute) = (self.index.clone(), self.attribute.name.clone());
        Err(match (key, value.empty_key()) {
            (None, _) => {
                IndexKeyError::WrongType { index, attribute, expected: self.attribute.kind, found: value.type_name() }
            }
            (Some(_), Some(what)) => IndexKeyError::Empty { index, attribute, what },
            (Some(key), None) => {
                IndexKeyError::TooLong { index, attribute, bytes: key.size(), max_bytes: self.max_bytes }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::{AttributeValue, Conflict, IndexKeyError, Item, KeyAttribute, KeyKind, TableSchema};
    use crate::{Billing, IndexSchema, Projected, SettingChange};

    fn table(conflict: Conflict) -> TableSchema {
        let index = IndexSchema {
            name: "by-city".to_owned(),
            partition_key: "city".to_owned(),
            sort_key: Some("name".to_owned()),
            projection: Projected::All,
            billing: Billing::PayPerRequest,
        };
        let attributes = ["city", "name"].map(|name| KeyAttribute { name: name.to_owned(), kind: KeyKind::S });
        let settings = TableSchema::kv().configured(&[SettingChange::AddIndex(index, attributes.into())]).unwrap();
        TableSchema { conflict, settings, ..TableSchema::kv() }
    }

    fn item(name: &str, bytes: usize) -> Item {
        Item::from_iter([(name, AttributeValue::S("x".repeat(bytes)))])
    }

    #[test]
    fn each_part_of_a_key_has_its_type_and_its_limits() {
        let rules = table(Conflict::Lww).index_key_rules();
        for (name, limit) in [("city", 2_048), ("name", 1_024)] {
            assert_eq!(rules.check(&item(name, limit)), Ok(()));
            assert_matches!(rules.check(&item(name, limit + 1)), Err(IndexKeyError::TooLong { .. }));
            assert_matches!(rules.check(&item(name, 0)), Err(IndexKeyError::Empty { .. }));
            let null = Item::from_iter([(name, AttributeValue::Null)]);
            assert_matches!(rules.check(&null), Err(IndexKeyError::WrongType { .. }));
        }
    }

    #[test]
    fn an_update_may_keep_a_value_that_is_older_than_the_index() {
        let (rules, old) = (table(Conflict::Lww).index_key_rules(), item("name", 2_000));
        let updated = |new: &Item| rules.check_update(Some(&old.to_bytes()), &new.to_bytes()).unwrap();
        assert_eq!(updated(&old), Ok(()));
        assert!(updated(&item("name", 2_001)).is_err());
    }

    #[test]
    fn a_table_that_keeps_siblings_takes_any_value() {
        assert_eq!(table(Conflict::Siblings).index_key_rules().check(&item("name", 0)), Ok(()));
    }
}
