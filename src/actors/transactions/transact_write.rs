//! Runs a write transaction. It prepares every item, records the decision, answers the client, and
//! settles every item.
//!
//! ```text
//!   begin ∥ prepare … ──┬─ all are ready ──▶ commit ──▶ answer ──▶ settle … ──▶ forget
//!                       └─ one is not ─────▶ abort ───▶ settle … ──▶ answer ──▶ forget
//! ```
//!
//! One sequenced write of the record decides the transaction. A coordinator that dies midway leaves
//! intents and a record behind. A request that meets an intent looks up the record, and
//! `TransactionRecovery` finishes the transactions that no request meets.

use std::rc::Rc;

use actix::Recipient;
use bytes::Bytes;
use futures_util::future::{join, join_all};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::debug;

use crate::actors::node::WallClock;
use crate::actors::sequencer::modify_in_turn::standing;
use crate::calendar::millis_u32;
use crate::item::{
    Decision, Item, Modification, Part, Standing, Step, TableSchema, Token, TransactionId, TransactionRecord,
};
use crate::messages::modify::{Modified, Modify, ModifyError};
use crate::messages::transaction::{CancelReason, TransactError, TransactWrite, Transacted, TransactedWrite};
use crate::messages::{LinkError, TraceId};
use crate::metrics::Metrics;

/// How long an idempotency token is remembered, in ms, as the DynamoDB API promises.
const TOKEN_LIFE_MS: u64 = 600_000;

/// How a transaction reaches its items.
#[derive(Clone)]
pub(crate) struct TransactionContext {
    pub(crate) modify: Recipient<Modify>,
    pub(crate) wall: WallClock,
    /// The longest that one step may take once the client has its answer, in ms.
    pub(crate) timeout_ms: u32,
    pub(crate) metrics: Metrics,
}

/// Where the client's answer goes.
pub(crate) type TransactAnswer = oneshot::Sender<Result<Transacted, TransactError>>;

/// One running transaction.
struct RunningTransaction {
    cx: Rc<TransactionContext>,
    trace: TraceId,
    id: TransactionId,
    parts: Vec<Part>,
    overdue_at: Instant,
}

pub(crate) async fn transact_write(
    cx: Rc<TransactionContext>,
    id: TransactionId,
    request: TransactWrite,
    overdue_at: Instant,
    answer: TransactAnswer,
) {
    let now_ms = (cx.wall)();
    let deadline_ms = now_ms.saturating_add(milliseconds_until(overdue_at).into());
    let TransactWrite { trace, writes, token, .. } = request;
    let modifications = steps(&writes, token.as_ref(), now_ms);
    let parts = modifications.iter().map(|(part, _)| part.clone()).collect();
    let running = RunningTransaction { cx, trace, id, parts, overdue_at };
    let prepare = |(part, modification): (Part, Modification)| {
        running.modify(part.table, part.key, Step::Prepare { transaction: id, deadline_ms, modification })
    };
    let begin = running.change_record(TransactionRecord::begin(id, deadline_ms, &running.parts));
    let (begun, prepared) = join(begin, join_all(modifications.into_iter().map(prepare))).await;
    match outcome(begun, prepared, token.as_ref()) {
        Ok(transacted) => running.commit(transacted, answer).await,
        Err(refused) => running.abort(refused, answer).await,
    }
}

/// Returns the items to prepare, with their modifications. A token is one more item.
fn steps(writes: &[TransactedWrite], token: Option<&Token>, now_ms: u64) -> Vec<(Part, Modification)> {
    let write = |write: &TransactedWrite| {
        (Part { table: write.table.clone(), key: write.key.clone() }, write.modification.clone())
    };
    let remembered = token.map(|token| {
        let part = Part { table: TableSchema::transactions().name.to_string(), key: token.key().to_bytes() };
        (part, token.remember(now_ms, now_ms.saturating_add(TOKEN_LIFE_MS)))
    });
    writes.iter().map(write).chain(remembered).collect()
}

type Prepared = Result<Modified, ModifyError>;

/// Returns the result if every item is prepared. The last of `prepared` is the token's, if any.
fn outcome(begun: Prepared, mut prepared: Vec<Prepared>, token: Option<&Token>) -> Result<Transacted, Refusal> {
    if let Some(token) = token {
        token_is_new(token, prepared.pop()).map_err(|error| Refusal { error })?;
    }
    if let Some(error) = prepared.iter().find_map(|one| one.as_ref().err().and_then(as_a_whole)) {
        return Err(Refusal { error });
    }
    let reasons: Vec<Option<CancelReason>> = prepared.iter().map(|one| one.as_ref().err().map(reason)).collect();
    if reasons.iter().any(Option::is_some) {
        return Err(Refusal { error: Err(TransactError::Cancelled { reasons }) });
    }
    begun.map_err(|error| Refusal { error: Err(TransactError::Aborted { reason: error.to_string() }) })?;
    let items = prepared.into_iter().flatten().map(|Modified { old, new }| (old, new)).collect();
    Ok(Transacted { items })
}

/// The client's answer when nothing is written. It is `Ok` for a repeated request with a token.
struct Refusal {
    error: Result<Transacted, TransactError>,
}

/// Checks that the token is unused. The error holds the client's answer.
fn token_is_new(token: &Token, prepared: Option<Prepared>) -> Result<(), Result<Transacted, TransactError>> {
    match prepared {
        Some(Ok(_)) | None => Ok(()),
        Some(Err(ModifyError::InTransaction)) => Err(Err(TransactError::InProgress)),
        Some(Err(ModifyError::ConditionFailed { present })) => {
            let remembered = present.and_then(|bytes| Item::from_bytes(&bytes).ok());
            let same = remembered.is_some_and(|remembered| token.is_of(&remembered));
            Err(if same { Ok(Transacted { items: Vec::new() }) } else { Err(TransactError::TokenOfAnother) })
        }
        Some(Err(error)) => Err(Err(TransactError::Aborted { reason: error.to_string() })),
    }
}

/// Returns the client's answer if this item's error fails the transaction as a whole.
fn as_a_whole(error: &ModifyError) -> Option<Result<Transacted, TransactError>> {
    let error = match error {
        ModifyError::NoSuchTable { table } => TransactError::NoSuchTable { table: table.clone() },
        ModifyError::KeepsSiblings { .. } | ModifyError::InvalidKey { .. } => {
            TransactError::Invalid { reason: error.to_string() }
        }
        ModifyError::ConditionFailed { .. }
        | ModifyError::Refused { .. }
        | ModifyError::InTransaction
        | ModifyError::NotItsTurn
        | ModifyError::PreparedTooLate
        | ModifyError::Overloaded(_) => return None,
        ModifyError::Read(_)
        | ModifyError::Write(_)
        | ModifyError::NotFirst
        | ModifyError::Stale(_)
        | ModifyError::Link(_) => TransactError::Aborted { reason: error.to_string() },
    };
    Some(Err(error))
}

fn reason(error: &ModifyError) -> CancelReason {
    match error {
        ModifyError::ConditionFailed { present } => CancelReason::ConditionFailed { present: present.clone() },
        ModifyError::InTransaction => CancelReason::Conflict,
        ModifyError::Refused { reason } => CancelReason::Refused { reason: reason.clone() },
        _ => CancelReason::Throttled,
    }
}

impl RunningTransaction {
    async fn commit(self, transacted: Transacted, answer: TransactAnswer) {
        let committed = self.change_record(TransactionRecord::commit()).await;
        let (decision, told) = match committed {
            Ok(_) => (Some(Decision::Committed), Ok(transacted)),
            // The commit may have been written despite the error. Trying to abort reveals the
            // decision.
            Err(error) => match decide(self.change_record(TransactionRecord::abort()).await) {
                Some(Decision::Committed) => (Some(Decision::Committed), Ok(transacted)),
                Some(Decision::Aborted) => {
                    (Some(Decision::Aborted), Err(TransactError::Aborted { reason: error.to_string() }))
                }
                None => (None, Err(TransactError::Unknown { reason: error.to_string() })),
            },
        };
        self.cx.metrics.transactions.count(&told);
        // The client may be gone. The decision stands regardless.
        let _ = answer.send(told);
        if let Some(decision) = decision {
            settle_and_forget(&self.cx, self.trace, self.id, &self.parts, decision).await;
        }
    }

    async fn abort(self, Refusal { error: told }: Refusal, answer: TransactAnswer) {
        let aborted = decide(self.change_record(TransactionRecord::abort()).await);
        self.cx.metrics.transactions.count(&told);
        // Release the items before answering, so that the client's retry does not conflict with
        // them.
        let is_settled = settle(&self.cx, self.trace, self.id, &self.parts, Decision::Aborted).await;
        let _ = answer.send(told);
        if is_settled && aborted == Some(Decision::Aborted) {
            forget(&self.cx, self.trace, self.id).await;
        }
    }

    fn change_record(&self, modification: Modification) -> impl Future<Output = Prepared> + use<> {
        let table = TableSchema::transactions().name.to_string();
        self.modify(table, TransactionRecord::key(self.id).to_bytes(), Step::Change(modification))
    }

    fn modify(&self, table: String, key: Bytes, step: Step) -> impl Future<Output = Prepared> + use<> {
        ask(&self.cx, self.trace, table, key, step, milliseconds_until(self.overdue_at))
    }
}

/// Infers the transaction's decision from the reply to an abort.
pub(crate) fn decide(aborted: Prepared) -> Option<Decision> {
    match aborted {
        Ok(_) => Some(Decision::Aborted),
        Err(ModifyError::ConditionFailed { present: Some(record) }) => match standing(&record) {
            Some(Standing::Decided(decision)) => Some(decision),
            _ => None,
        },
        Err(_) => None,
    }
}

/// Settles every item, and then deletes the transaction's record. If that fails,
/// `TransactionRecovery` does it later.
pub(crate) async fn settle_and_forget(
    cx: &TransactionContext,
    trace: TraceId,
    id: TransactionId,
    parts: &[Part],
    decision: Decision,
) {
    if settle(cx, trace, id, parts, decision).await {
        forget(cx, trace, id).await;
    }
}

/// Returns whether every item is settled. Items of a dropped table count as settled.
async fn settle(
    cx: &TransactionContext,
    trace: TraceId,
    id: TransactionId,
    parts: &[Part],
    decision: Decision,
) -> bool {
    let step = Step::Settle { transaction: id, decision };
    let ask_part = |part: &Part| {
        let (table, key) = (part.table.clone(), part.key.clone());
        ask(cx, trace, table, key, step.clone(), cx.timeout_ms)
    };
    let settled = join_all(parts.iter().map(ask_part)).await;
    settled.iter().all(|one| match one {
        Ok(_) | Err(ModifyError::NoSuchTable { .. }) => true,
        Err(error) => {
            debug!(%trace, transaction = %id, %error, "an item does not say yet what was decided");
            false
        }
    })
}

async fn forget(cx: &TransactionContext, trace: TraceId, id: TransactionId) {
    let (table, key) = (TableSchema::transactions().name.to_string(), TransactionRecord::key(id).to_bytes());
    let step = Step::Change(TransactionRecord::forget());
    if let Err(error) = ask(cx, trace, table, key, step, cx.timeout_ms).await {
        debug!(%trace, transaction = %id, %error, "the record of a transaction that is over stays for now");
    }
}

/// Sends a step for an item to its sequencer.
pub(crate) fn ask(
    cx: &TransactionContext,
    trace: TraceId,
    table: String,
    key: Bytes,
    step: Step,
    timeout_ms: u32,
) -> impl Future<Output = Prepared> + use<> {
    let asked = cx.modify.send(Modify { trace, table, key, step, timeout_ms: Some(timeout_ms) });
    async move { asked.await.unwrap_or(Err(ModifyError::Link(LinkError::Stopped))) }
}

fn milliseconds_until(instant: Instant) -> u32 {
    millis_u32(instant.saturating_duration_since(Instant::now()))
}
