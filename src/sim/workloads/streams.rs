//! Writes to a table with a stream, and follows that stream through any node, while faults strike.
//! Now and then one command turns the stream off and a new one on, so no change falls between them.
//! In most runs its shards close, and the reader goes on with their children.
//!
//! `checkers::replay` judges the records, and those that the table's trigger has delivered.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, join3};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::{ApiError, Operation};
use slipring_item::{AttributeValue, Item, Stream, StreamSettings, StreamView, TableId, TableName, TableSchema};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::{Alteration, QuorumChoice, TableChange};
use slipring_util::calendar::utc;
use tokio::time::{Instant, sleep, timeout};

use super::api_request::table_schema;
use super::stage::Stage;
use crate::checkers::replay::Replay;
use crate::world::api_port::ApiPorts;
use crate::world::cluster::fork_rng;
use crate::world::receiver::Receiver;
pub(crate) use crate::world::receiver::TABLE;
use crate::world::swarm::{Plan, StreamPlan};

pub(crate) const ITEMS: usize = 6;
const WRITERS: usize = 2;

/// The longest pause between two bursts of a writer, and between two rounds of the reader, in ms.
const WRITE_PAUSE_MAX_MS: u64 = 2_500;
const READ_PAUSE_MAX_MS: u64 = 4_000;

/// The time between two changes of the stream or of the table's N, in ms.
const CHANGE_PAUSE_MS: std::ops::Range<u64> = 20_000..160_000;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A write whose outcome is unknown has taken effect by then, if it ever does.
const LATE_WRITES: Duration = Duration::from_secs(15);

/// After everything is healed, the reader gets to its next shard or to the end within this time.
const RECOVERY_MAX: Duration = Duration::from_secs(60);

/// The writers, the operator and the reader of one table.
pub(crate) struct StreamWorkload {
    stage: Stage,
    ports: ApiPorts,
    plan: StreamPlan,
    workers: usize,
    other_n: Option<u8>,
    /// Whether records may expire before they are read.
    may_expire: bool,
    rng: RefCell<StdRng>,
    replay: RefCell<Replay>,
    receiver: Option<Receiver>,
}

/// The reader's place.
#[derive(Default)]
struct Reader {
    /// The streams that it has read to their end.
    finished: BTreeSet<TableId>,
    stream: Option<(TableId, Stream)>,
    shards: Vec<ShardPlace>,
}

/// The reader's place among a shard and its descendants.
struct ShardPlace {
    id: String,
    /// The last sequence number.
    last: Option<String>,
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Reading,
    /// The shard has no more records, or has expired. It may have a child.
    AtTheEnd,
    /// Its stream is turned off, and it has no child.
    Finished,
}

impl ShardPlace {
    fn new(id: String) -> Self {
        Self { id, last: None, progress: Progress::Reading }
    }
}

impl StreamWorkload {
    pub(crate) fn new(stage: Stage, ports: ApiPorts, plan: &Plan, seed: u64) -> Option<Self> {
        let streams = plan.streams.filter(|_| plan.checks_streams())?;
        let may_expire =
            streams.retention_s * 1_000 < 4 * plan.faulty_ms || plan.promises().clock_error_max_ms.is_none();
        let (rng, replay) = (RefCell::new(StdRng::seed_from_u64(seed)), RefCell::default());
        Some(Self {
            stage,
            ports,
            plan: streams,
            workers: plan.workers,
            other_n: plan.other_n,
            may_expire,
            rng,
            replay,
            receiver: None,
        })
    }

    /// Has the final check include the trigger, unless records may expire before their delivery.
    pub(crate) fn with_receiver(self, receiver: Option<Receiver>) -> Self {
        Self { receiver: receiver.filter(|_| !self.may_expire), ..self }
    }

    fn rng(&self) -> StdRng {
        fork_rng(&mut self.rng.borrow_mut())
    }

    fn settings(&self) -> StreamSettings {
        StreamSettings { view: StreamView::NewAndOldImages, shards: self.plan.shards, created_ms: 1 }
    }

    /// Runs until the run ends, and returns the final check.
    pub(crate) async fn work(self) -> impl Future<Output = ()> {
        let mut reader = Reader::default();
        if self.create().await {
            let writers = join_all((0..WRITERS).map(|writer| self.write(writer, self.rng())));
            join3(writers, self.operate(self.rng()), self.follow(&mut reader, self.rng())).await;
        }
        async move { self.conclude(reader).await }
    }

    pub(crate) async fn create(&self) -> bool {
        let (Some(schema), Ok(name)) = (table_schema(), TableName::new(TABLE)) else { return false };
        let schema = TableSchema { name, ..schema }.with_leader();
        while self.stage.table(TABLE).is_none() && !self.stage.over.get() {
            self.change(TableChange::CreateWithStream(schema.clone(), self.settings())).await;
            sleep(RETRY_PAUSE).await;
        }
        self.stage.table(TABLE).is_some()
    }

    async fn change(&self, change: TableChange) {
        let (mut rng, request) = (self.rng(), ChangeTables { change });
        let node = rng.random_range(0..self.stage.addresses.len());
        let outcome = self.stage.ask("stream-operator", node, rng.random(), &request).await;
        self.stage.trace.tell(Some(TABLE), format!("{:?} through n{node}: {outcome:?}", request.change));
    }

    async fn operate(&self, mut rng: StdRng) {
        loop {
            let due = Instant::now() + Duration::from_millis(rng.random_range(CHANGE_PAUSE_MS));
            while Instant::now() < due && !self.stage.at_rest.get() {
                sleep(RETRY_PAUSE).await;
            }
            let Some(TableSchema { name: table, n, .. }) =
                self.stage.table(TABLE).filter(|_| !self.stage.at_rest.get())
            else {
                return;
            };
            if let Some(other_n) = self.other_n.filter(|_| rng.random_bool(0.5)) {
                let n = if n.is_some() { QuorumChoice::Default } else { QuorumChoice::Exactly(other_n) };
                self.change(TableChange::Alter(Alteration { table, n, r: QuorumChoice::Keep, w: QuorumChoice::Keep }))
                    .await;
                continue;
            }
            let close = TableChange::CloseStream { table: table.clone() };
            let changes = vec![close, TableChange::OpenStream { table, settings: self.settings() }];
            self.change(TableChange::Guarded { bindings: Vec::new(), changes }).await;
        }
    }

    /// Sends a request through a random worker that knows the table and the stream. Returns `None`
    /// if there is no reply.
    async fn call(&self, operation: Operation, body: Json, stream: Option<TableId>) -> Option<Result<Json, ApiError>> {
        let mut rng = self.rng();
        let nodes = self.stage.addresses.len();
        let (node, worker) = (rng.random_range(0..nodes), rng.random_range(0..self.workers));
        // The final check has a deadline, so it passes over spares and nodes that have left.
        let tries = if self.stage.over.get() { nodes } else { 1 };
        let port = (node..node + tries).find_map(|node| self.ports.connect(node % nodes, worker));
        let port = port.filter(|port| port.knows(TABLE) && stream.is_none_or(|id| port.knows_stream(id)))?;
        let reply = timeout(REQUEST_TIMEOUT, port.call(operation, body.to_string())).await.ok()??;
        Some(reply.map(|reply| serde_json::from_slice(reply.as_bytes()).unwrap_or_default()))
    }

    async fn write(&self, writer: usize, mut rng: StdRng) {
        for count in 0.. {
            if self.stage.over.get() {
                return;
            }
            if rng.random_bool(0.5) {
                sleep(Duration::from_millis(rng.random_range(0..WRITE_PAUSE_MAX_MS))).await;
            }
            let (tag, item) = (format!("w{writer}-{count}"), rng.random_range(0..ITEMS));
            let is_acknowledged = match draw_write(&mut rng, item, &tag) {
                Some((operation, body)) => matches!(self.call(operation, body, None).await, Some(Ok(_))),
                None => self.put_with_ttl(item, &tag, &mut rng).await,
            };
            self.stage.trace.tell(Some(TABLE), format!("{tag} to item{item}, acknowledged: {is_acknowledged}"));
            if !is_acknowledged {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn put_with_ttl(&self, item: usize, tag: &str, rng: &mut StdRng) -> bool {
        let item = Item::from_iter(
            [("id", format!("item{item}")), ("tag", tag.to_owned())]
                .map(|(name, text)| (name, AttributeValue::S(text))),
        );
        let mut put = slipring_client::requests::put(TABLE, &item);
        put.ttl_ms = Some(rng.random_range(1..3_000));
        let node = rng.random_range(0..self.stage.addresses.len());
        matches!(self.stage.ask("stream-writer", node, rng.random(), &put).await, Some(Ok(_)))
    }

    async fn follow(&self, reader: &mut Reader, mut rng: StdRng) {
        while !self.stage.over.get() {
            sleep(Duration::from_millis(rng.random_range(0..READ_PAUSE_MAX_MS))).await;
            self.read_round(reader, rng.random_range(2..100)).await;
        }
    }

    /// Reads a page of each shard of the oldest unfinished stream.
    async fn read_round(&self, reader: &mut Reader, limit: u32) {
        let (known, Some(table)) = (self.stage.roster.newest(), self.stage.table(TABLE)) else { return };
        let streams = known.streams_of(table.id).map(|(stored, stream)| (stored.id, *stream));
        let oldest = streams.filter(|(id, _)| !reader.finished.contains(id)).min_by_key(|(id, _)| *id);
        let Some((id, stream)) = oldest else { return };
        if reader.stream.is_none_or(|(present, _)| present != id) {
            // Each stream's time is one more than that of its predecessor, unless that has expired.
            let follows = |(before, of): (TableId, Stream)| {
                reader.finished.contains(&before) && of.settings.created_ms + 1 == stream.settings.created_ms
            };
            if !reader.stream.map_or(id.0 == table.id.0 + 1, follows) {
                self.lose_records("a stream was deleted before its end");
            }
            let first = |shard| ShardPlace::new(format!("shardId-{:020}-{shard:08x}", stream.settings.created_ms));
            (reader.stream, reader.shards) = (Some((id, stream)), (0..self.plan.shards).map(first).collect());
        }
        for (shard, place) in (0..).zip(&mut reader.shards) {
            if place.progress == Progress::Reading {
                self.read_page((id, &stream), shard, place, limit).await;
            }
            if place.progress == Progress::AtTheEnd {
                self.go_to_child((id, &stream), shard, place, limit).await;
            }
        }
        if reader.shards.iter().all(|place| place.progress == Progress::Finished) {
            reader.finished.insert(id);
        }
    }

    /// Checks that a shard has ended where its description says, and finds the next one.
    async fn go_to_child(&self, (id, stream): (TableId, &Stream), shard: u16, place: &mut ShardPlace, limit: u32) {
        let mut describe = json!({ "StreamArn": arn(stream), "Limit": limit.min(100) });
        let mut listed = Vec::new();
        loop {
            let Some(Ok(page)) = self.call(Operation::DescribeStream, describe.clone(), Some(id)).await else { return };
            if self.plan.shard_lifetime_s == 0 && page["StreamDescription"]["StreamStatus"] == "ENABLED" {
                // This node has not learned yet that the stream is off.
                return;
            }
            listed.extend(page["StreamDescription"]["Shards"].as_array().into_iter().flatten().cloned());
            describe["ExclusiveStartShardId"] = page["StreamDescription"]["LastEvaluatedShardId"].clone();
            if describe["ExclusiveStartShardId"].is_null() {
                break;
            }
        }
        let id_of = |described: &Json| described["ShardId"].as_str().unwrap_or_default().to_owned();
        listed.retain(|described| id_of(described).ends_with(&format!("-{shard:08x}")));
        if let Some(own) = listed.iter().find(|described| id_of(described) == place.id) {
            let ending = own["SequenceNumberRange"]["EndingSequenceNumber"].as_str();
            if ending.is_none() || place.last.is_some() && place.last.as_deref() != ending {
                self.report(format!("{own} has ended after {:?}", place.last));
            }
        }
        match listed.iter().find(|described| id_of(described) > place.id) {
            Some(next) => {
                if next["ParentShardId"] != place.id {
                    self.lose_records("a shard is no longer listed");
                }
                self.stage.trace.tell(Some(TABLE), format!("the child of {} is {}", place.id, id_of(next)));
                *place = ShardPlace::new(id_of(next));
            }
            None => place.progress = Progress::Finished,
        }
    }

    /// Reads from the last record on again, so that another node has to agree on it.
    async fn read_page(&self, (id, stream): (TableId, &Stream), shard: u16, place: &mut ShardPlace, limit: u32) {
        let mut get = json!({ "StreamArn": arn(stream), "ShardId": place.id, "ShardIteratorType": "TRIM_HORIZON" });
        let repeats = limit.is_multiple_of(2);
        if let Some(last) = &place.last {
            get["ShardIteratorType"] = json!(if repeats { "AT_SEQUENCE_NUMBER" } else { "AFTER_SEQUENCE_NUMBER" });
            get["SequenceNumber"] = json!(last);
        }
        let reply = match self.call(Operation::GetShardIterator, get, Some(id)).await {
            Some(Ok(found)) => {
                let get = json!({ "ShardIterator": found["ShardIterator"], "Limit": limit });
                self.call(Operation::GetRecords, get, Some(id)).await
            }
            failed => failed,
        };
        match reply {
            Some(Ok(page)) => {
                for record in page["Records"].as_array().into_iter().flatten() {
                    let (is_first, mut replay) = (place.last.is_none(), self.replay.borrow_mut());
                    if let Err(what) = replay.take((id, shard), record, is_first && self.may_expire) {
                        self.report(what);
                    }
                    place.last = record["dynamodb"]["SequenceNumber"].as_str().map(str::to_owned);
                }
                if page["NextShardIterator"].is_null() {
                    place.progress = Progress::AtTheEnd;
                    if place.last.is_none() && self.may_expire {
                        self.replay.borrow_mut().forget();
                    }
                }
            }
            Some(Err(ApiError::ResourceNotFound { message })) if message.contains("Shard does not exist") => {
                self.lose_records("a shard was forgotten");
                (place.last, place.progress) = (None, Progress::AtTheEnd);
            }
            Some(Err(ApiError::TrimmedDataAccess { .. })) => {
                self.lose_records("records were trimmed");
                place.last = None;
            }
            Some(Err(error @ ApiError::Validation { .. })) => self.report(format!("a read was refused: {error}")),
            Some(Err(_)) | None => {}
        }
    }

    fn lose_records(&self, how: &str) {
        self.stage.trace.tell(Some(TABLE), how.to_owned());
        self.replay.borrow_mut().forget();
        if !self.may_expire {
            self.report(format!("{how}, although none has expired"));
        }
    }

    /// Checks that the replay of all records gives the table.
    async fn conclude(self, mut reader: Reader) {
        if self.stage.table(TABLE).is_none() {
            return;
        }
        sleep(LATE_WRITES).await;
        let deadline = Instant::now() + RECOVERY_MAX;
        let mut items = Vec::new();
        while items.len() < ITEMS && Instant::now() < deadline {
            match self.final_state(items.len()).await {
                Some(state) => items.push((key(items.len()), state)),
                None => sleep(RETRY_PAUSE).await,
            }
        }
        if items.len() < ITEMS {
            return self.report("an item cannot be read after the healing".to_owned());
        }
        let shard_ids = |reader: &Reader| Vec::from_iter(reader.shards.iter().map(|place| place.id.clone()));
        let mut deadline = deadline + RECOVERY_MAX;
        loop {
            let before = shard_ids(&reader);
            self.read_round(&mut reader, 999).await;
            // A reader may be many short shards behind, and each takes it some rounds.
            if shard_ids(&reader) != before {
                deadline = deadline.max(Instant::now() + RECOVERY_MAX);
            }
            let is_at_the_open_stream = reader.stream.is_some_and(|(id, _)| self.is_open(id));
            let difference = self.replay.borrow().difference(&items);
            match difference.or((!is_at_the_open_stream).then(|| "a closed stream has not ended".to_owned())) {
                None => break,
                Some(what) if Instant::now() >= deadline => return self.report(what),
                Some(_) => sleep(RETRY_PAUSE).await,
            }
        }
        self.stage.trace.tell(Some(TABLE), format!("replayed records: {}", self.replay.borrow().records()));
        if let Some(receiver) = &self.receiver {
            self.check_trigger(receiver, &items).await;
        }
    }

    /// Waits for as long as the trigger makes progress.
    async fn check_trigger(&self, receiver: &Receiver, items: &[(Json, Json)]) {
        let mut deadline = Instant::now() + RECOVERY_MAX;
        let records = || receiver.received.borrow().replay.records();
        let difference = || receiver.received.borrow().replay.difference(items);
        while difference().is_some() && Instant::now() < deadline {
            let before = records();
            sleep(RETRY_PAUSE).await;
            if records() > before {
                deadline = Instant::now() + RECOVERY_MAX;
            }
        }
        let received = receiver.received.borrow();
        match received.disorder.clone().or_else(difference) {
            Some(what) => self.report(format!("at its trigger, {what}")),
            None => {
                self.stage.trace.tell(Some(TABLE), format!("delivered: {}, again: {}", records(), received.repeats))
            }
        }
    }

    fn is_open(&self, id: TableId) -> bool {
        let known = self.stage.roster.newest();
        TableSchema::streams_among(known.tables()).any(|(stored, stream)| stored.id == id && stream.is_open)
    }

    /// A failed condition returns the item, and first deletes it if it has expired.
    async fn final_state(&self, item: usize) -> Option<Json> {
        let delete = json!({
            "TableName": TABLE,
            "Key": key(item),
            "ConditionExpression": "attribute_exists(nothing)",
            "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
        });
        let failed @ ApiError::ConditionalCheckFailed { .. } =
            self.call(Operation::DeleteItem, delete, None).await?.err()?
        else {
            return None;
        };
        serde_json::from_slice::<Json>(&failed.to_json()).ok().map(|error| error["Item"].clone())
    }

    fn report(&self, what: String) {
        self.stage.history.borrow_mut().report(Some(TABLE), None, format!("the stream: {what}"));
    }
}

pub(crate) fn arn(stream: &Stream) -> String {
    let label = utc(stream.settings.created_ms);
    format!("arn:aws:dynamodb:us-east-1:000000000000:table/{TABLE}/stream/{}", label.trim_end_matches('Z'))
}

fn key(item: usize) -> Json {
    json!({ "id": { "S": format!("item{item}") } })
}

/// Returns a request of the DynamoDB API, or `None` for a native put with a time to live.
fn draw_write(rng: &mut StdRng, item: usize, tag: &str) -> Option<(Operation, Json)> {
    let put =
        |item: usize, tag: &str| json!({ "TableName": TABLE, "Item": { "id": key(item)["id"], "tag": { "S": tag } } });
    let delete = json!({ "TableName": TABLE, "Key": key(item) });
    let mut update = delete.clone();
    update["UpdateExpression"] = json!("SET tag = :tag ADD updates :one");
    update["ExpressionAttributeValues"] = json!({ ":tag": { "S": tag }, ":one": { "N": "1" } });
    Some(match rng.random_range(0..10) {
        0..3 => (Operation::PutItem, put(item, tag)),
        // It often changes nothing.
        3 => (Operation::PutItem, put(0, "the same")),
        4 | 5 => (Operation::UpdateItem, update),
        6 => (Operation::DeleteItem, delete),
        7 | 8 => {
            let actions = json!([{ "Update": update }, { "Put": put((item + 1) % ITEMS, tag) }]);
            (Operation::TransactWriteItems, json!({ "TransactItems": actions, "ClientRequestToken": tag }))
        }
        _ => return None,
    })
}
