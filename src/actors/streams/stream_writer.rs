//! Takes feeds to the leader of their shard, and runs the shards that this worker leads.
//!
//! Its worker's `Node` hands it all feeds: those of its own logs, and those that other nodes send.
//! It decides nothing about records (`dynamo::streams` does). If it dies, the feeds are repeated.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext as _, Context, Handler, ResponseFuture};
use futures_util::future::join_all;
use slipring_dynamo::gossip_states::{Announcement, ShardEnd};
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::streams::periods::Division;
use slipring_dynamo::streams::shard::shard_fed_by;
use slipring_item::{TableId, TableSchema};
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::gossip_states::Announce;
use slipring_messages::streams::{FeedError, FeedShard};
use slipring_messages::triggers::AwaitRecord;
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::drop_finisher::is_drained;
use super::lead_shard::{Job, ShardContext, lead_shard};
use super::stored_shard::StoredShard;
use crate::cluster::{Cluster, receives};
use crate::sequencer::pass_on_modify::next_hop;

/// The pace of trimming, and of asking the partitions of a closed stream.
const TICK: Duration = Duration::from_millis(500);

/// A waiting reader is woken after this time even without news, in case this leader is out of date.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A feed reaches its leader directly, or through one other member.
const HOPS_MAX: u8 = 2;

/// One worker's writer of streams.
pub(crate) struct StreamWriter {
    cx: Rc<ShardContext>,
    view: Arc<View>,
    /// The shards that this worker leads, by stream and number.
    led: BTreeMap<(TableId, u16), Led>,
    /// The tasks of shards that it no longer leads. They still finish their jobs.
    deposed: BTreeMap<(TableId, u16), JoinHandle<()>>,
}

/// A shard whose leader runs on this worker.
struct Led {
    jobs: UnboundedSender<Job>,
    ending: Rc<Cell<Ending>>,
    /// The number after its last record, once it is loaded.
    next_number: Rc<Cell<Option<u64>>>,
    task: JoinHandle<()>,
}

/// How far the shard of a closed stream is with ending.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Open,
    /// The leaders of its partitions are being asked.
    Draining,
    Ended,
}

receives! { StreamWriter:
    AwaitRecord,
}

/// Returns the writer, to which its worker's shard passes all feeds.
pub(crate) fn start(cluster: &Cluster) -> Addr<StreamWriter> {
    let cx = Rc::new(ShardContext::new(cluster));
    let writer =
        cluster.start(StreamWriter { cx, view: cluster.view(), led: BTreeMap::new(), deposed: BTreeMap::new() });
    cluster.subscribe(writer.clone());
    writer
}

impl StreamWriter {
    /// Starts the shards that the view gives to this worker, and stops the others.
    fn follow_view(&mut self) {
        self.cx.follow_view(&self.view);
        let (mut before, view) = (std::mem::take(&mut self.led), Arc::clone(&self.view));
        for (table, stream) in TableSchema::streams_among(&view.tables) {
            for stored in (0..stream.settings.shards).map(|number| StoredShard::of(&view, table, number)) {
                let is_of_this_worker =
                    stored.log.partition.shard_of(self.cx.cluster.shards()) == self.cx.cluster.thread();
                if is_of_this_worker && stored.leader(&view) == Some(&view.local) {
                    let id = (table.id, stored.number);
                    let led = before.remove(&id).unwrap_or_else(|| self.lead(stored, stream.settings.shards));
                    self.led.insert(id, led);
                }
            }
        }
        // A trigger can no longer read whether it has missed the last records of a deleted stream.
        for (&(stream, shard), led) in before.iter().filter(|((stream, _), _)| view.stream(*stream).is_none()) {
            if let Some(end) = led.next_number.get() {
                self.cx.cluster.notify(Announce(Announcement::ShardEnd(ShardEnd { stream, shard, end })));
            }
        }
        self.deposed.retain(|_, task| !task.is_finished());
        self.deposed.extend(before.into_iter().map(|(id, led)| (id, led.task)));
    }

    fn lead(&mut self, stored: StoredShard, shards: u16) -> Led {
        let ((jobs, received), ending) = (unbounded_channel(), Rc::new(Cell::new(Ending::Open)));
        let (cx, ended) = (Rc::clone(&self.cx), Rc::clone(&ending));
        let next_number = Rc::new(Cell::new(None));
        let noted_number = Rc::clone(&next_number);
        let predecessor = self.deposed.remove(&(stored.stream(), stored.number));
        let task = spawn_boxed(async move {
            // The ballot does not tell two tasks of one node apart.
            if let Some(predecessor) = predecessor {
                let _ = predecessor.await;
            }
            lead_shard(cx, stored, shards, received, &noted_number, move || ended.set(Ending::Ended)).await;
        });
        Led { jobs, ending, next_number, task }
    }

    fn deliver(&self, feed: FeedShard, answers: &Answers<Result<(), FeedError>>, at: usize) {
        let Some((table, stream)) = self.view.stream(feed.stream) else {
            return answers.give(at, Err(FeedError::NotReady));
        };
        if let Some(led) = self.led.get(&(feed.stream, shard_fed_by(feed.source, stream.settings.shards))) {
            // The task lives as long as its sender.
            let _ = led.jobs.send(Job::Feed(feed, answers.clone(), at));
            return;
        }
        let leader = self.view.sequencer(feed.target, Some(table));
        let may_go_round = feed.hops == 0 && leader != Some(&self.view.local);
        let misses = feed.failures as usize % (2 * self.view.members.len());
        let next = leader.map(|leader| if may_go_round { next_hop(&self.view, leader, misses) } else { leader });
        let Some(next) = next.filter(|next| feed.hops < HOPS_MAX && self.view.is_member(next)) else {
            return answers.give(at, Err(FeedError::NotReady));
        };
        let answers = answers.clone();
        let answers = Answers::new(move |_, reply| answers.give(at, reply));
        self.cx.cluster.deliver(next, Batched { requests: vec![FeedShard { hops: feed.hops + 1, ..feed }], answers });
    }

    fn tick(&self) {
        let lifetime_ms = self.cx.lifetime_of_period_ms();
        for (&(id, _), led) in &self.led {
            let Some((_, stream)) = self.view.stream(id) else { continue };
            let _ = led.jobs.send(Job::Tick(Division { created_ms: stream.settings.created_ms, lifetime_ms }));
        }
        self.end_closed_shards();
    }

    fn end_closed_shards(&self) {
        for (&(id, number), led) in self.led.iter().filter(|(_, led)| led.ending.get() == Ending::Open) {
            if self.view.stream(id).is_some_and(|(_, stream)| !stream.is_open) {
                self.drain(id, number, led);
            }
        }
    }

    /// Asks the leaders of all partitions that feed a shard, and ends it if none has more.
    fn drain(&self, id: TableId, number: u16, led: &Led) {
        let Some((_, stream)) = self.view.stream(id) else { return };
        let table = TableId(stream.table);
        if let Some(dropped) = self.view.dropped_tables.get(table) {
            // `DropFinisher` asks the partitions of a dropped table.
            let _ = (!dropped.is_draining).then(|| led.jobs.send(Job::End));
            return;
        }
        let feeds = |partition: &PartitionId| shard_fed_by(*partition, stream.settings.shards) == number;
        let logs = self.view.ring().partition_ids().filter(feeds).map(|partition| LogId { partition, table });
        let asked = logs.map(|log| is_drained(&self.cx.cluster, &self.view, log, id));
        let (asked, jobs, ending) = (join_all(asked), led.jobs.clone(), Rc::clone(&led.ending));
        ending.set(Ending::Draining);
        spawn_boxed(async move {
            let are_drained = !asked.await.contains(&false);
            if ending.get() == Ending::Draining {
                ending.set(Ending::Open);
                let _ = are_drained.then(|| jobs.send(Job::End));
            }
        });
    }
}

impl Actor for StreamWriter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        self.follow_view();
        ctx.run_interval(TICK, |writer, _| writer.tick());
    }
}

impl Handler<Batched<FeedShard>> for StreamWriter {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<FeedShard>, _: &mut Self::Context) {
        requests.into_iter().enumerate().for_each(|(at, feed)| self.deliver(feed, &answers, at));
    }
}

impl Handler<AwaitRecord> for StreamWriter {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, AwaitRecord { stream, shard, number }: AwaitRecord, _: &mut Self::Context) -> Self::Result {
        let (reader, woken) = oneshot::channel();
        if let Some(led) = self.led.get(&(stream, shard)) {
            let _ = led.jobs.send(Job::Wake(number, reader));
        }
        Box::pin(async move { !matches!(timeout(WAIT_MAX, woken).await, Ok(Err(_))) })
    }
}

impl Handler<ViewChanged> for StreamWriter {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        let before = std::mem::replace(&mut self.view, view);
        self.follow_view();
        if before.dropped_tables != self.view.dropped_tables {
            self.end_closed_shards();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use actix::{Actor, Context, Handler, ResponseFuture, System};

    use slipring_item::{StreamSettings, StreamView, TableId, TableSchema};
    use slipring_messages::cluster::{View, ViewChanged};
    use slipring_messages::leaders::{LeadError, LeaderRead, ReadAsLeader};

    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use tokio::sync::oneshot;
    use tokio::time::{pause, sleep};

    use super::{Cluster, StoredShard, TICK, start};

    /// A log that passes each request for its ballot to the test, which refuses by dropping it.
    struct SlowLog(UnboundedSender<oneshot::Sender<LeaderRead>>);

    impl Actor for SlowLog {
        type Context = Context<Self>;
    }

    impl Handler<ReadAsLeader> for SlowLog {
        type Result = ResponseFuture<Result<LeaderRead, LeadError>>;

        fn handle(&mut self, _: ReadAsLeader, _: &mut Self::Context) -> Self::Result {
            let (request, reply) = oneshot::channel();
            self.0.send(request).unwrap();
            Box::pin(async move { reply.await.map_err(|_| LeadError::Retry) })
        }
    }

    /// Returns the view of the node that leads a stream's only shard.
    fn view_of_leader() -> View {
        let settings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 1 };
        let tables = vec![TableSchema::kv().for_its_stream(TableId(2), settings)].into();
        let view = View { tables, ..View::of_members(&["a", "b"], 2) };
        View { local: StoredShard::of(&view, &view.tables[0], 0).leader(&view).unwrap().clone(), ..view }
    }

    /// Two tasks with one ballot would give the same numbers to different records.
    #[test]
    fn a_node_that_leads_a_shard_again_waits_for_its_earlier_work() {
        System::new().block_on(async {
            pause();
            let ((log, mut requests), mut view) = (unbounded_channel(), view_of_leader());
            let cluster = Cluster::for_tests(view.clone());
            cluster.fake::<ReadAsLeader>(SlowLog(log).start());
            let writer = start(&cluster);
            let earlier = requests.recv().await.unwrap();
            for is_sidelined in [true, false, true, false] {
                assert!(Arc::make_mut(&mut view.topology).sideline(&view.local, is_sidelined));
                writer.send(ViewChanged(Arc::new(view.clone()))).await.unwrap();
            }
            sleep(3 * TICK).await;
            assert_eq!(requests.len(), 0, "a second task has asked for the ballot");
            drop(earlier);
            sleep(3 * TICK).await;
            assert_eq!(requests.len(), 1);
        });
    }
}
