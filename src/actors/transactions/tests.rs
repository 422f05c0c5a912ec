//! The steps of a transaction, against sequencers that keep their items in one map.

use std::assert_matches;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::actors::mocker::Mocker;
use actix::{Actor, Context, Handler};
use bytes::Bytes;
use slipring_dynamo::deadline::Deadline;
use slipring_dynamo::health::{Diagnosis, Symptom};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_item::expression::Condition;
use slipring_item::{
    Action, Decision, Key, Modification, Part, ReadModifyWrite, Step, StepOutcome, StreamSettings, StreamView, TableId,
    TableName, TableSchema, Token, TransactionId, TransactionRecord,
};
use slipring_messages::batched::Batched;
use slipring_messages::cluster::View;
use slipring_messages::metadata::{ChangeError, ChangeTables};
use slipring_messages::modify::{ChangeItem, Changed, Modify, ModifyError};
use slipring_messages::transaction::{
    Committed, PassTransaction, TransactError, TransactWrite, TransactedWrite, WriteItems,
};
use slipring_messages::{LinkError, TraceId};
use slipring_metadata::TableChange;
use slipring_metrics::Metrics;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::pass_on::{better_coordinator, pass_on};
use super::record::{Record, StepReply, TransactionContext};
use super::transact_write::{Client, Outcome, WriteTransaction};
use super::transaction_coordinator::{Steps, TransactionCoordinator};
use crate::batching::gathering::Gathering;
use crate::cluster::Cluster;
use crate::node_context::NodeContext;

const NOW_MS: u64 = 1_700_000_000_000;

/// The kind of each step that has written something, and the answers in between.
type Events = Rc<RefCell<Vec<&'static str>>>;

struct Sequencers {
    items: BTreeMap<Bytes, Option<Bytes>>,
    events: Events,
    views: watch::Sender<Arc<View>>,
    /// The view that a change of the metadata brings.
    latest: Arc<View>,
    /// Whether a failover is under way, in which only new items are written and no write is
    /// confirmed.
    is_failing: bool,
}

impl Actor for Sequencers {
    type Context = Context<Self>;
}

impl Handler<Batched<ChangeItem>> for Sequencers {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ChangeItem>, _: &mut Self::Context) {
        for (at, change) in requests.into_iter().enumerate() {
            answers.give(at, self.apply(change.modify));
        }
    }
}

impl Sequencers {
    fn new(known: &[TableSchema], latest: &[TableSchema]) -> Self {
        let views = watch::Sender::new(view(known));
        Self { items: BTreeMap::new(), events: Events::default(), views, latest: view(latest), is_failing: false }
    }

    fn apply(&mut self, Modify { table, key, step, .. }: Modify) -> StepReply {
        let view = self.views.borrow();
        let schema = view.served_table(&table).map_err(|_| ModifyError::NoSuchTable { table })?;
        let attributes = schema.key_attributes(&Key::from_bytes(&key).unwrap());
        let stored = self.items.entry(key).or_default();
        let mut rmw = ReadModifyWrite::new(stored.clone(), attributes, NOW_MS).unwrap();
        let outcome = rmw.take(&step).unwrap();
        if let Some(written) = rmw.to_write() {
            if self.is_failing {
                *stored = stored.take().or(written);
                return Err(ModifyError::Link(LinkError::ConnectionLost));
            }
            *stored = written;
            self.events.borrow_mut().push(match step {
                Step::Prepare { .. } => "prepare",
                Step::Settle { .. } => "settle",
                _ => "record",
            });
        }
        match outcome {
            StepOutcome::Done { old, new } => Ok(Changed { old, new, write_units: None }),
            StepOutcome::ConditionFailed { present } => Err(ModifyError::ConditionFailed { present }),
            other => panic!("{other:?}"),
        }
    }
}

impl Handler<ChangeTables> for Sequencers {
    type Result = Result<u64, ChangeError>;

    fn handle(&mut self, _: ChangeTables, _: &mut Self::Context) -> Self::Result {
        self.views.send_replace(Arc::clone(&self.latest));
        Ok(1)
    }
}

fn accounts() -> TableSchema {
    TableSchema { name: TableName::new("accounts").unwrap(), id: TableId(2), ..TableSchema::kv().with_leader() }
}

fn view(tables: &[TableSchema]) -> Arc<View> {
    let tables = [tables, &[TableSchema::for_transactions(1, TableId(1), 1)]].concat().into();
    Arc::new(View { tables, ..View::of_members(&["a"], 1) })
}

/// Starts a node that has heard of the `known` tables, in a cluster that has the `latest` ones.
fn started(known: &[TableSchema], latest: &[TableSchema]) -> (TransactionContext, Events) {
    started_with(Sequencers::new(known, latest))
}

fn started_with(sequencers: Sequencers) -> (TransactionContext, Events) {
    let views = sequencers.views.subscribe();
    let events = Rc::clone(&sequencers.events);
    let sequencers = sequencers.start();
    let cx = TransactionContext {
        change: Gathering::new(sequencers.clone().recipient()),
        change_tables: sequencers.recipient(),
        views,
        wall: Arc::new(|| NOW_MS),
        timeout_ms: 1_000,
        metrics: Metrics::new(),
    };
    (cx, events)
}

fn token() -> Token {
    Token { name: "once".to_owned(), fingerprint: Bytes::from_static(b"request") }
}

fn part(key: &str) -> Part {
    Part { table: "accounts".to_owned(), key: accounts().key_from_text(key, None).unwrap().to_bytes() }
}

/// Returns a transaction with a token that deletes two items under this condition.
fn deletion(cx: &TransactionContext, condition: Option<Condition>) -> WriteTransaction<'_> {
    let modification = Modification { condition, action: Action::Delete };
    let delete = |Part { table, key }| TransactedWrite { table, key, modification: modification.clone() };
    let writes = ["a", "b"].map(part).map(delete).into();
    let request = TransactWrite { trace: TraceId(1), writes, token: Some(token()), timeout_ms: None };
    WriteTransaction::new(cx, WriteItems { request, omits_items: false }, 0, Instant::now() + Duration::from_secs(60))
}

impl Client for oneshot::Sender<Outcome> {
    fn is_waiting(&self) -> bool {
        !self.is_closed()
    }

    fn answer(self, outcome: Outcome) {
        let _ = self.send(outcome);
    }

    fn give_back(self) {}
}

async fn delete_two_items(cx: &TransactionContext, events: &Events) -> Outcome {
    let (answer, answered) = oneshot::channel();
    let client = async {
        let outcome = answered.await.unwrap();
        events.borrow_mut().push("answer");
        outcome
    };
    futures_util::future::join(deletion(cx, None).run(answer), client).await.1
}

fn earlier_attempt(cx: &TransactionContext) -> Record<'_> {
    let id = TransactionId::in_generation(1, NOW_MS - 5_000, 0, Some(&token()));
    Record { cx, trace: TraceId(2), id, parts: vec![part("a")], fingerprint: Some(token().fingerprint) }
}

#[actix::test]
async fn two_items_and_a_token_take_seven_writes_and_a_repetition_none() {
    let (cx, events) = started(&[accounts()], &[]);
    delete_two_items(&cx, &events).await.unwrap();
    assert_eq!(events.take(), ["record", "prepare", "prepare", "record", "answer", "settle", "settle", "record"]);
    delete_two_items(&cx, &events).await.unwrap();
    assert_eq!(events.take(), ["answer"]);
}

#[actix::test]
async fn items_with_a_stream_are_settled_before_the_answer() {
    let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 0 };
    let (cx, events) = started(&[accounts(), accounts().for_its_stream(TableId(3), settings)], &[]);
    delete_two_items(&cx, &events).await.unwrap();
    assert_eq!(events.take()[4..], ["settle", "settle", "answer", "record"]);
}

#[actix::test]
async fn an_unknown_table_counts_as_settled_only_if_it_was_dropped() {
    let (behind, _) = started(&[], &[accounts()]);
    assert!(!earlier_attempt(&behind).settle(Decision::Committed).await);
    let (current, _) = started(&[], &[]);
    assert!(earlier_attempt(&current).settle(Decision::Committed).await);
}

#[actix::test]
async fn a_transaction_never_reaches_a_later_table_of_the_same_name() {
    let (cx, events) = started(&[accounts()], &[TableSchema { id: TableId(9), ..accounts() }]);
    let transaction = deletion(&cx, None);
    assert!(cx.change_tables(TableChange::barrier()).await);

    // The leader declines, so the transaction runs here after the table was created again.
    let outcome = passed_on(transaction, Leader(Ok(None))).await;
    assert_eq!(outcome, Err(TransactError::NoSuchTable { table: "accounts".to_owned() }));
    assert!(!events.take().contains(&"prepare"));
}

#[actix::test]
async fn a_retry_takes_over_the_token_only_of_an_overdue_attempt() {
    for (deadline_ms, expected) in [(NOW_MS + 1, Err(TransactError::InProgress)), (NOW_MS, Ok(2))] {
        let (cx, events) = started(&[accounts()], &[]);
        let earlier = earlier_attempt(&cx);
        let begin = TransactionRecord::begin(earlier.id, deadline_ms, &earlier.parts);
        earlier.change(Step::Change(begin), 1_000).await.unwrap();
        assert_eq!(delete_two_items(&cx, &events).await.map(|done| done.items.len()), expected);
    }
}

#[actix::test]
async fn only_a_waiting_client_uses_the_token_of_a_cancelled_transaction_again() {
    let (cx, events) = started(&[accounts()], &[]);
    let (answer, answered) = oneshot::channel();
    deletion(&cx, Some(Condition::Any(Vec::new()))).run(answer).await;
    assert_matches!(answered.await, Ok(Err(TransactError::Cancelled { .. })));
    events.take();

    let (abandoned, _) = oneshot::channel();
    deletion(&cx, None).run(abandoned).await;
    assert_eq!(events.take(), [""; 0]);
    assert_eq!(delete_two_items(&cx, &events).await.map(|done| done.items.len()), Ok(2));
}

#[actix::test]
async fn a_record_does_not_expire_with_the_mark_that_it_replaces() {
    let (cx, _) = started(&[accounts()], &[]);
    let aborted = earlier_attempt(&cx).id;
    let Action::Put(mark) = TransactionRecord::reduce_to_mark(aborted).action else { panic!("a mark is put") };
    let rmw = ReadModifyWrite::new(Some(mark.to_bytes()), Default::default(), NOW_MS).unwrap();
    let mut rmw = rmw.hidden_from(Some(NOW_MS + 1));

    let mut transaction = deletion(&cx, None);
    transaction.follows.push(aborted);
    let outcome = rmw.take(&transaction.first_step(&earlier_attempt(&cx)));
    assert_matches!(outcome, Ok(StepOutcome::Done { .. }));
    assert_eq!(rmw.expires_at_ms(), None);
}

#[actix::test]
async fn late_steps_of_one_attempt_leave_the_record_of_the_next_alone() {
    let (cx, events) = started(&[accounts()], &[]);
    let earlier = earlier_attempt(&cx);
    let next = TransactionId::in_generation(1, NOW_MS, 0, Some(&token()));
    earlier.change(Step::Change(TransactionRecord::begin(next, NOW_MS, &[])), 1_000).await.unwrap();
    assert_eq!(earlier.try_abort(1_000).await, None);
    earlier.end(Decision::Aborted).await;
    earlier.end(Decision::Committed).await;
    assert_eq!(events.take(), ["record"]);
}

#[actix::test]
async fn a_deadline_follows_a_clock_that_has_stepped_back() {
    let (cx, _) = started(&[accounts()], &[accounts()]);
    let mut transaction = deletion(&cx, None);
    transaction.deadline_ms = NOW_MS + 3_600_000;
    let id = transaction.draw_id(&cx.view());
    assert!(id.is_overdue(transaction.deadline_ms, NOW_MS + 60_000));
}

fn mark_sick(view: &mut View, node: &NodeId) {
    view.diagnosis = Diagnosis { nodes: [(node.clone(), Symptom::SlowNetwork)].into(), ..Diagnosis::default() }.into();
}

#[actix::test]
async fn a_record_without_a_token_is_led_by_its_coordinator_unless_that_is_sick() {
    let (cx, _) = started(&[], &[]);
    let mut transaction = deletion(&cx, None);
    transaction.request.token = None;
    let mut is_local = |view: &View| {
        let records = view.transaction_tables().current;
        let key = RecordKey::of_item(view.ring(), records, &TransactionRecord::key(transaction.draw_id(view)));
        view.sequencer(key.partition(), Some(records)) == Some(&view.local)
    };
    let mut view = View::of_members(&["a", "b", "c"], 3);
    assert!((0..50).filter(|_| is_local(&view)).count() >= 48);
    let local = view.local.clone();
    mark_sick(&mut view, &local);
    assert!(!(0..50).any(|_| is_local(&view)));
}

#[actix::test]
async fn only_small_requests_with_a_token_go_to_a_healthy_leader() {
    let (cx, _) = started(&[accounts()], &[]);
    let tables = cx.view().tables.clone();
    let mut view = View { tables, ..View::of_members(&["a", "b", "c"], 3) };
    let write = |request| WriteItems { request, omits_items: true };
    let with_token = |number: u32| {
        let token = Some(Token { name: number.to_string(), ..token() });
        write(TransactWrite { token, ..deletion(&cx, None).request })
    };
    let passed = (0..50).map(with_token).find(|write| better_coordinator(&view, write).is_some()).unwrap();
    let leader = better_coordinator(&view, &passed).unwrap().clone();

    let writes = vec![passed.request.writes[0].clone(); 1_000];
    for staying in [
        write(TransactWrite { token: None, ..passed.request.clone() }),
        write(TransactWrite { writes, ..passed.request.clone() }),
        WriteItems { omits_items: false, ..passed.clone() },
    ] {
        assert_eq!(better_coordinator(&view, &staying), None);
    }
    assert_eq!(better_coordinator(&View { local: leader.clone(), ..view.clone() }, &passed), None);
    mark_sick(&mut view, &leader);
    assert_eq!(better_coordinator(&view, &passed), None);
}

#[actix::test]
async fn a_leader_declines_unless_it_knows_the_senders_epoch_and_tables() {
    for (known, newer_epochs, is_taken) in
        [(vec![accounts()], 0, true), (vec![accounts()], 1, false), (vec![], 0, false)]
    {
        let (cx, _) = started(&known, &[]);
        let steps = Steps {
            modify: cx.change.receiver().clone(),
            read: Mocker::<()>::mock(Box::new(|_, _| panic!("a write reads nothing"))).start().recipient(),
            change_tables: cx.change_tables.clone(),
            views: cx.views.clone(),
        };
        let context = NodeContext { wall: Arc::clone(&cx.wall), ..NodeContext::for_tests(&cx.view()) };
        let leader = TransactionCoordinator::new(&context, steps, 0).start();
        let epoch = cx.view().topology.epoch() + newer_epochs;
        let passed =
            PassTransaction { epoch, deadline_ms: u64::MAX, request: deletion(&cx, None).request, deadline: None };
        let (passed, reply) = Batched::alone(passed);
        leader.do_send(passed);
        let reply = reply.await.unwrap().unwrap();
        assert_eq!(reply.map(|outcome| outcome.is_ok()), is_taken.then_some(true));
    }
}

/// The link to a record's leader, which gives this reply to every transaction.
struct Leader(Result<Option<Outcome>, LinkError>);

impl Actor for Leader {
    type Context = Context<Self>;
}

impl Handler<Batched<PassTransaction>> for Leader {
    type Result = ();

    fn handle(&mut self, Batched { answers, .. }: Batched<PassTransaction>, _: &mut Self::Context) {
        answers.give(0, self.0.clone());
    }
}

async fn passed_on(transaction: WriteTransaction<'_>, leader: Leader) -> Outcome {
    let (answer, answered) = oneshot::channel();
    let (cluster, node) = (Cluster::for_tests(View::of_members(&["a", "b"], 2)), NodeId::new("b").unwrap());
    cluster.fake_peer::<Batched<PassTransaction>>(&node, leader.start());
    pass_on(transaction, &cluster, &node, 0, Deadline(Duration::MAX), answer).await;
    answered.await.unwrap()
}

#[actix::test]
async fn a_failure_is_certain_only_if_the_leader_cannot_be_running_the_transaction() {
    let (cx, _) = started(&[accounts()], &[]);
    let failing = || deletion(&cx, Some(Condition::Any(Vec::new())));
    for reply in [Ok(None), Err(LinkError::Unreachable), Err(LinkError::BadAnswer)] {
        let outcome = passed_on(failing(), Leader(reply)).await;
        assert_matches!(outcome, Err(TransactError::Cancelled { .. }));
    }
    for lost in [LinkError::ConnectionLost, LinkError::Stopped, LinkError::TimedOut] {
        let outcome = passed_on(failing(), Leader(Err(lost))).await;
        assert_matches!(outcome, Err(TransactError::Unknown { .. }));
    }
}

#[actix::test]
async fn after_a_lost_reply_the_leaders_attempt_is_finished_or_replaced() {
    for is_committed in [false, true] {
        let (cx, events) = started(&[accounts()], &[]);
        let earlier = earlier_attempt(&cx);
        let (id, deadline_ms) = (earlier.id, NOW_MS + 60_000);
        let begin = TransactionRecord::begin_with_token(id, deadline_ms, &earlier.parts, earlier.fingerprint.clone());
        earlier.change(Step::Change(begin), 1_000).await.unwrap();
        let modification = Modification { condition: None, action: Action::Delete };
        let prepare = Step::Prepare { transaction: id, deadline_ms, modification };
        cx.ask(TraceId(2), part("a"), prepare, 1_000).await.unwrap();
        if is_committed {
            earlier.try_commit(1_000).await.unwrap();
        }
        events.take();

        let Committed { items, .. } =
            passed_on(deletion(&cx, None), Leader(Err(LinkError::ConnectionLost))).await.unwrap();
        if is_committed {
            assert_eq!((items.len(), events.take()), (0, vec!["settle", "record"]));
        } else {
            assert_eq!(items.len(), 2);
        }
    }
}

#[actix::test]
async fn a_request_that_its_own_attempt_blocks_has_an_unknown_outcome() {
    tokio::time::pause();
    let (cx, events) = started_with(Sequencers { is_failing: true, ..Sequencers::new(&[accounts()], &[]) });
    let interrupted = delete_two_items(&cx, &events).await;
    assert_matches!(interrupted, Err(TransactError::Unknown { .. }));

    // The record that has stayed behind now stands for the attempt of a leader.
    let after_lost_reply = passed_on(deletion(&cx, None), Leader(Err(LinkError::ConnectionLost))).await;
    assert_matches!(after_lost_reply, Err(TransactError::Unknown { .. }));

    let repeated = delete_two_items(&cx, &events).await;
    assert_eq!(repeated, Err(TransactError::InProgress));
}
