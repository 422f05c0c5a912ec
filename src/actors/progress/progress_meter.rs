//! Measures this node's tasks once a second, and collects those of the other members on demand.
//!
//! The ring and `Unfilled` say which partitions are left, and the statistics say how large they
//! are. `dynamo::progress` makes the figures of that. No record is read, and no frame is sent
//! unless this node fetches partitions. No task depends on this actor.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, ResponseFuture, WrapFuture as _};
use futures_util::future::join;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::progress::{Effort, PartitionCopy, Speedometer, Standing};
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::stats::{Count, TableTotal};
use slipring_item::TableSchema;
use slipring_messages::admin::AdminError;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::View;
use slipring_messages::progress::{
    ClusterProgress, DescribeProgress, MeasuredTask, ReadDropped, ReadJobs, ReadProgress, ReadRestores, ReadSizes, Work,
};
use slipring_messages::repair::DescribeRepair;
use slipring_util::calendar::millis;
use tokio::time::{Instant, sleep};

use super::fetches::Fetch;
use super::sizes::{PEER_TIMEOUT, own_sizes, source_sizes};
use crate::cluster::{Cluster, answer_each, receives};
use crate::disk_usage::DiskUsage;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Clones share one state.
#[derive(Clone)]
struct ProgressMeter {
    cluster: Cluster,
    usage: DiskUsage,
    latest: Rc<RefCell<Vec<MeasuredTask>>>,
}

receives! { ProgressMeter:
    Batched<ReadSizes> => batched(),
    Batched<ReadProgress> => batched(),
    Batched<ReadJobs> => batched(),
    DescribeProgress => each(),
}

pub(crate) fn start(cluster: &Cluster) {
    let usage = DiskUsage::of(&cluster.context().storage, cluster.context().aside);
    cluster.start(ProgressMeter { cluster: cluster.clone(), usage, latest: Rc::default() });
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
    async fn measure_for_ever(self) {
        let started = Instant::now();
        let mut trail = Trail::default();
        loop {
            let view = self.cluster.view();
            let mut readings = self.read_fetches(&view, &mut trail).await;
            readings.extend(self.read_drops(&trail).await);
            readings.extend(self.read_restores(&view).await);
            let tasks = trail.follow(&view.local, readings, millis(started.elapsed()));
            self.cluster.metrics().tasks.show(&tasks);
            self.latest.replace(tasks);
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn read_fetches(&self, view: &View, trail: &mut Trail) -> Vec<Reading> {
        let fetches = [Fetch::of_move(view), Fetch::of_refill(view, &self.cluster.context().unfilled)];
        let mut readings = Vec::new();
        for fetch in fetches.into_iter().flatten() {
            let standing = self.standing_of(&fetch, view, &mut trail.source_sizes).await;
            let held_up = self.obstacle_to(&fetch, view).await;
            let job = if fetch.work == Work::Refill { Job::Refill } else { Job::Move };
            let effort =
                Effort { slices: self.cluster.context().client_load.slices(job), is_held_up: held_up.is_some() };
            readings.push(Reading { work: fetch.work, standing, effort, held_up });
        }
        if readings.is_empty() {
            trail.source_sizes.clear();
        }
        readings
    }

    async fn standing_of(&self, fetch: &Fetch, view: &View, known: &mut BTreeMap<PartitionId, Count>) -> Standing {
        let theirs = source_sizes(&self.cluster, view, &fetch.left);
        // Both sides are read at the same time, so that the writes of clients cancel out.
        let (own, theirs) = join(own_sizes(&self.cluster, fetch.partitions.clone()), theirs).await;
        known.extend(theirs);
        let copies = own.iter().map(|size| PartitionCopy {
            has_arrived: !fetch.left.contains(&size.partition),
            own: size.count,
            source: known.get(&size.partition).copied(),
        });
        Standing::of_copies(&Vec::from_iter(copies))
    }

    async fn obstacle_to(&self, fetch: &Fetch, view: &View) -> Option<String> {
        let repair = self.cluster.send(DescribeRepair).await.ok()?.ok()?;
        if !repair.enabled && fetch.work != Work::Refill {
            return Some("anti_entropy.enabled = false".to_owned());
        }
        // A node that comes back from a power cut ignores a pause, and replicas that are down.
        let is_catching_up = self.cluster.context().unfilled.has_unsynced();
        if repair.paused && !is_catching_up {
            return Some("repair is paused".to_owned());
        }
        if self.usage.clone().read().await.refuses_puts {
            return Some("its disk is full".to_owned());
        }
        let away: Vec<&str> = fetch.waits_for(view).into_iter().map(NodeId::as_str).collect();
        (!away.is_empty() && !is_catching_up).then(|| format!("it cannot reach {}", away.join(", ")))
    }

    async fn read_drops(&self, trail: &Trail) -> Vec<Reading> {
        let replies = self.cluster.send_to_all(|| ReadDropped).await;
        let mut tables: BTreeMap<String, TableTotal> = BTreeMap::new();
        for (storage_name, total) in replies.into_iter().flatten() {
            let sum = tables.entry(TableSchema::shown_name(&storage_name).to_owned()).or_default();
            sum.partitions += total.partitions;
            sum.count += total.count;
        }
        tables.retain(|_, left| left.count.items > 0);
        let effort = Effort { slices: self.cluster.context().client_load.slices(Job::Cleanup), is_held_up: false };
        let reading = |(table, left)| {
            let work = Work::Drop { table };
            let earlier = trail.speedometers.get(&work).map(Speedometer::standing);
            Reading { standing: Standing::of_deletion(earlier, left), work, effort, held_up: None }
        };
        tables.into_iter().map(reading).collect()
    }

    async fn read_restores(&self, view: &View) -> Vec<Reading> {
        if view.feature_level < FeatureLevel::SAFE_DEFAULTS {
            return Vec::new();
        }
        let reading = |(work, standing): (Work, Standing)| {
            let effort = Effort { slices: standing.done.items, is_held_up: false };
            Reading { work, standing, effort, held_up: None }
        };
        self.cluster.send(ReadRestores).await.into_iter().flatten().map(reading).collect()
    }

    async fn describe(self, owners: Option<Vec<NodeId>>) -> ClusterProgress {
        let view = self.cluster.view();
        let is_asked =
            |node: &NodeId| view.reachable.contains(node) && owners.as_ref().is_none_or(|owners| owners.contains(node));
        let reports_jobs = |node: &NodeId| {
            owners.is_none()
                && is_asked(node)
                && (*node == view.local || view.feature_level >= FeatureLevel::SAFE_DEFAULTS)
        };
        let replies = self.cluster.ask_all(PEER_TIMEOUT, is_asked, &ReadProgress);
        let jobs = self.cluster.ask_all(PEER_TIMEOUT, reports_jobs, &ReadJobs);
        let (replies, jobs) = join(replies, jobs).await;
        let silent = view.member_ids().filter(|node| is_asked(node) && !replies.contains_key(*node)).cloned().collect();
        let mut tasks: Vec<MeasuredTask> = replies.into_values().flatten().collect();
        tasks.sort_by_key(|task| (task.work.clone(), task.owner.clone()));
        let restores = tasks.extract_if(.., |task| matches!(task.work, Work::Restore { .. })).collect();
        ClusterProgress { tasks, silent, jobs, restores }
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
            let mut progress = speedometer.progress();
            // A task that is held up gets no estimate, because the obstacle's end is unknown.
            progress.eta_s = progress.eta_s.filter(|_| held_up.is_none());
            tasks.push(MeasuredTask::new(local.clone(), work.clone(), progress, held_up));
            self.speedometers.insert(work, speedometer);
        }
        tasks
    }
}

impl Actor for ProgressMeter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.spawn(self.clone().measure_for_ever().into_actor(self));
    }
}

impl Handler<Batched<ReadSizes>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, requests: Batched<ReadSizes>, _: &mut Self::Context) {
        answer_each(requests, |ReadSizes { partitions }| {
            let sizes = own_sizes(&self.cluster, partitions);
            async move { Ok(sizes.await) }
        });
    }
}

impl Handler<Batched<ReadProgress>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadProgress>, _: &mut Self::Context) {
        for at in 0..requests.len() {
            answers.give(at, Ok(self.latest.borrow().clone()));
        }
    }
}

impl Handler<Batched<ReadJobs>> for ProgressMeter {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadJobs>, _: &mut Self::Context) {
        for at in 0..requests.len() {
            answers.give(at, Ok(self.cluster.metrics().jobs.reports()));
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
