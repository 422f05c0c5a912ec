//! The attributes that an index entry holds, so that a query need not read the entry's record.
//!
//! ```text
//!  +-------------------+--------+-----------------------------------------+
//!  | the projection id | expiry | the projected attributes, as an item    |
//!  | BE64              | BE64   |                                         |
//!  +-------------------+--------+-----------------------------------------+
//! ```
//!
//! Each write of a record rewrites its entries. So an entry is always true to the projection that
//! it names, even if its index has another one by now. A query reads the record of such an entry,
//! and that of an empty one.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_item::{IndexKeys, Intent, Item, TableSchema};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::versions::siblings::Siblings;

/// Larger projections are left out. They would slow writes down more than they speed queries up.
const ITEM_MAX_BYTES: usize = 512;

/// The attributes that any of the indexes with the same keys projects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryProjection {
    id: u64,
    /// `None` stands for all.
    names: Option<BTreeSet<String>>,
}

impl EntryProjection {
    pub fn new(names: Option<BTreeSet<String>>) -> Self {
        let id = names.iter().flatten().fold(0, |id, name| xxh3_64_with_seed(name.as_bytes(), id));
        Self { id, names }
    }

    /// Returns `None` if no index of the table has these keys.
    pub fn of(table: &TableSchema, keys: &IndexKeys) -> Option<Self> {
        let indexes = table.settings.local_indexes.iter().chain(&table.settings.global_indexes);
        let sharing = indexes.filter(|index| table.index_keys(index).as_ref() == Some(keys));
        let projections = sharing.map(|index| table.projected_names(index));
        projections.reduce(|one, other| Some(&one? | &other?)).map(Self::new)
    }

    /// Whether it has all of these attributes. `None` stands for all of an item.
    pub fn covers(&self, wanted: Option<&BTreeSet<String>>) -> bool {
        self.names.as_ref().is_none_or(|names| wanted.is_some_and(|wanted| wanted.is_subset(names)))
    }

    /// Returns the value of a record's entry. It is `None` for siblings, an intent, an invalid key
    /// and a large item.
    pub fn encode(&self, keys: &IndexKeys, record: &Siblings) -> Option<Bytes> {
        let [version] = record.versions() else { return None };
        let item = version.value.as_ref().filter(|item| !Intent::is_one(item))?;
        let projected = match &self.names {
            Some(names) => Item::select_encoded(item, |name| names.contains(name)).ok()?,
            None => item.clone(),
        };
        if projected.len() > ITEM_MAX_BYTES || !keys.has_valid_key(&projected) {
            return None;
        }
        let expiry = version.expires_at_ms.unwrap_or(u64::MAX);
        Some([&self.id.to_be_bytes()[..], &expiry.to_be_bytes(), &projected].concat().into())
    }

    /// Whether the value of an entry was written for this projection.
    pub fn has_encoded(&self, value: &[u8]) -> bool {
        value.starts_with(&self.id.to_be_bytes())
    }

    /// Returns the item in the value of an entry, unless it has expired or another projection.
    pub fn decode<'a>(&self, value: &'a [u8], now_ms: u64) -> Option<&'a [u8]> {
        let rest = value.strip_prefix(&self.id.to_be_bytes())?;
        let (expiry, item) = rest.split_first_chunk()?;
        (now_ms < u64::from_be_bytes(*expiry)).then_some(item)
    }
}

#[cfg(test)]
mod tests {
    use slipring_item::{AttributeValue, KeyAttribute, KeyKind};

    use super::*;
    use crate::versions::hlc::HlcTime;
    use crate::versions::siblings::{Change, Mint};
    use crate::versions::version::{Dot, ReplicaId, VersionVector};

    fn keys() -> IndexKeys {
        IndexKeys { partition: vec![KeyAttribute { name: "team".to_owned(), kind: KeyKind::S }], sort: Vec::new() }
    }

    fn item(attributes: &[(&str, &str)]) -> Bytes {
        Item::from_iter(attributes.iter().map(|(name, text)| (*name, AttributeValue::S((*text).to_owned())))).to_bytes()
    }

    fn record(items: &[Bytes], expires_at_ms: Option<u64>) -> Siblings {
        let mut siblings = Siblings::default();
        for (number, item) in (1..).zip(items) {
            let dot = Dot { replica: ReplicaId { directory: number, epoch: 1 }, time: HlcTime::from_u64(number) };
            let change = Change { value: Some(item.clone()), expires_at_ms, leader_epoch: 0 };
            siblings.write(&VersionVector::new(), Mint { dot, since: dot.time }, change);
        }
        siblings
    }

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn an_entry_shows_its_attributes_until_they_expire_and_only_to_its_own_projection() {
        let narrow = EntryProjection::new(Some(names(&["id", "team"])));
        let large = item(&[("id", "1"), ("note", &"x".repeat(2_000)), ("team", "red")]);
        let value = narrow.encode(&keys(), &record(&[large], Some(10))).unwrap();
        assert_eq!(narrow.decode(&value, 9), Some(&item(&[("id", "1"), ("team", "red")])[..]));
        assert_eq!(narrow.decode(&value, 10), None);
        assert_eq!(narrow.decode(&[], 9), None);
        assert_eq!(EntryProjection::new(None).decode(&value, 9), None);
        assert_eq!(EntryProjection::new(Some(names(&["idteam"]))).decode(&value, 9), None);
    }

    #[test]
    fn an_entry_holds_nothing_of_siblings_of_an_invalid_key_or_of_a_large_item() {
        let encoded = |items: &[Bytes]| EntryProjection::new(None).encode(&keys(), &record(items, None));
        let plain = item(&[("team", "red")]);
        assert!(encoded(std::slice::from_ref(&plain)).is_some());
        assert_eq!(encoded(&[plain.clone(), plain]), None);
        assert_eq!(encoded(&[item(&[("team", "")])]), None);
        assert_eq!(encoded(&[item(&[("note", &"x".repeat(ITEM_MAX_BYTES)), ("team", "red")])]), None);
    }

    #[test]
    fn a_projection_covers_only_its_own_attributes() {
        let narrow = EntryProjection::new(Some(names(&["id", "team"])));
        assert!(narrow.covers(Some(&names(&["id"]))));
        assert!(!narrow.covers(Some(&names(&["id", "note"]))));
        assert!(!narrow.covers(None));
        assert!(EntryProjection::new(None).covers(None));
    }
}
