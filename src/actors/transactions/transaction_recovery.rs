//! Finishes transactions whose coordinator is gone. It aborts the undecided ones, settles their
//! items, and deletes their records. It also deletes expired tokens.
//!
//! It reads this node's lists of unfinished transactions, so it sends nothing unless one is
//! overdue. It decides nothing: the records do. Nothing is lost if it dies, because readers see a
//! decided transaction's outcome whether or not it has been recovered.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Recipient, WrapFuture as _};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use slipring_dynamo::ring::PartitionId;
use slipring_item::due_list::DueList;
use slipring_item::{Item, Part, Step, TableSchema, Token, TransactionRecord};
use slipring_messages::TraceId;
use slipring_messages::cluster::{View, WallClock};
use slipring_messages::index::ListDue;
use slipring_messages::metadata::ChangeTables;
use slipring_messages::modify::{ChangeItem, ReadSurely};
use slipring_messages::together::Together;
use slipring_messages::transaction::ReadRecords;
use slipring_metrics::Metrics;
use slipring_util::calendar::millis_u32;
use tokio::sync::watch;
use tokio::time::sleep;

use super::former_tables::retire_former_tables;
use super::record::{Record, TransactionContext};
use crate::batching::gathering::Gathering;
use crate::sequencer::modify_in_turn::newest;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(5);

/// How long after its deadline a transaction's own coordinator may still be working on it, in ms.
const GRACE_MS: u64 = 2_000;

/// The sequencer of a record may have missed it. The other replicas step in after this time, in ms.
const REPLICA_GRACE_MS: u64 = 8_000;

/// How many records and tokens are dealt with at once.
const AT_ONCE: usize = 16;

/// The dependencies and settings of a [`TransactionRecovery`].
pub struct RecoveryParts {
    /// Sends steps to their items' sequencers.
    pub modify: Recipient<Together<ChangeItem>>,
    /// Drops former transaction tables.
    pub change_tables: Recipient<ChangeTables>,
    /// Scans the transaction tables.
    pub records: Recipient<ReadRecords>,
    /// Reads one record from a quorum.
    pub read: Recipient<ReadSurely>,
    /// Finds unfinished transactions and expired tokens.
    pub due: Recipient<ListDue>,
    /// The current view of the cluster.
    pub views: watch::Receiver<Arc<View>>,
    pub wall: WallClock,
    /// The longest a request may take.
    pub request_timeout: Duration,
    pub metrics: Metrics,
}

/// The actor that recovers abandoned transactions.
#[derive(Clone)]
pub struct TransactionRecovery {
    cx: TransactionContext,
    records: Recipient<ReadRecords>,
    read: Recipient<ReadSurely>,
    due: Recipient<ListDue>,
}

impl TransactionRecovery {
    /// The first round begins when the actor starts.
    pub fn new(parts: RecoveryParts) -> Self {
        let RecoveryParts { modify, change_tables, records, read, due, views, wall, request_timeout, metrics } = parts;
        let timeout_ms = millis_u32(request_timeout);
        let change = Gathering::new(modify);
        Self { cx: TransactionContext { change, change_tables, views, wall, timeout_ms, metrics }, records, read, due }
    }

    async fn keep_recovering(self) {
        loop {
            sleep(PAUSE).await;
            let view = self.cx.view();
            for table in view.transaction_tables().all() {
                for list in [DueList::Unfinished, DueList::Tokens] {
                    self.work_off(list, table, &view).await;
                }
            }
        }
    }

    /// The next round repeats whatever fails.
    async fn work_off(&self, list: DueList, table: &TableSchema, view: &View) {
        let mut next = ListDue::first(list, table, view.ring().partition_ids().collect(), (self.cx.wall)());
        while let Some(list) = next {
            let Ok(Ok(page)) = self.due.send(list).await else { return };
            let finish = async |(partition, stored): (PartitionId, Bytes)| {
                if let Ok(item) = Item::from_bytes(&stored) {
                    let is_sequencer = view.sequencer(partition, Some(table)) == Some(&view.local);
                    self.finish_if_overdue(table, &item, is_sequencer).await;
                }
            };
            stream::iter(page.items).for_each_concurrent(AT_ONCE, finish).await;
            next = page.next;
        }
    }

    async fn finish_if_overdue(&self, table: &TableSchema, item: &Item, is_sequencer: bool) {
        let now_ms = (self.cx.wall)();
        if let Some(record) = TransactionRecord::of_item(item) {
            let grace_ms = if is_sequencer { GRACE_MS } else { REPLICA_GRACE_MS };
            if record.id.is_overdue(record.deadline_ms.saturating_add(grace_ms), now_ms) {
                self.recover(&Record::found(&self.cx, record, item)).await;
            }
        } else if is_sequencer
            && Token::expiry_in(item).is_some_and(|expiry| expiry <= now_ms)
            && let Ok(key) = table.key_of(item)
        {
            let token = Part { table: table.name.to_string(), key: key.to_bytes() };
            let forget = Step::Change(Token::forget(now_ms));
            let _ = self.cx.ask(TraceId::default(), token, forget, self.cx.timeout_ms).await;
        }
    }

    /// Goes by the record that a quorum has, because this replica may have missed its end. The read
    /// repairs that.
    async fn recover(&self, listed: &Record<'_>) {
        let Ok(Ok(reply)) = self.read.send(listed.read()).await else { return };
        let Some(item) = newest(reply.versions).and_then(|bytes| Item::from_bytes(&bytes).ok()) else { return };
        if let Some(record) = TransactionRecord::of_item(&item).filter(|record| record.id == listed.id) {
            Record::found(&self.cx, record, &item).recover().await;
        }
    }
}

impl Actor for TransactionRecovery {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.spawn(self.clone().keep_recovering().into_actor(self));
        ctx.spawn(retire_former_tables(self.cx.clone(), self.records.clone()).into_actor(self));
    }
}
