//! What one trigger reports to the log, to `status` and to the metrics.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use slipring_config::Trigger;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::triggers::checkpoint::{Checkpoint, Incident, Totals};
use slipring_item::{TableId, TableSchema};
use slipring_messages::cluster::WallClock;
use slipring_messages::triggers::{TriggerReport, TriggerState};
use slipring_metrics::{TriggerCounters, TriggerMetrics};
use tracing::{info, warn};

use super::context::Context;

/// The part of a trigger that can fail by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Checkpoint,
    Shard(u16),
}

/// It lasts as long as the trigger is in the file, whichever node runs it.
pub(super) struct Progress {
    name: String,
    metrics: TriggerMetrics,
    counters: TriggerCounters,
    wall: WallClock,
    /// The streams whose tables were dropped before this node had the trigger.
    bygone_streams: BTreeSet<TableId>,
    known: RefCell<Known>,
}

#[derive(Default)]
struct Known {
    /// Its state and problem are those that hold while no part fails.
    report: TriggerReport,
    failures: BTreeMap<Part, String>,
    /// When the oldest undelivered record of each shard was written.
    oldest_ms: BTreeMap<u16, u64>,
    /// How far this node has brought the trigger.
    reached: Option<Checkpoint>,
    /// The stream and the places of the last checkpoint that was saved.
    saved: Option<(TableId, Vec<u64>)>,
    /// Whether the last call has failed to connect.
    lacks_connection: bool,
}

impl Progress {
    pub(super) fn new(name: &str, cx: &Context) -> Self {
        let metrics = cx.metrics.triggers.clone();
        let (counters, wall) = (metrics.counters(name), cx.workers[0].0.wall.clone());
        let view = cx.view();
        let streams = TableSchema::streams_among(&view.tables);
        let of_dropped = streams.filter(|(_, stream)| view.dropped_tables.contains(TableId(stream.table)));
        let bygone_streams = of_dropped.map(|(stored, _)| stored.id).collect();
        Self { name: name.to_owned(), metrics, counters, wall, bygone_streams, known: RefCell::default() }
    }

    /// Whether the stream's table was dropped before this node had the trigger. The trigger goes on
    /// in such a stream if it has a checkpoint there, but it does not begin in one.
    pub(super) fn is_bygone(&self, stream: TableId) -> bool {
        self.bygone_streams.contains(&stream)
    }

    /// Begins anew, with the node that should run the trigger or the reason why none can.
    pub(super) fn assign(&self, trigger: &Trigger, node: Result<NodeId, String>) {
        let (state, node, problem) = match node {
            _ if !trigger.is_enabled => (TriggerState::Disabled, None, None),
            Ok(node) => (TriggerState::Running, Some(node), None),
            Err(reason) => (TriggerState::Waiting, None, Some(reason)),
        };
        self.update(|known| {
            let mut report = TriggerReport::default();
            report.name = self.name.clone();
            report.table = trigger.table.to_string();
            report.receiver = trigger.url.origin().ascii_serialization();
            report.state = state;
            report.node = node;
            report.problem = problem;
            report.totals = Totals { last_loss: known.report.totals.last_loss.take(), ..Totals::default() };
            *known = Known { report, ..Known::default() };
        });
    }

    pub(super) fn wait(&self, reason: String) {
        self.update(|known| (known.report.state, known.report.problem) = (TriggerState::Waiting, Some(reason)));
    }

    /// Goes on from what the earlier owners have done.
    pub(super) fn take_over(&self, totals: Totals) {
        self.update(|known| {
            let last_loss = totals.last_loss.clone().max(known.report.totals.last_loss.take());
            known.report.totals = Totals { last_loss, ..totals };
            (known.report.state, known.report.problem) = (TriggerState::Running, None);
        });
    }

    pub(super) fn totals(&self) -> Totals {
        self.known.borrow().report.totals.clone()
    }

    /// Takes a checkpoint before it is saved.
    pub(super) fn reach(&self, checkpoint: &Checkpoint) {
        self.known.borrow_mut().reached = Some(checkpoint.clone());
    }

    pub(super) fn reached(&self) -> Option<Checkpoint> {
        self.known.borrow().reached.clone()
    }

    pub(super) fn saved(&self, checkpoint: &Checkpoint) {
        self.known.borrow_mut().saved = Some((checkpoint.stream, checkpoint.next.clone()));
        self.works(Part::Checkpoint);
    }

    /// Whether the saved checkpoint has come to these places in this stream.
    pub(super) fn has_reached(&self, stream: TableId, ends: &[u64]) -> bool {
        let known = self.known.borrow();
        let Some((saved_stream, next)) = &known.saved else { return false };
        *saved_stream > stream || *saved_stream == stream && next.iter().zip(ends).all(|(next, end)| next >= end)
    }

    pub(super) fn set_connected(&self, has_connected: bool) {
        self.known.borrow_mut().lacks_connection = !has_connected;
    }

    pub(super) fn lacks_connection(&self) -> bool {
        self.known.borrow().lacks_connection
    }

    pub(super) fn problem(&self) -> Option<String> {
        let known = self.known.borrow();
        known.failures.values().next().or(known.report.problem.as_ref()).cloned()
    }

    pub(super) fn set_oldest(&self, shard: u16, at_ms: Option<u64>) {
        self.update(|known| match at_ms {
            Some(at_ms) => drop(known.oldest_ms.insert(shard, at_ms)),
            None => drop(known.oldest_ms.remove(&shard)),
        });
    }

    /// Logs only a reason that is new, because a receiver may be down for days.
    pub(super) fn fails(&self, part: Part, reason: String) {
        self.update(|known| {
            if !known.failures.values().any(|earlier| *earlier == reason) {
                warn!(trigger = self.name, reason, "a trigger is failing, and will try again");
            }
            known.report.totals.last_error = Some(self.incident(reason.clone()));
            known.failures.insert(part, reason);
        });
    }

    pub(super) fn works(&self, part: Part) {
        self.update(|known| {
            if known.failures.remove(&part).is_some() && known.failures.is_empty() {
                info!(trigger = self.name, "a trigger works again");
            }
        });
    }

    pub(super) fn call_failed(&self, reason: &str) {
        self.counters.failed_calls.inc();
        self.update(|known| known.report.totals.last_error = Some(self.incident(reason.to_owned())));
    }

    /// Shows a likely mistake as the last error, although the trigger goes on.
    pub(super) fn remark(&self, what: &str) {
        self.update(|known| {
            let earlier = known.report.totals.last_error.replace(self.incident(what.to_owned()));
            if earlier.is_none_or(|earlier| earlier.what != what) {
                warn!(trigger = self.name, "{what}");
            }
        });
    }

    pub(super) fn delivered(&self, records: usize) {
        self.counters.delivered.inc_by(records as u64);
        self.update(|known| known.report.totals.delivered += records as u64);
    }

    pub(super) fn skipped(&self, records: usize, what: String) {
        warn!(trigger = self.name, "a trigger has skipped records: {what}");
        self.counters.skipped.inc_by(records as u64);
        self.update(|known| {
            known.report.totals.skipped += records as u64;
            known.report.totals.last_loss = Some(self.incident(what));
        });
    }

    pub(super) fn gap(&self, what: String) {
        warn!(trigger = self.name, "a trigger goes on after a gap: {what}");
        self.counters.gaps.inc();
        self.update(|known| {
            known.report.totals.gaps += 1;
            known.report.totals.last_loss = Some(self.incident(what));
        });
    }

    fn incident(&self, what: String) -> Incident {
        Incident { at_ms: (self.wall)(), what }
    }

    fn update(&self, change: impl FnOnce(&mut Known)) {
        let mut known = self.known.borrow_mut();
        change(&mut known);
        let mut report = known.report.clone();
        if let Some(reason) = known.failures.values().next() {
            (report.state, report.problem) = (TriggerState::Failing, Some(reason.clone()));
        }
        self.metrics.show(report, known.oldest_ms.values().min().copied());
    }
}
