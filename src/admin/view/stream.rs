//! `streams` and `stream`.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;
use slipring_item::{ChangeKind, CodecError, Key, TableSchema, item_to_json};
use slipring_messages::streams::{ShardContents, ShardDescription, StreamDescription, StreamRecord};

use super::units::{bytes, grouped, utc};
use crate::answer::{Paint, View, json_line};
use crate::blocks::{Block, Cell, Grid, alarming};

/// All streams, by table and age.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(crate) struct StreamsView(pub(crate) Vec<StreamRow>);

/// One stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct StreamRow {
    table: String,
    table_dropped: bool,
    created: String,
    /// `enabled`, `disabling` or `disabled`.
    status: &'static str,
    view: String,
    /// The records that are kept, or `null` if a shard could not be read.
    records: Option<u64>,
    bytes: Option<u64>,
    oldest: Option<String>,
    shards: Vec<ShardView>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct ShardView {
    leader: Option<String>,
    first: Option<u64>,
    next: Option<u64>,
    bytes: Option<u64>,
    /// Why the shard could not be read.
    error: Option<String>,
}

impl From<&ShardDescription> for ShardView {
    fn from(ShardDescription { leader, contents }: &ShardDescription) -> Self {
        let known = contents.as_ref().ok();
        Self {
            leader: leader.as_ref().map(ToString::to_string),
            first: known.map(|known| known.first),
            next: known.map(|known| known.next),
            bytes: known.map(|known| known.bytes),
            error: contents.as_ref().err().cloned(),
        }
    }
}

impl StreamRow {
    pub(crate) fn new(stream: &StreamDescription, table_dropped: bool) -> Self {
        let known: Option<Vec<ShardContents>> = stream.shards.iter().map(|shard| shard.contents.clone().ok()).collect();
        let sum = |of: fn(&ShardContents) -> u64| known.as_ref().map(|known| known.iter().map(of).sum());
        let has_ended = known.as_ref().is_some_and(|known| known.iter().all(|shard| shard.has_ended));
        Self {
            table: stream.table.clone(),
            table_dropped,
            created: utc(stream.settings.created_ms),
            status: match (stream.is_open, has_ended) {
                (true, _) => "enabled",
                (false, false) => "disabling",
                (false, true) => "disabled",
            },
            view: stream.settings.view.to_string(),
            records: sum(|shard| shard.next - shard.first),
            bytes: sum(|shard| shard.bytes),
            oldest: known.iter().flatten().filter_map(|shard| shard.oldest_ms).min().map(utc),
            shards: stream.shards.iter().map(ShardView::from).collect(),
        }
    }
}

impl View for StreamsView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("no streams: `alter TABLE --stream new-and-old-images` turns one on")];
        }
        let header = ["TABLE", "STATUS", "VIEW", "SHARDS", "RECORDS", "SIZE", "OLDEST RECORD", "LEADERS"];
        let (mut grid, mut errors) = (Grid::new(&header).numbers(&[3, 4, 5]), Vec::new());
        for row in &self.0 {
            let leaders: BTreeSet<&str> =
                row.shards.iter().map(|it| it.leader.as_deref().unwrap_or("(none)")).collect();
            grid.row([
                Cell::new(if row.table_dropped { format!("{} (dropped)", row.table) } else { row.table.clone() }),
                Cell::new(row.status),
                Cell::new(&row.view),
                Cell::new(row.shards.len()),
                alarming(&row.records.map_or_else(|| "unknown".to_owned(), grouped), row.records.is_none()),
                Cell::new(row.bytes.map_or_else(|| "-".to_owned(), bytes)),
                Cell::new(row.oldest.as_deref().unwrap_or("-")),
                Cell::new(Vec::from_iter(leaders).join(", ")),
            ]);
            let error = row.shards.iter().find_map(|shard| shard.error.as_ref());
            errors.extend(error.map(|why| Block::Line(format!("a shard of `{}` cannot be read: {why}", row.table))));
        }
        [vec![grid.into()], errors].concat()
    }
}

/// One record, with its items in plain JSON.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RecordView {
    pub shard: u16,
    pub number: u64,
    pub time: String,
    /// `INSERT`, `MODIFY` or `REMOVE`.
    event: &'static str,
    /// Whether the item was removed because its time to live had ended.
    expired: bool,
    pub key: Value,
    pub old: Option<Value>,
    pub new: Option<Value>,
    /// The value of `--from` that goes on after this record.
    place: String,
}

impl RecordView {
    pub(crate) fn new(
        table: &TableSchema,
        shard: u16,
        record: &StreamRecord,
        place: String,
    ) -> Result<Self, CodecError> {
        let key = table.key_attributes(&Key::from_bytes(&record.key).map_err(|_| CodecError::Truncated)?);
        let [old, new] = record.change.images()?.map(|image| image.as_ref().map(item_to_json));
        let (event, expired) = (record.change.kind.event_name(), record.change.kind == ChangeKind::Expire);
        let (number, time, key) = (record.number, slipring_util::calendar::utc(record.at_ms), item_to_json(&key));
        Ok(Self { shard, number, time, event, expired, key, old, new, place })
    }

    pub fn event(&self) -> &'static str {
        if self.expired { "REMOVE (expired)" } else { self.event }
    }

    /// Returns one line of text or of JSON.
    pub(crate) fn line(&self, json: bool) -> String {
        if json {
            return json_line(self);
        }
        let image = |name, image: &Option<Value>| image.as_ref().map(|it| format!("  {name} {it}")).unwrap_or_default();
        format!("{}  {}  {}{}{}\n", self.time, self.event(), self.key, image("old", &self.old), image("new", &self.new))
    }
}

/// The newest records, the oldest of them first.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub(crate) struct RecordsView(pub(crate) Vec<RecordView>);

impl View for RecordsView {
    fn text(&self, _: Paint) -> String {
        if self.0.is_empty() { "no records\n".to_owned() } else { self.0.iter().map(|it| it.line(false)).collect() }
    }
}
