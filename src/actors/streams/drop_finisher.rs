//! Deletes a dropped table once its streams have all of its changes.
//!
//! 1. The leader of each of the table's logs confirms that it knows of the drop, and has committed
//!    an entry since. From then on, no item is written or prepared.
//! 2. The transactions that have prepared items are settled. That makes the last changes.
//! 3. Each leader confirms that its log has fed them.
//!
//! No step is ever undone, so any node may take them, also several at once or after a restart.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient};
use futures_util::future::join_all;
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::ring::PartitionId;
use slipring_item::{TableBinding, TableId};
use slipring_messages::cluster::{LinksChanged, View, ViewChanged};
use slipring_messages::metadata::ChangeTables;
use slipring_messages::streams::{DRAIN_PATIENCE, SettleTransactions};
use slipring_metadata::TableChange;
use slipring_metrics::Metrics;
use slipring_system::boxed_task::spawn_boxed;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::feed_routes::{FeedRecipients, FeedRoutes};

/// The sequencer of the first partition begins at once. The other nodes step in after this time.
const HEAD_START: Duration = Duration::from_secs(3);

/// The pauses between two attempts double from the first to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The dependencies of a [`DropFinisher`].
pub(crate) struct FinisherParts {
    pub(crate) view: Arc<View>,
    /// This node's `Node` shards, in order.
    pub(crate) workers: Vec<FeedRecipients>,
    pub(crate) settle: Recipient<SettleTransactions>,
    pub(crate) change_tables: Recipient<ChangeTables>,
    pub(crate) metrics: Metrics,
}

/// One node's finisher of drops.
pub(crate) struct DropFinisher {
    cx: Rc<FinisherContext>,
    /// One task for each draining table.
    tasks: BTreeMap<TableId, JoinHandle<()>>,
}

struct FinisherContext {
    view: RefCell<Arc<View>>,
    routes: RefCell<FeedRoutes>,
    settle: Recipient<SettleTransactions>,
    change_tables: Recipient<ChangeTables>,
    metrics: Metrics,
}

impl DropFinisher {
    pub(crate) fn new(FinisherParts { view, workers, settle, change_tables, metrics }: FinisherParts) -> Self {
        let (view, routes) = (RefCell::new(view), RefCell::new(FeedRoutes::new(workers)));
        Self { cx: Rc::new(FinisherContext { view, routes, settle, change_tables, metrics }), tasks: BTreeMap::new() }
    }

    fn follow_view(&mut self) {
        let view = self.cx.view();
        let mut finished = std::mem::take(&mut self.tasks);
        for table in view.dropped_tables.draining() {
            let begin = || spawn_boxed(finish(Rc::clone(&self.cx), TableBinding::of(table)));
            self.tasks.insert(table.id, finished.remove(&table.id).unwrap_or_else(begin));
        }
        for (table, task) in finished {
            task.abort();
            self.cx.metrics.streams.set_stuck_drop(table.0, None);
        }
    }
}

/// Runs until it is cancelled, which happens when the view shows that the drop is finished.
async fn finish(cx: Rc<FinisherContext>, table: TableBinding) {
    let finishing = async {
        let view = cx.view();
        if view.sequencer(PartitionId(0), view.table_with_id(table.id)) != Some(&view.local) {
            sleep(HEAD_START).await;
        }
        cx.await_logs(table.id).await;
        while cx.has_last_stream(table.id) && !cx.try_settle(&table).await {
            sleep(LONGEST_PAUSE).await;
        }
        cx.await_logs(table.id).await;
        let change = TableChange::FinishDrop(table.clone());
        while !matches!(cx.change_tables.send(ChangeTables { change: change.clone() }).await, Ok(Ok(_))) {
            sleep(LONGEST_PAUSE).await;
        }
    };
    let warning = async {
        sleep(DRAIN_PATIENCE).await;
        cx.metrics.streams.set_stuck_drop(table.id.0, Some(table.name.to_string()));
    };
    tokio::join!(biased; finishing, warning);
}

impl FinisherContext {
    fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.borrow())
    }

    /// Returns once all logs of the table have fed their changes, or it has no stream any more.
    async fn await_logs(&self, table: TableId) {
        let mut logs: Vec<LogId> =
            self.view().ring().partition_ids().map(|partition| LogId { partition, table }).collect();
        let mut pause = FIRST_PAUSE;
        loop {
            let view = self.view();
            let Some((stream, _)) = view.streams_of(table).pop() else { return };
            let asked = join_all(logs.iter().map(|log| self.routes.borrow().is_drained(&view, *log, stream)));
            let answers = logs.iter().zip(asked.await);
            logs = answers.filter(|(_, is_drained)| !is_drained).map(|(log, _)| *log).collect();
            if logs.is_empty() {
                return;
            }
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    fn has_last_stream(&self, table: TableId) -> bool {
        let view = self.view();
        let last_stream = view.dropped_tables.get(table).and_then(|dropped| dropped.last_stream);
        last_stream.is_some_and(|stream| view.stream(stream).is_some())
    }

    async fn try_settle(&self, table: &TableBinding) -> bool {
        matches!(self.settle.send(SettleTransactions { table: table.name.clone() }).await, Ok(Ok(true)))
    }
}

impl Actor for DropFinisher {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        self.follow_view();
    }
}

impl Handler<ViewChanged> for DropFinisher {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.cx.view.replace(view);
        self.follow_view();
    }
}

impl Handler<LinksChanged<FeedRecipients>> for DropFinisher {
    type Result = ();

    fn handle(&mut self, LinksChanged(peers): LinksChanged<FeedRecipients>, _: &mut Self::Context) {
        self.cx.routes.borrow_mut().peers = peers;
    }
}
