//! Clients of the DynamoDB API that race for a few items, through any node, while faults strike.
//!
//! They mix plain and conditional puts and deletes, additions, transactions and consistent reads.
//! In the end the history of each item must be linearizable. An item that begins on a leader table
//! is checked strictly, and also gets puts and deletes of the native protocol.
//!
//! A call repeats a failed write, as the SDKs do. No attempt that has failed may take effect after
//! a later write. The attempts of a transaction with a token are one operation.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use slipring_item::TableSchema;
use slipring_messages::TraceId;
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use tokio::time::{Instant, sleep, timeout};

use super::api_request::{ItemRequest, RequestOutcome, TABLE, native_delete, native_failure, native_put, table_schema};
use super::stage::Stage;
use crate::checkers::linearizability::{self, Effect, NotLinearizable, OPERATIONS_MAX, Operation, Precondition, State};
use crate::world::api_port::{ApiPort, ApiPorts};
use crate::world::cluster::fork_rng;
use crate::world::swarm::Plan;

const CLIENTS: usize = 3;

/// How many items are in use at a time.
const SLOTS: usize = 3;

/// In each round all clients use the same item, so that their requests overlap.
const ROUND_MS: u64 = 2_000;

/// The most requests that a client sends in a round.
const BURST_MAX: usize = 3;

/// How often a call sends a write at most.
const ATTEMPTS_MAX: usize = 3;

/// The longest pause between two attempts, in ms.
const BACKOFF_MAX_MS: u64 = 100;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// An item is replaced by a new one after so many operations. That leaves room in its history for
/// the bursts under way and for the last read.
const ITEM_OPERATIONS: usize = OPERATIONS_MAX - CLIENTS * BURST_MAX * ATTEMPTS_MAX - 1;

/// An item is also replaced after so many writes of unknown outcome, because each of them excuses
/// more histories and makes the check slower.
const ITEM_UNKNOWN_WRITES: usize = 5;

/// After everything is healed, each item can be read within this time.
const RECOVERY_MAX: Duration = Duration::from_secs(30);

/// The pause before a request that must succeed is sent again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The operations on one item.
#[derive(Default)]
struct ItemHistory {
    id: String,
    /// Whether the table had all the guarantees of a leader table when the item began.
    is_strict: bool,
    /// How many requests were sent.
    requests: Cell<usize>,
    /// Counts calls and returns, which orders them also within one virtual millisecond.
    clock: Cell<u64>,
    operations: RefCell<Vec<Operation>>,
    /// The state after the operation that returned last. Conditional requests expect this state.
    likely_state: Cell<State>,
}

impl ItemHistory {
    fn tick(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }

    fn record(&self, operation: Operation) {
        if operation.returned.is_some() {
            let before = match operation.precondition {
                Precondition::Is(state) => state,
                Precondition::Any => self.likely_state.get(),
            };
            self.likely_state.set(operation.applied_to(before));
        }
        self.operations.borrow_mut().push(operation);
    }

    fn next_number(&self) -> usize {
        self.requests.replace(self.requests.get() + 1)
    }

    fn is_full(&self) -> bool {
        let operations = self.operations.borrow();
        let unknown_writes = operations.iter().filter(|one| one.returned.is_none()).count();
        operations.len() >= ITEM_OPERATIONS || unknown_writes >= ITEM_UNKNOWN_WRITES
    }
}

/// All clients of the DynamoDB API in a run.
pub(crate) struct ApiClients {
    stage: Stage,
    ports: ApiPorts,
    schema: Option<TableSchema>,
    workers: usize,
    /// The longest random delay before a request, which lets it interleave with any step of the
    /// others.
    delay_max_ms: u64,
    rng: StdRng,
    /// The first [`SLOTS`] items are in use, the others are full.
    items: RefCell<Vec<Rc<ItemHistory>>>,
}

impl ApiClients {
    pub(crate) fn new(stage: Stage, ports: ApiPorts, plan: &Plan, rng: StdRng) -> Self {
        let delay_max_ms = plan.delay.max_ms + plan.disk.latency_max_ms;
        let schema = table_schema().map(|schema| plan.in_table_mode(schema));
        Self { stage, ports, schema, workers: plan.workers, delay_max_ms, rng, items: RefCell::default() }
    }

    /// Creates the table, and runs the clients until the run ends.
    pub(crate) async fn work(mut self) -> Self {
        let mut rng = fork_rng(&mut self.rng);
        // `CreateTable` would give the table a random UUID, and the run would not repeat.
        let Some(schema) = self.schema.take() else { return self };
        let create = ChangeTables { change: TableChange::Create(schema) };
        while self.stage.table(TABLE).is_none() {
            if self.stage.over.get() {
                return self;
            }
            // The reply is ignored, because the metadata shows whether the table exists.
            let node = rng.random_range(0..self.stage.addresses.len());
            self.stage.ask("api-client", node, rng.random(), &create).await;
            sleep(RETRY_PAUSE).await;
        }
        self.items.replace((0..SLOTS).map(|number| self.new_item(number)).collect());
        join_all((0..CLIENTS).map(|_| self.run_client(fork_rng(&mut rng)))).await;
        self
    }

    fn new_item(&self, number: usize) -> Rc<ItemHistory> {
        let (id, is_strict) = (format!("item{number}"), self.stage.is_led(TABLE));
        Rc::new(ItemHistory { id, is_strict, ..ItemHistory::default() })
    }

    async fn run_client(&self, mut rng: StdRng) {
        // After a failure the client only reads until it is served again. Otherwise an outage would
        // fill the items with unknown writes, and none would be in use both before and after it.
        let mut is_served = true;
        while !self.stage.over.get() {
            let now_ms = self.stage.trace.now_ms();
            sleep(Duration::from_millis(ROUND_MS - now_ms % ROUND_MS)).await;
            let item = self.item_in((now_ms / ROUND_MS) as usize % SLOTS);
            for _ in 0..rng.random_range(1..=BURST_MAX) {
                sleep(Duration::from_millis(rng.random_range(0..=self.delay_max_ms))).await;
                let request = if is_served { draw_request(&item, &mut rng) } else { ItemRequest::READ };
                let node = rng.random_range(0..self.stage.addresses.len());
                is_served = self.call(node, &item, request, &mut rng).await.unwrap_or(is_served);
            }
        }
    }

    /// The item that is in use in a slot.
    fn item_in(&self, slot: usize) -> Rc<ItemHistory> {
        let mut items = self.items.borrow_mut();
        // After a conversion, the first slot keeps its item, which a late leaderless write might
        // still change. The others get items that can be checked strictly.
        let is_outdated = slot > 0 && !items[slot].is_strict && self.stage.is_led(TABLE);
        if items[slot].is_full() || is_outdated {
            let last = items.len();
            items.push(self.new_item(last));
            items.swap(slot, last);
        }
        Rc::clone(&items[slot])
    }

    /// Sends a request, repeats it if it is a write that fails, and records what may have taken
    /// effect. Returns whether the outcome is known, or `None` if the call had no effect.
    async fn call(&self, mut node: usize, item: &ItemHistory, request: ItemRequest, rng: &mut StdRng) -> Option<bool> {
        let number = item.next_number();
        let attempts = if request.effect == Effect::Keep { 1 } else { ATTEMPTS_MAX };
        let mut operations: Vec<Operation> = Vec::new();
        for _ in 0..attempts {
            let Some((answer, mut operation)) = self.attempt(node, item, request, number, rng).await else { break };
            if request.has_token(number)
                && answer != RequestOutcome::Refused
                && let Some(earlier) = operations.pop()
            {
                operation.called = earlier.called;
                operation.failed = earlier.failed.and(operation.failed);
            }
            if !matches!(answer, RequestOutcome::Refused | RequestOutcome::Cancelled) {
                operations.push(operation);
            }
            match answer {
                RequestOutcome::Failed if rng.random() => {}
                RequestOutcome::Failed | RequestOutcome::Unknown => {
                    node = rng.random_range(0..self.stage.addresses.len());
                }
                _ => break,
            }
            sleep(Duration::from_millis(rng.random_range(0..=BACKOFF_MAX_MS))).await;
        }
        let is_known = operations.last().map(|last| last.returned.is_some());
        for operation in operations.into_iter().filter(|one| one.returned.is_some() || one.effect != Effect::Keep) {
            item.record(operation);
        }
        is_known
    }

    /// Sends a request once, to a random worker of a node. Returns `None` if nothing was sent.
    async fn attempt(
        &self,
        node: usize,
        item: &ItemHistory,
        request: ItemRequest,
        number: usize,
        rng: &mut StdRng,
    ) -> Option<(RequestOutcome, Operation)> {
        let port = self.ports.connect(node, rng.random_range(0..self.workers)).filter(|port| port.knows(TABLE))?;
        let called = item.tick();
        self.stage.trace.tell(Some(&item.id), format!("#{number} {request} through n{node}"));
        let (answer, error) = if request.is_native {
            self.send_natively(node, request, &item.id, number, rng).await
        } else {
            send(&port, request, &item.id, number).await
        };
        let error = error.filter(|_| !matches!(answer, RequestOutcome::ConditionFailed(_)));
        let reason = error.map(|error| format!(" ({error})")).unwrap_or_default();
        self.stage.trace.tell(Some(&item.id), format!("#{number}: {answer}{reason}"));
        let (precondition, effect, now) = (request.condition, request.effect, Some(item.tick()));
        let unknown = Operation { number, called, returned: None, failed: None, precondition, effect };
        let operation = match answer {
            RequestOutcome::Done(met) => Operation { returned: now, precondition: met, ..unknown },
            RequestOutcome::ConditionFailed(found) => {
                Operation { returned: now, precondition: Precondition::Is(found), effect: Effect::Keep, ..unknown }
            }
            RequestOutcome::Failed => Operation { failed: now, ..unknown },
            RequestOutcome::Refused | RequestOutcome::Cancelled | RequestOutcome::Unknown => unknown,
            RequestOutcome::Unexpected(_) => {
                self.report(item, Some(number), format!("#{number} {request}: {answer}"));
                unknown
            }
        };
        Some((answer, operation))
    }

    /// Like [`send`], for a put or a delete of the native protocol.
    async fn send_natively(
        &self,
        node: usize,
        request: ItemRequest,
        id: &str,
        number: usize,
        rng: &mut StdRng,
    ) -> (RequestOutcome, Option<String>) {
        let (trace, nonce): (TraceId, [u8; 16]) = (TraceId(rng.random()), rng.random());
        let asked = async {
            match request.effect {
                Effect::Put => self.stage.ask("api-client", node, nonce, &native_put(trace, id, number)).await,
                _ => self.stage.ask("api-client", node, nonce, &native_delete(trace, id)).await,
            }
        };
        match timeout(REQUEST_TIMEOUT, asked).await {
            Ok(Some(Ok(_))) => (RequestOutcome::Done(Precondition::Any), None),
            Ok(Some(Err(error))) => (native_failure(&error), Some(error.to_string())),
            Ok(None) => (RequestOutcome::Refused, None),
            Err(_) => (RequestOutcome::Unknown, None),
        }
    }

    /// After everything is healed: reads each item once more, and checks its history.
    pub(crate) async fn conclude(mut self) {
        let mut rng = fork_rng(&mut self.rng);
        for item in self.items.take() {
            let Some(last_read) = self.read_finally(&item, &mut rng).await else {
                return self.report(&item, None, "the item cannot be read after the healing".to_owned());
            };
            let history = item.operations.take();
            let check = if item.is_strict { linearizability::check_strictly } else { linearizability::check };
            match check(&history, last_read) {
                Ok(()) => self.stage.trace.tell(Some(&item.id), format!("linearizable operations: {}", history.len())),
                Err(NotLinearizable { stuck_at }) => {
                    let what = format!("the history is not linearizable: no order explains #{stuck_at}");
                    self.report(&item, Some(stuck_at), what);
                }
            }
        }
    }

    async fn read_finally(&self, item: &ItemHistory, rng: &mut StdRng) -> Option<Operation> {
        let deadline = Instant::now() + RECOVERY_MAX;
        while Instant::now() < deadline {
            let node = rng.random_range(0..self.stage.addresses.len());
            let read = self.attempt(node, item, ItemRequest::READ, item.next_number(), rng).await;
            if let Some((RequestOutcome::Done(_), read)) = read {
                return Some(read);
            }
            sleep(RETRY_PAUSE).await;
        }
        None
    }

    fn report(&self, item: &ItemHistory, number: Option<usize>, what: String) {
        let operation = number.map(|number| format!("#{number}"));
        self.stage.history.borrow_mut().report(Some(&item.id), operation.as_deref(), what);
    }
}

/// Sends a request of the DynamoDB API. Returns its outcome, and the text of its error.
async fn send(port: &ApiPort, request: ItemRequest, id: &str, number: usize) -> (RequestOutcome, Option<String>) {
    let body = request.body(id, number).to_string();
    let response = timeout(REQUEST_TIMEOUT, port.call(request.operation(), body)).await.ok().flatten();
    let answer = response.as_ref().map_or(RequestOutcome::Unknown, |response| request.answer(response));
    (answer, response.and_then(Result::err).map(|error| error.to_string()))
}

fn draw_request(item: &ItemHistory, rng: &mut StdRng) -> ItemRequest {
    const EFFECTS: [Effect; 7] =
        [Effect::Keep, Effect::Keep, Effect::Put, Effect::Put, Effect::Put, Effect::Delete, Effect::Add];
    let effect = EFFECTS.choose(rng).copied().unwrap_or(Effect::Keep);
    let in_transaction = rng.random_ratio(1, 5);
    let is_conditional = if effect == Effect::Keep { in_transaction } else { rng.random_bool(0.5) };
    let condition = if is_conditional { Precondition::Is(item.likely_state.get()) } else { Precondition::Any };
    let request = ItemRequest { effect, condition, in_transaction, is_native: false };
    ItemRequest { is_native: item.is_strict && request.is_plain_write() && rng.random_ratio(1, 3), ..request }
}

/// A script sends the requests itself, in place of [`work`](Self::work).
#[cfg(test)]
impl ApiClients {
    /// Chooses the one item of the script. The table must exist.
    pub(crate) fn with_item(self, id: &str) -> Self {
        let item = ItemHistory { id: id.to_owned(), is_strict: self.stage.is_led(TABLE), ..ItemHistory::default() };
        self.items.replace(vec![Rc::new(item)]);
        self
    }

    /// Sends a request without a condition, and records it. Returns whether it succeeded.
    pub(crate) async fn request(&self, node: usize, effect: Effect) -> bool {
        let item = Rc::clone(&self.items.borrow()[0]);
        let request = ItemRequest { effect, ..ItemRequest::READ };
        let mut rng = rand::SeedableRng::seed_from_u64(0);
        let attempt = self.attempt(node, &item, request, item.next_number(), &mut rng).await;
        let (answer, operation) = attempt.expect("the node runs, and knows the table");
        if answer != RequestOutcome::Refused {
            item.record(operation);
        }
        operation.returned.is_some()
    }
}
