//! How commands open, close and drop the streams of a table.

use std::sync::Arc;

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::streams::places::ShardPlaces;
use slipring_item::{Stream, StreamSettings, TableId, TableName, TableSchema};

use super::command_error::CommandError;
use super::state::Metadata;

impl Metadata {
    /// Returns the hidden tables that store the streams of a table.
    pub fn streams_of(&self, table: TableId) -> impl Iterator<Item = (&TableSchema, &Stream)> {
        TableSchema::streams_among(&self.tables).filter(move |(_, stream)| stream.table == table.0)
    }

    pub fn shard_places(&self) -> &ShardPlaces {
        &self.shard_places
    }

    /// No write can precede this stream, so the leaders need no new ballots.
    pub(super) fn create_with_stream(
        &mut self,
        schema: &TableSchema,
        settings: StreamSettings,
    ) -> Result<bool, CommandError> {
        let mut next = self.clone();
        next.create(schema)?;
        next.add_stream(&schema.name, settings)?;
        *self = next;
        Ok(true)
    }

    pub(super) fn open_stream(&mut self, table: &TableName, settings: StreamSettings) -> Result<bool, CommandError> {
        self.add_stream(table, settings)?;
        self.renew_ballots();
        Ok(true)
    }

    pub(super) fn close_stream(&mut self, table: &TableName) -> Result<bool, CommandError> {
        let id = self.tables[self.existing(table)?].id;
        if self.close_open_stream(id).is_none() {
            return Err(CommandError::Stream { table: table.clone(), reason: "it has no stream".to_owned() });
        }
        self.renew_ballots();
        Ok(true)
    }

    /// Returns the id of the stream, if the table had an open one.
    pub(super) fn close_open_stream(&mut self, table: TableId) -> Option<TableId> {
        let is_open = |stored: &TableSchema| stored.stream().is_some_and(|it| it.table == table.0 && it.is_open);
        let stored = self.tables.chosen_mut(is_open).next()?;
        stored.settings.later.stream.as_mut()?.is_open = false;
        Some(stored.id)
    }

    pub(super) fn drop_closed_stream(&mut self, id: TableId) -> bool {
        let is_it = |table: &TableSchema| table.id == id && table.stream().is_some_and(|stream| !stream.is_open);
        let is_dropped = self.tables.iter().any(is_it);
        self.tables.retain(|table| !is_it(table));
        self.forget_what_no_stream_needs();
        is_dropped
    }

    /// Keeps a leader that has not heard of the change from committing any more writes.
    pub(super) fn renew_ballots(&mut self) {
        Arc::make_mut(&mut self.topology).leap(1);
    }

    fn add_stream(&mut self, name: &TableName, settings: StreamSettings) -> Result<(), CommandError> {
        let table = &self.tables[self.existing(name)?];
        if let Some(reason) = self.why_no_stream(table, settings) {
            return Err(CommandError::Stream { table: name.clone(), reason });
        }
        // The table's name and the time make up the stream's ARN.
        let namesakes = self.dropped_tables.iter().map(|dropped| &dropped.schema).filter(|known| known.name == *name);
        let earlier = namesakes.chain([table]).flat_map(|table| self.streams_of(table.id));
        let after_earlier = earlier.map(|(_, earlier)| earlier.settings.created_ms + 1);
        let settings = StreamSettings { created_ms: after_earlier.fold(settings.created_ms, u64::max), ..settings };
        let [n, ..] = self.numbers(table);
        let stream = TableId(self.next_table);
        self.create(&table.for_its_stream(stream, settings))?;
        if self.feature_level >= FeatureLevel::PLACED_SHARDS {
            self.shard_places.choose(stream, settings.shards, &self.topology, n.into());
        }
        Ok(())
    }

    fn why_no_stream(&self, table: &TableSchema, settings: StreamSettings) -> Option<String> {
        let shards_max = u32::from(StreamSettings::SHARDS_MAX).min(self.topology.ring().partitions());
        Some(match table.leadership() {
            None => format!("only a leader table can have a stream; {}", table.way_to_leader_mode()),
            Some(leadership) if leadership.conversion.is_some() => {
                "it is still being converted to a leader table; `tasks` shows the progress".to_owned()
            }
            _ if table.settings.later.is_restoring => "it is being restored".to_owned(),
            _ if self.streams_of(table.id).any(|(_, stream)| stream.is_open) => {
                "it has a stream already; turn that off first".to_owned()
            }
            _ if !(1..=shards_max).contains(&settings.shards.into()) => {
                format!("a stream has 1 to {shards_max} shards, not {}", settings.shards)
            }
            _ => return None,
        })
    }
}
