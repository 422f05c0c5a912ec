//! Runs the transactions of its worker's clients: atomic writes and reads of several items.
//!
//! It sets up each transaction and limits how many run at once. It decides nothing about items
//! (`Turn` does) or about a transaction's outcome (its record does). If it dies, its transactions
//! are finished by the next request that meets them, or by `TransactionRecovery`.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::held_items::HeldItems;
use super::record::TransactionContext;
use super::transact_get::transact_get;
use super::transact_write::WriteTransaction;
use crate::actors::coordinator::coordination::Permit;
use crate::calendar::millis_u32;
use crate::item::TransactionId;
use crate::messages::Overloaded;
use crate::messages::cluster::{View, WallClock};
use crate::messages::metadata::ChangeTables;
use crate::messages::modify::{Modify, ReadSurely};
use crate::messages::transaction::{TransactError, TransactGet, TransactGetError, TransactWrite, Transacted};
use crate::metrics::Metrics;

/// The dependencies and settings of a [`TransactionCoordinator`].
pub struct TransactionParts {
    /// Sends steps to their items' sequencers.
    pub modify: Recipient<Modify>,
    pub read: Recipient<ReadSurely>,
    /// Confirms that a table has been dropped.
    pub change_tables: Recipient<ChangeTables>,
    /// The current view of the cluster.
    pub views: watch::Receiver<Arc<View>>,
    pub wall: WallClock,
    /// The longest a request may take.
    pub request_timeout: Duration,
    /// The most items in all running transactions.
    pub inflight_max: usize,
    /// Seeds the ids of transactions.
    pub seed: u64,
    pub metrics: Metrics,
}

/// One worker's coordinator of transactions.
pub struct TransactionCoordinator {
    cx: Rc<TransactionContext>,
    read: Rc<Recipient<ReadSurely>>,
    request_timeout: Duration,
    inflight: Rc<Cell<usize>>,
    inflight_max: usize,
    rng: StdRng,
    metrics: Metrics,
}

impl TransactionCoordinator {
    pub fn new(parts: TransactionParts) -> Self {
        let timeout_ms = millis_u32(parts.request_timeout);
        let cx = TransactionContext {
            modify: parts.modify,
            change_tables: parts.change_tables,
            views: parts.views,
            wall: parts.wall,
            timeout_ms,
            metrics: parts.metrics.clone(),
        };
        Self {
            cx: Rc::new(cx),
            read: Rc::new(parts.read),
            request_timeout: parts.request_timeout,
            inflight: Rc::default(),
            inflight_max: parts.inflight_max,
            rng: StdRng::seed_from_u64(parts.seed),
            metrics: parts.metrics,
        }
    }

    fn overdue_at(&self, timeout_ms: Option<u32>) -> Instant {
        let asked = timeout_ms.map(|ms| Duration::from_millis(ms.into()));
        Instant::now() + asked.map_or(self.request_timeout, |asked| asked.min(self.request_timeout))
    }

    fn admit(&self, items: usize) -> Result<Permit, Overloaded> {
        Permit::take(&self.inflight, items, self.inflight_max).ok_or_else(|| {
            self.metrics.shed.inc();
            Overloaded { limit: "limits.inflight_requests".to_owned(), max: self.inflight_max as u64 }
        })
    }
}

/// Rejects a transaction that is empty or names an item twice.
fn check(request: &TransactWrite) -> Result<(), TransactError> {
    let items: BTreeSet<_> = request.writes.iter().map(|write| (&write.table, &write.key)).collect();
    let reason = match request.writes.len() {
        0 => "a transaction needs at least one item",
        count if count != items.len() => "a transaction cannot have several steps for one item",
        _ => return Ok(()),
    };
    Err(TransactError::Invalid { reason: reason.to_owned() })
}

impl Actor for TransactionCoordinator {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
    }
}

impl Handler<TransactWrite> for TransactionCoordinator {
    type Result = ResponseFuture<Result<Transacted, TransactError>>;

    fn handle(&mut self, request: TransactWrite, _: &mut Self::Context) -> Self::Result {
        let admitted = check(&request).and_then(|()| Ok(self.admit(request.writes.len())?));
        let (cx, overdue_at) = (Rc::clone(&self.cx), self.overdue_at(request.timeout_ms));
        let drawn = self.rng.random();
        Box::pin(async move {
            let permit = admitted?;
            let (answer, answered) = oneshot::channel();
            // The transaction goes on after the answer.
            actix::spawn(async move {
                WriteTransaction { cx: &cx, request, drawn, overdue_at }.run(answer).await;
                drop(permit);
            });
            answered.await.unwrap_or(Err(TransactError::Unknown { reason: "the node is stopping".to_owned() }))
        })
    }
}

impl Handler<TransactGet> for TransactionCoordinator {
    type Result = ResponseFuture<Result<Vec<Option<bytes::Bytes>>, TransactGetError>>;

    fn handle(&mut self, request: TransactGet, _: &mut Self::Context) -> Self::Result {
        let admitted = self.admit(request.keys.len());
        let (read, overdue_at) = (Rc::clone(&self.read), self.overdue_at(request.timeout_ms));
        let generation = self.cx.view().transaction_tables().current_generation();
        let cx = Rc::clone(&self.cx);
        let reader = TransactionId(self.rng.random());
        Box::pin(async move {
            let _permit = admitted?;
            let hold = || HeldItems::hold(&cx, &request, reader, millis_u32(overdue_at - Instant::now()));
            transact_get(read, &request, generation, overdue_at, hold).await
        })
    }
}
