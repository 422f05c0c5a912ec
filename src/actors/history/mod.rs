//! Records the node's requests and the cluster's events, and reports them to operators.
//!
//! It reads the meters of both HTTP APIs and of the bridge, and compares each view with the one
//! before. The history is in memory, but two other members keep `copies`, from which a node gets
//! its past back. No request depends on it. The same readings show the node's alarm, which goes
//! into its gossip state.

mod changes;
mod copies;

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler};
use slipring_dynamo::alarm::{Alarm, AlarmWatch, Measurement};
use slipring_dynamo::gossip_states::Announcement;
use slipring_dynamo::history::events::{Event, EventKind};
use slipring_dynamo::history::intervals::{Intervals, Period, Reading};
use slipring_messages::admin::AdminError;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::{Subscribe, View, ViewChanged};
use slipring_messages::gossip_states::Announce;
use slipring_messages::history::{
    KeepHistory, NodeHistory, ReadHistory, ReadKeptHistories, ReadSlowRequests, RecallHistory, ShareReading, SlowReport,
};
use slipring_util::calendar::millis;
use tokio::time::Instant;

use self::changes::Changes;
use self::copies::Copies;
use crate::cluster::{Cluster, receives};

const READING_INTERVAL_MS: u64 = Period::FiveMinutes.interval_ms();

struct HistoryRecorder {
    cluster: Cluster,
    view: Arc<View>,
    intervals: Intervals,
    copies: Copies,
    changes: Changes,
    started: Instant,
    /// The time of the previous reading, and the processor time until then.
    previous: (Instant, Duration),
    watch: AlarmWatch,
    /// The alarm that was last announced in the gossip state.
    announced: Alarm,
    /// `log.slow_request_ms`, unless that is 0.
    slow_after: Option<Duration>,
}

receives! { HistoryRecorder:
    Batched<ShareReading> => with_sender(|share| &share.from),
    Batched<KeepHistory> => batched(),
    Batched<RecallHistory> => with_sender(|recall| &recall.from),
    ReadHistory => each(),
    ReadKeptHistories => each(),
    ReadSlowRequests => each(),
}

pub(crate) fn start(cluster: &Cluster) {
    let slow_after = Duration::from_millis(cluster.config().log.slow_request_ms);
    let recorder = HistoryRecorder {
        cluster: cluster.clone(),
        view: cluster.view(),
        intervals: Intervals::default(),
        copies: Copies::default(),
        changes: Changes::default(),
        started: Instant::now(),
        previous: (Instant::now(), (cluster.context().cpu)().unwrap_or_default()),
        watch: AlarmWatch::default(),
        announced: Alarm::default(),
        slow_after: (!slow_after.is_zero()).then_some(slow_after),
    };
    // The port has refused requests while the node waited to start or to be joined. They belong to
    // no interval, and in the first one they would look like an outage.
    drop(cluster.metrics().history.take_reading());
    recorder.record(EventKind::Node, format!("node `{}` started", cluster.local()));
    // The ring manager answers once it has what the metadata log has replayed, which is no news.
    cluster.notify(Subscribe(cluster.start(recorder).recipient()));
}

impl HistoryRecorder {
    fn record(&self, kind: EventKind, text: String) {
        self.cluster.metrics().history.record(Event { at_ms: self.cluster.now_ms(), kind, text });
    }

    /// Takes a reading at the end of each interval of the wall clock, as all other nodes do.
    fn read_later(&self, ctx: &mut Context<Self>) {
        let now_ms = self.cluster.now_ms();
        let due_ms = (now_ms + READING_INTERVAL_MS / 2).next_multiple_of(READING_INTERVAL_MS);
        ctx.run_later(Duration::from_millis(due_ms - now_ms), move |recorder, ctx| {
            recorder.take_reading(due_ms - 1);
            recorder.exchange(ctx);
            recorder.read_later(ctx);
        });
    }

    fn take_reading(&mut self, at_ms: u64) {
        let spent = (self.cluster.context().cpu)().unwrap_or_default();
        let (since, spent_before) = std::mem::replace(&mut self.previous, (Instant::now(), spent));
        let mut reading = self.cluster.metrics().history.take_reading();
        reading.at_ms = at_ms;
        reading.measured_ms = millis(since.elapsed());
        reading.busy_ms = millis(spent.saturating_sub(spent_before)) / self.cluster.shards() as u64;
        self.announce_alarm(&reading);
        self.share(&reading);
        self.intervals.record(reading);
    }

    fn announce_alarm(&mut self, reading: &Reading) {
        let alarm = self.watch.add(Measurement {
            measured_ms: reading.measured_ms,
            fates: reading.fates,
            slow: self.slow_after.map_or(0, |limit| reading.latencies.longer_than(limit)),
            busy_ms: reading.busy_ms,
            disk_delay: Duration::from_secs_f64(self.cluster.metrics().reads.delay_s.get()),
            is_disk_stalled: self.cluster.metrics().reads.stalled_s.get() > 0,
            is_disk_full: self.cluster.metrics().is_disk_full(),
        });
        if std::mem::replace(&mut self.announced, alarm) != alarm {
            self.cluster.notify(Announce(Announcement::Alarm(alarm)));
        }
    }
}

impl Actor for HistoryRecorder {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        self.read_later(ctx);
    }
}

impl Handler<ViewChanged> for HistoryRecorder {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, ctx: &mut Self::Context) {
        let before = std::mem::replace(&mut self.view, Arc::clone(&view));
        self.cluster.metrics().slow_requests.follow(&view);
        for (kind, text) in self.changes.up_to(Arc::clone(&view)) {
            self.record(kind, text);
        }
        if view.members != before.members || view.reachable != before.reachable {
            self.exchange(ctx);
        }
        if view.members != before.members {
            self.follow_members();
        }
    }
}

impl Handler<ReadSlowRequests> for HistoryRecorder {
    type Result = Result<SlowReport, AdminError>;

    fn handle(&mut self, asked: ReadSlowRequests, _: &mut Self::Context) -> Self::Result {
        Ok(self.cluster.metrics().slow_requests.report(self.cluster.now_ms(), asked.wants_details))
    }
}

impl Handler<ReadHistory> for HistoryRecorder {
    type Result = Result<NodeHistory, AdminError>;

    fn handle(&mut self, ReadHistory { period, table }: ReadHistory, _: &mut Self::Context) -> Self::Result {
        let now_ms = self.cluster.now_ms();
        Ok(NodeHistory {
            uptime_ms: millis(self.started.elapsed()),
            points: self.intervals.points(period, table.as_deref(), now_ms),
            totals: self.intervals.totals(period, table.as_deref(), now_ms),
            events: self.cluster.metrics().history.events_since(now_ms.saturating_sub(period.length_ms())),
            busy_percent: self.intervals.busy_percent(now_ms),
            disk_growth_per_hour: self.intervals.disk_growth_per_hour(now_ms),
        })
    }
}
