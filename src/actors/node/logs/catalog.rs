//! What the logs need to know of the tables and the streams. It is derived from the metadata.

use std::collections::{BTreeMap, BTreeSet};

use slipring_dynamo::replicas::copies::Quorums;
use slipring_dynamo::streams::places::ShardPlaces;
use slipring_item::{StreamSettings, StreamView, TableId, TableSchema};
use slipring_metadata::{ChangedTables, LiveTables, Metadata};

use super::reserve::Stored;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Catalog {
    pub(super) live_tables: LiveTables,
    pub(super) tables: BTreeMap<TableId, LeaderTable>,
    /// The leader tables with indexes, each with the name of its partition key.
    pub(super) indexed: BTreeMap<TableId, String>,
    /// The open and the closed streams.
    pub(super) streams: BTreeMap<TableId, StreamSettings>,
    closed_streams: BTreeSet<TableId>,
    pub(super) shard_places: ShardPlaces,
}

impl Catalog {
    /// Derives the changed tables anew. Returns what those were that now differ for the logs.
    pub(super) fn follow(&mut self, changed: &ChangedTables<'_>) -> BTreeMap<TableId, Option<LeaderTable>> {
        let metadata = changed.metadata;
        self.live_tables.follow(changed);
        if self.shard_places != *metadata.shard_places() {
            self.shard_places = metadata.shard_places().clone();
        }
        let mut before: BTreeMap<_, _> = changed.ids().into_iter().map(|id| (id, self.remove(id))).collect();
        for table in &changed.present {
            self.insert(metadata, table);
        }
        for (stored, stream) in TableSchema::streams_among(metadata.tables()) {
            let source = TableId(stream.table);
            let is_last = || metadata.dropped_tables().get(source).is_some_and(|it| it.last_stream == Some(stored.id));
            if before.contains_key(&source)
                && (stream.is_open || is_last())
                && let Some(table) = self.tables.get_mut(&source)
            {
                table.stream = Some((stored.id, stream.settings.view));
            }
        }
        before.retain(|id, former| former.as_ref() != self.tables.get(id));
        before
    }

    fn remove(&mut self, id: TableId) -> Option<LeaderTable> {
        self.indexed.remove(&id);
        self.streams.remove(&id);
        self.closed_streams.remove(&id);
        self.tables.remove(&id)
    }

    fn insert(&mut self, metadata: &Metadata, table: &TableSchema) {
        if let Some(leader_table) = LeaderTable::of(metadata, table) {
            self.tables.insert(table.id, leader_table);
        }
        let has_index = !table.keys_of_indexes().is_empty() || !metadata.vector_indexes.of(table.id).is_empty();
        if table.has_leader() && has_index {
            self.indexed.insert(table.id, table.partition_key.name.clone());
        }
        if let Some(stream) = table.stream() {
            self.streams.insert(table.id, stream.settings);
            if !stream.is_open {
                self.closed_streams.insert(table.id);
            }
        }
    }

    pub(super) fn stored_in(&self, table: TableId) -> Stored {
        if !self.streams.contains_key(&table) {
            Stored::Items
        } else if self.closed_streams.contains(&table) {
            Stored::ClosedStream
        } else {
            Stored::OpenStream
        }
    }
}

/// What the logs need to know of a leader table.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LeaderTable {
    pub(super) quorums: Quorums,
    /// The epoch of the table's last change.
    pub(super) fence: u64,
    pub(super) is_asynchronous: bool,
    pub(super) is_archived: bool,
    pub(super) stores_transactions: bool,
    pub(super) is_converting: bool,
    pub(super) is_draining: bool,
    /// The stream that takes the table's changes.
    pub(super) stream: Option<(TableId, StreamView)>,
}

impl LeaderTable {
    fn of(metadata: &Metadata, table: &TableSchema) -> Option<Self> {
        let is_archived = match table.transaction_generation() {
            // A decision goes into the archives of the transaction's tables.
            Some(_) => metadata.tables().iter().any(|other| other.archive_id().is_some()),
            None => table.archive_id().is_some(),
        };
        Some(Self {
            is_converting: table.leadership()?.conversion.is_some(),
            quorums: metadata.quorums(table)?,
            fence: metadata.topology().table_fences.epoch_of(table.name.as_str()),
            is_asynchronous: table.has_asynchronous_followers(),
            is_archived,
            stores_transactions: table.transaction_generation().is_some(),
            is_draining: metadata.dropped_tables().contains(table.id),
            stream: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::feature_level::FeatureLevel;
    use slipring_item::{Archiving, SettingChange, TableBinding, TableName};
    use slipring_metadata::{Command, TableChange};

    use super::*;
    use crate::node::tests::founded_alone;

    #[test]
    fn following_each_change_gives_the_same_catalog_as_deriving_all_tables() {
        let name = |name: &str| TableName::new(name).unwrap();
        let create = |table| TableChange::Create(TableSchema { name: name(table), ..TableSchema::kv() }.with_leader());
        let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 7 };
        let archive = SettingChange::Archive(Some(Archiving { id: 1, days: 1 }));
        let mut metadata = founded_alone().with_feature_level(FeatureLevel::CURRENT);
        metadata.apply(0, &Command::ChangeTables(create("orders"))).unwrap();
        let orders = TableBinding::of(metadata.tables().named("orders").unwrap());
        let changes = [
            create("other"),
            TableChange::OpenStream { table: name("orders"), settings },
            TableChange::Configure { table: name("other"), changes: vec![archive] },
            TableChange::CloseStream { table: name("orders") },
            TableChange::OpenStream { table: name("orders"), settings },
            TableChange::Drop { table: name("orders") },
            TableChange::FinishDrop(orders),
            create("orders"),
            TableChange::Drop { table: name("other") },
        ];
        let derived = |metadata: &Metadata| {
            let mut catalog = Catalog::default();
            catalog.follow(&ChangedTables::between(None, metadata));
            catalog
        };
        let mut catalog = derived(&metadata);
        for (number, change) in (1..).zip(changes) {
            let before = metadata.clone();
            metadata.apply(number, &Command::ChangeTables(change)).unwrap();
            catalog.follow(&ChangedTables::between(Some(&before), &metadata));
            assert_eq!(catalog, derived(&metadata), "after change {number}");
        }
    }
}
