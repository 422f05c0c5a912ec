//! The steps of a transaction, against sequencers that keep their items in one map.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::record::{Record, StepReply, TransactionContext};
use super::transact_write::WriteTransaction;
use crate::dynamo::health::{Diagnosis, Symptom};
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::item::{
    Action, Decision, Key, Modification, Part, Step, StepOutcome, StreamSettings, StreamView, TableId, TableName,
    TableSchema, Token, TransactionId, TransactionRecord, Turn,
};
use crate::messages::TraceId;
use crate::messages::cluster::View;
use crate::messages::metadata::{ChangeError, ChangeTables};
use crate::messages::modify::{Modified, Modify, ModifyError};
use crate::messages::transaction::{TransactError, TransactWrite, Transacted, TransactedWrite};
use crate::metrics::Metrics;

const NOW_MS: u64 = 1_700_000_000_000;

/// The kind of each step that has written something, and the answers in between.
type Events = Rc<RefCell<Vec<&'static str>>>;

struct Sequencers {
    items: BTreeMap<Bytes, Option<Bytes>>,
    events: Events,
    views: watch::Sender<Arc<View>>,
    /// The view that a change of the metadata brings.
    latest: Arc<View>,
}

impl Actor for Sequencers {
    type Context = Context<Self>;
}

impl Handler<Modify> for Sequencers {
    type Result = StepReply;

    fn handle(&mut self, Modify { table, key, step, .. }: Modify, _: &mut Self::Context) -> StepReply {
        let view = self.views.borrow();
        let schema = view.served_table(&table).map_err(|_| ModifyError::NoSuchTable { table })?;
        let attributes = schema.key_attributes(&Key::from_bytes(&key).unwrap());
        let stored = self.items.entry(key).or_default();
        let mut turn = Turn::new(stored.clone(), attributes, NOW_MS).unwrap();
        let outcome = turn.take(&step).unwrap();
        if let Some(written) = turn.to_write() {
            *stored = written;
            self.events.borrow_mut().push(match step {
                Step::Prepare { .. } => "prepare",
                Step::Settle { .. } => "settle",
                _ => "record",
            });
        }
        match outcome {
            StepOutcome::Done { old, new } => Ok(Modified { old, new }),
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
    let tables = Arc::new([tables, &[TableSchema::for_transactions(1, TableId(1), 1)]].concat());
    Arc::new(View { tables, ..View::of_members(&["a"], 1) })
}

/// Starts a node that has heard of the `known` tables, in a cluster that has the `latest` ones.
fn started(known: &[TableSchema], latest: &[TableSchema]) -> (TransactionContext, Events) {
    let (sender, views) = watch::channel(view(known));
    let events = Events::default();
    let sequencers =
        Sequencers { items: BTreeMap::new(), events: Rc::clone(&events), views: sender, latest: view(latest) }.start();
    let cx = TransactionContext {
        modify: sequencers.clone().recipient(),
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

async fn delete_two_items(cx: &TransactionContext, events: &Events) -> Result<Transacted, TransactError> {
    let delete = |Part { table, key }| TransactedWrite {
        table,
        key,
        modification: Modification { condition: None, action: Action::Delete },
    };
    let writes = ["a", "b"].map(part).map(delete).into();
    let request = TransactWrite { trace: TraceId(1), writes, token: Some(token()), timeout_ms: None };
    let transaction = WriteTransaction { cx, request, drawn: 0, overdue_at: Instant::now() + Duration::from_secs(60) };
    let (answer, answered) = oneshot::channel();
    let client = async {
        let outcome = answered.await.unwrap();
        events.borrow_mut().push("answer");
        outcome
    };
    futures_util::future::join(transaction.run(answer), client).await.1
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
async fn records_without_a_token_avoid_a_sick_sequencer() {
    let (cx, _) = started(&[], &[]);
    let sick = NodeId::new("b").unwrap();
    let request = TransactWrite { trace: TraceId(1), writes: Vec::new(), token: None, timeout_ms: None };
    let mut transaction = WriteTransaction { cx: &cx, request, drawn: 0, overdue_at: Instant::now() };
    let mut uses_the_node = |view: &View| {
        let records = view.transaction_tables().current;
        let key = RecordKey::of_item(view.ring(), records, &TransactionRecord::key(transaction.draw_id(view)));
        view.sequencer(key.partition(), Some(records)) == Some(&sick)
    };
    let mut view = View::of_members(&["a", "b", "c"], 3);
    assert!((0..50).any(|_| uses_the_node(&view)));
    view.diagnosis = Diagnosis { nodes: [(sick.clone(), Symptom::SlowNetwork)].into(), ..Diagnosis::default() }.into();
    assert!(!(0..50).any(|_| uses_the_node(&view)));
}
