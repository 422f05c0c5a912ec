//! Runs a write transaction as its coordinator.
//!
//! A coordinator that dies midway leaves intents and a record behind. A request that meets an
//! intent looks up the record, and `TransactionRecovery` finishes the transactions that no request
//! meets.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::record::{Record, StepReply, TOKEN_LIFE_MS, TransactionContext};
use crate::calendar::millis_u32;
use crate::item::{Decision, Item, Part, Standing, Step, TableSchema, Token, TransactionId, TransactionRecord};
use crate::messages::cluster::View;
use crate::messages::modify::{Modified, ModifyError};
use crate::messages::transaction::{CancelReason, TransactError, TransactWrite, Transacted};

/// The pause before another attempt to begin the record.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The client's answer.
type Outcome = Result<Transacted, TransactError>;

/// One request of a client.
pub(super) struct WriteTransaction<'a> {
    pub(super) cx: &'a TransactionContext,
    pub(super) request: TransactWrite,
    /// The random part of the transaction's id.
    pub(super) drawn: u128,
    pub(super) overdue_at: Instant,
}

/// Why a record was not begun.
enum NotBegun {
    /// The request is over. It has succeeded if it repeats one that was committed.
    Answered(Outcome),
    /// The obstacle may be gone by now. If no time is left, this is the answer.
    Retry(TransactError),
}

impl WriteTransaction<'_> {
    pub(super) async fn run(self, client: oneshot::Sender<Outcome>) {
        let answer = |outcome: Outcome| {
            self.cx.metrics.transactions.count(&outcome);
            // The client may be gone. The decision stands regardless.
            let _ = client.send(outcome);
        };
        let deadline_ms = (self.cx.wall)().saturating_add(self.time_left_ms().into());
        let record = loop {
            match self.begin(deadline_ms).await {
                Ok(record) => break record,
                Err(NotBegun::Answered(outcome)) => return answer(outcome),
                Err(NotBegun::Retry(_)) if Instant::now() + RETRY_PAUSE < self.overdue_at => sleep(RETRY_PAUSE).await,
                Err(NotBegun::Retry(error)) => return answer(Err(error)),
            }
        };
        match self.prepare(&record, deadline_ms).await {
            Ok(transacted) => self.commit(&record, transacted, answer).await,
            // Release the items and the token first, so that the client's retry finds them free.
            Err(outcome) if record.settle(Decision::Aborted).await => {
                record.end(Decision::Aborted).await;
                answer(outcome);
            }
            Err(outcome) => {
                answer(outcome);
                record.try_abort(self.cx.timeout_ms).await;
            }
        }
    }

    fn time_left_ms(&self) -> u32 {
        millis_u32(self.overdue_at.saturating_duration_since(Instant::now()))
    }

    fn tables<'v>(&self, view: &'v View) -> impl Iterator<Item = &'v TableSchema> {
        self.request.writes.iter().filter_map(|write| view.served_table(&write.table).ok())
    }

    async fn begin(&self, deadline_ms: u64) -> Result<Record<'_>, NotBegun> {
        let view = self.cx.view();
        if let Some(token) = &self.request.token {
            self.check_former_tables(&view, token).await?;
        }
        let record = self.new_record(&view);
        let begin =
            TransactionRecord::begin_with_token(record.id, deadline_ms, &record.parts, record.fingerprint.clone());
        match record.change(Step::Change(begin), self.time_left_ms()).await {
            Ok(_) => Ok(record),
            Err(error) => Err(self.not_begun(error).await),
        }
    }

    fn new_record(&self, view: &View) -> Record<'_> {
        let generation = view.transaction_tables().current_generation();
        let token = self.request.token.as_ref();
        let id = TransactionId::in_generation(generation, (self.cx.wall)(), self.drawn, token);
        let mut record = Record { cx: self.cx, trace: self.request.trace, id, parts: Vec::new(), fingerprint: None };
        for write in &self.request.writes {
            // The name may pass to another table before the item is settled.
            let known = view.served_table(&write.table).ok().filter(|_| generation > 0);
            let table = known.map_or_else(|| write.table.clone(), |known| known.storage_name().into_owned());
            record.parts.push(Part { table, key: write.key.clone() });
        }
        match token {
            Some(token) if generation == 0 => record.parts.push(place_of(token, TableSchema::transactions())),
            Some(token) => record.fingerprint = Some(token.fingerprint.clone()),
            None => {}
        }
        record
    }

    /// Checks that the request has not been run while an earlier transaction table was current.
    async fn check_former_tables(&self, view: &View, token: &Token) -> Result<(), NotBegun> {
        let generations = view.transaction_tables();
        if self.tables(view).any(|table| table.id > generations.current.id) {
            // One of its tables did not exist then.
            return Ok(());
        }
        for former in generations.former {
            let check = Step::Change(Token::check_unused((self.cx.wall)()));
            let checked = self.cx.ask(self.request.trace, place_of(token, former), check, self.time_left_ms()).await;
            if let Err(error) = checked {
                return Err(self.not_begun(error).await);
            }
        }
        Ok(())
    }

    /// Interprets a transaction table's refusal. It finishes an abandoned attempt that holds the
    /// same token, because the client would otherwise have to wait for the recovery.
    async fn not_begun(&self, error: ModifyError) -> NotBegun {
        if matches!(error, ModifyError::Refused { .. } | ModifyError::NoSuchTable { .. }) {
            // The generations have changed.
            return NotBegun::Retry(aborted(&error));
        }
        if let Some(item) = present_item(&error)
            && let Some(other) = TransactionRecord::of_item(&item)
            && other.standing != Standing::Decided(Decision::Committed)
        {
            if other.standing == Standing::Pending && !other.id.is_overdue(other.deadline_ms, (self.cx.wall)()) {
                return NotBegun::Answered(Err(TransactError::InProgress));
            }
            let _ = timeout_at(self.overdue_at, Record::found(self.cx, other, &item).recover()).await;
            return NotBegun::Retry(TransactError::InProgress);
        }
        NotBegun::Answered(self.without_token(error))
    }

    /// Returns the answer to a request that has failed to take its token.
    fn without_token(&self, error: ModifyError) -> Outcome {
        match (self.request.token.as_ref().zip(present_item(&error)), error) {
            (Some((token, stored)), _) if token.is_of(&stored) => Ok(Transacted { items: Vec::new() }),
            (Some(_), _) => Err(TransactError::TokenOfAnother),
            (None, ModifyError::InTransaction) => Err(TransactError::InProgress),
            (None, ModifyError::Overloaded(overloaded)) => Err(overloaded.into()),
            // An earlier attempt with this token may have been committed.
            (None, error) if self.request.token.is_some() => Err(TransactError::Unknown { reason: error.to_string() }),
            (None, error) => Err(aborted(&error)),
        }
    }

    /// Prepares every item. The error is the client's answer, and means that nothing is written.
    async fn prepare(&self, record: &Record<'_>, deadline_ms: u64) -> Result<Transacted, Outcome> {
        let TransactWrite { trace, writes, token, .. } = &self.request;
        let mut modifications: Vec<_> = writes.iter().map(|write| write.modification.clone()).collect();
        if let Some(token) = token.as_ref().filter(|_| record.id.generation() == 0) {
            let now_ms = (self.cx.wall)();
            modifications.push(token.remember(now_ms, now_ms.saturating_add(TOKEN_LIFE_MS)));
        }
        assert_eq!(record.parts.len(), modifications.len(), "the record names every item that gets an intent");
        let prepare = |(part, modification): (&Part, _)| {
            let step = Step::Prepare { transaction: record.id, deadline_ms, modification };
            self.cx.ask(*trace, part.clone(), step, self.time_left_ms())
        };
        let mut prepared = join_all(record.parts.iter().zip(modifications).map(prepare)).await;
        match prepared.split_off(writes.len()).pop() {
            Some(Err(of_token)) => Err(self.without_token(of_token)),
            _ => all_prepared(prepared).map_err(Err),
        }
    }

    async fn commit(&self, record: &Record<'_>, transacted: Transacted, answer: impl FnOnce(Outcome)) {
        debug_assert_eq!(transacted.items.len(), self.request.writes.len(), "all items are prepared before a commit");
        let commit = Step::Change(TransactionRecord::decide(record.id, Decision::Committed));
        let (decision, outcome) = match record.change(commit, self.time_left_ms()).await {
            Ok(_) => (Decision::Committed, Ok(transacted)),
            // The commit may have been written despite the error.
            Err(error) => match record.try_abort(self.time_left_ms()).await {
                Some(Decision::Committed) => (Decision::Committed, Ok(transacted)),
                Some(Decision::Aborted) => (Decision::Aborted, Err(aborted(&error))),
                None => return answer(Err(TransactError::Unknown { reason: error.to_string() })),
            },
        };
        let is_settled;
        if self.feeds_a_stream() {
            // A change enters the stream when it is settled, and the client may close that next.
            is_settled = record.settle(decision).await;
            answer(outcome);
        } else {
            answer(outcome);
            is_settled = record.settle(decision).await;
        }
        if is_settled {
            record.end(decision).await;
        }
    }

    fn feeds_a_stream(&self) -> bool {
        let view = self.cx.view();
        let own: Vec<u32> = self.tables(&view).map(|table| table.id.0).collect();
        TableSchema::streams_among(&view.tables).any(|(_, stream)| stream.is_open && own.contains(&stream.table))
    }
}

/// Returns where a transaction table keeps a token.
fn place_of(token: &Token, table: &TableSchema) -> Part {
    let generation = table.transaction_generation().expect("it is a transaction table");
    Part { table: table.name.to_string(), key: token.key_in(generation).to_bytes() }
}

fn present_item(error: &ModifyError) -> Option<Item> {
    let ModifyError::ConditionFailed { present: Some(present) } = error else { return None };
    Item::from_bytes(present).ok()
}

fn aborted(error: &ModifyError) -> TransactError {
    TransactError::Aborted { reason: error.to_string() }
}

/// Returns the transaction's result if every item is prepared.
fn all_prepared(prepared: Vec<StepReply>) -> Outcome {
    if let Some(error) = prepared.iter().find_map(|one| one.as_ref().err().and_then(as_a_whole)) {
        return Err(error);
    }
    let reasons: Vec<Option<CancelReason>> = prepared.iter().map(|one| one.as_ref().err().map(reason)).collect();
    if reasons.iter().any(Option::is_some) {
        return Err(TransactError::Cancelled { reasons });
    }
    let items = prepared.into_iter().flatten().map(|Modified { old, new }| (old, new)).collect();
    Ok(Transacted { items })
}

/// Returns the client's answer if this item's error fails the transaction as a whole.
fn as_a_whole(error: &ModifyError) -> Option<TransactError> {
    let error = match error {
        ModifyError::NoSuchTable { table } => {
            TransactError::NoSuchTable { table: TableSchema::shown_name(table).to_owned() }
        }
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
        | ModifyError::Link(_) => aborted(error),
    };
    Some(error)
}

fn reason(error: &ModifyError) -> CancelReason {
    match error {
        ModifyError::ConditionFailed { present } => CancelReason::ConditionFailed { present: present.clone() },
        ModifyError::InTransaction => CancelReason::Conflict,
        ModifyError::Refused { reason } => CancelReason::Refused { reason: reason.clone() },
        _ => CancelReason::Throttled,
    }
}
