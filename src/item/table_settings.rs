//! What the DynamoDB API says of a table beside its keys. Part of the table's schema, and kept with
//! it.
//!
//! Nothing of it changes where an item is or who may write it: indexes are described here, and what
//! describes cost is echoed.

use std::collections::{BTreeMap, BTreeSet};

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};

use super::key_attribute::KeyAttribute;
use super::restore::Restore;

/// The most global secondary indexes of a table: quota of the developer guide.
pub const MAX_GLOBAL_INDEXES: usize = 20;

/// The most attributes of the partition key, and of the sort key, of a global index.
pub const MAX_KEY_ATTRIBUTES: usize = 4;

/// The most tags of a table: quota of the developer guide.
pub const MAX_TAGS: usize = 50;

/// What a table is besides its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct TableSettings {
    /// When it was created, in ms since the Unix epoch; 0: not over the API.
    pub created_ms: u64,
    /// Drawn when it is created: `TableId` of the API.
    pub uuid: u128,
    /// The attributes that are part of any key: the table's own and those of its indexes.
    pub attributes: Vec<KeyAttribute>,
    /// How it is paid for.
    pub billing: Billing,
    /// `STANDARD_INFREQUENT_ACCESS` was asked for.
    pub is_infrequent: bool,
    /// The table cannot be deleted before this is changed.
    pub deletion_protected: bool,
    /// Indexes that share the table's partition key.
    pub local_indexes: Vec<IndexSchema>,
    /// Indexes with keys of their own.
    pub global_indexes: Vec<IndexSchema>,
    /// Labels.
    pub tags: BTreeMap<String, String>,
    /// The attribute that says when an item expires, in seconds since the Unix epoch.
    pub ttl_attribute: Option<String>,
    /// What clients want to see again.
    #[serde(default)]
    pub echoed: Echoed,
    /// What no earlier version knows.
    #[serde(default)]
    pub later: LaterSettings,
}

/// The last parts are left out where they say nothing, because earlier versions do not know them.
impl Serialize for TableSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_later = self.later != LaterSettings::default();
        let has_echoed = has_later || !self.echoed.is_nothing();
        let fields = 10 + usize::from(has_echoed) + usize::from(has_later);
        let mut out = serializer.serialize_struct("TableSettings", fields)?;
        out.serialize_field("created_ms", &self.created_ms)?;
        out.serialize_field("uuid", &self.uuid)?;
        out.serialize_field("attributes", &self.attributes)?;
        out.serialize_field("billing", &self.billing)?;
        out.serialize_field("is_infrequent", &self.is_infrequent)?;
        out.serialize_field("deletion_protected", &self.deletion_protected)?;
        out.serialize_field("local_indexes", &self.local_indexes)?;
        out.serialize_field("global_indexes", &self.global_indexes)?;
        out.serialize_field("tags", &self.tags)?;
        out.serialize_field("ttl_attribute", &self.ttl_attribute)?;
        if has_echoed {
            out.serialize_field("echoed", &self.echoed)?;
        }
        if has_later {
            out.serialize_field("later", &self.later)?;
        }
        out.end()
    }
}

/// Settings that came after the others. A node of an earlier version cannot read a table that has
/// any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct LaterSettings {
    /// By the names of indexes whose keys have several attributes in one part.
    pub further_keys: BTreeMap<String, FurtherKeys>,
    /// Items are hidden once the time in their TTL attribute is over, and not only deleted later.
    pub hides_expired: bool,
    /// By the names of indexes: what may be used of them.
    pub limits: BTreeMap<String, IndexLimits>,
    /// It is being restored from a backup, and does not have all its items yet.
    #[serde(default)]
    pub is_restoring: bool,
    /// Its changes are archived, so that it can be restored as it was at any time.
    #[serde(default)]
    pub archive: Option<Archiving>,
    /// The restore or import that fills the table, or has filled it.
    #[serde(default)]
    pub restore: Option<Box<Restore>>,
}

/// Fields are known by their position, so only those at the end can be left out.
impl Serialize for LaterSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_restore = self.restore.is_some();
        let has_archive = has_restore || self.archive.is_some();
        let fields = 4 + usize::from(has_archive) + usize::from(has_restore);
        let mut out = serializer.serialize_struct("LaterSettings", fields)?;
        out.serialize_field("further_keys", &self.further_keys)?;
        out.serialize_field("hides_expired", &self.hides_expired)?;
        out.serialize_field("limits", &self.limits)?;
        out.serialize_field("is_restoring", &self.is_restoring)?;
        if has_archive {
            out.serialize_field("archive", &self.archive)?;
        }
        if has_restore {
            out.serialize_field("restore", &self.restore)?;
        }
        out.end()
    }
}

/// Where the changes of a table go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archiving {
    /// Names the archive. It is drawn each time that archiving is turned on.
    pub id: u64,
    /// For so many days a time can be restored.
    pub days: u16,
}

impl Archiving {
    /// As in DynamoDB.
    pub const DEFAULT_DAYS: u16 = 35;
}

/// How much may be read from and written to an index, per second. It is shown, and limits nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexLimits {
    /// At most, where it is paid for by request.
    pub on_demand: Option<[Option<i64>; 2]>,
    /// At once.
    pub warm: Option<[Option<i64>; 2]>,
}

/// The attributes of an index's key behind the first one of each part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FurtherKeys {
    /// Of the partition key.
    pub partition: Vec<String>,
    /// Of the sort key.
    pub sort: Vec<String>,
}

/// What was asked for and changes nothing here. It is shown, because tools that describe tables in
/// a file would otherwise ask for it again and again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echoed {
    /// The most reads and writes per second that are to be used where the table is paid for by
    /// request.
    pub on_demand: Option<[Option<i64>; 2]>,
    /// It is to be encrypted with this key; an empty name: with one of the service's.
    pub encrypted_with: Option<String>,
    /// Since when it is paid for by request, in ms since the Unix epoch, if that is not how it
    /// began.
    pub by_request_since_ms: Option<u64>,
    /// The reads and writes per second of the table's `WarmThroughput`. It is left out while unset,
    /// because earlier versions cannot read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm: Option<[Option<i64>; 2]>,
}

impl Echoed {
    fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

/// How a table, or an index, is paid for. Nothing is limited by it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Billing {
    /// By request.
    #[default]
    PayPerRequest,
    /// By what was provisioned, in units per second.
    Provisioned {
        /// Reads.
        read: u64,
        /// Writes.
        write: u64,
    },
}

/// An index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexSchema {
    /// Its name.
    pub name: String,
    /// Its partition key.
    pub partition_key: String,
    /// Its sort key.
    pub sort_key: Option<String>,
    /// Which attributes it holds.
    pub projection: Projected,
    /// How it is paid for.
    pub billing: Billing,
}

/// Which attributes an index holds besides the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Projected {
    /// All.
    All,
    /// None.
    KeysOnly,
    /// These.
    Include(Vec<String>),
}

/// One change of the settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingChange {
    /// It is paid for in another way.
    Billing(Billing),
    /// It may be deleted, or not.
    DeletionProtected(bool),
    /// It is of another class.
    Infrequent(bool),
    /// It has this label from now on.
    Tag {
        /// The label.
        name: String,
        /// What it says.
        value: String,
    },
    /// It has this label no more.
    Untag(String),
    /// Items expire by this attribute; none: they do not.
    TtlAttribute(Option<String>),
    /// It has one index more, whose keys are among these attributes.
    AddIndex(IndexSchema, Vec<KeyAttribute>),
    /// An index is paid for in another way.
    IndexBilling(String, Billing),
    /// It has this index no more.
    DropIndex(String),
    /// This is to be shown.
    Echo(Echoed),
    /// The key of this index has these attributes, too.
    FurtherKeys(String, FurtherKeys),
    /// Expired items are hidden at once, or not.
    HideExpired(bool),
    /// This may be used of a global index.
    IndexLimits(String, IndexLimits),
    /// It has all its items again.
    Restored,
    /// Its changes are archived, or not.
    Archive(Option<Archiving>),
    /// This restore fills the table. `None` ends a restore without finishing it.
    Restoring(Option<Box<Restore>>),
}

/// Why the settings stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum SettingError {
    /// There is an index of that name.
    #[error("there is an index `{index}` already")]
    IndexExists {
        /// The name.
        index: String,
    },
    /// There is no index of that name.
    #[error("there is no index `{index}`")]
    NoSuchIndex {
        /// The name.
        index: String,
    },
    /// There would be more than [`MAX_GLOBAL_INDEXES`].
    #[error("a table has at most {MAX_GLOBAL_INDEXES} global secondary indexes")]
    TooManyIndexes,
    /// There would be more than [`MAX_TAGS`].
    #[error("a table has at most {MAX_TAGS} tags")]
    TooManyTags,
}

impl TableSettings {
    /// Makes all of these changes, or none. `own` are the names of the table's key: what is a key
    /// neither of it nor of an index is defined no more.
    pub(super) fn with(&self, changes: &[SettingChange], own: &[&str]) -> Result<Self, SettingError> {
        let mut next = self.clone();
        changes.iter().try_for_each(|change| next.change(change))?;
        if changes.iter().any(|change| matches!(change, SettingChange::DropIndex(_))) {
            next.define_keys_only(own);
        }
        Ok(next)
    }

    /// Forgets the attributes that are keys neither of an index nor, by `own`, of the table.
    pub fn define_keys_only(&mut self, own: &[&str]) {
        let indexes = self.local_indexes.iter().chain(&self.global_indexes);
        let of_indexes = indexes.flat_map(|index| self.key_names(index).concat()).map(str::to_owned);
        let used: BTreeSet<String> = of_indexes.chain(own.iter().map(|name| (*name).to_owned())).collect();
        self.attributes.retain(|known| used.contains(&known.name));
    }

    /// An index by its name, of either kind.
    #[must_use]
    pub fn index(&self, name: &str) -> Option<&IndexSchema> {
        self.local_indexes.iter().chain(&self.global_indexes).find(|index| index.name == name)
    }

    /// The names of the attributes of an index's partition key, and of its sort key.
    #[must_use]
    pub fn key_names<'a>(&'a self, index: &'a IndexSchema) -> [Vec<&'a str>; 2] {
        let further = self.later.further_keys.get(&index.name);
        let partition = further.into_iter().flat_map(|further| &further.partition);
        let sort = further.into_iter().flat_map(|further| &further.sort);
        let partition = std::iter::once(&index.partition_key).chain(partition);
        [partition.map(String::as_str).collect(), index.sort_key.iter().chain(sort).map(String::as_str).collect()]
    }

    fn change(&mut self, change: &SettingChange) -> Result<(), SettingError> {
        match change {
            SettingChange::Billing(billing) => self.billing = *billing,
            SettingChange::DeletionProtected(protected) => self.deletion_protected = *protected,
            SettingChange::Infrequent(infrequent) => self.is_infrequent = *infrequent,
            SettingChange::Tag { name, value } => {
                self.tags.insert(name.clone(), value.clone());
                if self.tags.len() > MAX_TAGS {
                    return Err(SettingError::TooManyTags);
                }
            }
            SettingChange::Untag(name) => {
                self.tags.remove(name);
            }
            SettingChange::Echo(echoed) => self.echoed.clone_from(echoed),
            SettingChange::TtlAttribute(attribute) => self.ttl_attribute.clone_from(attribute),
            SettingChange::AddIndex(index, attributes) => self.add_index(index, attributes)?,
            SettingChange::IndexBilling(name, billing) => self.global_index(name)?.billing = *billing,
            SettingChange::DropIndex(name) => {
                self.global_index(name)?;
                self.global_indexes.retain(|known| known.name != *name);
                self.later.further_keys.remove(name);
                self.later.limits.remove(name);
            }
            SettingChange::FurtherKeys(name, keys) => {
                self.global_index(name)?;
                self.later.further_keys.insert(name.clone(), keys.clone());
            }
            SettingChange::IndexLimits(name, limits) => {
                self.global_index(name)?;
                self.later.limits.insert(name.clone(), *limits);
            }
            SettingChange::HideExpired(hides) => self.later.hides_expired = *hides,
            SettingChange::Restored => self.later.is_restoring = false,
            SettingChange::Restoring(restore) => {
                self.later.is_restoring = restore.is_some();
                self.later.restore.clone_from(restore);
            }
            SettingChange::Archive(archive) => self.later.archive = *archive,
        }
        Ok(())
    }

    fn add_index(&mut self, index: &IndexSchema, attributes: &[KeyAttribute]) -> Result<(), SettingError> {
        if self.index(&index.name).is_some() {
            return Err(SettingError::IndexExists { index: index.name.clone() });
        }
        if self.global_indexes.len() >= MAX_GLOBAL_INDEXES {
            return Err(SettingError::TooManyIndexes);
        }
        self.global_indexes.push(index.clone());
        for attribute in attributes {
            if !self.attributes.iter().any(|known| known.name == attribute.name) {
                self.attributes.push(attribute.clone());
            }
        }
        Ok(())
    }

    fn global_index(&mut self, name: &str) -> Result<&mut IndexSchema, SettingError> {
        let found = self.global_indexes.iter_mut().find(|known| known.name == name);
        found.ok_or_else(|| SettingError::NoSuchIndex { index: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::{Billing, IndexSchema, KeyAttribute, Projected, SettingChange, SettingError, TableSettings};
    use crate::item::KeyKind;

    fn index(name: &str) -> IndexSchema {
        let (name, partition_key) = (name.to_owned(), "by".to_owned());
        let (projection, billing) = (Projected::All, Billing::PayPerRequest);
        IndexSchema { name, partition_key, sort_key: None, projection, billing }
    }

    #[test]
    fn all_changes_are_made_or_none() {
        let before = TableSettings::default();
        let tag = |name: &str| SettingChange::Tag { name: name.to_owned(), value: "x".to_owned() };
        let refused = before.with(&[tag("a"), SettingChange::DropIndex("none".to_owned())], &[]);
        assert_eq!(refused, Err(SettingError::NoSuchIndex { index: "none".to_owned() }));
        let after = before.with(&[tag("a"), tag("b"), SettingChange::Untag("a".to_owned())], &[]).unwrap();
        assert_eq!(after.tags.keys().collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn names_of_indexes_are_used_once_and_their_number_is_bounded() {
        let add = |number: usize| SettingChange::AddIndex(index(&format!("i{number}")), Vec::new());
        let full = TableSettings::default().with(&(0..20).map(add).collect::<Vec<_>>(), &[]).unwrap();
        assert_eq!(full.with(&[add(3)], &[]), Err(SettingError::IndexExists { index: "i3".to_owned() }));
        assert_eq!(full.with(&[add(20)], &[]), Err(SettingError::TooManyIndexes));
        assert!(full.with(&[SettingChange::DropIndex("i3".to_owned()), add(20)], &[]).is_ok());
    }

    #[test]
    fn tags_are_bounded() {
        let tag = |number: usize| SettingChange::Tag { name: number.to_string(), value: String::new() };
        let tags: Vec<_> = (0..51).map(tag).collect();
        assert!(TableSettings::default().with(&tags[..50], &[]).is_ok());
        assert_eq!(TableSettings::default().with(&tags, &[]), Err(SettingError::TooManyTags));
    }

    /// Or the next index by that name would have the type of the one before.
    #[test]
    fn what_is_a_key_of_nothing_is_defined_no_more() {
        let attribute = |name: &str, kind| KeyAttribute { name: name.to_owned(), kind };
        let before = TableSettings { attributes: vec![attribute("id", KeyKind::S)], ..TableSettings::default() };
        let add = |name: &str, kind| SettingChange::AddIndex(index(name), vec![attribute("by", kind)]);
        let drop = |name: &str| SettingChange::DropIndex(name.to_owned());
        let two = before.with(&[add("one", KeyKind::S), add("two", KeyKind::S)], &["id"]).unwrap();
        let one = two.with(&[drop("one")], &["id"]).unwrap();
        assert_eq!(one.attributes, two.attributes, "the other index needs it");
        let none = one.with(&[drop("two")], &["id"]).unwrap();
        assert_eq!(none.attributes, before.attributes);
        let again = none.with(&[add("three", KeyKind::N)], &["id"]).unwrap();
        assert_eq!(again.attributes[1].kind, KeyKind::N);
    }
}
