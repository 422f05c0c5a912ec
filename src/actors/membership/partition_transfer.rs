//! Advances moving partitions. It reports when this node has fetched a partition, and when the old
//! replicas may release it.
//!
//! `AntiEntropy` does the fetching, and reports every comparison. `Transfers` decides the next
//! step, and the metadata log applies it on all nodes. Operators ask this actor for the progress,
//! which it takes from the ring, and within a partition from the fetching node's `ProgressMeter`.
//! If it dies, so does the process. Fetched records are on disk, and are compared again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, ResponseActFuture, WrapFuture as _};
use futures_util::future::join;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::progress::STALLED_AFTER;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::topology::{Phase, Topology, Transition};
use slipring_dynamo::ring::transfer::{MovingQuorum, Transfers};
use slipring_messages::admin::AdminError;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::progress::{ClusterProgress, DescribeProgress};
use slipring_messages::ring::{
    ChangeRing, DescribeTasks, MoveTended, RangeCompared, SeeToTries, TaskRow, TaskState, TendMove,
};
use slipring_metadata::RingChange;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::cluster::{Cluster, answer_each, receives};
use crate::hints::count_hints;

/// How often partitions are checked for their next step. All that are ready go into one proposal.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// How often a node is asked whether it is still at work, while none of its partitions arrives.
const INQUIRY_INTERVAL: Duration = Duration::from_secs(15);

/// The window over which the speed of a move is measured.
const SPEED_WINDOW: Duration = Duration::from_secs(30);

/// The most partitions in one command.
const BATCH_MAX: usize = 256;

/// This node's part in moving partitions.
struct PartitionTransfer {
    cluster: Cluster,
    view: Arc<View>,
    transfers: Transfers,
    /// Whether a proposal is in flight.
    busy: bool,
    /// Whether anything has changed since the last check. If not, there can be no new step.
    has_news: bool,
    errors: BTreeMap<PartitionId, String>,
    /// A ring epoch, and how many partitions each node takes over in that ring.
    fetched: (u64, BTreeMap<NodeId, usize>),
    progress: BTreeMap<NodeId, Progress>,
    /// Members that own no partitions any more, and since when. No other membership change is
    /// accepted until they have left.
    leavers: BTreeMap<NodeId, Instant>,
}

/// One node's progress in fetching partitions.
struct Progress {
    total: usize,
    awaited: usize,
    /// Samples of `awaited` with their times, the oldest first.
    seen: VecDeque<(Instant, usize)>,
    /// The last time at which a partition arrived, or the node is known to have worked on one.
    moved: Instant,
    is_stalled: bool,
}

receives! { PartitionTransfer:
    RangeCompared,
    Batched<TendMove> => batched(),
    DescribeTasks => each(),
}

pub(crate) fn start(cluster: &Cluster) {
    let mut transfer = PartitionTransfer {
        cluster: cluster.clone(),
        view: cluster.view(),
        transfers: Transfers::default(),
        busy: false,
        has_news: true,
        errors: BTreeMap::new(),
        fetched: (0, BTreeMap::new()),
        progress: BTreeMap::new(),
        leavers: BTreeMap::new(),
    };
    transfer.follow();
    cluster.subscribe(cluster.start(transfer));
}

impl PartitionTransfer {
    fn look(&mut self, ctx: &mut Context<Self>) {
        self.measure();
        if self.busy {
            return;
        }
        if std::mem::take(&mut self.has_news)
            && let Some(change) = self.next_step()
        {
            return self.propose(change, ctx);
        }
        self.leave(ctx);
    }

    /// Returns the next change that this node should propose for the moving partitions.
    fn next_step(&self) -> Option<RingChange> {
        let (topology, local) = (&self.view.topology, &self.view.local);
        let (quorums, reachable) = (quorums(&self.view), &self.view.reachable);
        let is_reachable = |node: &NodeId| reachable.contains(node);
        let ring_epoch = topology.ring().epoch();
        let mut partitions = self.transfers.complete(topology, local, &quorums, is_reachable);
        if !partitions.is_empty() {
            partitions.truncate(BATCH_MAX);
            return Some(RingChange::Arrived { node: local.clone(), ring_epoch, partitions });
        }
        partitions = self.transfers.releasable(topology, local, &quorums, is_reachable);
        partitions.truncate(BATCH_MAX);
        (!partitions.is_empty()).then_some(RingChange::Release { ring_epoch, partitions })
    }

    /// Leaves the cluster if this node has neither partitions nor hints left.
    fn leave(&mut self, ctx: &mut Context<Self>) {
        let node = self.view.local.clone();
        if !self.view.is_member(&node) || self.view.topology.nodes().contains(&node) {
            return;
        }
        self.busy = true;
        let cluster = self.cluster.clone();
        let counted = async move { count_hints(&cluster).await };
        let counted = counted.into_actor(self).map(|counted, transfer, ctx| {
            transfer.busy = false;
            let is_free = counted.is_ok_and(|pending| pending.iter().all(|of_one| of_one.keys == 0));
            if is_free {
                info!("this node has no partitions or hints left: leaving the cluster");
                transfer.propose(RingChange::Dismiss { node }, ctx);
            }
        });
        ctx.spawn(counted);
    }

    fn propose(&mut self, change: RingChange, ctx: &mut Context<Self>) {
        self.busy = true;
        let asked = self.cluster.send(ChangeRing { change });
        let heard = asked.into_actor(self).map(|answer, transfer, _| {
            (transfer.busy, transfer.has_news) = (false, true);
            if let Ok(Err(error)) = answer {
                warn!(%error, "the cluster could not agree on the next step of a partition move: will retry");
            }
        });
        ctx.spawn(heard);
    }

    /// Updates the state after the ring's epoch has changed.
    fn follow(&mut self) {
        self.follow_leavers();
        let topology = &self.view.topology;
        self.has_news = true;
        self.transfers.follow(topology);
        self.errors.retain(|partition, _| topology.phase(*partition) == Phase::Copying);
        let ring_epoch = topology.ring().epoch();
        if self.fetched.0 != ring_epoch {
            self.fetched = (ring_epoch, fetched(topology));
        }
        let (left, now) = (left(topology), Instant::now());
        let totals = if topology.transition().is_some() { &self.fetched.1 } else { &BTreeMap::new() };
        self.progress.retain(|node, _| totals.contains_key(node));
        for (node, total) in totals {
            let awaited = left.get(node).copied().unwrap_or(0);
            let fresh = || Progress { total: *total, awaited, seen: VecDeque::new(), moved: now, is_stalled: false };
            self.progress.entry(node.clone()).or_insert_with(fresh).follow(*total, awaited, now);
        }
    }

    fn follow_leavers(&mut self) {
        let View { topology, members, .. } = &*self.view;
        let owners = topology.nodes();
        let leavers = members.iter().map(|known| &known.member.id).filter(|node| !owners.contains(node));
        let since = |node: &NodeId| self.leavers.get(node).copied().unwrap_or_else(Instant::now);
        self.leavers = leavers.map(|node| (node.clone(), since(node))).collect();
    }

    /// Asks the nodes that have been quiet for a while, before they would count as stalled.
    fn inquire(&mut self, ctx: &mut Context<Self>) {
        let is_quiet = |progress: &Progress| progress.awaited > 0 && progress.moved.elapsed() >= INQUIRY_INTERVAL;
        let quiet = self.progress.iter().filter(|(_, progress)| is_quiet(progress));
        let quiet: Vec<NodeId> = quiet.map(|(node, _)| node.clone()).collect();
        if !quiet.is_empty() {
            ctx.spawn(self.ask_meters(quiet).into_actor(self).map(|measured, transfer, _| transfer.hear(&measured)));
        }
    }

    fn ask_meters(&self, owners: Vec<NodeId>) -> impl Future<Output = ClusterProgress> + use<> {
        let asked = self.cluster.send(DescribeProgress::of(owners));
        async move { asked.await.ok().and_then(Result::ok).unwrap_or_default() }
    }

    fn hear(&mut self, measured: &ClusterProgress) {
        let Some(moving) = self.view.topology.transition() else { return };
        for (node, progress) in &mut self.progress {
            let Some(task) = measured.of_move(moving.began(), node) else { continue };
            if let Some(worked) = Instant::now().checked_sub(Duration::from_secs(task.progress.idle_s)) {
                progress.moved = progress.moved.max(worked);
            }
        }
    }

    fn measure(&mut self) {
        let now = Instant::now();
        let last_moved = self.progress.values().map(|progress| progress.moved).max().unwrap_or(now);
        for (node, progress) in &mut self.progress {
            progress.observe(now);
            // A node that has all its partitions only waits for the others.
            if progress.awaited == 0 {
                progress.moved = last_moved;
            }
            let is_stalled = now - progress.moved >= STALLED_AFTER;
            if is_stalled && !progress.is_stalled {
                warn!(owner = %node, left = progress.awaited, idle_s = STALLED_AFTER.as_secs(), "a partition move has stalled: see `tasks`");
            }
            progress.is_stalled = is_stalled;
        }
        let left = self.progress.values().map(|progress| progress.awaited).sum();
        let stalled = self.progress.values().filter(|progress| progress.is_stalled).count();
        self.cluster.metrics().ring.moves(left, stalled);
    }

    fn rows(&self, measured: &ClusterProgress, mut report: BTreeMap<NodeId, MoveTended>) -> Vec<TaskRow> {
        if self.progress.is_empty() {
            return self.leavers.iter().map(|(node, since)| self.leaver_row(node, *since)).collect();
        }
        let mut rows: Vec<TaskRow> = self.progress.iter().map(|(node, progress)| self.row(node, progress)).collect();
        for row in &mut rows {
            row.report = report.remove(&row.owner);
            if row.report.is_none() {
                // The earlier speed of an owner that does not answer tells nothing.
                (row.eta_s, row.per_minute) = (None, 0.0);
                continue;
            }
            let Some(task) = measured.of_move(row.began, &row.owner) else { continue };
            row.eta_s = task.progress.eta_s;
            if let Some(report) = &mut row.report {
                report.held_up = report.held_up.take().or_else(|| task.held_up.clone());
            }
        }
        rows
    }

    /// Describes a node's part in the move by whole partitions.
    fn row(&self, node: &NodeId, progress: &Progress) -> TaskRow {
        let now = Instant::now();
        let per_minute = progress.per_minute(now);
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let state = match (progress.is_stalled, progress.awaited) {
            (true, _) => TaskState::Stalled,
            (false, 0) => TaskState::Releasing,
            (false, _) => TaskState::Copying,
        };
        let moving = self.view.topology.transition();
        TaskRow {
            began: moving.map_or(0, Transition::began),
            owner: node.clone(),
            returns: moving.is_some_and(Transition::returns),
            state,
            done: count(progress.total - progress.awaited.min(progress.total)),
            total: count(progress.total),
            per_minute,
            eta_s: (per_minute > 0.0 && progress.awaited > 0)
                .then(|| (60.0 * progress.awaited as f64 / per_minute).ceil() as u64),
            idle_s: (now - progress.moved).as_secs(),
            report: None,
        }
    }

    /// Describes a member that has handed over its partitions and only has to leave.
    fn leaver_row(&self, node: &NodeId, since: Instant) -> TaskRow {
        let held_up = match self.view.reachable.contains(node) {
            true if since.elapsed() < STALLED_AFTER => None,
            true => Some("it still hands over what it keeps for other nodes, and leaves then"),
            false => Some("it is down; if it does not come back, it is taken out by itself after a while"),
        };
        TaskRow {
            began: self.view.topology.epoch(),
            owner: node.clone(),
            returns: false,
            state: TaskState::Releasing,
            done: 0,
            total: 0,
            per_minute: 0.0,
            eta_s: None,
            idle_s: since.elapsed().as_secs(),
            report: Some(MoveTended { held_up: held_up.map(str::to_owned), ..MoveTended::default() }),
        }
    }

    /// Reports this node's part in the move that began in epoch `began`, and retries it if asked.
    fn tend(&mut self, TendMove { began, retry }: TendMove) -> impl Future<Output = MoveTended> + use<> {
        let is_known = self.view.topology.transition().is_some_and(|moving| moving.began() == began);
        let last_error = self.errors.values().next().cloned().filter(|_| is_known);
        self.has_news |= retry;
        if retry && is_known {
            info!(began, "retrying stalled partition moves at an operator's request");
        }
        let asked = is_known.then(|| self.cluster.send(SeeToTries { now: retry }));
        async move {
            let Some(asked) = asked else { return MoveTended::default() };
            MoveTended { last_error, ..asked.await.unwrap_or_default() }
        }
    }

    /// Asks each new owner for its part in the move. A retry goes to all reachable members.
    fn ask_owners(&self, began: u64, retry: bool) -> impl Future<Output = BTreeMap<NodeId, MoveTended>> + use<> {
        let mut asked = self.view.reachable.clone();
        asked.retain(|node| retry || self.progress.contains_key(node));
        self.cluster.ask_all(Duration::MAX, move |node| asked.contains(node), &TendMove { began, retry })
    }
}

impl Progress {
    fn follow(&mut self, total: usize, awaited: usize, now: Instant) {
        self.total = total;
        if awaited != self.awaited {
            self.awaited = awaited;
            self.moved = now;
        }
    }

    fn observe(&mut self, now: Instant) {
        self.seen.push_back((now, self.awaited));
        while self.seen.front().is_some_and(|(at, _)| now - *at > SPEED_WINDOW) {
            self.seen.pop_front();
        }
    }

    fn per_minute(&self, now: Instant) -> f64 {
        let Some((since, before)) = self.seen.front() else { return 0.0 };
        let minutes = (now - *since).as_secs_f64() / 60.0;
        if minutes > 0.0 { before.saturating_sub(self.awaited) as f64 / minutes } else { 0.0 }
    }
}

/// Returns the distinct quorums of all tables.
fn quorums(view: &View) -> BTreeSet<MovingQuorum> {
    let none = BTreeMap::new();
    let resized = view.topology.transition().map_or(&none, Transition::resized);
    let of_table = |table: &slipring_item::TableSchema| {
        let now = MovingQuorum::from(view.declared(Some(table)));
        match resized.get(&table.id.0) {
            Some(before) => MovingQuorum { before: before.map(usize::from), ..now },
            None => now,
        }
    };
    view.tables.iter().map(of_table).chain([view.quorum.into()]).collect()
}

/// Counts the partitions that each node takes over. If the move only releases old replicas, the
/// first member is listed with 0 to represent it.
fn fetched(topology: &Topology) -> BTreeMap<NodeId, usize> {
    let mut nodes: BTreeMap<NodeId, usize> = BTreeMap::new();
    if topology.transition().is_none() {
        return nodes;
    }
    for partition in topology.ring().partition_ids() {
        for node in topology.newcomers(partition) {
            *nodes.entry(node.clone()).or_default() += 1;
        }
    }
    if nodes.is_empty() {
        nodes.extend(topology.ring().members().first().map(|member| (member.id.clone(), 0)));
    }
    nodes
}

/// Counts the partitions that each node has yet to fetch.
fn left(topology: &Topology) -> BTreeMap<NodeId, usize> {
    let mut nodes: BTreeMap<NodeId, usize> = BTreeMap::new();
    for partition in topology.moving() {
        for node in topology.awaited(partition) {
            *nodes.entry(node.clone()).or_default() += 1;
        }
    }
    nodes
}

impl Actor for PartitionTransfer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.run_interval(LOOK_INTERVAL, Self::look);
        ctx.run_interval(INQUIRY_INTERVAL, Self::inquire);
    }
}

impl Handler<ViewChanged> for PartitionTransfer {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        let before = std::mem::replace(&mut self.view, view);
        self.has_news = true;
        if before.topology.epoch() == self.view.topology.epoch() {
            return self.follow_leavers();
        }
        self.follow();
        let topology = &self.view.topology;
        match (before.topology.transition(), topology.transition()) {
            (None, Some(moving)) => {
                let (copying, switched) = (moving.count(Phase::Copying), moving.count(Phase::Switched));
                info!(epoch = topology.epoch(), copying, switched, "a partition move has started");
            }
            (Some(_), None) => info!(epoch = topology.epoch(), "all partitions have moved"),
            (Some(moved), Some(moving)) if moving.returns() && !moved.returns() => {
                let (copying, switched) = (moving.count(Phase::Copying), moving.count(Phase::Switched));
                info!(
                    epoch = topology.epoch(),
                    copying, switched, "a move was cancelled: returning partitions to their previous owners"
                );
            }
            _ => {}
        }
    }
}

impl Handler<RangeCompared> for PartitionTransfer {
    type Result = ();

    fn handle(&mut self, compared: RangeCompared, _: &mut Self::Context) {
        let RangeCompared { peer, partition, local_epoch, peer_epoch, outcome } = compared;
        self.has_news = true;
        self.transfers.adopted(&peer, partition, peer_epoch);
        self.transfers.adopted(&self.view.local, partition, local_epoch);
        match outcome {
            Ok(are_equal) => {
                if are_equal {
                    self.transfers.compared(&peer, partition, peer_epoch.min(local_epoch));
                }
                self.errors.remove(&partition);
            }
            Err(error) => {
                self.errors.insert(partition, format!("{partition} from {peer}: {error}"));
            }
        }
    }
}

/// Another member asks on behalf of an operator.
impl Handler<Batched<TendMove>> for PartitionTransfer {
    type Result = ();

    fn handle(&mut self, requests: Batched<TendMove>, _: &mut Self::Context) {
        answer_each(requests, |request| {
            let tended = self.tend(request);
            async move { Ok(tended.await) }
        });
    }
}

impl Handler<DescribeTasks> for PartitionTransfer {
    type Result = ResponseActFuture<Self, Result<Vec<TaskRow>, AdminError>>;

    fn handle(&mut self, DescribeTasks { retry }: DescribeTasks, _: &mut Self::Context) -> Self::Result {
        let Some(began) = self.view.topology.transition().map(Transition::began) else {
            return Box::pin(actix::fut::ready(Ok(self.rows(&ClusterProgress::default(), BTreeMap::new()))));
        };
        let measured = self.ask_meters(self.progress.keys().cloned().collect());
        let report = self.ask_owners(began, retry == Some(began));
        Box::pin(join(measured, report).into_actor(self).map(|(measured, report), transfer, _| {
            transfer.hear(&measured);
            transfer.measure();
            Ok(transfer.rows(&measured, report))
        }))
    }
}
