//! The requests of DynamoDB Streams, and where a job begins in a stream.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_64;

use super::error::SyncError;
use super::items::{Key, take_array};
use super::lineage::{Lineage, Listed, Place, Shard};
use super::numbering::{counter_of_iterator, number_in};
use super::side::{Call, Side};
use crate::system::now_ms;

/// AWS allows ten calls of `DescribeStream` a second.
const LISTING_PAUSE: Duration = Duration::from_millis(200);

/// A job begins this far back by the source's clock, whose servers may disagree about the time.
const LOOKBACK_S: u64 = 300;

/// Servers that do not know `AT_TIMESTAMP` fail in many ways, so it is not tried for long.
const TIMESTAMP_PATIENCE: Duration = Duration::from_secs(1);

const PROBES_AT_ONCE: usize = 8;

/// A stream of the source.
#[derive(Clone, Copy)]
pub(super) struct Stream<'a> {
    pub(super) side: &'a Side,
    pub(super) arn: &'a str,
}

/// All shards of a stream.
pub(super) struct Listing {
    pub(super) shards: Vec<Listed>,
    /// The `StreamStatus` before the first of them was listed.
    pub(super) status: String,
}

/// What a job needs of a stream's record.
pub(super) struct Record {
    pub(super) key: Key,
    pub(super) number: String,
    /// When it was made, rounded down to a second.
    pub(super) at_ms: Option<u64>,
}

impl Record {
    pub(super) fn witness(&self) -> u64 {
        xxh3_64(format!("{} {}", self.key.json, self.at_ms.unwrap_or_default()).as_bytes())
    }
}

/// A page of a shard. An empty one proves nothing: only the last one has no iterator.
pub(super) struct Records {
    pub(super) records: Vec<Record>,
    pub(super) next: Option<String>,
}

/// Iterators by the ids of their shards.
pub(super) type Iterators = BTreeMap<String, String>;

impl Stream<'_> {
    pub(super) async fn list(self) -> Result<Listing, SyncError> {
        let bad_reply = || self.side.bad_reply("DescribeStream");
        let (mut request, mut shards, mut status) = (json!({"StreamArn": self.arn}), Vec::new(), None);
        loop {
            let reply = self.side.ask("DescribeStream", request.clone()).await?;
            let page = &reply["StreamDescription"];
            status = status.or(text(&page["StreamStatus"]));
            for shard in page["Shards"].as_array().into_iter().flatten() {
                shards.push(listed(shard).ok_or_else(bad_reply)?);
            }
            match text(&page["LastEvaluatedShardId"]) {
                Some(last) => request["ExclusiveStartShardId"] = last.into(),
                None => return Ok(Listing { shards, status: status.ok_or_else(bad_reply)? }),
            }
            sleep(LISTING_PAUSE).await;
        }
    }

    pub(super) async fn iterator(self, shard: &str, place: &Place) -> Result<String, SyncError> {
        let start = match place {
            Place::At(number) => json!({"ShardIteratorType": "AT_SEQUENCE_NUMBER", "SequenceNumber": number}),
            Place::After(number) => json!({"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": number}),
        };
        self.iterator_from(shard, start, None).await
    }

    async fn iterator_from(
        self,
        shard: &str,
        mut start: Value,
        patience: Option<Duration>,
    ) -> Result<String, SyncError> {
        start["StreamArn"] = self.arn.into();
        start["ShardId"] = shard.into();
        let reply = self.side.send(&Call { patience, ..Call::new("GetShardIterator", start) }).await?;
        text(&reply["ShardIterator"]).ok_or_else(|| self.side.bad_reply("GetShardIterator"))
    }

    /// Also returns whether the source was away meanwhile.
    pub(super) async fn records(self, iterator: &str) -> Result<(Records, bool), SyncError> {
        let call = Call::new("GetRecords", json!({"ShardIterator": iterator}));
        Ok((self.read(&call).await?, call.has_met_outage.get()))
    }

    /// Returns the record with this number, if the first page from there has it.
    pub(super) async fn record(self, shard: &str, number: &str) -> Result<Option<Record>, SyncError> {
        let iterator = self.iterator(shard, &Place::At(number.to_owned())).await?;
        let page = self.read(&Call::new("GetRecords", json!({"ShardIterator": iterator, "Limit": 1}))).await?;
        Ok(page.records.into_iter().find(|record| record.number == number))
    }

    async fn read(self, call: &Call) -> Result<Records, SyncError> {
        let mut reply = self.side.send(call).await?;
        let records = take_array(&mut reply, "/Records").and_then(|records| records.iter().map(record).collect());
        let records = records.ok_or_else(|| self.side.bad_reply("GetRecords"))?;
        Ok(Records { records, next: text(&reply["NextShardIterator"]) })
    }

    /// Fixes a place in each shard that lies before every change from now on. A scan that begins
    /// afterwards sees all earlier changes.
    pub(super) async fn begin(self) -> Result<(Lineage, Iterators), SyncError> {
        let (listing, began_ms) = (self.list().await?, now_ms());
        let since_s = self.side.date_ms().map(|date_ms| (date_ms / 1_000).saturating_sub(LOOKBACK_S));
        let probes = stream::iter(&listing.shards).map(|shard| self.first_page(shard, since_s));
        let pages: Vec<Records> = probes.buffered(PROBES_AT_ONCE).try_collect().await?;
        let (mut shards, mut iterators) = (Vec::new(), Iterators::new());
        for (listed, Records { records, next }) in listing.shards.iter().zip(pages) {
            let has_ended = records.is_empty() && next.is_none();
            let number = match records.into_iter().next() {
                Some(first) => first.number,
                None => {
                    let counter = next.as_deref().and_then(counter_of_iterator);
                    iterators.extend(next.map(|iterator| (listed.id.clone(), iterator)));
                    number_in(&listed.starting, counter)
                }
            };
            let mut shard = Shard::new(listed, Place::At(number), began_ms);
            shard.has_ended = has_ended;
            shards.push((listed.id.clone(), shard));
        }
        Ok((shards.into_iter().collect(), iterators))
    }

    /// Reads a shard's first record from a time on, or else its oldest one.
    async fn first_page(self, shard: &Listed, since_s: Option<u64>) -> Result<Records, SyncError> {
        let probe = async |start: Value, patience: Option<Duration>| {
            let iterator = self.iterator_from(&shard.id, start, patience).await?;
            self.read(&Call { patience, ..Call::new("GetRecords", json!({"ShardIterator": iterator, "Limit": 1})) })
                .await
        };
        let at_time = json!({"ShardIteratorType": "AT_TIMESTAMP", "Timestamp": since_s});
        if since_s.is_some()
            && let Ok(page) = probe(at_time, Some(TIMESTAMP_PATIENCE)).await
        {
            return Ok(page);
        }
        let mut attempts = 0;
        loop {
            attempts += 1;
            match probe(json!({"ShardIteratorType": "TRIM_HORIZON"}), None).await {
                Err(error) if error.code() == "ResourceNotFoundException" && shard.ending.is_some() => {
                    return Ok(Records { records: Vec::new(), next: None });
                }
                // The oldest record has expired between the two requests.
                Err(error) if error.code() == "TrimmedDataAccessException" && attempts < 10 => {}
                page => return page,
            }
        }
    }
}

fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

fn listed(shard: &Value) -> Option<Listed> {
    let range = &shard["SequenceNumberRange"];
    Some(Listed {
        id: text(&shard["ShardId"])?,
        parent: text(&shard["ParentShardId"]),
        starting: text(&range["StartingSequenceNumber"])?,
        ending: text(&range["EndingSequenceNumber"]),
    })
}

fn record(record: &Value) -> Option<Record> {
    let change = record.get("dynamodb")?;
    let at_ms = change["ApproximateCreationDateTime"].as_f64().map(|seconds| (seconds * 1_000.0) as u64);
    Some(Record { key: Key::new(change.get("Keys")?.clone()), number: text(&change["SequenceNumber"])?, at_ms })
}
