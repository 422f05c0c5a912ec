//! The operations of DynamoDB Streams.

use std::cmp::Reverse;

use xxhash_rust::xxh3::xxh3_128;

use super::stream_names::{self as names, ShardIterator};
use super::{Store, describe, failures};
use crate::http::dynamodb::endpoint::{Caller, Reply};
use crate::http::dynamodb::error::ApiError;
use crate::http::dynamodb::json_out::JsonWriter;
use crate::http::dynamodb::requests::{
    DescribeStream, GetRecords, GetShardIterator, ListStreams, ShardIteratorType, Timestamp,
};
use crate::http::dynamodb::stored_item::StoredItem;
use crate::item::{ChangeKind, Item, Key, Stream, TableId, TableSchema};
use crate::messages::cluster::View;
use crate::messages::streams::{
    DescribeStreams, ReadStream, ShardContents, StreamError, StreamPage, StreamRecord, StreamStart,
};

/// The most streams or shards in one reply.
const LISTED_MAX: u32 = 100;

/// A client whose clock is this far ahead may still ask for the records from now on.
const CLIENT_CLOCK_ERROR_MS: u64 = 1_000;

/// A stream that a request has named.
struct Named {
    id: TableId,
    stream: Stream,
    table: TableSchema,
}

impl Named {
    fn find(view: &View, (table, label): (&str, &str)) -> Option<Self> {
        let table = view.table(table)?;
        let mut streams = view.streams_of(table.id).into_iter();
        let (id, stream) = streams.find(|(_, stream)| names::label(&stream.settings) == label)?;
        Some(Self { id, stream, table: table.clone() })
    }

    fn arn(&self, caller: &Caller<'_>) -> String {
        names::stream_arn(&describe::arn(self.table.name.as_str(), caller), &self.stream.settings)
    }
}

impl Store {
    /// Lists the newest stream of each table first, because simple consumers take the first one.
    pub(super) async fn list_streams(&self, list: ListStreams, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let only = match &list.table_name {
            Some(name) => Some(self.known_table(name).await?.id.0),
            None => None,
        };
        let after = list.exclusive_start_stream_arn.as_deref().map(parse_arn).transpose()?;
        let after = after.map(|(table, label)| (table, Reverse(label.to_owned())));
        let view = self.view();
        let mut streams: Vec<_> = TableSchema::streams_among(&view.tables)
            .filter(|(_, stream)| only.is_none_or(|table| table == stream.table))
            .filter_map(|(_, stream)| Some((view.table_with_id(TableId(stream.table))?.name.as_str(), stream.settings)))
            .filter(|(table, _)| caller.key.is_none_or(|key| key.rights().covers(table)))
            .map(|(table, settings)| ((table, Reverse(names::label(&settings))), settings))
            .filter(|(place, _)| after.as_ref().is_none_or(|after| place > after))
            .collect();
        streams.sort_by(|(one, _), (other, _)| one.cmp(other));
        let (page, rest) = streams.split_at(streams.len().min(list.limit.unwrap_or(LISTED_MAX) as usize));
        let arn = |table: &str, settings| names::stream_arn(&describe::arn(table, caller), settings);
        Ok(Reply::object(|out| {
            out.name("Streams").array(|out| {
                for ((table, Reverse(label)), settings) in page {
                    out.object(|out| {
                        out.name("StreamArn").text(&arn(table, settings));
                        out.name("StreamLabel").text(label);
                        out.name("TableName").text(table);
                    });
                }
            });
            if let Some(((table, _), settings)) = page.last().filter(|_| !rest.is_empty()) {
                out.name("LastEvaluatedStreamArn").text(&arn(table, settings));
            }
        }))
    }

    pub(super) async fn describe_stream(&self, asked: DescribeStream, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let named = self.named_stream(&asked.stream_arn).await?;
        let (settings, ends) = (&named.stream.settings, self.last_numbers(&named).await?);
        let status = match (named.stream.is_open, ends.iter().all(Option::is_some)) {
            (true, _) => "ENABLED",
            (false, false) => "DISABLING",
            (false, true) => "DISABLED",
        };
        // No shard has children, so a filter leaves none.
        let shards = (0..settings.shards).filter(|_| asked.shard_filter.is_none());
        let shards = shards.map(|shard| (shard, names::shard_id(settings, shard)));
        let shards: Vec<_> = shards.filter(|(_, id)| Some(id) > asked.exclusive_start_shard_id.as_ref()).collect();
        let (page, rest) = shards.split_at(shards.len().min(asked.limit.unwrap_or(LISTED_MAX) as usize));
        let write_shard = |out: &mut JsonWriter, (shard, id): &(u16, String)| {
            out.name("ShardId").text(id);
            out.name("SequenceNumberRange").object(|out| {
                out.name("StartingSequenceNumber").text(&names::sequence_number(*shard, 1));
                if let Some(Some(last)) = ends.get(usize::from(*shard)) {
                    out.name("EndingSequenceNumber").text(&names::sequence_number(*shard, *last));
                }
            });
        };
        Ok(Reply::object(|out| {
            out.name("StreamDescription").object(|out| {
                out.name("StreamArn").text(&named.arn(caller));
                out.name("StreamLabel").text(&names::label(settings));
                out.name("StreamStatus").text(status);
                out.name("StreamViewType").text(&settings.view.to_string());
                out.name("CreationRequestDateTime").timestamp(settings.created_ms);
                describe::write_name_and_key_schema(out, &named.table);
                out.name("Shards").array(|out| page.iter().for_each(|shard| out.object(|out| write_shard(out, shard))));
                if let Some((_, id)) = page.last().filter(|_| !rest.is_empty()) {
                    out.name("LastEvaluatedShardId").text(id);
                }
            });
        }))
    }

    /// Returns the last number of each shard that has ended. An open stream needs no read for that.
    async fn last_numbers(&self, named: &Named) -> Result<Vec<Option<u64>>, ApiError> {
        if named.stream.is_open {
            return Ok(Vec::new());
        }
        let described = self.streams.describe.send(DescribeStreams { table: None, stream: Some(named.id) }).await?;
        let described = described.and_then(|mut described| described.pop().ok_or(StreamError::NotFound));
        let last = |contents: Result<_, String>| {
            let ShardContents { next, has_ended, .. } =
                contents.map_err(|why| ApiError::ServiceUnavailable { message: why.into() })?;
            Ok(has_ended.then_some((next - 1).max(1)))
        };
        described.map_err(failures::of_stream)?.shards.into_iter().map(|shard| last(shard.contents)).collect()
    }

    pub(super) async fn get_shard_iterator(
        &self,
        get: GetShardIterator,
        caller: &Caller<'_>,
    ) -> Result<Reply, ApiError> {
        let named = self.named_stream(&get.stream_arn).await?;
        let shard = names::parse_shard_id(&named.stream.settings, &get.shard_id).ok_or_else(|| {
            ApiError::ResourceNotFound { message: "Requested resource not found: Shard does not exist".into() }
        })?;
        let next = match (get.shard_iterator_type, get.sequence_number.as_deref(), get.timestamp) {
            (ShardIteratorType::TrimHorizon, None, None) => 0,
            (ShardIteratorType::Latest, None, None) => self.next_number(&named, shard).await?,
            (ShardIteratorType::AtSequenceNumber, Some(text), None) => self.checked(&named, shard, text, 0).await?,
            (ShardIteratorType::AfterSequenceNumber, Some(text), None) => self.checked(&named, shard, text, 1).await?,
            (ShardIteratorType::AtTimestamp, None, Some(Timestamp(ms))) => self.first_since(&named, shard, ms).await?,
            _ => {
                return Err(ApiError::validation(
                    "AT_SEQUENCE_NUMBER and AFTER_SEQUENCE_NUMBER need a SequenceNumber, and AT_TIMESTAMP needs a \
                     Timestamp. No other ShardIteratorType takes these",
                ));
            }
        };
        let iterator = ShardIterator { arn: &named.arn(caller), shard, next, issued_ms: (self.wall)() }.to_string();
        Ok(Reply::object(|out| out.name("ShardIterator").text(&iterator)))
    }

    async fn next_number(&self, named: &Named, shard: u16) -> Result<u64, ApiError> {
        Ok(self.read_stream(named, shard, StreamStart::Latest, 1).await?.next)
    }

    /// Finds the first record from a time on by bisection. Returns 0 for the oldest record.
    async fn first_since(&self, named: &Named, shard: u16, since_ms: u64) -> Result<u64, ApiError> {
        if since_ms > (self.wall)().saturating_add(CLIENT_CLOCK_ERROR_MS) {
            return Err(ApiError::validation("The Timestamp is in the future"));
        }
        let (mut low, mut high, mut is_oldest) = (1, self.next_number(named, shard).await?, true);
        while low < high {
            let middle = low.midpoint(high);
            match self.read_stream(named, shard, StreamStart::At(middle), 1).await {
                Ok(page) if page.records.iter().all(|record| record.at_ms >= since_ms) => high = middle,
                Ok(_) => (low, is_oldest) = (middle + 1, false),
                Err(ApiError::TrimmedDataAccess { .. }) => (low, is_oldest) = (middle + 1, true),
                Err(error) => return Err(error),
            }
        }
        Ok(if is_oldest { 0 } else { low })
    }

    /// Returns the number that lies `offset` after a sequence number. Refuses a place that is
    /// trimmed, or that the shard has not reached.
    async fn checked(&self, named: &Named, shard: u16, text: &str, offset: u64) -> Result<u64, ApiError> {
        let invalid = || ApiError::validation(format!("Invalid SequenceNumber: {text} is not within the shard"));
        let next = names::parse_sequence_number(shard, text).ok_or_else(invalid)?.saturating_add(offset);
        if next > self.next_number(named, shard).await? {
            return Err(invalid());
        }
        self.read_stream(named, shard, StreamStart::At(next), 1).await.map(|_| next)
    }

    pub(super) async fn get_records(&self, get: GetRecords, caller: &Caller<'_>) -> Result<Reply, ApiError> {
        let iterator = ShardIterator::parse(&get.shard_iterator);
        let iterator = iterator.ok_or_else(|| ApiError::validation("Invalid ShardIterator"))?;
        if iterator.has_expired((self.wall)()) {
            let message = "The iterator has expired: get a new one from the last sequence number".into();
            return Err(ApiError::ExpiredIterator { message });
        }
        let named = self.named_stream(iterator.arn).await?;
        let page = self.read_stream(&named, iterator.shard, iterator.start(), get.limit.unwrap_or(u32::MAX)).await?;
        let records = page.records.iter().map(|record| Decoded::of(&named.table, record));
        let records: Vec<Decoded> = records.collect::<Option<_>>().ok_or_else(|| failures::damaged(()))?;
        Ok(Reply::object(|out| {
            out.name("Records").array(|out| {
                records.iter().for_each(|record| out.object(|out| record.write(out, &named, iterator.shard, caller)));
            });
            if !page.has_ended {
                let next = ShardIterator { next: page.next, issued_ms: (self.wall)(), ..iterator };
                out.name("NextShardIterator").text(&next.to_string());
            }
        }))
    }

    async fn named_stream(&self, arn: &str) -> Result<Named, ApiError> {
        let name = parse_arn(arn)?;
        let found = match Named::find(&self.view(), name) {
            None => Named::find(&*self.view_where(|view| Named::find(view, name).is_some()).await, name),
            found => found,
        };
        let message = || format!("Requested resource not found: Stream: {arn} not found").into();
        found.ok_or_else(|| ApiError::ResourceNotFound { message: message() })
    }

    async fn read_stream(
        &self,
        named: &Named,
        shard: u16,
        start: StreamStart,
        limit: u32,
    ) -> Result<StreamPage, ApiError> {
        let read = ReadStream { trace: self.traces.next(), stream: named.id, shard, start, limit };
        self.streams.read.send(read).await?.map_err(failures::of_stream)
    }
}

fn parse_arn(arn: &str) -> Result<(&str, &str), ApiError> {
    names::parse_arn(arn).ok_or_else(|| ApiError::validation("Invalid StreamArn"))
}

/// A record with its key attributes, and with images that are known to be valid.
struct Decoded<'a> {
    record: &'a StreamRecord,
    keys: Item,
    old: Option<StoredItem>,
    new: Option<StoredItem>,
}

impl<'a> Decoded<'a> {
    fn of(table: &TableSchema, record: &'a StreamRecord) -> Option<Self> {
        let keys = table.key_attributes(&Key::from_bytes(&record.key).ok()?);
        let old = StoredItem::optional(record.change.old.clone()).ok()?;
        let new = StoredItem::optional(record.change.new.clone()).ok()?;
        Some(Self { record, keys, old, new })
    }

    fn write(&self, out: &mut JsonWriter, named: &Named, shard: u16, caller: &Caller<'_>) {
        let (settings, kind) = (&named.stream.settings, self.record.change.kind);
        let number = names::sequence_number(shard, self.record.number);
        let id = xxh3_128(format!("{}/{}/{number}", named.id.0, settings.created_ms).as_bytes());
        out.name("eventID").text(&format!("{id:032x}"));
        out.name("eventName").text(kind.event_name());
        out.name("eventVersion").text("1.1");
        out.name("eventSource").text("aws:dynamodb");
        out.name("awsRegion").text(describe::region(caller));
        out.name("dynamodb").object(|out| {
            out.name("ApproximateCreationDateTime").integer(self.record.at_ms / 1_000);
            out.name("Keys").item(&self.keys);
            let mut size = self.keys.size();
            for (name, image) in [("NewImage", &self.new), ("OldImage", &self.old)] {
                if let Some(image) = image {
                    image.write(out.name(name), None);
                    size += image.size();
                }
            }
            out.name("SequenceNumber").text(&number);
            out.name("SizeBytes").count(size);
            out.name("StreamViewType").text(&settings.view.to_string());
        });
        if kind == ChangeKind::Expire {
            out.name("userIdentity").object(|out| {
                out.name("PrincipalId").text("dynamodb.amazonaws.com");
                out.name("Type").text("Service");
            });
        }
    }
}
