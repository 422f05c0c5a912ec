//! A key of an experiment: where it is stored, what clients know of it, and its puts and gets.
//!
//! Like an application that keeps what it has read, a put to a table with siblings sends a context
//! that covers every version that its session has seen.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use bytes::Bytes;
use slipring_client::{CallError, Client};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::context::Context;
use slipring_dynamo::versions::version::VersionVector;
use slipring_item::TableSchema;
use slipring_messages::TraceId;
use slipring_messages::client::{Get, Put};

use super::ledger::Ledger;
use super::plan::{Mode, Setup};
use super::value;
use crate::world::cluster::{Cluster, SimError};

pub(super) struct KnownKey {
    pub(super) name: String,
    pub(super) record: RecordKey,
    pub(super) primaries: BTreeSet<usize>,
    pub(super) ledger: RefCell<Ledger>,
    sessions: RefCell<BTreeMap<usize, Seen>>,
}

/// What a session has seen of a key, as a context and as the numbers of the writes.
#[derive(Clone, Default)]
struct Seen {
    vector: VersionVector,
    writes: BTreeSet<usize>,
}

/// What a put and a get have in common.
pub(super) struct Call<'a> {
    pub(super) client: &'a Client,
    pub(super) setup: &'a Setup,
    pub(super) session: usize,
    pub(super) trace: TraceId,
}

/// The answer to a get.
pub(super) struct Found {
    pub(super) labels: String,
    pub(super) siblings: usize,
    pub(super) is_stale: bool,
}

/// Why a request failed.
pub(super) struct Failure {
    /// The error without its details, so that equal causes can be counted.
    pub(super) cause: String,
    /// Whether the coordinator sent this error.
    pub(super) is_answer: bool,
}

impl<E: Display> From<CallError<E>> for Failure
where
    CallError<E>: Display,
{
    fn from(error: CallError<E>) -> Self {
        let cause = error.to_string().split([':', ';']).next().unwrap_or_default().to_owned();
        Self { cause, is_answer: matches!(error, CallError::Refused(_)) }
    }
}

impl KnownKey {
    pub(super) fn new(name: String, table: &TableSchema, cluster: &Cluster, mode: Mode) -> Result<Self, SimError> {
        let key = table.key_from_text(&name, None).map_err(|error| SimError::Plan(error.to_string()))?;
        let record = RecordKey::new(cluster.partition_of(&key), &table.storage_name(), &key.to_bytes());
        let (primaries, ledger) = (cluster.primaries(record.partition()), Ledger::new(mode == Mode::Siblings));
        Ok(Self { name, record, primaries, ledger: RefCell::new(ledger), sessions: RefCell::default() })
    }

    pub(super) async fn put(&self, call: Call<'_>, text: &str) -> Result<(), Failure> {
        let (shape, seen) = (call.setup.cluster, self.sessions.borrow_mut().entry(call.session).or_default().clone());
        let write = self.ledger.borrow_mut().send(&seen.writes);
        let put = Put {
            trace: call.trace,
            table: self.table(),
            item: value::item(&self.name, write, text, call.setup.workload.value_bytes).to_bytes(),
            context: (shape.mode == Mode::Siblings).then(|| Context::new(self.record.as_bytes(), seen.vector)),
            ttl_ms: None,
            w: None,
            timeout_ms: Some(shape.write_timeout_ms),
        };
        let reply = call.client.request(&put).await?;
        self.ledger.borrow_mut().acknowledge(write);
        self.learn(call.session, &reply.context, &seen.writes, &[write]);
        Ok(())
    }

    pub(super) async fn get(&self, call: Call<'_>) -> Result<Found, Failure> {
        let (shape, due) = (call.setup.cluster, self.ledger.borrow().due());
        let get = Get {
            trace: call.trace,
            table: self.table(),
            key: Bytes::copy_from_slice(self.record.key()),
            // A leader table has no R of its own.
            r: Some(shape.r).filter(|r| shape.mode == Mode::Leader && *r == 1),
            timeout_ms: Some(shape.read_timeout_ms),
        };
        let reply = call.client.request(&get).await?;
        let found = value::writes(&reply.versions);
        self.learn(call.session, &reply.context, &BTreeSet::new(), &found);
        let is_stale = self.ledger.borrow().missing(&due, &found) > 0;
        Ok(Found { labels: value::labels(&reply.versions), siblings: found.len(), is_stale })
    }

    fn table(&self) -> String {
        TableSchema::shown_name(self.record.table()).to_owned()
    }

    fn learn(&self, session: usize, context: &Context, replaced: &BTreeSet<usize>, new: &[usize]) {
        let mut sessions = self.sessions.borrow_mut();
        let seen = sessions.entry(session).or_default();
        if let Ok(vector) = context.for_key(self.record.as_bytes()) {
            seen.vector.merge(vector);
        }
        seen.writes.retain(|write| !replaced.contains(write));
        seen.writes.extend(new);
    }
}
