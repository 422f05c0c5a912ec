//! Finishes transactions whose coordinator is gone. It aborts the undecided ones, settles their
//! items, and deletes their records. It also deletes expired tokens.
//!
//! It cycles through the partitions of the transaction tables that this node sequences. It decides
//! nothing: the records do. Nothing is lost if it dies, because readers see a decided transaction's
//! outcome whether or not it has been recovered.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Recipient, WrapFuture as _};
use tokio::sync::watch;
use tokio::time::sleep;

use super::former_tables::retire_former_tables;
use super::record::{Record, TransactionContext};
use crate::actors::sequencer::modify_in_turn::newest;
use crate::calendar::millis_u32;
use crate::dynamo::ring::PartitionId;
use crate::item::{Item, Part, Step, TableSchema, Token, TransactionRecord};
use crate::messages::TraceId;
use crate::messages::client::{Scan, ScanCursor};
use crate::messages::cluster::{View, WallClock};
use crate::messages::metadata::ChangeTables;
use crate::messages::modify::Modify;
use crate::messages::transaction::ReadRecords;
use crate::metrics::Metrics;

/// The duration of one round through all partitions, unless `PAUSE_MIN` makes it longer.
const ROUND: Duration = Duration::from_secs(10);

/// The shortest pause between two slices.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// How long after its deadline a transaction's own coordinator may still be working on it, in ms.
const GRACE_MS: u64 = 2_000;

/// How many records are read at once.
const SLICE: u32 = 100;

/// The dependencies and settings of a [`TransactionRecovery`].
pub struct RecoveryParts {
    /// Sends steps to their items' sequencers.
    pub modify: Recipient<Modify>,
    /// Drops former transaction tables.
    pub change_tables: Recipient<ChangeTables>,
    /// Scans the transaction tables.
    pub records: Recipient<ReadRecords>,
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
}

impl TransactionRecovery {
    /// The scan begins when the actor starts.
    pub fn new(parts: RecoveryParts) -> Self {
        let RecoveryParts { modify, change_tables, records, views, wall, request_timeout, metrics } = parts;
        let timeout_ms = millis_u32(request_timeout);
        Self { cx: TransactionContext { modify, change_tables, views, wall, timeout_ms, metrics }, records }
    }

    async fn keep_scanning(self) {
        loop {
            sleep(PAUSE_MIN).await;
            let view = self.cx.view();
            let own = sequenced_here(&view);
            let pause = ROUND.div_f64(own.len().max(1) as f64).max(PAUSE_MIN);
            for (table, partition) in own {
                self.scan(table, partition).await;
                sleep(pause).await;
            }
        }
    }

    /// The next round repeats whatever fails.
    async fn scan(&self, table: &TableSchema, partition: PartitionId) {
        let mut cursor = ScanCursor { partition, after: None };
        loop {
            let scan = Scan {
                trace: TraceId::BACKGROUND,
                table: table.name.to_string(),
                limit: SLICE,
                until: Some(PartitionId(partition.0 + 1)),
                cursor: Some(cursor),
                r: None,
                timeout_ms: None,
            };
            let Ok(Ok(slice)) = self.records.send(ReadRecords(scan)).await else { return };
            let now_ms = (self.cx.wall)();
            for item in slice.items.into_iter().filter_map(newest).filter_map(|bytes| Item::from_bytes(&bytes).ok()) {
                self.finish_if_overdue(table, &item, now_ms).await;
            }
            let Some(next) = slice.next else { return };
            cursor = next;
            sleep(PAUSE_MIN).await;
        }
    }

    async fn finish_if_overdue(&self, table: &TableSchema, item: &Item, now_ms: u64) {
        if let Some(record) = TransactionRecord::of_item(item) {
            if record.id.is_overdue(record.deadline_ms.saturating_add(GRACE_MS), now_ms) {
                Record::found(&self.cx, record, item).recover().await;
            }
        } else if Token::expiry_in(item).is_some_and(|expiry| expiry <= now_ms)
            && let Ok(key) = table.key_of(item)
        {
            let token = Part { table: table.name.to_string(), key: key.to_bytes() };
            let forget = Step::Change(Token::forget(now_ms));
            let _ = self.cx.ask(TraceId::default(), token, forget, self.cx.timeout_ms).await;
        }
    }
}

/// Returns the partitions of the transaction tables whose sequencer is this node.
fn sequenced_here(view: &View) -> Vec<(&TableSchema, PartitionId)> {
    let mut own = Vec::new();
    for table in view.transaction_tables().all() {
        let is_own = |partition: &PartitionId| view.sequencer(*partition, Some(table)) == Some(&view.local);
        own.extend(view.ring().partition_ids().filter(is_own).map(|partition| (table, partition)));
    }
    own
}

impl Actor for TransactionRecovery {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.spawn(self.clone().keep_scanning().into_actor(self));
        ctx.spawn(retire_former_tables(self.cx.clone(), self.records.clone()).into_actor(self));
    }
}
