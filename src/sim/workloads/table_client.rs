//! Changes and uses the tables of one name through any node, and reports each answer that the
//! [`TableHistory`] rules out.
//!
//! A change or a write returns whether it was acknowledged, and a read whether it got a final
//! answer. Callers send one request of the DynamoDB API at a time, because requests that wait for
//! the same view wake in a random order.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value as Json, json};
use slipring_client::CallError;
use slipring_http::dynamodb::{ApiError, Operation, Reply};
use slipring_item::{Conflict, Key, KeyValue, Mode, SettingChange, TableName, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::backup::BackupTask;
use slipring_messages::client::{Get, Put};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use slipring_wire::operation::BridgeRequest;
use tokio::time::{Instant, sleep, timeout};

use super::backup_tasks::run_task;
use super::backups;
use super::stage::Stage;
use super::table_requests::{self, Read, TTL_ATTRIBUTE};
use crate::checkers::table_history::{Answer, Definition, Scope, Staleness, TableHistory, Window};
use crate::world::api_port::ApiPorts;
use crate::world::clock::BEGINNING_MS;
use crate::world::cluster::fork_rng;
use crate::world::swarm::Plan;

/// This outlasts a pause of the node, so that no second request queues up behind the first.
const API_TIMEOUT: Duration = Duration::from_secs(40);

/// The history orders two requests only if this much time lies between them.
const TICK: Duration = Duration::from_millis(1);

/// The pause between two tries grows by this much. It is short, because a node that has just
/// reached its peers is behind only for a moment.
const RETRY_STEP: Duration = Duration::from_millis(10);

/// Repeats a request until it succeeds or the deadline has passed. Returns whether it succeeded.
pub(crate) async fn retry_until(deadline: Instant, request: impl AsyncFn() -> bool) -> bool {
    let mut pause = Duration::ZERO;
    while Instant::now() < deadline {
        if request().await {
            return true;
        }
        pause += RETRY_STEP;
        sleep(pause).await;
    }
    false
}

/// The client of one table name.
pub(crate) struct TableClient {
    stage: Stage,
    ports: ApiPorts,
    workers: usize,
    schema: TableSchema,
    /// Native requests promise nothing if fallbacks can make up their quorum.
    native_staleness: Staleness,
    history: RefCell<TableHistory>,
    rng: RefCell<StdRng>,
}

impl TableClient {
    /// The table's R and W are a majority, whatever those of the plan are.
    pub(crate) fn new(stage: Stage, ports: ApiPorts, plan: &Plan, name: TableName, mode: Mode, rng: StdRng) -> Self {
        let majority = Some(plan.n / 2 + 1);
        let plain = TableSchema { name, ..TableSchema::kv() };
        let schema = match mode {
            Mode::Leader => plain.with_leader(),
            Mode::Lww => TableSchema { conflict: Conflict::Lww, r: majority, w: majority, ..plain },
            Mode::Siblings => TableSchema { r: majority, w: majority, ..plain },
        };
        let is_sloppy = mode != Mode::Leader && plan.has_fallbacks();
        let native_staleness = if is_sloppy { Staleness::Unbounded } else { Staleness::None };
        let rng = RefCell::new(rng);
        Self { stage, ports, workers: plan.workers, schema, native_staleness, history: RefCell::default(), rng }
    }

    /// Whether the DynamoDB API serves the table.
    pub(crate) fn has_api(&self) -> bool {
        self.schema.mode() != Mode::Siblings
    }

    /// Whether the node runs and knows the table, so that a request does not wait for a view.
    pub(crate) fn is_known_to(&self, node: usize) -> bool {
        (0..self.workers).all(|worker| self.ports.connect(node, worker).is_some_and(|port| port.knows(self.name())))
    }

    pub(crate) fn acknowledged_items(&self) -> Vec<usize> {
        self.history.borrow().acknowledged_items()
    }

    /// Creates the table. It has a global and a vector index if the DynamoDB API serves it.
    pub(crate) async fn create(&self, node: usize) -> bool {
        let incarnation = self.history.borrow().next_incarnation();
        let definition = Definition { incarnation, has_indexes: self.has_api(), expires: false };
        let mut schema = self.schema.clone();
        schema.settings.created_ms = table_requests::created_ms(incarnation);
        let mut changes = vec![TableChange::Create(schema)];
        if definition.has_indexes {
            changes.extend(table_requests::index_additions(&self.schema.name));
        }
        self.change(node, TableChange::Guarded { bindings: Vec::new(), changes }, Some(definition)).await
    }

    pub(crate) async fn drop_table(&self, node: usize) -> bool {
        self.change(node, TableChange::Drop { table: self.schema.name.clone() }, None).await
    }

    pub(crate) async fn recreate(&self, node: usize) -> bool {
        self.drop_table(node).await && self.create(node).await
    }

    /// Adds or drops both indexes.
    pub(crate) async fn set_indexes(&self, node: usize, has_indexes: bool) -> bool {
        let result = self.history.borrow().latest().map(|latest| Definition { has_indexes, ..latest });
        let changes = match has_indexes {
            true => table_requests::index_additions(&self.schema.name),
            false => table_requests::index_drops(&self.schema.name),
        };
        self.change(node, TableChange::Guarded { bindings: Vec::new(), changes }, result).await
    }

    pub(crate) async fn set_expiry(&self, node: usize, expires: bool) -> bool {
        let result = self.history.borrow().latest().map(|latest| Definition { expires, ..latest });
        let changes = vec![SettingChange::TtlAttribute(expires.then(|| TTL_ATTRIBUTE.to_owned()))];
        self.change(node, TableChange::Configure { table: self.schema.name.clone(), changes }, result).await
    }

    /// After a failure the caller must not change the table again, as the history requires.
    async fn change(&self, node: usize, change: TableChange, result: Option<Definition>) -> bool {
        let began_ms = self.now_ms();
        self.history.borrow_mut().begin_change(result, began_ms);
        let outcome = self.ask(node, &ChangeTables { change }).await;
        self.tell(format!("a change to {result:?} through n{node}, begun at {began_ms} ms: {outcome:?}"));
        let is_acknowledged = matches!(outcome, Some(Ok(_)));
        if is_acknowledged {
            self.history.borrow_mut().acknowledge_change(self.now_ms());
        }
        sleep(TICK).await;
        is_acknowledged
    }

    /// Puts a new item through the DynamoDB API. With `due_ms`, it expires one to two seconds after
    /// that time of the run. That margin exceeds the error of a healthy clock.
    pub(crate) async fn put(&self, node: usize, due_ms: Option<u64>) -> bool {
        let began_ms = self.now_ms();
        let item = self.history.borrow_mut().begin_put(due_ms, began_ms);
        let expiry_s = due_ms.map(|due_ms| (BEGINNING_MS.unsigned_abs() + due_ms).div_ceil(1_000));
        let body = json!({ "TableName": self.name(), "Item": table_requests::api_item(item, expiry_s) });
        let answer = self.call(node, Operation::PutItem, body).await.and_then(table_requests::of_api_write);
        let is_acknowledged = answer == Some(Answer::TableExists);
        if is_acknowledged {
            self.history.borrow_mut().acknowledge_put(item, self.now_ms());
        }
        self.judge(format!("Put({item}) through n{node}"), began_ms, answer, Staleness::None).await;
        is_acknowledged
    }

    pub(crate) async fn delete(&self, node: usize, item: usize) -> bool {
        let began_ms = self.now_ms();
        self.history.borrow_mut().begin_delete(item, began_ms);
        let body = json!({ "TableName": self.name(), "Key": table_requests::api_key(item) });
        let answer = self.call(node, Operation::DeleteItem, body).await.and_then(table_requests::of_api_write);
        let is_acknowledged = answer == Some(Answer::TableExists);
        if is_acknowledged {
            self.history.borrow_mut().acknowledge_delete(item, self.now_ms());
        }
        self.judge(format!("Delete({item}) through n{node}"), began_ms, answer, Staleness::None).await;
        is_acknowledged
    }

    pub(crate) async fn read(&self, node: usize, read: Read) -> bool {
        let began_ms = self.now_ms();
        let (operation, body) = read.request(self.name());
        let response = self.call(node, operation, body).await;
        let answer = response.and_then(|response| read.answer(self.name(), response));
        let staleness = match read.is_eventually_consistent() {
            false => Staleness::None,
            true if self.schema.has_leader() => Staleness::Bounded,
            true => Staleness::Unbounded,
        };
        self.judge(format!("{read:?} through n{node}"), began_ms, answer, staleness).await
    }

    pub(crate) async fn native_put(&self, node: usize) -> bool {
        let began_ms = self.now_ms();
        let item = self.history.borrow_mut().begin_put(None, began_ms);
        let put = Put {
            trace: TraceId::default(),
            table: self.name().to_owned(),
            item: table_requests::native_item(item).to_bytes(),
            context: None,
            ttl_ms: None,
            w: None,
            timeout_ms: None,
        };
        let answer = self.ask(node, &put).await.and_then(table_requests::of_native_put);
        let is_acknowledged = answer == Some(Answer::TableExists);
        if is_acknowledged && self.native_staleness == Staleness::None {
            self.history.borrow_mut().acknowledge_put(item, self.now_ms());
        }
        self.judge(format!("NativePut({item}) through n{node}"), began_ms, answer, self.native_staleness).await;
        is_acknowledged
    }

    pub(crate) async fn native_get(&self, node: usize, item: usize) -> bool {
        let began_ms = self.now_ms();
        let key = Key { partition: KeyValue::S(item.to_string()), sort: None }.to_bytes();
        let get = Get { trace: TraceId::default(), table: self.name().to_owned(), key, r: None, timeout_ms: None };
        let response = self.ask(node, &get).await;
        let answer = response.and_then(|response| table_requests::of_native_get(item, response));
        self.judge(format!("NativeGet({item}) through n{node}"), began_ms, answer, self.native_staleness).await
    }

    /// Backs up this table, or all tables, and checks what the backup has under this name.
    pub(crate) async fn back_up(&self, node: usize, folder: &Path, takes_all: bool) -> bool {
        let began_ms = self.now_ms();
        let name = format!("{}-{began_ms}", self.name());
        let tables = if takes_all { Vec::new() } else { vec![self.name().to_owned()] };
        let task = BackupTask::Create { name: name.clone(), tables, title: String::new() };
        let mut rng = fork_rng(&mut self.rng.borrow_mut());
        let outcome = run_task(&self.stage, &mut rng, node, task).await;
        let answer = matches!(outcome, Some(Ok(_))).then(|| self.read_backup(folder, &name));
        self.judge(format!("a backup through n{node}"), began_ms, answer, Staleness::None).await
    }

    fn read_backup(&self, folder: &Path, name: &str) -> Answer {
        let tables = match backups::read(folder, name) {
            Ok(tables) => tables,
            Err(error) => return Answer::Unexpected(error),
        };
        let Some(items) = tables.get(self.name()) else { return Answer::NoTable };
        Answer::Items { scope: Scope::All, found: items.iter().filter_map(table_requests::number_of).collect() }
    }

    /// Reports a wrong answer. Returns whether there is an answer.
    async fn judge(&self, request: String, began_ms: u64, answer: Option<Answer>, staleness: Staleness) -> bool {
        self.tell(format!("{request}, begun at {began_ms} ms: {answer:?}"));
        let Some(answer) = answer else { return false };
        let window = Window { from_ms: began_ms, until_ms: self.now_ms() };
        let verdict = self.history.borrow().judge(&answer, window, staleness);
        if let Err(wrong) = verdict {
            let what = format!("at {began_ms} ms, {request} {wrong}");
            self.stage.history.borrow_mut().report(Some(self.name()), None, what);
        }
        sleep(TICK).await;
        true
    }

    async fn call(&self, node: usize, operation: Operation, body: Json) -> Option<Result<Reply, ApiError>> {
        let worker = self.rng.borrow_mut().random_range(0..self.workers);
        let port = self.ports.connect(node, worker)?;
        timeout(API_TIMEOUT, port.call(operation, body.to_string())).await.ok()?
    }

    async fn ask<M: BridgeRequest>(&self, node: usize, request: &M) -> Option<Result<M::Reply, CallError<M::Error>>>
    where
        M::Error: std::error::Error + 'static,
    {
        let nonce = self.rng.borrow_mut().random();
        self.stage.ask("table-client", node, nonce, request).await
    }

    fn name(&self) -> &str {
        self.schema.name.as_str()
    }

    fn now_ms(&self) -> u64 {
        self.stage.trace.now_ms()
    }

    fn tell(&self, what: String) {
        self.stage.trace.tell(Some(self.name()), what);
    }
}
