//! A table with a stream that does everything that DynamoDB's documentation allows. Its shards
//! split, appear late and are trimmed, its pages are short or empty, and its batches end early.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::endpoint::Fault;

pub(super) const TABLE: &str = "items";

/// Each key belongs to one lane, and each lane to one open shard.
const LANES: usize = 3;

const SHARDS_PER_PAGE: usize = 3;

/// The fake's clock at its start, in seconds since the Unix epoch.
const EPOCH_S: u64 = 1_000_000;

pub(super) fn refused(code: &str) -> Fault {
    Fault::Refused { status: 400, code: code.to_owned(), message: "as planned".to_owned() }
}

pub(super) fn key(id: usize) -> Value {
    json!({"id": {"N": id.to_string()}})
}

pub(super) fn id_of(item: &Value) -> usize {
    item["id"]["N"].as_str().unwrap().parse().unwrap()
}

#[derive(Clone)]
struct Shard {
    parent: Option<usize>,
    lanes: Vec<usize>,
    /// Each record's key, time and name. Its index gives its sequence number.
    records: Vec<(usize, Instant, &'static str)>,
    listed_at: Instant,
    closed_at: Option<Instant>,
}

/// It has 40 digits, of which the last ones differ.
fn sequence_number(index: usize) -> String {
    format!("{}{index:015}", "7".repeat(25))
}

fn index_of(number: &Value) -> Result<usize, Fault> {
    let text = number.as_str().filter(|text| text.len() == 40).ok_or_else(|| refused("ValidationException"))?;
    Ok(text[25..].parse().unwrap())
}

/// A copy of a table's disk.
pub(super) struct Snapshot {
    pub(super) taken_at: Instant,
    items: BTreeMap<usize, Value>,
    shards: Vec<Shard>,
    stream: Option<String>,
    is_streaming: bool,
}

pub(super) struct FakeTable {
    pub(super) rng: StdRng,
    /// `None` if the table does not exist.
    pub(super) table_id: Option<u32>,
    pub(super) items: BTreeMap<usize, Value>,
    /// What an eventually consistent read returns.
    stale: BTreeMap<usize, Value>,
    pub(super) retention: Duration,
    /// It refuses the item with this key.
    pub(super) refuses: Option<usize>,
    /// Every write so far, also those that were rolled back.
    pub(super) writes: Vec<(Instant, usize, Option<Value>)>,
    /// This many pages are empty before a reader gets records again.
    pub(super) empty_pages: u32,
    shards: Vec<Shard>,
    /// The shards that a rollback has undone. Their ids are not used again.
    undone: BTreeSet<usize>,
    stream: Option<String>,
    is_streaming: bool,
    began: Instant,
}

impl FakeTable {
    pub(super) fn new(rng: StdRng) -> Self {
        Self {
            rng,
            table_id: None,
            items: BTreeMap::new(),
            stale: BTreeMap::new(),
            retention: Duration::from_secs(86_400),
            refuses: None,
            writes: Vec::new(),
            empty_pages: 0,
            shards: Vec::new(),
            undone: BTreeSet::new(),
            stream: None,
            is_streaming: false,
            began: Instant::now(),
        }
    }

    pub(super) fn date_s(&self, at: Instant) -> u64 {
        EPOCH_S + (at - self.began).as_secs()
    }

    pub(super) fn write(&mut self, id: usize, item: Option<Value>) {
        self.writes.push((Instant::now(), id, item.clone()));
        let event = if item.is_some() { "MODIFY" } else { "REMOVE" };
        let old = match item {
            Some(item) => self.items.insert(id, item),
            None => self.items.remove(&id),
        };
        self.stale.remove(&id);
        self.stale.extend(old.map(|old| (id, old)));
        let mut open = self.shards.iter_mut().filter(|shard| shard.closed_at.is_none());
        if let Some(shard) = open.find(|shard| shard.lanes.contains(&(id % LANES))) {
            shard.records.push((id, Instant::now(), event));
        }
    }

    pub(super) fn switch_stream(&mut self, is_on: bool) {
        self.is_streaming = is_on;
        let now = Instant::now();
        if is_on {
            self.stream = Some(format!("stream {:?}", now - self.began));
            self.undone.clear();
            self.shards = vec![Shard {
                parent: None,
                lanes: (0..LANES).collect(),
                records: Vec::new(),
                listed_at: now,
                closed_at: None,
            }];
        } else {
            self.shards.iter_mut().for_each(|shard| shard.closed_at = shard.closed_at.or(Some(now)));
        }
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            taken_at: Instant::now(),
            items: self.items.clone(),
            shards: self.shards.clone(),
            stream: self.stream.clone(),
            is_streaming: self.is_streaming,
        }
    }

    pub(super) fn roll_back(&mut self, snapshot: Snapshot) {
        self.switch_stream(false);
        let later = std::mem::replace(&mut self.shards, snapshot.shards);
        let kept = self.shards.len();
        self.undone.extend(kept..later.len());
        self.shards.extend(later.into_iter().skip(kept));
        self.items = snapshot.items;
        self.stream = snapshot.stream;
        self.is_streaming = snapshot.is_streaming;
    }

    /// Closes an open shard, and gives it one child or two.
    pub(super) fn split_shard(&mut self) {
        let open: Vec<usize> = (0..self.shards.len()).filter(|at| self.shards[*at].closed_at.is_none()).collect();
        if open.is_empty() {
            return;
        }
        let (parent, now) = (open[self.rng.random_range(0..open.len())], Instant::now());
        self.shards[parent].closed_at = Some(now);
        let mut lanes = self.shards[parent].lanes.clone();
        let others = lanes.split_off(self.rng.random_range(0..lanes.len()));
        for lanes in [lanes, others].into_iter().filter(|lanes| !lanes.is_empty()) {
            let listed_at = now + Duration::from_millis(self.rng.random_range(0..2_000));
            self.shards.push(Shard { parent: Some(parent), lanes, records: Vec::new(), listed_at, closed_at: None });
        }
    }

    /// Writes an item into a shard that expires before it is ever listed.
    pub(super) fn skip_a_shard(&mut self, id: usize, item: Value) {
        self.split_shard();
        self.write(id, Some(item));
        let now = Instant::now();
        for at in 1..self.shards.len() {
            let skipped = &mut self.shards[at];
            (skipped.listed_at, skipped.closed_at) = (now + self.retention, Some(now));
            let lanes = skipped.lanes.clone();
            self.shards.push(Shard { parent: Some(at), lanes, records: Vec::new(), listed_at: now, closed_at: None });
        }
    }

    /// Carries a request out. A batch of writes is only checked, and is applied by the caller.
    pub(super) fn answer(&mut self, operation: &str, request: &Value) -> Result<Value, Fault> {
        match (operation, self.table_id) {
            ("CreateTable", None) => {
                self.table_id = Some(self.rng.random());
                Ok(json!({}))
            }
            ("CreateTable", Some(_)) => Err(refused("ResourceInUseException")),
            (_, None) => Err(refused("ResourceNotFoundException")),
            _ if request.get("StreamArn").is_some_and(|arn| *arn != json!(self.stream)) => {
                Err(refused("ResourceNotFoundException"))
            }
            ("DescribeTable", Some(id)) => Ok(self.describe(id)),
            ("UpdateTable", _) if request["StreamSpecification"]["StreamEnabled"] == self.is_streaming => {
                Err(refused("ValidationException"))
            }
            ("UpdateTable", _) => {
                self.switch_stream(!self.is_streaming);
                Ok(json!({}))
            }
            ("Scan", _) => Ok(self.scan(request)),
            ("BatchGetItem", _) => self.get(&request["RequestItems"][TABLE]),
            ("BatchWriteItem", _) => self.check_writes(request["RequestItems"][TABLE].as_array().unwrap()),
            ("DescribeStream", _) => Ok(self.list(request)),
            ("GetShardIterator", _) => self.iterator(request),
            ("GetRecords", _) => self.records(request),
            _ => Err(refused("UnknownOperationException")),
        }
    }

    fn describe(&self, id: u32) -> Value {
        json!({"Table": {
            "TableName": TABLE, "TableId": id.to_string(), "TableStatus": "ACTIVE",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}],
            "LatestStreamArn": self.stream,
            "StreamSpecification": {"StreamEnabled": self.is_streaming},
        }})
    }

    fn readable(&self, request: &Value) -> &BTreeMap<usize, Value> {
        if request["ConsistentRead"] == true { &self.items } else { &self.stale }
    }

    fn scan(&mut self, request: &Value) -> Value {
        let [segment, total] = [("Segment", 0), ("TotalSegments", 1)]
            .map(|(name, default)| request[name].as_u64().unwrap_or(default) as usize);
        let from = request.get("ExclusiveStartKey").map_or(0, |key| id_of(key) + 1);
        let until = from + self.rng.random_range(1..30).min(total * request["Limit"].as_u64().unwrap() as usize);
        let all = self.readable(request);
        let items: Vec<&Value> =
            all.range(from..until).filter(|(id, _)| *id % total == segment).map(|(_, item)| item).collect();
        json!({"Items": items, "LastEvaluatedKey": all.range(until..).next().map(|_| key(until - 1))})
    }

    fn get(&mut self, request: &Value) -> Result<Value, Fault> {
        let ids = distinct(request["Keys"].as_array().unwrap().iter(), 100)?;
        let (unprocessed, read): (Vec<usize>, _) = ids.into_iter().partition(|_| self.rng.random_bool(0.05));
        let items: Vec<&Value> = read.iter().filter_map(|id| self.readable(request).get(id)).collect();
        let unprocessed: Vec<Value> = unprocessed.into_iter().map(key).collect();
        Ok(json!({"Responses": {TABLE: items}, "UnprocessedKeys": {TABLE: {"Keys": unprocessed}}}))
    }

    fn check_writes(&mut self, writes: &[Value]) -> Result<Value, Fault> {
        distinct(writes.iter().map(written), 25)?;
        if writes
            .iter()
            .filter_map(|write| write.pointer("/PutRequest/Item"))
            .any(|item| Some(id_of(item)) == self.refuses)
        {
            return Err(refused("ValidationException"));
        }
        let unprocessed: Vec<&Value> = writes.iter().filter(|_| self.rng.random_bool(0.02)).collect();
        Ok(json!({"UnprocessedItems": {TABLE: unprocessed}}))
    }

    fn has_expired(&self, at: Instant) -> bool {
        at.elapsed() > self.retention
    }

    fn list(&self, request: &Value) -> Value {
        let is_late = |shard: &Shard| shard.listed_at > Instant::now();
        let status = match (self.is_streaming, self.shards.iter().any(is_late)) {
            (true, _) => "ENABLED",
            (false, true) => "DISABLING",
            (false, false) => "DISABLED",
        };
        let from = request["ExclusiveStartShardId"].as_str().map_or(0, |id| id.parse::<usize>().unwrap() + 1);
        let listed = (from..self.shards.len()).filter(|at| self.shard(*at).is_ok_and(|shard| !is_late(shard)));
        let page: Vec<usize> = listed.take(SHARDS_PER_PAGE).collect();
        let describe = |at: &usize| {
            let shard = &self.shards[*at];
            let ending = shard.closed_at.map(|_| sequence_number(shard.records.len()));
            json!({
                "ShardId": at.to_string(), "ParentShardId": shard.parent.map(|parent| parent.to_string()),
                "SequenceNumberRange": {"StartingSequenceNumber": sequence_number(0), "EndingSequenceNumber": ending},
            })
        };
        let last = page.get(SHARDS_PER_PAGE - 1).map(usize::to_string);
        let shards: Vec<Value> = page.iter().map(describe).collect();
        json!({"StreamDescription": {"StreamStatus": status, "Shards": shards, "LastEvaluatedShardId": last}})
    }

    pub(super) fn has_shard(&self, id: &str) -> bool {
        self.shard(id.parse().unwrap()).is_ok()
    }

    fn shard(&self, at: usize) -> Result<&Shard, Fault> {
        let shard = self.shards.get(at).filter(|shard| !shard.closed_at.is_some_and(|at| self.has_expired(at)));
        shard.filter(|_| !self.undone.contains(&at)).ok_or_else(|| refused("ResourceNotFoundException"))
    }

    fn first_kept(&self, shard: &Shard) -> usize {
        shard.records.partition_point(|(_, at, _)| self.has_expired(*at))
    }

    fn iterator(&self, request: &Value) -> Result<Value, Fault> {
        let at = request["ShardId"].as_str().unwrap().parse().unwrap();
        let shard = self.shard(at)?;
        let next = match request["ShardIteratorType"].as_str().unwrap() {
            "TRIM_HORIZON" => self.first_kept(shard),
            "LATEST" => shard.records.len(),
            "AT_TIMESTAMP" => {
                let since = request["Timestamp"].as_u64().unwrap();
                shard.records.partition_point(|(_, at, _)| self.date_s(*at) < since).max(self.first_kept(shard))
            }
            "AT_SEQUENCE_NUMBER" => index_of(&request["SequenceNumber"])?,
            _ => index_of(&request["SequenceNumber"])? + 1,
        };
        if next > shard.records.len() {
            return Err(refused("ValidationException"));
        }
        Ok(json!({"ShardIterator": format!("{at} {next}")}))
    }

    fn records(&mut self, request: &Value) -> Result<Value, Fault> {
        if self.empty_pages > 0 {
            self.empty_pages -= 1;
            return Ok(json!({"Records": [], "NextShardIterator": request["ShardIterator"]}));
        }
        if request["Limit"] == 1_000 && self.rng.random_bool(0.02) {
            return Err(refused("ExpiredIteratorException"));
        }
        let count =
            self.rng.random_range(0..6_usize).min(request["Limit"].as_u64().map_or(1_000, |limit| limit as usize));
        let (at, next) = request["ShardIterator"].as_str().unwrap().split_once(' ').unwrap();
        let (shard, next): (_, usize) = (self.shard(at.parse().unwrap())?, next.parse().unwrap());
        if next < self.first_kept(shard) {
            return Err(refused("TrimmedDataAccessException"));
        }
        let end = shard.records.len().min(next + count).max(next);
        let record = |index: usize| {
            let (id, at, event) = shard.records[index];
            let change = json!({"Keys": key(id), "SequenceNumber": sequence_number(index), "ApproximateCreationDateTime": self.date_s(at)});
            json!({"eventName": event, "dynamodb": change})
        };
        let has_ended = shard.closed_at.is_some() && end >= shard.records.len();
        let records: Vec<Value> = (next..end).map(record).collect();
        Ok(json!({"Records": records, "NextShardIterator": (!has_ended).then(|| format!("{at} {end}"))}))
    }
}

/// Returns the item or the key of a write in a batch.
pub(super) fn written(write: &Value) -> &Value {
    write.pointer("/PutRequest/Item").or(write.pointer("/DeleteRequest/Key")).unwrap()
}

fn distinct<'a>(keys: impl ExactSizeIterator<Item = &'a Value>, most: usize) -> Result<BTreeSet<usize>, Fault> {
    let count = keys.len();
    let ids: BTreeSet<usize> = keys.map(id_of).collect();
    if ids.len() < count || !(1..=most).contains(&count) { Err(refused("ValidationException")) } else { Ok(ids) }
}
