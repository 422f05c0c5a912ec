//! The settings of a table in the DynamoDB API, other than its keys. They are stored as part of the
//! table's schema.
//!
//! They do not affect where an item is stored. Indexes are only described here, and the settings
//! about cost are only echoed back to clients.

use std::collections::{BTreeMap, BTreeSet};

use serde::ser::{SerializeMap as _, SerializeStruct as _};
use serde::{Deserialize, Serialize, Serializer};

use super::key_attribute::KeyAttribute;
use super::leadership::Leadership;
use super::restore::Restore;
use super::stream::Stream;

/// The maximum number of global secondary indexes of a table (a quota in the developer guide).
pub const MAX_GLOBAL_INDEXES: usize = 20;

/// The maximum number of attributes in each of a global index's partition key and sort key.
pub const MAX_KEY_ATTRIBUTES: usize = 4;

/// The maximum number of tags of a table (a quota in the developer guide).
pub const MAX_TAGS: usize = 50;

/// The settings of a table, other than its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct TableSettings {
    /// The creation time in ms since the Unix epoch, or 0 if it is not known.
    pub created_ms: u64,
    /// The `TableId` of the DynamoDB API, drawn at random when the table is created.
    pub uuid: u128,
    /// The attributes that are part of any key: the table's own and those of its indexes.
    pub attributes: Vec<KeyAttribute>,
    /// The billing mode.
    pub billing: Billing,
    /// Whether the table class is `STANDARD_INFREQUENT_ACCESS`.
    pub is_infrequent: bool,
    /// Whether the table is protected against deletion.
    pub deletion_protected: bool,
    /// Indexes that share the table's partition key.
    pub local_indexes: Vec<IndexSchema>,
    /// Indexes with keys of their own.
    pub global_indexes: Vec<IndexSchema>,
    /// The table's tags, by name.
    pub tags: BTreeMap<String, String>,
    /// The attribute that says when an item expires, in seconds since the Unix epoch.
    pub ttl_attribute: Option<String>,
    /// Settings that have no effect and are only reported back.
    #[serde(default)]
    pub echoed: Echoed,
    /// Settings that earlier versions do not know.
    #[serde(default)]
    pub later: LaterSettings,
}

/// The last two fields are omitted while they are empty, because earlier versions do not know them.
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

/// Settings that were added after the others. A node of an earlier version cannot read a table that
/// has any of them set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct LaterSettings {
    /// The additional key attributes of indexes with multi-attribute keys, by index name.
    pub further_keys: BTreeMap<String, FurtherKeys>,
    /// Whether items are hidden as soon as they expire, instead of staying visible until they are
    /// deleted.
    pub hides_expired: bool,
    /// The throughput settings of indexes, by index name.
    pub limits: BTreeMap<String, IndexLimits>,
    /// Whether the table is being restored and does not have all its items yet.
    #[serde(default)]
    pub is_restoring: bool,
    /// Set while the table's changes are archived for point-in-time recovery.
    #[serde(default)]
    pub archive: Option<Archiving>,
    /// The restore or import that fills the table, or has filled it.
    #[serde(default)]
    pub restore: Option<Box<Restore>>,
    /// Set for a leader table.
    #[serde(default)]
    pub leadership: Option<Leadership>,
    /// Set for the hidden table that stores a stream.
    #[serde(default)]
    pub stream: Option<Stream>,
    /// Whether only primaries count toward a quorum, whatever `replication.sloppy` says. It needs
    /// `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default)]
    pub is_strict: bool,
}

impl LaterSettings {
    /// Writes all fields with their names. A client skips a name that it does not know, whereas it
    /// refuses an additional field that is known by its position.
    fn serialize_with_names<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut out = serializer.serialize_map(Some(9))?;
        out.serialize_entry("further_keys", &self.further_keys)?;
        out.serialize_entry("hides_expired", &self.hides_expired)?;
        out.serialize_entry("limits", &self.limits)?;
        out.serialize_entry("is_restoring", &self.is_restoring)?;
        out.serialize_entry("archive", &self.archive)?;
        out.serialize_entry("restore", &self.restore)?;
        out.serialize_entry("leadership", &self.leadership)?;
        out.serialize_entry("stream", &self.stream)?;
        out.serialize_entry("is_strict", &self.is_strict)?;
        out.end()
    }
}

/// Fields are known by their position, so only those at the end can be left out.
impl Serialize for LaterSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.is_strict {
            return self.serialize_with_names(serializer);
        }
        let has_stream = self.stream.is_some();
        let has_leadership = has_stream || self.leadership.is_some();
        let has_restore = has_leadership || self.restore.is_some();
        let has_archive = has_restore || self.archive.is_some();
        let fields = 4 + [has_archive, has_restore, has_leadership, has_stream].map(usize::from).iter().sum::<usize>();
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
        if has_leadership {
            out.serialize_field("leadership", &self.leadership)?;
        }
        if has_stream {
            out.serialize_field("stream", &self.stream)?;
        }
        out.end()
    }
}

/// The archive that receives the changes of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archiving {
    /// The id of the archive. A new one is drawn each time archiving is turned on.
    pub id: u64,
    /// The retention period for point-in-time recovery, in days.
    pub days: u16,
}

impl Archiving {
    /// The default retention period, as in DynamoDB.
    pub const DEFAULT_DAYS: u16 = 35;
}

/// The throughput settings of an index. They are reported back, but not enforced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexLimits {
    /// The maximum reads and writes per second in on-demand mode.
    pub on_demand: Option<[Option<i64>; 2]>,
    /// The reads and writes per second of the index's `WarmThroughput`.
    pub warm: Option<[Option<i64>; 2]>,
}

/// The attributes of an index's key after the first one of each part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FurtherKeys {
    /// The additional attributes of the partition key.
    pub partition: Vec<String>,
    /// The additional attributes of the sort key.
    pub sort: Vec<String>,
}

/// Settings that have no effect here. They are reported back, because infrastructure-as-code tools
/// would otherwise try to apply them again and again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echoed {
    /// The maximum reads and writes per second in on-demand mode.
    pub on_demand: Option<[Option<i64>; 2]>,
    /// The requested encryption key. An empty name means a key that the service manages.
    pub encrypted_with: Option<String>,
    /// When the table switched to on-demand mode, in ms since the Unix epoch. `None` if it never
    /// switched.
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

/// The billing mode of a table or an index. It limits nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Billing {
    /// On-demand mode.
    #[default]
    PayPerRequest,
    /// Provisioned capacity, in units per second.
    Provisioned {
        /// The read capacity units.
        read: u64,
        /// The write capacity units.
        write: u64,
    },
}

/// The definition of a secondary index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexSchema {
    /// The name of the index.
    pub name: String,
    /// The name of the first attribute of its partition key.
    pub partition_key: String,
    /// The name of the first attribute of its sort key, if it has one.
    pub sort_key: Option<String>,
    /// Which attributes it holds.
    pub projection: Projected,
    /// The billing mode of the index.
    pub billing: Billing,
}

/// Which attributes an index holds besides the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Projected {
    /// All attributes.
    All,
    /// No other attributes.
    KeysOnly,
    /// The attributes with these names.
    Include(Vec<String>),
}

/// One change of the settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingChange {
    /// Sets the billing mode.
    Billing(Billing),
    /// Turns deletion protection on or off.
    DeletionProtected(bool),
    /// Sets whether the table class is `STANDARD_INFREQUENT_ACCESS`.
    Infrequent(bool),
    /// Adds or replaces a tag.
    Tag {
        /// The name of the tag.
        name: String,
        /// The value of the tag.
        value: String,
    },
    /// Removes the tag with this name.
    Untag(String),
    /// Sets the TTL attribute. `None` turns expiry off.
    TtlAttribute(Option<String>),
    /// Adds a global index, with the definitions of its key attributes.
    AddIndex(IndexSchema, Vec<KeyAttribute>),
    /// Sets the billing mode of a global index.
    IndexBilling(String, Billing),
    /// Drops the global index with this name.
    DropIndex(String),
    /// Replaces the settings that are only reported back.
    Echo(Echoed),
    /// Sets the additional key attributes of a global index.
    FurtherKeys(String, FurtherKeys),
    /// Sets whether expired items are hidden at once.
    HideExpired(bool),
    /// Sets the throughput settings of a global index.
    IndexLimits(String, IndexLimits),
    /// Marks the table's restore as finished.
    Restored,
    /// Turns archiving on, or off with `None`.
    Archive(Option<Archiving>),
    /// Sets the restore that fills the table. `None` ends a restore without finishing it.
    Restoring(Option<Box<Restore>>),
}

/// Why a change of the settings was refused. The settings are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum SettingError {
    /// There is an index of that name.
    #[error("there is an index `{index}` already")]
    IndexExists {
        /// The name of the index.
        index: String,
    },
    /// There is no index of that name.
    #[error("there is no index `{index}`")]
    NoSuchIndex {
        /// The name of the index.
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
    /// Applies all of these changes, or none. `own` names the table's own key attributes. Dropping
    /// an index also drops the definitions of attributes that no remaining key uses.
    pub(super) fn with(&self, changes: &[SettingChange], own: &[&str]) -> Result<Self, SettingError> {
        let mut next = self.clone();
        changes.iter().try_for_each(|change| next.change(change))?;
        if changes.iter().any(|change| matches!(change, SettingChange::DropIndex(_))) {
            next.define_keys_only(own);
        }
        Ok(next)
    }

    /// Drops the definitions of attributes that are neither index keys nor listed in `own`, the
    /// table's own key attributes.
    pub fn define_keys_only(&mut self, own: &[&str]) {
        let indexes = self.local_indexes.iter().chain(&self.global_indexes);
        let of_indexes = indexes.flat_map(|index| self.key_names(index).concat()).map(str::to_owned);
        let used: BTreeSet<String> = of_indexes.chain(own.iter().map(|name| (*name).to_owned())).collect();
        self.attributes.retain(|known| used.contains(&known.name));
    }

    /// Returns the local or global index with this name.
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
    use super::{Archiving, Billing, IndexSchema, KeyAttribute, Projected, SettingChange, SettingError, TableSettings};
    use crate::{
        KeyKind, Leadership, Restore, RestoreOrigin, RestoreSource, Stream, StreamSettings, StreamView, TableName,
    };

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

    /// Otherwise a later index on that attribute would inherit the old type.
    #[test]
    fn an_attribute_that_no_key_uses_loses_its_definition() {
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

    fn restore() -> Box<Restore> {
        let table = TableName::new("orders").unwrap();
        let origin = RestoreOrigin { source: RestoreSource::Archive(1), table, at_ms: 2 };
        let node = "a".to_owned();
        Box::new(Restore { id: 3, run: 4, node, origin, ttl_attribute: None, last_error: None, items: None })
    }

    fn stream() -> Stream {
        let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 2 };
        Stream { table: 3, settings, is_open: true }
    }

    #[test]
    fn a_client_that_lacks_the_last_field_reads_a_strict_table() {
        #[derive(serde::Deserialize)]
        struct Known {
            hides_expired: bool,
        }
        let later = super::LaterSettings { hides_expired: true, is_strict: true, ..Default::default() };
        assert!(rmp_serde::from_slice::<Known>(&rmp_serde::to_vec(&later).unwrap()).unwrap().hides_expired);
    }

    #[test]
    fn settings_round_trip_with_any_of_their_optional_fields() {
        for combination in 0..256_u32 {
            let is_set = |bit: u32| combination & (1 << bit) != 0;
            let mut settings = TableSettings::default();
            settings.echoed.by_request_since_ms = is_set(0).then_some(1);
            settings.echoed.warm = is_set(1).then_some([Some(2), None]);
            settings.later.is_restoring = is_set(2);
            settings.later.archive = is_set(3).then_some(Archiving { id: 3, days: 7 });
            settings.later.restore = is_set(4).then(restore);
            settings.later.leadership = is_set(5).then_some(Leadership { conversion: None });
            settings.later.stream = is_set(6).then(stream);
            settings.later.is_strict = is_set(7);
            let bytes = rmp_serde::to_vec(&settings).unwrap();
            assert_eq!(rmp_serde::from_slice::<TableSettings>(&bytes).unwrap(), settings);
        }
    }
}
