//! Measures this node's tasks once a second, and collects those of the other members on demand.
//!
//! The ring and `Unfilled` say which partitions are left, and the census says how large they are.
//! `dynamo::progress` makes the figures of that. No record is read, and no frame is sent unless
//! this node fetches partitions. No task depends on this actor.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, Recipient, ResponseFuture, WrapFuture as _};
use futures_util::future::{join, join_all};
use slipring_dynamo::census::{Count, TableTotal};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::progress::{Effort, PartitionCopy, Speedometer, Standing};
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableSchema;
use slipring_messages::admin::AdminError;
use slipring_messages::cluster::{LinksChanged, View, ViewChanged};
use slipring_messages::progress::{
    ClusterProgress, DescribeProgress, MeasuredTask, ReadDropped, ReadProgress, ReadSizes, Work,
};
use slipring_messages::repair::DescribeRepair;
use slipring_messages::together::Together;
use slipring_metrics::Metrics;
use slipring_system::boxed_task::spawn_boxed;
use slipring_util::calendar::millis;
use tokio::time::{Instant, sleep, timeout};

use super::fetches::Fetch;
use super::sizes::{PEER_PATIENCE, own_sizes, source_sizes};
use crate::coordinator::coordination::ask;
use crate::disk_usage::DiskUsage;
use crate::load::client_load::ClientLoad;
use crate::recovery::unfilled::Unfilled;
use crate::views::Views;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The dependencies of a [`ProgressMeter`].
pub(crate) struct MeterParts {
    /// This node's shards, for the sizes of partitions and for those of dropped tables.
    pub(crate) sizes: Vec<Recipient<ReadSizes>>,
    pub(crate) dropped: Vec<Recipient<ReadDropped>>,
    /// Reports whether copying is paused.
    pub(crate) repair: Recipient<DescribeRepair>,
    pub(crate) unfilled: Arc<Unfilled>,
    pub(crate) usage: DiskUsage,
    pub(crate) client_load: ClientLoad,
    pub(crate) metrics: Metrics,
}

/// The meter of another member.
#[derive(Clone)]
pub(crate) struct MeterPeer {
    pub(crate) sizes: Recipient<Together<ReadSizes>>,
    pub(crate) progress: Recipient<Together<ReadProgress>>,
}

/// Clones share one state.
#[derive(Clone)]
pub(crate) struct ProgressMeter {
    parts: Rc<MeterParts>,
    views: Views,
    peers: Rc<RefCell<BTreeMap<NodeId, MeterPeer>>>,
    latest: Rc<RefCell<Vec<MeasuredTask>>>,
}

/// One look at a task.
struct Reading {
    work: Work,
    standing: Standing,
    effort: Effort,
    held_up: Option<String>,
}

/// What one look leaves to the next.
#[derive(Default)]
struct Trail {
    speedometers: BTreeMap<Work, Speedometer>,
    /// The last size that a source has reported. It still serves while no source answers.
    source_sizes: BTreeMap<PartitionId, Count>,
}

impl ProgressMeter {
    pub(crate) fn new(view: Arc<View>, parts: MeterParts) -> Self {
        Self { parts: Rc::new(parts), views: Views::new(view), peers: Rc::default(), latest: Rc::default() }
    }

    async fn measure_for_ever(self) {
        let started = Instant::now();
        let mut trail = Trail::default();
        loop {
            let view = self.views.now();
            let mut readings = self.read_fetches(&view, &mut trail).await;
            readings.extend(self.read_drops(&trail).await);
            let tasks = trail.follow(&view.local, readings, millis(started.elapsed()));
            self.parts.metrics.tasks.show(&tasks);
            self.latest.replace(tasks);
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn read_fetches(&self, view: &View, trail: &mut Trail) -> Vec<Reading> {
        let fetches = [Fetch::of_move(view), Fetch::of_refill(view, &self.parts.unfilled)];
        let mut readings = Vec::new();
        for fetch in fetches.into_iter().flatten() {
            let standing = self.standing_of(&fetch, view, &mut trail.source_sizes).await;
            let held_up = self.obstacle_to(&fetch, view).await;
            let job = if fetch.work == Work::Refill { Job::Refill } else { Job::Move };
            let effort = Effort { slices: self.parts.client_load.slices(job), is_held_up: held_up.is_some() };
            readings.push(Reading { work: fetch.work, standing, effort, held_up });
        }
        if readings.is_empty() {
            trail.source_sizes.clear();
        }
        readings
    }

    async fn standing_of(&self, fetch: &Fetch, view: &View, known: &mut BTreeMap<PartitionId, Count>) -> Standing {
        let peers = self.peers_that_measure(view);
        let theirs = source_sizes(view, |node| Some(&peers.get(node)?.sizes), &fetch.left);
        // Both sides are read at the same time, so that the writes of clients cancel out.
        let (own, theirs) = join(own_sizes(&self.parts.sizes, fetch.partitions.clone()), theirs).await;
        known.extend(theirs);
        let copies = own.iter().map(|size| PartitionCopy {
            has_arrived: !fetch.left.contains(&size.partition),
            own: size.count,
            source: known.get(&size.partition).copied(),
        });
        Standing::of_copies(&Vec::from_iter(copies))
    }

    async fn obstacle_to(&self, fetch: &Fetch, view: &View) -> Option<String> {
        let repair = self.parts.repair.send(DescribeRepair).await.ok()?.ok()?;
        if !repair.enabled && fetch.work != Work::Refill {
            return Some("anti_entropy.enabled = false".to_owned());
        }
        // A node that comes back from a power cut ignores a pause, and replicas that are down.
        let is_catching_up = self.parts.unfilled.has_unsynced();
        if repair.paused && !is_catching_up {
            return Some("repair is paused".to_owned());
        }
        if self.parts.usage.clone().read().await.refuses_puts {
            return Some("its disk is full".to_owned());
        }
        let away: Vec<&str> = fetch.waits_for(view).into_iter().map(NodeId::as_str).collect();
        (!away.is_empty() && !is_catching_up).then(|| format!("it cannot reach {}", away.join(", ")))
    }

    async fn read_drops(&self, trail: &Trail) -> Vec<Reading> {
        let replies = join_all(self.parts.dropped.iter().map(|shard| shard.send(ReadDropped))).await;
        let mut tables: BTreeMap<String, TableTotal> = BTreeMap::new();
        for (storage_name, total) in replies.into_iter().flatten().flatten() {
            let sum = tables.entry(TableSchema::shown_name(&storage_name).to_owned()).or_default();
            sum.partitions += total.partitions;
            sum.count += total.count;
        }
        tables.retain(|_, left| left.count.items > 0);
        let effort = Effort { slices: self.parts.client_load.slices(Job::Cleanup), is_held_up: false };
        let reading = |(table, left)| {
            let work = Work::Drop { table };
            let earlier = trail.speedometers.get(&work).map(Speedometer::standing);
            Reading { standing: Standing::of_deletion(earlier, left), work, effort, held_up: None }
        };
        tables.into_iter().map(reading).collect()
    }

    /// Returns the reachable members, unless some member may not know the requests.
    fn peers_that_measure(&self, view: &View) -> BTreeMap<NodeId, MeterPeer> {
        if view.feature_level < FeatureLevel::MEASURED_TASKS {
            return BTreeMap::new();
        }
        let mut peers = self.peers.borrow().clone();
        peers.retain(|node, _| view.reachable.contains(node));
        peers
    }

    async fn describe(self, owners: Option<Vec<NodeId>>) -> ClusterProgress {
        let view = self.views.now();
        let is_wanted = |node: &NodeId| owners.as_ref().is_none_or(|owners| owners.contains(node));
        let peers = self.peers_that_measure(&view).into_iter().filter(|(node, _)| is_wanted(node));
        let requests = peers.map(async |(node, peer)| {
            let reply = timeout(PEER_PATIENCE, ask(Some(&peer.progress), ReadProgress)).await;
            (node, reply.ok().and_then(Result::ok))
        });
        let mut cluster = ClusterProgress::default();
        for (node, reply) in join_all(requests).await {
            match reply {
                Some(tasks) => cluster.tasks.extend(tasks),
                None => cluster.silent.push(node),
            }
        }
        if is_wanted(&view.local) {
            cluster.tasks.extend_from_slice(&self.latest.borrow());
        }
        cluster.tasks.sort_by_key(|task| (task.work.clone(), task.owner.clone()));
        cluster
    }
}

impl Trail {
    /// Returns the figures of the running tasks, and forgets those that have ended.
    fn follow(&mut self, local: &NodeId, readings: Vec<Reading>, now_ms: u64) -> Vec<MeasuredTask> {
        let mut earlier = std::mem::take(&mut self.speedometers);
        let mut tasks = Vec::new();
        for Reading { work, standing, effort, held_up } in readings {
            let mut speedometer = earlier.remove(&work).unwrap_or_else(|| Speedometer::new(now_ms, standing, effort));
            speedometer.observe(now_ms, standing, effort);
            tasks.push(MeasuredTask::new(local.clone(), work.clone(), speedometer.progress(), held_up));
            self.speedometers.insert(work, speedometer);
        }
        tasks
    }
}

impl Actor for ProgressMeter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        ctx.spawn(self.clone().measure_for_ever().into_actor(self));
    }
}

impl Handler<ViewChanged> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        self.views.replace(view);
    }
}

impl Handler<LinksChanged<MeterPeer>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, LinksChanged(peers): LinksChanged<MeterPeer>, _: &mut Self::Context) {
        self.peers.replace(peers);
    }
}

impl Handler<Together<ReadSizes>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadSizes>, _: &mut Self::Context) {
        for (at, ReadSizes { partitions }) in requests.into_iter().enumerate() {
            let parts = Rc::clone(&self.parts);
            let reply = answers.to(at);
            spawn_boxed(async move { reply.give(Ok(own_sizes(&parts.sizes, partitions).await)) });
        }
    }
}

impl Handler<Together<ReadProgress>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadProgress>, _: &mut Self::Context) {
        for at in 0..requests.len() {
            answers.give(at, Ok(self.latest.borrow().clone()));
        }
    }
}

impl Handler<DescribeProgress> for ProgressMeter {
    type Result = ResponseFuture<Result<ClusterProgress, AdminError>>;

    fn handle(&mut self, DescribeProgress { owners, .. }: DescribeProgress, _: &mut Self::Context) -> Self::Result {
        let meter = self.clone();
        Box::pin(async move { Ok(meter.describe(owners).await) })
    }
}
