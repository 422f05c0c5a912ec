//! A table's schema: its name, key, replication and conflict rule.
//!
//! ```text
//!   TableSchema  name            TableName
//!                partition_key   KeyAttribute { name, kind: S | N | B }
//!                sort_key        KeyAttribute, or none
//!                n, r, w         None: the cluster's default
//!                conflict        Siblings | Lww
//! ```
//!
//! A schema derives a [`Key`] from an item or from typed text, and checks that a given key fits the
//! table. It does not validate N, R and W. `Quorum::new` does that.

use std::borrow::Cow;
use std::io::Write as _;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::key::{Key, KeyError, KeyKind};
use super::key_attribute::KeyAttribute;
use super::leadership::Leadership;
use super::restore::Restore;
use super::stream::{Stream, StreamSettings};
use super::table_name::TableName;
use super::table_settings::{SettingChange, SettingError, TableSettings};
use super::value::{AttributeValue, Item};

/// The most bytes that the name of a key attribute may have: DynamoDB developer guide, "Quotas",
/// names.
pub const MAX_KEY_NAME_BYTES: usize = 255;

/// Separates a table's name from its id in the storage name. No table name contains it.
const ID_MARK: char = '#';

/// How a table resolves concurrent writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Conflict {
    /// All concurrent writes are kept as siblings, until a client reads them and writes their
    /// merge.
    Siblings,
    /// Last write wins: the one with the greatest hybrid time is kept and the others are dropped.
    /// The only choice that the DynamoDB API can express.
    Lww,
}

/// Distinguishes a table from all past and future tables with the same name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TableId(pub u32);

impl TableId {
    /// The id of the built-in table `kv`.
    pub const BUILT_IN: Self = Self(0);

    /// The id of the table of transactions.
    pub const TRANSACTIONS: Self = Self(u32::MAX);
}

/// The description of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableSchema {
    /// The table's name, unique in the cluster.
    pub name: TableName,
    /// The id, which is assigned when the table is created.
    #[serde(default)]
    pub id: TableId,
    /// The attribute that places an item on the ring.
    pub partition_key: KeyAttribute,
    /// The attribute that orders the items of one partition key.
    pub sort_key: Option<KeyAttribute>,
    /// How many replicas each key has; `None` for the cluster's default.
    pub n: Option<u8>,
    /// How many replicas a read waits for; `None` for the cluster's default.
    pub r: Option<u8>,
    /// How many replicas a write waits for; `None` for the cluster's default.
    pub w: Option<u8>,
    /// How concurrent writes are resolved.
    pub conflict: Conflict,
    /// The table's settings in the DynamoDB API.
    #[serde(default)]
    pub settings: TableSettings,
}

/// Why a schema is invalid. No table was created. Correct the schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The name of a key attribute is empty or longer than [`MAX_KEY_NAME_BYTES`].
    #[error("the key attribute name {name:?} must have 1 to {MAX_KEY_NAME_BYTES} bytes")]
    KeyNameLength {
        /// The invalid name.
        name: String,
    },
    /// Partition key and sort key are the same attribute. Leave the sort key out, or name another.
    #[error("{name:?} cannot be both partition key and sort key")]
    SameAttribute {
        /// The name of both.
        name: String,
    },
}

impl TableSchema {
    /// Returns the restore that is still filling the table. Returns `None` for a restore that a
    /// released version began, because such a restore has no record.
    #[must_use]
    pub fn unfinished_restore(&self) -> Option<&Restore> {
        self.settings.later.restore.as_deref().filter(|_| self.settings.later.is_restoring)
    }

    /// Returns the state of a leader table, or `None` for a leaderless one.
    #[must_use]
    pub fn leadership(&self) -> Option<&Leadership> {
        self.settings.later.leadership.as_ref()
    }

    /// Whether all writes go through the log of their partition's leader.
    #[must_use]
    pub fn has_leader(&self) -> bool {
        self.leadership().is_some()
    }

    /// Returns the stream that this table stores, if it is such a hidden table.
    #[doc(hidden)]
    pub fn stream(&self) -> Option<&Stream> {
        self.settings.later.stream.as_ref()
    }

    /// Returns those of the tables that store streams, each with its stream.
    #[doc(hidden)]
    pub fn streams_among<'a>(
        tables: impl IntoIterator<Item = &'a Self>,
    ) -> impl Iterator<Item = (&'a Self, &'a Stream)> {
        tables.into_iter().filter_map(|table| Some((table, table.stream()?)))
    }

    /// Returns the hidden table that stores a new stream of this one. It has as many replicas.
    #[doc(hidden)]
    pub fn for_its_stream(&self, id: TableId, settings: StreamSettings) -> Self {
        let mut stored = Self {
            name: TableName::of_stream(id.0),
            id,
            partition_key: KeyAttribute { name: "shard".to_owned(), kind: KeyKind::S },
            sort_key: Some(KeyAttribute { name: "number".to_owned(), kind: KeyKind::N }),
            n: self.n,
            ..Self::kv().with_leader()
        };
        stored.settings.later.stream = Some(Stream { table: self.id.0, settings, is_open: true });
        stored
    }

    /// Lists the names of the first few tables for a message, and counts the others.
    #[doc(hidden)]
    pub fn list_briefly(tables: &[&Self]) -> String {
        const LISTED_MAX: usize = 3;
        let names: Vec<&str> = tables.iter().take(LISTED_MAX).map(|table| table.name.as_str()).collect();
        match tables.len() - names.len() {
            0 => names.join(", "),
            others => format!("{} and {others} more", names.join(", ")),
        }
    }

    /// Whether this is a leader table whose writes are acknowledged by the leader's disk alone. A
    /// local index rules that out, because its consistent reads do not wait for the leader.
    #[must_use]
    pub fn has_asynchronous_followers(&self) -> bool {
        self.has_leader() && self.w == Some(1) && self.settings.local_indexes.is_empty()
    }

    /// Whether only primaries count toward the table's quorums, even if the cluster's are sloppy.
    #[must_use]
    pub fn has_strict_quorums(&self) -> bool {
        self.has_leader() || self.settings.later.is_strict
    }

    /// Returns this table as a leader table.
    #[must_use]
    pub fn with_leader(mut self) -> Self {
        (self.conflict, self.settings.later.leadership) = (Conflict::Lww, Some(Leadership::default()));
        self
    }

    /// Returns the table's N, R and W, given the cluster's. A leader table reads and commits with a
    /// majority, even if its followers are asynchronous.
    #[doc(hidden)]
    pub fn quorum_numbers(&self, [n, r, w]: [u8; 3]) -> [u8; 3] {
        let n = self.n.unwrap_or(n);
        let majority = n / 2 + 1;
        match self.leadership() {
            Some(leadership) => [n, majority, leadership.former_w().map_or(majority, |w| w.min(n).max(majority))],
            None => [n, self.r.unwrap_or(r), self.w.unwrap_or(w)],
        }
    }

    /// Returns the id of the archive that receives the table's changes, if archiving is on.
    #[must_use]
    pub fn archive_id(&self) -> Option<u64> {
        self.settings.later.archive.map(|archive| archive.id)
    }

    /// Returns the table's settings with all of `changes` applied.
    ///
    /// # Errors
    ///
    /// The [`SettingError`] of the first change that fails. No change is then applied.
    pub fn configured(&self, changes: &[SettingChange]) -> Result<TableSettings, SettingError> {
        let own: Vec<&str> =
            std::iter::once(&self.partition_key).chain(&self.sort_key).map(|part| part.name.as_str()).collect();
        self.settings.with(changes, &own)
    }

    /// The built-in table `kv`: a partition key `key` of type S, siblings, and the cluster's N, R
    /// and W.
    #[must_use]
    pub fn kv() -> Self {
        Self {
            name: TableName::kv(),
            id: TableId::BUILT_IN,
            partition_key: KeyAttribute { name: "key".to_owned(), kind: KeyKind::S },
            sort_key: None,
            n: None,
            r: None,
            w: None,
            conflict: Conflict::Siblings,
            settings: TableSettings::default(),
        }
    }

    /// The table that holds the records of transactions. It has a partition key `id` of type S, and
    /// the cluster's N, R and W. Every cluster has it, but it is never listed.
    #[must_use]
    pub fn transactions() -> &'static Self {
        static TRANSACTIONS: LazyLock<TableSchema> = LazyLock::new(|| TableSchema {
            name: TableName::transactions(),
            id: TableId::TRANSACTIONS,
            partition_key: KeyAttribute { name: "id".to_owned(), kind: KeyKind::S },
            conflict: Conflict::Lww,
            ..TableSchema::kv()
        });
        &TRANSACTIONS
    }

    /// Returns the name under which the table's items are stored. It includes the id, so that a
    /// dropped table's items do not reappear in a new table of the same name.
    #[must_use]
    pub fn storage_name(&self) -> Cow<'_, str> {
        match self.id {
            TableId::BUILT_IN => Cow::Borrowed(self.name.as_str()),
            TableId(number) => Cow::Owned(format!("{}{ID_MARK}{number}", self.name)),
        }
    }

    /// Appends the [`storage_name`](Self::storage_name).
    #[doc(hidden)]
    pub fn append_storage_name(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.name.as_str().as_bytes());
        if self.id != TableId::BUILT_IN {
            write!(out, "{ID_MARK}{}", self.id.0).expect("a vector takes all bytes");
        }
    }

    /// Returns an upper bound on the length of the storage name.
    #[doc(hidden)]
    pub fn storage_name_capacity(&self) -> usize {
        const ID_DIGITS_MAX: usize = 10;
        self.name.as_str().len() + 1 + ID_DIGITS_MAX
    }

    /// Returns the table name in a storage name. The table may have been dropped.
    #[must_use]
    pub fn shown_name(storage_name: &str) -> &str {
        storage_name.rsplit_once(ID_MARK).map_or(storage_name, |(name, _)| name)
    }

    /// Returns the table id in a storage name, or `None` if the id is malformed.
    #[must_use]
    pub fn stored_id(storage_name: &str) -> Option<TableId> {
        match storage_name.rsplit_once(ID_MARK) {
            None => Some(TableId::BUILT_IN),
            Some((_, number)) => number.parse().ok().map(TableId),
        }
    }

    /// Checks the names of the key attributes.
    ///
    /// # Errors
    ///
    /// [`SchemaError`] for the first rule found broken.
    pub fn validate(&self) -> Result<(), SchemaError> {
        let sort_name = self.sort_key.as_ref().map(|sort| &sort.name);
        for name in std::iter::once(&self.partition_key.name).chain(sort_name) {
            if !(1..=MAX_KEY_NAME_BYTES).contains(&name.len()) {
                return Err(SchemaError::KeyNameLength { name: name.clone() });
            }
        }
        match sort_name {
            Some(name) if *name == self.partition_key.name => Err(SchemaError::SameAttribute { name: name.clone() }),
            _ => Ok(()),
        }
    }

    /// The key of an item.
    ///
    /// # Errors
    ///
    /// [`KeyError`] when the item lacks a key attribute, or one has the wrong type or length.
    pub fn key_of(&self, item: &Item) -> Result<Key, KeyError> {
        let partition = self.partition_key.value_in(item)?;
        let sort = self.sort_key.as_ref().map(|sort| sort.value_in(item)).transpose()?;
        let key = Key { partition, sort };
        key.check_size().map(|()| key)
    }

    /// The key attributes of an item with this key.
    #[must_use]
    pub fn key_attributes(&self, key: &Key) -> Item {
        let sort = self.sort_key.as_ref().zip(key.sort.as_ref());
        let parts = std::iter::once((&self.partition_key, &key.partition)).chain(sort);
        parts.map(|(attribute, value)| (attribute.name.clone(), AttributeValue::from(value.clone()))).collect()
    }

    /// Parses a key from typed text. An S is taken as it is, an N is a decimal number, and a B is
    /// base64.
    ///
    /// # Errors
    ///
    /// [`KeyError`] if a text does not parse as its type, a length is out of range, or the sort key
    /// is missing or unexpected.
    pub fn key_from_text(&self, partition: &str, sort: Option<&str>) -> Result<Key, KeyError> {
        let partition = self.partition_key.value_from_text(partition)?;
        let sort = match (&self.sort_key, sort) {
            (Some(attribute), Some(text)) => Some(attribute.value_from_text(text)?),
            (Some(attribute), None) => {
                return Err(KeyError::MissingSortKey { attribute: attribute.name.clone() });
            }
            (None, Some(_)) => return Err(KeyError::UnexpectedSortKey),
            (None, None) => None,
        };
        let key = Key { partition, sort };
        key.check_size().map(|()| key)
    }

    /// Checks that a key has the parts, types and lengths that this table requires.
    ///
    /// # Errors
    ///
    /// [`KeyError`] for the first mismatch.
    pub fn check_key(&self, key: &Key) -> Result<(), KeyError> {
        self.partition_key.check_kind(&key.partition)?;
        match (&self.sort_key, &key.sort) {
            (Some(attribute), Some(value)) => attribute.check_kind(value)?,
            (Some(attribute), None) => {
                return Err(KeyError::MissingSortKey { attribute: attribute.name.clone() });
            }
            (None, Some(_)) => return Err(KeyError::UnexpectedSortKey),
            (None, None) => {}
        }
        key.check_size()
    }
}

/// Keys from items and from texts, and schemas across formats.
#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Conflict, KeyAttribute, KeyKind, SchemaError, TableId, TableSchema};
    use crate::{
        AttributeValue, Item, Key, KeyError, KeyPart, KeyValue, NumberError, TableName, TableSettings, arbitrary,
    };

    fn attribute(name: &str, kind: KeyKind) -> KeyAttribute {
        KeyAttribute { name: name.to_owned(), kind }
    }

    fn table(partition: KeyKind, sort: Option<KeyKind>) -> TableSchema {
        TableSchema {
            partition_key: attribute("pk", partition),
            sort_key: sort.map(|kind| attribute("sk", kind)),
            ..TableSchema::kv()
        }
    }

    fn text(value: &str) -> AttributeValue {
        AttributeValue::S(value.to_owned())
    }

    #[test]
    fn takes_the_key_from_an_item() {
        let orders = table(KeyKind::S, Some(KeyKind::N));
        let item = Item::from_iter([
            ("pk", text("user#7")),
            ("sk", AttributeValue::N(42_i64.into())),
            ("total", AttributeValue::Null),
        ]);
        let key = orders.key_of(&item).unwrap();
        assert_eq!(key.to_string(), "\"user#7\" / 42");
        assert_eq!(orders.check_key(&key), Ok(()));
    }

    #[test]
    fn refuses_items_without_a_proper_key() {
        let orders = table(KeyKind::S, Some(KeyKind::N));
        let key_of = |pk, sk| orders.key_of(&Item::from_iter([("pk", pk), ("sk", sk)]));
        let missing = KeyError::MissingAttribute { attribute: "sk".to_owned() };
        assert_eq!(orders.key_of(&Item::from_iter([("pk", text("a"))])), Err(missing));
        let wrong = KeyError::WrongType { attribute: "sk".to_owned(), expected: KeyKind::N, found: "SS" };
        assert_eq!(key_of(text("a"), AttributeValue::Ss(["1".to_owned()].into())), Err(wrong));
        let number = AttributeValue::N(1_i64.into());
        assert_eq!(key_of(text(""), number.clone()), Err(KeyError::Empty { part: KeyPart::Partition }));
        let too_long = KeyError::TooLong { part: KeyPart::Partition, bytes: 2049, limit: 2048 };
        assert_eq!(key_of(text(&"x".repeat(2049)), number), Err(too_long));
    }

    #[test]
    fn reads_keys_typed_by_a_person() {
        let of = |partition, sort| Ok(Key { partition, sort });
        let number = |text: &str| KeyValue::N(text.parse().unwrap());
        let bytes = |bytes: &'static [u8]| KeyValue::B(bytes.into());
        let plain = KeyValue::S(" 42 ".to_owned());
        assert_eq!(table(KeyKind::S, None).key_from_text(" 42 ", None), of(plain, None));
        let typed = table(KeyKind::N, Some(KeyKind::B)).key_from_text("4.20e1", Some("AAEC"));
        assert_eq!(typed, of(number("42"), Some(bytes(&[0, 1, 2]))));
    }

    #[test]
    fn refuses_texts_that_are_no_key_of_the_table() {
        let numbers = table(KeyKind::N, Some(KeyKind::B));
        let pk = || "pk".to_owned();
        let not_a_number = KeyError::NotANumber { attribute: pk(), reason: NumberError::Malformed };
        assert_eq!(numbers.key_from_text("x", Some("AA==")), Err(not_a_number));
        for sort in ["AA", "A A=", "*", "AB=="] {
            assert_eq!(numbers.key_from_text("1", Some(sort)), Err(KeyError::NotBase64 { attribute: "sk".to_owned() }));
        }
        assert_eq!(numbers.key_from_text("1", None), Err(KeyError::MissingSortKey { attribute: "sk".to_owned() }));
        assert_eq!(numbers.key_from_text("1", Some("")), Err(KeyError::Empty { part: KeyPart::Sort }));
        assert_eq!(TableSchema::kv().key_from_text("a", Some("b")), Err(KeyError::UnexpectedSortKey));
        assert_eq!(TableSchema::kv().key_from_text("", None), Err(KeyError::Empty { part: KeyPart::Partition }));
    }

    #[test]
    fn checks_keys_made_elsewhere() {
        let schema = table(KeyKind::S, Some(KeyKind::S));
        let text = |text: &str| KeyValue::S(text.to_owned());
        let check = |partition, sort| schema.check_key(&Key { partition, sort });
        assert_eq!(check(text("a"), Some(text("b"))), Ok(()));
        assert_eq!(check(text("a"), None), Err(KeyError::MissingSortKey { attribute: "sk".to_owned() }));
        let wrong = KeyError::WrongType { attribute: "sk".to_owned(), expected: KeyKind::S, found: "N" };
        assert_eq!(check(text("a"), Some(KeyValue::N(1_i64.into()))), Err(wrong));
        assert_eq!(check(text("a"), Some(text(""))), Err(KeyError::Empty { part: KeyPart::Sort }));
        let extra = Key { partition: text("a"), sort: Some(text("b")) };
        assert_eq!(TableSchema::kv().check_key(&extra), Err(KeyError::UnexpectedSortKey));
    }

    #[test]
    fn validates_the_names_of_key_attributes() {
        assert_eq!(TableSchema::kv().validate(), Ok(()));
        let named = |partition: &str, sort: &str| TableSchema {
            partition_key: attribute(partition, KeyKind::S),
            sort_key: Some(attribute(sort, KeyKind::N)),
            ..TableSchema::kv()
        };
        assert_eq!(named(&"p".repeat(255), "s").validate(), Ok(()));
        assert_eq!(named("a", "a").validate(), Err(SchemaError::SameAttribute { name: "a".to_owned() }));
        for name in [String::new(), "s".repeat(256)] {
            assert_eq!(named("p", &name).validate(), Err(SchemaError::KeyNameLength { name }));
        }
    }

    #[test]
    fn survives_json_toml_and_messagepack() {
        let schema = TableSchema {
            name: TableName::new("orders").unwrap(),
            n: Some(5),
            conflict: Conflict::Lww,
            settings: TableSettings::default(),
            ..table(KeyKind::N, Some(KeyKind::B))
        };
        for schema in [schema, TableSchema::kv()] {
            let json = serde_json::to_string(&schema).unwrap();
            assert_eq!(serde_json::from_str::<TableSchema>(&json).unwrap(), schema, "{json}");
            let toml = toml::to_string(&schema).unwrap();
            assert_eq!(toml::from_str::<TableSchema>(&toml).unwrap(), schema, "{toml}");
            let packed = rmp_serde::to_vec(&schema).unwrap();
            assert_eq!(rmp_serde::from_slice::<TableSchema>(&packed).unwrap(), schema);
        }
        let typed = "name = \"t\"\nconflict = \"lww\"\npartition_key = { name = \"id\", kind = \"N\" }";
        assert_eq!(toml::from_str::<TableSchema>(typed).unwrap().sort_key, None);
    }

    proptest! {
        #[test]
        fn the_key_of_an_item_is_the_key_put_into_it(key in arbitrary::key(), mut item in arbitrary::item()) {
            let schema = table(key.partition.kind(), key.sort.as_ref().map(KeyValue::kind));
            item.insert("pk", key.partition.clone().into());
            if let Some(sort) = &key.sort {
                item.insert("sk", sort.clone().into());
            }
            prop_assert_eq!(schema.check_key(&key), Ok(()));
            prop_assert_eq!(schema.key_of(&item), Ok(key));
        }
    }

    #[test]
    fn items_are_stored_under_a_name_that_no_other_table_ever_has() {
        let named = |name: &str, id: u32| TableSchema {
            name: TableName::new(name).unwrap(),
            id: TableId(id),
            ..table(KeyKind::S, None)
        };
        assert_eq!(TableSchema::kv().storage_name(), "kv");
        let names: Vec<String> = [("orders", 7), ("orders", 8), ("orders-8", 9)]
            .map(|(name, id)| named(name, id).storage_name().into())
            .into();
        assert_eq!(names, ["orders#7", "orders#8", "orders-8#9"]);
        for (name, id) in names.iter().zip([7, 8, 9]) {
            assert_eq!(TableSchema::stored_id(name), Some(TableId(id)));
        }
        assert_eq!(TableSchema::stored_id("kv"), Some(TableId::BUILT_IN));
        assert_eq!((TableSchema::shown_name("orders#7"), TableSchema::shown_name("kv")), ("orders", "kv"));
        assert_eq!(TableSchema::stored_id("orders#x"), None);
    }
}
