//! One index as a shard keeps it, and the entries that a record has in it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use slipring_dynamo::indexes::entry::{EntryPlace, IndexOwner};
use slipring_dynamo::indexes::projection::EntryProjection;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::IndexKeys;
use slipring_item::vector::VectorLayout;

use super::index_marks::Mark;
use super::index_walk::{Clearing, Cursor};

/// An index, and this shard's progress in building it.
#[derive(Clone)]
pub(super) struct ShardIndex {
    pub(super) owner: IndexOwner,
    pub(super) keys: IndexKeys,
    /// Set for a vector index, whose entries hold its points.
    pub(super) vectors: Option<VectorLayout>,
    /// What the entries of an ordered index hold of their items.
    pub(super) projection: Option<Arc<EntryProjection>>,
    /// Whether it is known to be a due list of a hidden table of transactions.
    pub(super) lists_transactions: bool,
    /// The name under which the table is stored.
    pub(super) table: String,
    /// Where the build continues, or `None` if it is complete.
    pub(super) next: Option<Cursor>,
    /// From which record on the entries may lack the present projection.
    pub(super) rewrite: Option<Cursor>,
    /// Set until the old entries are deleted. The shard adds no entries meanwhile.
    pub(super) clearing: Option<Clearing>,
    /// If a batch up to this ticket is refused, records that the build has passed may lack entries.
    pub(super) uncertain_up_to: u64,
    /// The number of its build, which changes when the index is created or built anew.
    pub(super) build: u64,
}

impl ShardIndex {
    pub(super) fn from_mark(owner: IndexOwner, mark: Mark) -> Self {
        let Mark { keys, table, next, vectors, projection, rewrite, .. } = mark;
        let clearing = (next == Some(Cursor::default())).then(Clearing::default);
        Self {
            owner,
            keys,
            vectors,
            projection,
            lists_transactions: false,
            table,
            next,
            rewrite,
            clearing,
            uncertain_up_to: 0,
            build: 0,
        }
    }

    pub(super) fn to_mark(&self, shards: usize) -> Bytes {
        let Self { keys, vectors, projection, table, next, rewrite, .. } = self.clone();
        Mark { keys, table, shards, next, vectors, projection, rewrite }.to_bytes()
    }

    /// Takes the projection that the metadata asks for. If it is new, the entries are rewritten.
    pub(super) fn with_projection(self, projection: Option<Arc<EntryProjection>>) -> Self {
        if projection == self.projection {
            return self;
        }
        Self { rewrite: projection.is_some().then(Cursor::default), projection, ..self }
    }

    /// Whether the build has not passed any record yet.
    pub(super) fn is_at_start(&self) -> bool {
        self.next == Some(Cursor::default())
    }

    /// Returns the storage keys of a record's entries. An invalid vector has a key but no entry.
    pub(super) fn entry_keys(&self, record: &RecordKey, siblings: &Siblings) -> BTreeSet<Bytes> {
        let values = siblings.versions().iter().filter_map(|version| version.value.as_ref());
        let keys = values.flat_map(IndexKeys::items_in).filter_map(|item| match &self.vectors {
            Some(layout) => layout.key_of(&item),
            None => self.keys.of_encoded(&item),
        });
        keys.map(|key| self.stored_key(&key, record)).collect()
    }

    /// Returns the storage keys and the values of a record's entries.
    pub(super) fn entries(&self, record: &RecordKey, siblings: &Siblings) -> BTreeMap<Bytes, Bytes> {
        let Some(layout) = &self.vectors else {
            let value = || self.projection.as_ref()?.encode(&self.keys, siblings);
            let keys = self.entry_keys(record, siblings);
            return keys.into_iter().map(|key| (key, value().unwrap_or_default())).collect();
        };
        let mut entries: BTreeMap<Bytes, Vec<u8>> = BTreeMap::new();
        for version in siblings.versions() {
            let items = version.value.iter().flat_map(IndexKeys::items_in);
            for (key, point) in items.filter_map(|item| layout.entry_of(&item, version.expires_at_ms)) {
                entries.entry(self.stored_key(&key, record)).or_default().extend(point);
            }
        }
        entries.into_iter().map(|(key, points)| (key, points.into())).collect()
    }

    /// Returns those entries of a stored record that its next write may leave as they are. A build
    /// skips pending records, and the entries of a client's table may hold an earlier projection.
    pub(super) fn lasting_entries(&self, record: &RecordKey, stored: &Siblings) -> BTreeMap<Bytes, Bytes> {
        let never_projects = self.vectors.is_some() || self.lists_transactions;
        if never_projects && self.next.is_none() { self.entries(record, stored) } else { BTreeMap::new() }
    }

    /// Whether queries would believe this value of an entry.
    pub(super) fn believes(&self, value: &[u8]) -> bool {
        self.vectors.is_some() || self.projection.as_ref().is_some_and(|projection| projection.has_encoded(value))
    }

    fn stored_key(&self, index_key: &[u8], record: &RecordKey) -> Bytes {
        self.owner.stored(EntryPlace::new(index_key, record).as_bytes())
    }
}
