//! Counts the requests of native clients for the node's history, and lists the slow and the failed.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use slipring_dynamo::alarm::Fate;
use slipring_dynamo::history::counts::{Ending, RequestKind};
use slipring_item::{Item, Key, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::client::{Delete, Get, Put, Query, Scan};
use slipring_messages::cluster::View;
use slipring_messages::index::QueryIndex;
use slipring_messages::modify::Modify;
use slipring_messages::statement::{RunStatement, StatementFailure, StatementFailureKind};
use slipring_messages::transaction::{CancelReason, TransactError, TransactGet, TransactGetError, TransactWrite};
use slipring_messages::vectors::SearchVectors;
use slipring_metrics::{Ended, Listing, Metrics, Outcome, RequestMeter};
use slipring_wire::operation::{BridgeRequest, Operation};
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::node_context::NodeContext;

/// A client's request for items.
pub(crate) trait ItemRequest: BridgeRequest<Error: Display> {
    fn trace_mut(&mut self) -> &mut TraceId;

    fn subject(&self) -> Subject;
}

macro_rules! item_requests {
    ($($message:ty => $subject:expr;)*) => {$(
        impl ItemRequest for $message {
            fn trace_mut(&mut self) -> &mut TraceId {
                &mut self.trace
            }

            fn subject(&self) -> Subject {
                let subject: fn(&Self) -> Subject = $subject;
                subject(self)
            }
        }
    )*};
}

item_requests! {
    Put => |put| Subject::Item(put.item.clone());
    Get => |get| Subject::Key(get.key[..].into());
    Delete => |delete| Subject::Key(delete.key[..].into());
    Modify => |modify| Subject::Key(modify.key[..].into());
    Query => |query| Subject::Key(query.partition_key[..].into());
    Scan => |_| Subject::Many;
    QueryIndex => |_| Subject::Many;
    SearchVectors => |_| Subject::Many;
    TransactGet => |_| Subject::Many;
    TransactWrite => |_| Subject::Many;
    RunStatement => |_| Subject::Many;
}

/// Holds a request's key undecoded, because few requests are listed.
#[derive(Clone)]
pub(crate) enum Subject {
    Key(SmallVec<u8, 48>),
    Item(Bytes),
    Many,
}

impl Subject {
    fn key(&self, table: &TableSchema) -> Option<Key> {
        match self {
            Self::Key(bytes) => Key::from_bytes(bytes).ok(),
            Self::Item(bytes) => table.key_of(&Item::from_bytes(bytes).ok()?).ok(),
            Self::Many => None,
        }
    }
}

/// A request for items that has not been answered yet.
#[derive(Clone)]
pub(super) struct Arrival {
    pub(super) table: String,
    pub(super) view: Arc<View>,
    pub(super) subject: Subject,
    pub(super) trace: TraceId,
    pub(super) access_key: Option<String>,
    /// How long it has waited for its turn or for memory.
    pub(super) waited: Duration,
    pub(super) admitted_at: Instant,
}

/// How to read the requests of one operation and their replies, and what counts them.
pub(crate) struct Counting<M: BridgeRequest> {
    pub(super) counter: Counter,
    pub(super) table: fn(&M) -> &str,
    pub(super) trace: fn(&mut M) -> &mut TraceId,
    pub(super) subject: fn(&M) -> Subject,
    pub(super) outcome: fn(&M::Result) -> Outcome,
    pub(super) reason: fn(&M::Error) -> String,
}

/// Counts some of the requests of one worker.
pub(crate) struct Counter {
    meter: RequestMeter,
    metrics: Metrics,
    slow_after: Duration,
    next_trace: AtomicU64,
}

impl Counter {
    pub(crate) fn new(context: &NodeContext) -> Self {
        let slow_after = Some(Duration::from_millis(context.config.log.slow_request_ms)).filter(|it| !it.is_zero());
        Self {
            meter: context.metrics.history.meter(),
            metrics: context.metrics.clone(),
            slow_after: slow_after.unwrap_or(Duration::MAX),
            next_trace: AtomicU64::new(context.metrics.slow_requests.first_trace((context.wall)())),
        }
    }

    /// Gives a request an id unless its client has, because its waits are found by that id.
    pub(super) fn identify(&self, trace: &mut TraceId) -> TraceId {
        if *trace == TraceId::default() {
            *trace = TraceId(self.next_trace.fetch_add(1, Ordering::Relaxed));
        }
        *trace
    }

    /// Does nothing for an operation that reads and writes no items.
    pub(super) fn end(&self, operation: Operation, arrival: &Arrival, outcome: Outcome, reason: &dyn Fn() -> String) {
        let Some((operation, is_read)) = kind_of(operation) else { return };
        let (ending, fate, status) = match outcome {
            Outcome::Ok => (Ending::Ok, Fate::Served, 200),
            Outcome::Invalid => (Ending::Rejected, Fate::Served, 400),
            Outcome::QuorumNotReached => (Ending::Failed, Fate::Failed, 503),
            Outcome::Overloaded => (Ending::Failed, Fate::Throttled, 429),
        };
        let error = (outcome != Outcome::Ok).then(|| outcome.label());
        let took = arrival.waited + arrival.admitted_at.elapsed();
        if let Some(is_read) = is_read {
            let kind = RequestKind { operation: operation.into(), is_read, ending, error: error.unwrap_or("").into() };
            self.meter.count(&arrival.table, kind, fate, Some(took));
        }
        let has_failed = fate == Fate::Failed;
        let slow_requests = &self.metrics.slow_requests;
        if !(has_failed || took > self.slow_after) || !slow_requests.has_room() {
            return;
        }
        let table = arrival.view.served_table(&arrival.table).ok();
        let key = table.and_then(|table| arrival.subject.key(table));
        let ended = Ended {
            trace: Some(arrival.trace),
            took,
            receiving: Duration::ZERO,
            admission: arrival.waited,
            has_failed,
            table: &arrival.table,
            key: key.as_ref(),
        };
        let listing = Listing {
            id: arrival.trace.to_string(),
            operation,
            table: table.map(|table| table.name.to_string()),
            status: Some(status),
            error,
            reason: has_failed.then(reason),
            access_key: arrival.access_key.clone(),
        };
        slow_requests.list(&ended, listing);
    }
}

/// Returns an operation's name, and whether it only reads. A statement may do either, so the
/// history leaves it out.
fn kind_of(operation: Operation) -> Option<(&'static str, Option<bool>)> {
    Some(match operation {
        Operation::Get => ("get", Some(true)),
        Operation::Scan => ("scan", Some(true)),
        Operation::Query | Operation::QueryIndex => ("query", Some(true)),
        Operation::SearchVectors => ("search", Some(true)),
        Operation::TransactGet => ("transact_get", Some(true)),
        Operation::Put => ("put", Some(false)),
        Operation::Delete => ("delete", Some(false)),
        Operation::Modify => ("modify", Some(false)),
        Operation::TransactWrite => ("transact_write", Some(false)),
        Operation::RunStatement => ("sql", None),
        _ => return None,
    })
}

pub(super) fn of_statement<T>(reply: &Result<T, StatementFailure>) -> Outcome {
    match reply.as_ref().map_err(|failure| failure.kind) {
        Ok(_) => Outcome::Ok,
        Err(StatementFailureKind::Overloaded) => Outcome::Overloaded,
        Err(StatementFailureKind::NotServing | StatementFailureKind::Unfinished) => Outcome::QuorumNotReached,
        Err(_) => Outcome::Invalid,
    }
}

pub(crate) fn of_transact_write<T>(reply: &Result<T, TransactError>) -> Outcome {
    match reply {
        Ok(_) => Outcome::Ok,
        Err(TransactError::Overloaded(_)) => Outcome::Overloaded,
        Err(TransactError::Cancelled { reasons }) if reasons.contains(&Some(CancelReason::Throttled)) => {
            Outcome::Overloaded
        }
        Err(TransactError::Aborted { .. } | TransactError::Unknown { .. }) => Outcome::QuorumNotReached,
        Err(_) => Outcome::Invalid,
    }
}

pub(crate) fn of_transact_get<T>(reply: &Result<T, TransactGetError>) -> Outcome {
    match reply {
        Ok(_) => Outcome::Ok,
        Err(TransactGetError::Overloaded(_)) => Outcome::Overloaded,
        Err(TransactGetError::Get(error)) => Outcome::of_read_error(error),
        Err(TransactGetError::Conflict { .. }) => Outcome::Invalid,
    }
}
