//! A search for the items that fulfil a condition, as the messages that it takes.
//!
//! ```text
//!   condition ── QueryPlan ──▶ Search ── slice ──▶ Query | QueryIndex | Scan ──▶ Found
//!                                ▲                                                 │
//!                                └──────────────────── go_on ──────────────────────┘
//! ```
//!
//! A slice holds all items of a stretch. `Search::matches` picks those that belong to the answer.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::TraceId;
use super::client::{Query, QueryReply, Scan, ScanCursor, ScanReply};
use super::index::{QueryIndex, QueryIndexReply};
use crate::dynamo::indexes::entry::EntryPlace;
use crate::dynamo::key_range::KeyRange;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Version;
use crate::item::expression::{Access, Condition, Considered, IndexCondition, KeySpan, QueryPlan};
use crate::item::{CodecError, IndexKeys, Item, Key, TableSchema};

/// A search that is under way.
#[derive(Clone, Debug)]
pub struct Search {
    table: String,
    condition: Condition,
    access: Access,
    /// The keys of the index that the search began with.
    index_keys: Option<IndexKeys>,
    descends: bool,
    place: SearchPlace,
}

/// How far a search is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SearchPlace {
    /// Nothing has been read.
    Begin,
    /// The last place that was read of a key or an index.
    After(Bytes),
    /// The last place that was read of the whole table.
    Scanned(ScanCursor),
}

/// What reads the next items.
#[derive(Clone, Debug, PartialEq)]
pub enum Slice {
    /// Under a partition key of the table.
    Key(Query),
    /// In an index.
    Index(QueryIndex),
    /// In the whole table.
    Scan(Scan),
}

/// The items of a slice.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// The visible versions of each, with its place in the index that was read.
    pub items: Vec<(Option<EntryPlace>, Vec<Version>)>,
    /// Where the next slice begins; `None`: this was the last one.
    pub next: Option<SearchPlace>,
}

impl Search {
    /// Begins a search in the way that reads fewest items, and says which ways there were. `only`:
    /// the name of the index to use.
    #[must_use]
    pub fn new(
        table: &TableSchema,
        condition: &Condition,
        only: Option<&str>,
        descends: bool,
    ) -> (Self, Vec<Considered>) {
        let plan = QueryPlan::of(table, condition, only);
        let access = match (plan.access, only) {
            // All of it, in its order.
            (Access::Scan, Some(index)) => {
                Access::Index(index.to_owned(), IndexCondition { equal: Vec::new(), next: None })
            }
            (access, _) => access,
        };
        let index_keys = match &access {
            Access::Index(name, _) => table.settings.index(name).and_then(|index| table.index_keys(index)),
            Access::Key(_) | Access::Scan => None,
        };
        let (table, condition) = (table.name.to_string(), condition.clone());
        (Self { table, condition, access, index_keys, descends, place: SearchPlace::Begin }, plan.considered)
    }

    /// Where it looks.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Reads the whole table instead, from the beginning: an index that is still being built finds
    /// nothing.
    pub fn read_all(&mut self) {
        (self.access, self.place) = (Access::Scan, SearchPlace::Begin);
    }

    /// Goes on from this place.
    pub fn go_on(&mut self, place: SearchPlace) {
        self.place = place;
    }

    /// Asks for the next items, about so many.
    #[must_use]
    pub fn slice(&self, trace: TraceId, limit: u32, timeout_ms: Option<u32>) -> Slice {
        let (table, r) = (self.table.clone(), None);
        match &self.access {
            Access::Key(condition) => {
                let partition_key = KeySpan::new(&condition.equal[..1], None).prefix;
                let range = self.range(condition);
                Slice::Key(Query { trace, table, partition_key, range, limit, r, timeout_ms })
            }
            Access::Index(index, condition) => {
                let (index, range, partitions) = (index.clone(), self.range(condition), None);
                Slice::Index(QueryIndex { trace, table, index, partitions, range, limit, r, timeout_ms })
            }
            Access::Scan => {
                let cursor = match &self.place {
                    SearchPlace::Scanned(cursor) => Some(cursor.clone()),
                    SearchPlace::Begin | SearchPlace::After(_) => None,
                };
                Slice::Scan(Scan { trace, table, cursor, until: None, limit, r, timeout_ms })
            }
        }
    }

    fn range(&self, condition: &IndexCondition) -> KeyRange {
        let KeySpan { prefix, from, to } = condition.span();
        let range = KeyRange { prefix, from, to, descends: self.descends };
        match &self.place {
            SearchPlace::After(last) => range.after(last.clone()),
            SearchPlace::Begin | SearchPlace::Scanned(_) => range,
        }
    }

    /// The siblings of one key of a slice that belong to the answer, each with its item.
    ///
    /// An index lists a key once for each distinct value among its siblings. The answer has the key
    /// only once, at the first entry of a matching sibling.
    ///
    /// # Errors
    ///
    /// [`CodecError`] if a sibling is damaged.
    pub fn matches(
        &self,
        place: Option<&EntryPlace>,
        versions: Vec<Version>,
    ) -> Result<Vec<(Version, Item)>, CodecError> {
        let mut matches = Vec::new();
        for version in versions {
            let item = version.value.as_deref().map(Item::from_bytes).transpose()?;
            matches.extend(item.filter(|item| self.condition.holds(item)).map(|item| (version, item)));
        }
        if let (Some(place), Some(keys)) = (place, &self.index_keys) {
            let entries = matches.iter().filter_map(|(_, item)| keys.of_entry(item));
            let first = if self.descends { entries.max() } else { entries.min() };
            if first.as_deref() != Some(place.index_key()) {
                matches.clear();
            }
        }
        Ok(matches)
    }

    /// The place after an item that a slice had, so that a search can end in the middle of one.
    #[must_use]
    pub fn place_after(
        &self,
        table: &TableSchema,
        partition_of: impl Fn(&Key) -> PartitionId,
        place: Option<&EntryPlace>,
        item: &Item,
    ) -> Option<SearchPlace> {
        if let Some(place) = place {
            return Some(SearchPlace::After(place.as_bytes().clone()));
        }
        let key = table.key_of(item).ok()?;
        Some(match self.access {
            Access::Scan => {
                let partition = partition_of(&key);
                let after = Some(RecordKey::new(partition, &table.storage_name(), &key.to_bytes()));
                SearchPlace::Scanned(ScanCursor { partition, after })
            }
            Access::Key(_) | Access::Index(..) => SearchPlace::After(key.to_bytes()),
        })
    }
}

impl From<QueryReply> for Found {
    fn from(reply: QueryReply) -> Self {
        let items = reply.items.into_iter().map(|versions| (None, versions)).collect();
        Self { items, next: reply.next.map(SearchPlace::After) }
    }
}

impl From<QueryIndexReply> for Found {
    fn from(reply: QueryIndexReply) -> Self {
        let items = reply.items.into_iter().map(|item| (Some(item.place), item.versions)).collect();
        Self { items, next: reply.next.map(SearchPlace::After) }
    }
}

impl From<ScanReply> for Found {
    fn from(reply: ScanReply) -> Self {
        let items = reply.items.into_iter().map(|versions| (None, versions)).collect();
        Self { items, next: reply.next.map(SearchPlace::Scanned) }
    }
}

#[cfg(test)]
#[path = "search_tests.rs"]
mod tests;
