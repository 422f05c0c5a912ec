//! Finishes transactions whose coordinator is gone. It aborts the undecided ones, settles their
//! items, and deletes their records. It also deletes expired tokens.
//!
//! It cycles through the partitions of the transactions table that this node sequences. It decides
//! nothing: the records do. Nothing is lost if it dies, because readers see a decided transaction's
//! outcome whether or not it has been recovered.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Message, Recipient, WrapFuture as _};
use tokio::sync::watch;
use tracing::{info, warn};

use super::transact_write::{TransactionContext, ask, decide, settle_and_forget};
use crate::actors::node::WallClock;
use crate::actors::sequencer::modify_in_turn::newest;
use crate::calendar::millis_u32;
use crate::dynamo::ring::PartitionId;
use crate::item::{Decision, Item, Key, KeyValue, Step, TableSchema, Token, TransactionRecord};
use crate::messages::TraceId;
use crate::messages::client::{Scan, ScanCursor, ScanReply};
use crate::messages::cluster::View;
use crate::messages::modify::Modify;
use crate::messages::transaction::ReadRecords;
use crate::metrics::Metrics;

/// The duration of one round through all partitions, unless `PAUSE_MIN` makes it longer.
const ROUND: Duration = Duration::from_secs(10);

/// The shortest pause between two partitions.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// How long after its deadline a transaction's own coordinator may still be working on it, in ms.
const GRACE_MS: u64 = 2_000;

/// How many records are read at once.
const SLICE: u32 = 100;

/// The dependencies and settings of a [`TransactionRecovery`].
pub struct RecoveryParts {
    /// Sends steps to their items' sequencers.
    pub modify: Recipient<Modify>,
    /// Scans the transactions table.
    pub records: Recipient<ReadRecords>,
    /// The current view of the cluster.
    pub views: watch::Receiver<Arc<View>>,
    pub wall: WallClock,
    /// The longest a request may take.
    pub request_timeout: Duration,
    pub metrics: Metrics,
}

/// The actor that recovers abandoned transactions.
pub struct TransactionRecovery {
    cx: TransactionContext,
    records: Recipient<ReadRecords>,
    views: watch::Receiver<Arc<View>>,
    /// A ring epoch, and the partitions that this node sequences in it.
    mine: (u64, Vec<PartitionId>),
    /// The index of the next partition in `mine`.
    next: usize,
    /// Where to continue within the current partition.
    cursor: Option<ScanCursor>,
}

/// Triggers the scan of the next slice.
#[derive(Message)]
#[rtype(result = "()")]
struct LookTick;

impl TransactionRecovery {
    /// The scan begins when the actor starts.
    pub fn new(parts: RecoveryParts) -> Self {
        let timeout_ms = millis_u32(parts.request_timeout);
        Self {
            cx: TransactionContext { modify: parts.modify, wall: parts.wall, timeout_ms, metrics: parts.metrics },
            records: parts.records,
            views: parts.views,
            mine: (0, Vec::new()),
            next: 0,
            cursor: None,
        }
    }

    /// Returns the scan for the next slice, or `None` if this node sequences no partition.
    fn next_slice(&mut self) -> Option<Scan> {
        let view = Arc::clone(&*self.views.borrow());
        if self.mine.0 != view.topology.epoch() {
            let mine = view.ring().partition_ids().filter(|partition| is_sequenced_here(&view, *partition));
            self.mine = (view.topology.epoch(), mine.collect());
        }
        let cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => {
                let (_, mine) = &self.mine;
                let partition = *mine.get(self.next % mine.len().max(1))?;
                self.next = (self.next + 1) % mine.len();
                ScanCursor { partition, after: None }
            }
        };
        Some(Scan {
            trace: TraceId::default(),
            table: TableSchema::transactions().name.to_string(),
            limit: SLICE,
            until: Some(PartitionId(cursor.partition.0 + 1)),
            cursor: Some(cursor),
            r: None,
            timeout_ms: None,
        })
    }

    fn pause(&self) -> Duration {
        let partitions = u32::try_from(self.mine.1.len().max(1)).unwrap_or(u32::MAX);
        (ROUND / partitions).max(PAUSE_MIN)
    }
}

fn is_sequenced_here(view: &View, partition: PartitionId) -> bool {
    let quorum = view.quorum_for(Some(TableSchema::transactions()));
    view.topology.sequencer(partition, quorum.n()) == Some(&view.local)
}

/// Finishes the overdue transactions and deletes the expired tokens of one slice.
async fn finish_overdue(cx: TransactionContext, reply: ScanReply) {
    let now_ms = (cx.wall)();
    for item in reply.items.into_iter().filter_map(newest).filter_map(|bytes| Item::from_bytes(&bytes).ok()) {
        if let Some(record) = TransactionRecord::of_item(&item) {
            if record.id.is_overdue(record.deadline_ms.saturating_add(GRACE_MS), now_ms) {
                end(&cx, record).await;
            }
        } else if Token::expiry_in(&item).is_some_and(|expiry| expiry <= now_ms) {
            forget_token(&cx, &item, now_ms).await;
        }
    }
}

async fn end(cx: &TransactionContext, record: TransactionRecord) {
    let TransactionRecord { id, parts, .. } = record;
    let trace = TraceId(u64::try_from(id.0 >> 64).unwrap_or_default());
    let (table, key) = (TableSchema::transactions().name.to_string(), TransactionRecord::key(id).to_bytes());
    // Try to abort even if the record was read as decided, because the reply comes only once W
    // replicas hold the decision.
    let abort = Step::Change(TransactionRecord::abort());
    let decision = decide(ask(cx, trace, table, key, abort, cx.timeout_ms).await);
    let Some(decision) = decision else {
        return warn!(transaction = %id, "an abandoned transaction cannot be decided yet");
    };
    let committed = decision == Decision::Committed;
    info!(transaction = %id, committed, items = parts.len(), "finishing a transaction whose coordinator is gone");
    cx.metrics.transactions.recovered.inc();
    settle_and_forget(cx, trace, id, &parts, decision).await;
}

async fn forget_token(cx: &TransactionContext, item: &Item, now_ms: u64) {
    let table = TableSchema::transactions();
    let Ok(Key { partition: partition @ KeyValue::S(_), .. }) = table.key_of(item) else { return };
    let key = Key { partition, sort: None }.to_bytes();
    let step = Step::Change(Token::forget(now_ms));
    // The next round retries a failure.
    let _ = ask(cx, TraceId::default(), table.name.to_string(), key, step, cx.timeout_ms).await;
}

impl Actor for TransactionRecovery {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.notify_later(LookTick, PAUSE_MIN);
    }
}

impl Handler<LookTick> for TransactionRecovery {
    type Result = ();

    fn handle(&mut self, _: LookTick, ctx: &mut Self::Context) {
        let Some(slice) = self.next_slice() else {
            ctx.notify_later(LookTick, PAUSE_MIN);
            return;
        };
        let (cx, asked) = (self.cx.clone(), self.records.send(ReadRecords(slice)));
        let look = async move {
            let Ok(Ok(reply)) = asked.await else { return None };
            let next = reply.next.clone();
            finish_overdue(cx, reply).await;
            next
        };
        let go_on = look.into_actor(self).map(|next, recovery, ctx| {
            recovery.cursor = next;
            ctx.notify_later(LookTick, recovery.pause());
        });
        ctx.spawn(go_on);
    }
}
