//! Drops a table, and keeps its streams.
//!
//! ```text
//!   live ── Drop ──▶ draining ── FinishDrop ──▶ dropped ── its last stream expires ──▶ forgotten
//! ```
//!
//! A table without streams is forgotten at once. Otherwise its logs and its unsettled transactions
//! may hold changes that a stream still lacks. So the table first *drains*: clients no longer see
//! it and it takes no new writes, but it keeps its name, its items and its logs.

use std::collections::BTreeSet;

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_item::{TableBinding, TableId, TableName, TableSchema, TableSettings};

use super::command_error::CommandError;
use super::dropped_tables::{DroppedTable, DroppedTables};
use super::state::Metadata;

impl Metadata {
    pub fn dropped_tables(&self) -> &DroppedTables {
        &self.dropped_tables
    }

    pub(super) fn drop_table(&mut self, name: &TableName) -> Result<bool, CommandError> {
        let at = self.existing(name)?;
        let TableSchema { id, settings, .. } = &self.tables[at];
        if *id == TableId::BUILT_IN {
            return Err(CommandError::BuiltIn { table: name.clone() });
        }
        // A table that is still being restored may be dropped, because its backup has all its data.
        if settings.deletion_protected && !settings.later.is_restoring {
            return Err(CommandError::Protected { table: name.clone() });
        }
        self.check_copied(&self.tables[at])?;
        let id = *id;
        if self.feature_level >= FeatureLevel::SAFE_DEFAULTS {
            self.backups.note_drop(&self.tables[at]);
        }
        if self.feature_level >= FeatureLevel::SAFE_DEFAULTS && self.streams_of(id).next().is_some() {
            self.begin_draining(at);
            return Ok(true);
        }
        self.remove_table(id);
        self.tables.retain(|table| table.stream().is_none_or(|stream| stream.table != id.0));
        self.forget_what_no_stream_needs();
        Ok(true)
    }

    fn begin_draining(&mut self, at: usize) {
        let schema = TableSchema { settings: TableSettings::default(), ..self.tables[at].clone() };
        let last_stream = self.close_open_stream(schema.id);
        self.dropped_tables.0.insert(schema.id, DroppedTable { schema, last_stream, is_draining: true });
        self.renew_ballots();
    }

    pub(super) fn finish_drop(&mut self, table: &TableBinding) -> bool {
        let Some(dropped) = self.dropped_tables.0.get_mut(&table.id).filter(|dropped| dropped.is_draining) else {
            return false;
        };
        dropped.is_draining = false;
        self.remove_table(table.id);
        self.forget_what_no_stream_needs();
        true
    }

    fn remove_table(&mut self, id: TableId) {
        self.tables.retain(|table| table.id != id);
        self.vector_indexes.set(id, Vec::new());
    }

    pub(super) fn forget_what_no_stream_needs(&mut self) {
        let ids = TableSchema::streams_among(&self.tables).map(|(stored, stream)| (stored.id, stream.table));
        let (streams, with_streams): (BTreeSet<TableId>, BTreeSet<u32>) = ids.unzip();
        self.shard_places.retain(|stream| streams.contains(&stream));
        self.dropped_tables.0.retain(|id, dropped| dropped.is_draining || with_streams.contains(&id.0));
    }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::ring::PartitionId;
    use slipring_item::{StreamSettings, StreamView};

    use super::*;
    use crate::tests::{founded, table};
    use crate::{Command, TableChange};

    const STREAM: StreamSettings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 7 };

    fn change(metadata: &mut Metadata, change: TableChange) -> Result<u64, CommandError> {
        let number = metadata.recent.len() as u64;
        let outcome = metadata.apply(number, &Command::ChangeTables(change));
        assert_eq!(Metadata::from_bytes(&metadata.to_bytes()).as_ref(), Some(&*metadata));
        outcome
    }

    fn creation() -> TableChange {
        TableChange::CreateWithStream(table("orders").with_leader(), STREAM)
    }

    /// Returns the table and the id of its stream.
    fn create_and_drop(metadata: &mut Metadata) -> (TableSchema, TableId) {
        change(metadata, creation()).unwrap();
        let orders = metadata.tables[metadata.existing(&table("orders").name).unwrap()].clone();
        let stream = metadata.streams_of(orders.id).next().unwrap().0.id;
        change(metadata, TableChange::drop_bound(&orders)).unwrap();
        (orders, stream)
    }

    #[test]
    fn a_table_drains_before_it_gives_up_its_name_and_is_forgotten_with_its_stream() {
        let mut metadata = founded().with_feature_level(FeatureLevel::SAFE_DEFAULTS);
        let (orders, stream) = create_and_drop(&mut metadata);
        let name = orders.name.clone();
        assert_eq!(metadata.topology.fence(PartitionId(3)), metadata.topology.epoch());
        assert!(!metadata.live_tables().is_dropped(orders.id));
        assert_eq!(change(&mut metadata, creation()), Err(CommandError::TableExists { table: name.clone() }));
        let again = change(&mut metadata, TableChange::drop_bound(&orders));
        assert_eq!(again, Err(CommandError::NoSuchTable { table: name.clone() }));

        let epoch = metadata.topology.epoch();
        change(&mut metadata, TableChange::FinishDrop(TableBinding::of(&orders))).unwrap();
        assert!(metadata.topology.table_fences.epoch_of(name.as_str()) > epoch);
        assert!(metadata.live_tables().is_dropped(orders.id) && !metadata.live_tables().is_dropped(stream));

        change(&mut metadata, TableChange::DropClosedStream { stream }).unwrap();
        assert!(metadata.dropped_tables.is_empty() && metadata.shard_places.is_empty());
    }

    #[test]
    fn the_streams_of_namesakes_have_different_times() {
        let mut metadata = founded().with_feature_level(FeatureLevel::SAFE_DEFAULTS);
        for _ in 0..2 {
            let (orders, _) = create_and_drop(&mut metadata);
            change(&mut metadata, TableChange::FinishDrop(TableBinding::of(&orders))).unwrap();
        }
        let streams = TableSchema::streams_among(&metadata.tables);
        let streams = Vec::from_iter(streams.map(|(_, stream)| (stream.is_open, stream.settings.created_ms)));
        assert_eq!(streams, [(false, 7), (false, 8)]);
    }

    #[test]
    fn a_drop_in_the_log_of_an_earlier_version_takes_the_streams_along() {
        let mut metadata = founded().with_feature_level(FeatureLevel::CLUSTER_SETTINGS);
        let (orders, stream) = create_and_drop(&mut metadata);
        assert!(metadata.live_tables().is_dropped(orders.id) && metadata.live_tables().is_dropped(stream));
        assert!(metadata.dropped_tables.is_empty());
    }
}
