//! The messages about streams.

use bytes::Bytes;
use slipring_dynamo::leaders::feed::FedEntry;
use slipring_dynamo::leaders::log::{Append, Ballot, Captured, Entry, LogId, Position};
use slipring_dynamo::leaders::packed_change::PackedChange;
use slipring_dynamo::ring::PartitionId;
use slipring_item::{ChangeKind, ItemChange, Stream, StreamSettings, StreamView, TableBinding, TableId};
use slipring_messages::client::GetError;
use slipring_messages::leaders::{LogStep, StepPartitionLog};
use slipring_messages::metadata::{ChangeError, ChangeTables};
use slipring_messages::streams::{
    DescribeStreamSource, DescribeStreams, DrainFeed, FeedError, FeedShard, ReadStream, ShardContents,
    ShardDescription, StreamDescription, StreamError, StreamPage, StreamRecord, StreamStart,
};
use slipring_messages::{LinkError, TraceId};
use slipring_metadata::{CommandError, TableChange};

use super::Records;
use super::samples::{node, record_key, schema, siblings};

const STREAM: TableId = TableId(4);
const LOG: LogId = LogId { partition: PartitionId(7), table: TableId(3) };
const POSITION: Position = Position { ballot: Ballot { fence: 41, attempt: 2 }, index: 12 };
const SETTINGS: StreamSettings =
    StreamSettings { view: StreamView::NewAndOldImages, shards: 2, created_ms: 1_798_117_200_007 };

fn changes() -> Vec<ItemChange> {
    let change = |kind| ItemChange { kind, old: Some(Bytes::from_static(b"old")), new: None };
    [ChangeKind::Insert, ChangeKind::Modify, ChangeKind::Remove, ChangeKind::Expire].map(change).to_vec()
}

fn packed() -> Vec<PackedChange> {
    changes().into_iter().map(PackedChange::whole).collect()
}

pub fn feeds(records: &mut Records) {
    let captured = Some(Box::new(Captured { stream: STREAM, changes: packed(), ends_in_value: true }));
    let entries = vec![Entry { ballot: POSITION.ballot, write: Some((record_key(), siblings())), captured }];
    let append = Append { ballot: POSITION.ballot, previous: POSITION, entries, committed: 11, trimmed: 9 };
    records.another("captured", &StepPartitionLog { log: LOG, step: LogStep::Append { append, is_paused: false } });
    let entries = vec![FedEntry { position: POSITION, key: Bytes::from_static(b"key"), changes: packed() }];
    let feed = FeedShard {
        stream: STREAM,
        source: LOG.partition,
        target: PartitionId(9),
        entries,
        failures: 3,
        hops: 1,
        lost_before: None,
    };
    records.operation(&feed, &(), &[FeedError::NotReady, FeedError::Link(LinkError::TimedOut)]);
    let image = |middle: &[u8]| Some([&[1; 16], middle, &[2; 32]].concat().into());
    let change = ItemChange { kind: ChangeKind::Modify, old: image(b"old"), new: image(b"newer") };
    let difference = FedEntry { changes: vec![PackedChange::as_difference(change)], ..feed.entries[0].clone() };
    records.another("difference", &FeedShard { entries: vec![difference], ..feed });
    records.another("lost", &FeedShard { entries: Vec::new(), lost_before: Some(8), ..feed });
    records.operation(&DrainFeed { log: LOG, stream: STREAM }, &(), &[FeedError::NotReady]);
}

pub fn reads(records: &mut Records) {
    let read = |start| ReadStream { trace: TraceId(1), stream: STREAM, shard: 1, start, limit: 100 };
    let record = |(number, change)| StreamRecord { number, at_ms: 17, key: Bytes::from_static(b"key"), change };
    let page = StreamPage { records: (5..).zip(changes()).map(record).collect(), next: 9, has_ended: false };
    let errors = [StreamError::NotFound, StreamError::Trimmed { asked: 5, first: 8 }, GetError::Damaged.into()];
    records.operation(&read(StreamStart::At(5)), &page, &errors);
    records.another("oldest", &read(StreamStart::Oldest));
    records.another("latest", &read(StreamStart::Latest));
    let contents = ShardContents { first: 5, next: 9, bytes: 700, oldest_ms: Some(17), has_ended: true };
    let shards = vec![
        ShardDescription { leader: Some(node("n1")), contents: Ok(contents) },
        ShardDescription { leader: None, contents: Err("no quorum".to_owned()) },
    ];
    let stream =
        StreamDescription { id: STREAM, table: "orders".to_owned(), settings: SETTINGS, is_open: false, shards };
    let describe = DescribeStreams { table: Some("orders".to_owned()), stream: Some(STREAM) };
    records.operation(&describe, &vec![stream], &[StreamError::NotFound]);
    records.operation(&DescribeStreamSource::new(STREAM), &schema(), &[StreamError::NotFound]);
}

pub fn metadata_changes(records: &mut Records) {
    let (table, mut stored) = (schema().name, schema().with_leader());
    stored.settings.later.stream = Some(Stream { table: 3, settings: SETTINGS, is_open: true });
    let open = |view| TableChange::OpenStream { table: schema().name, settings: StreamSettings { view, ..SETTINGS } };
    let changes = [
        ("create-with-stream", TableChange::CreateWithStream(schema().with_leader(), SETTINGS)),
        ("stream-table", TableChange::Create(stored)),
        ("open-keys-only", open(StreamView::KeysOnly)),
        ("open-new-image", open(StreamView::NewImage)),
        ("open-old-image", open(StreamView::OldImage)),
        ("close-stream", TableChange::CloseStream { table: table.clone() }),
        ("drop-closed-stream", TableChange::DropClosedStream { stream: STREAM }),
        ("finish-drop", TableChange::FinishDrop(TableBinding::of(&schema()))),
    ];
    changes.into_iter().for_each(|(what, change)| records.another(what, &ChangeTables { change }));
    let refusal = ChangeError::Refused(CommandError::Stream { table, reason: "no".to_owned() });
    records.another_error(&ChangeTables { change: open(StreamView::KeysOnly) }, "stream", refusal);
}
