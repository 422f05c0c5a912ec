//! Does this node's part in converting `lww` tables to leader tables, and reports each stage to the
//! metadata log.
//!
//! `item::Leadership` has the stages, and decides when one is over. If this actor dies, so does the
//! process. The stage is in the metadata, so the next start does its part of that stage again.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _};
use slipring_dynamo::ring::PartitionId;
use slipring_item::{Conversion, ConversionStage, TableId, TableSchema};
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::hints::CountHints;
use slipring_messages::leaders::FetchRecords;
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::{StageReport, TableChange};
use tokio::time::sleep;
use tracing::debug;

use crate::recovery::unfilled::Unfilled;

/// The pause before a stage that could not be finished is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The dependencies and settings of a [`Converter`].
#[derive(Clone)]
pub(crate) struct ConverterParts {
    /// The longest that a request may take.
    pub(crate) request_timeout: Duration,
    pub(crate) hints: Recipient<CountHints>,
    pub(crate) fetch: Recipient<FetchRecords>,
    /// Takes the reports.
    pub(crate) log: Recipient<ChangeTables>,
    pub(crate) unfilled: Arc<Unfilled>,
}

/// This node's converter.
pub(crate) struct Converter {
    parts: ConverterParts,
    view: Arc<View>,
    is_busy: bool,
}

impl Converter {
    pub(crate) fn new(view: Arc<View>, parts: ConverterParts) -> Self {
        Self { parts, view, is_busy: false }
    }

    /// Works on the earliest stage that waits for this node, for all tables in that stage at once.
    fn work(&mut self, ctx: &mut Context<Self>) {
        let view = Arc::clone(&self.view);
        let waiting = view.tables.iter().filter_map(|table| Some((open_stage(&view, table)?, table.id)));
        let Some((stage, _)) = waiting.clone().min().filter(|_| !self.is_busy) else { return };
        let tables = waiting.filter(|(own, _)| *own == stage).map(|(_, table)| table).collect();
        self.is_busy = true;
        ctx.spawn(run_stage(self.parts.clone(), view, stage, tables).into_actor(self).map(|(), converter, ctx| {
            converter.is_busy = false;
            converter.work(ctx);
        }));
    }
}

/// Returns the stage of the table's conversion, if that waits for this node. Nothing counts while
/// partitions move.
fn open_stage(view: &View, table: &TableSchema) -> Option<ConversionStage> {
    let Conversion { stage, ring_epoch, finished, .. } = table.leadership()?.conversion.as_ref()?;
    let has_reported = |name: &str| *ring_epoch == view.ring().epoch() && finished.contains(name);
    // Only a report ends a stage, so one more is needed if the last member to wait for has left.
    let waits_for_others = view.members.iter().any(|known| !has_reported(known.member.id.as_str()));
    let is_open = !has_reported(view.local.as_str()) || !waits_for_others;
    (is_open && view.topology.transition().is_none()).then_some(*stage)
}

async fn run_stage(parts: ConverterParts, view: Arc<View>, stage: ConversionStage, tables: Vec<TableId>) {
    let is_done = match stage {
        ConversionStage::Fencing => {
            // A write ends within its timeout, and stores its hints within that of its replicas.
            sleep(2 * parts.request_timeout).await;
            true
        }
        ConversionStage::Draining => {
            parts.hints.send(CountHints).await.is_ok_and(|pending| pending.iter().all(|hints| hints.keys == 0))
        }
        ConversionStage::Levelling => level(&parts, &view, &tables).await,
    };
    let report = StageReport { tables, stage, node: view.local.clone(), ring_epoch: view.ring().epoch() };
    let change = ChangeTables { change: TableChange::ConversionStageDone(report) };
    if !is_done || !matches!(parts.log.send(change).await, Ok(Ok(_))) {
        debug!(?stage, "a stage of a conversion is not finished: will retry");
        sleep(RETRY_PAUSE).await;
    }
}

/// Fetches the tables' records from all other replicas. Returns whether all of them answered.
async fn level(parts: &ConverterParts, view: &View, tables: &[TableId]) -> bool {
    if view.members.iter().any(|known| !view.reachable.contains(&known.member.id)) {
        return false;
    }
    for partition in view.ring().partition_ids() {
        let Some(fetch) = fetch_of(view, partition, tables) else { continue };
        let sources = fetch.sources.len();
        if parts.unfilled.contains(partition) || !parts.fetch.send(fetch).await.is_ok_and(|done| done.len() == sources)
        {
            return false;
        }
    }
    true
}

/// Returns what to fetch of a partition, or `None` if this node keeps none of the tables there.
fn fetch_of(view: &View, partition: PartitionId, tables: &[TableId]) -> Option<FetchRecords> {
    let n_of = |table: &TableSchema| view.quorum_for(Some(table)).n();
    let is_kept = |table: &&TableSchema| view.topology.holds(&view.local, partition, n_of(table));
    let kept: Vec<&TableSchema> =
        view.tables.iter().filter(|table| tables.contains(&table.id)).filter(is_kept).collect();
    let replicas = view.topology.holders(partition, kept.iter().copied().map(n_of).max()?);
    let sources = replicas.into_iter().filter(|node| **node != view.local).cloned().collect();
    Some(FetchRecords { partition, tables: kept.iter().map(|table| table.id).collect(), sources })
}

impl Actor for Converter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
    }
}

impl Handler<ViewChanged> for Converter {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, ctx: &mut Self::Context) {
        self.view = view;
        self.work(ctx);
    }
}
