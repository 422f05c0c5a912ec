//! Walks through the garbage list, slice by slice, and drops tombstones and the payloads of expired
//! values. `sweeper.rs` deletes the records of dropped tables and moved partitions.
//!
//! It asks this node's `Node` shards for one slice at a time, with pauses so that requests are not
//! delayed. `collect_tombstones.rs` asks all members about tombstones. Readers do not depend on it,
//! because a value is hidden as soon as it expires. It decides nothing. If it dies, disk space is
//! freed later.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use slipring_dynamo::pacing::Job;
use slipring_dynamo::tombstones::collection::{Kept, KeptCounts};
use slipring_dynamo::tombstones::garbage_list::{Cutoff, GarbageEntry};
use slipring_messages::admin::AdminError;
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::garbage::{DeadRecord, DescribeTombstones, KeptRow, ReapExpired, TombstoneReport};
use slipring_messages::metadata::ConfirmMetadata;
use slipring_metadata::Setting;
use slipring_system::boxed_task::spawn_boxed;
use slipring_util::backoff::Backoff;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::collect_tombstones::{Members, collect};
use crate::background::{self, BackgroundJob, JobError, Outcome};
use crate::cluster::{Cluster, receives};

/// The shortest pause between two slices of a walk.
const SLICE_PAUSE: Duration = Duration::from_millis(50);

/// The shorter pause after a slice of mostly dead records. They are small, but add up on disk.
const DEAD_SLICE_PAUSE: Duration = Duration::from_millis(5);

/// The pause between two walks while a purge waits for them.
const PURGE_INTERVAL: Duration = Duration::from_secs(3);

/// Records read per slice.
const SLICE: usize = 256;

/// How many tombstones are collected at once, over all shards. They stay in memory for the half
/// minute that a collection takes.
const COLLECTION_SIZE: usize = 262_144;

/// The most collections that a walk runs concurrently.
const COLLECTIONS: usize = 3;

/// The smallest number of tombstones that one shard collects at once.
const COLLECTION_SIZE_MIN: usize = 65_536;

/// Young tombstones are listed only to be counted. A walk leaps over them unless that comes to at
/// most this many for each walk since the last count.
const YOUNG_PER_WALK: u64 = 10_000;

struct GarbageCollector {
    view: Arc<View>,
    state: Rc<CollectorState>,
}

receives! { GarbageCollector:
    DescribeTombstones => each(),
}

/// What the actor and its walks share.
struct CollectorState {
    members: Members,
    collected: Cell<u64>,
    /// By shard.
    found: RefCell<Vec<Found>>,
}

/// Walks one shard's garbage list in each step.
struct Walker {
    state: Rc<CollectorState>,
    shard: usize,
    interval: Duration,
    /// The young tombstones, as of their last count.
    young: KeptCounts,
    walks_since_count: u64,
}

/// What the last walk through one shard has found.
#[derive(Default)]
struct Found {
    kept: KeptCounts,
    ended: Option<Instant>,
}

/// The state of a running walk through one shard.
#[derive(Default)]
struct Walk {
    counts_young: bool,
    /// Whether it has left out young tombstones.
    has_leapt: bool,
    kept: KeptCounts,
    /// Tombstones that the other members have to be asked about.
    candidates: Vec<DeadRecord>,
    /// The running collections, the oldest first. Each yields the kept counts and the number
    /// deleted.
    collections: VecDeque<JoinHandle<(KeptCounts, u64)>>,
}

pub(super) fn start(cluster: &Cluster) {
    let state = Rc::new(CollectorState {
        members: Members { cluster: cluster.clone(), disturbances: Cell::new(0) },
        collected: Cell::new(0),
        found: RefCell::new((0..cluster.shards()).map(|_| Found::default()).collect()),
    });
    let interval = Duration::from_secs(cluster.config().garbage.walk_interval_s);
    for shard in 0..cluster.shards() {
        let walker =
            Walker { state: Rc::clone(&state), shard, interval, young: KeptCounts::default(), walks_since_count: 0 };
        background::start_after(interval, cluster, walker);
    }
    cluster.subscribe(cluster.start(GarbageCollector { view: cluster.view(), state }));
}

impl BackgroundJob for Walker {
    const NAME: &str = "tombstones";

    fn backoff(&self) -> Backoff {
        Backoff::between(self.interval, self.interval)
    }

    async fn step(&mut self) -> Result<Outcome, JobError> {
        let state = &self.state;
        self.walks_since_count += 1;
        let counts_young = self.young.total() <= self.walks_since_count * YOUNG_PER_WALK;
        let mut walk = Walk { counts_young, ..Walk::default() };
        // A walk that has stopped early still collects what it has found.
        let walked = state.walk(self.shard, &mut walk).await;
        state.collect_those_of(&mut walk).await;
        state.wait_for_all_but(0, &mut walk).await;
        let met = walk.kept.take_young();
        if !walk.has_leapt {
            self.young = met;
            self.walks_since_count = 0;
        }
        walk.kept.merge(&self.young);
        state.found.borrow_mut()[self.shard] = Found { kept: walk.kept, ended: Some(Instant::now()) };
        state.cluster().metrics().garbage.kept(&state.kept());
        let is_awaited = due_for_purge(&state.cluster().view()) != Default::default();
        walked.map(|()| Outcome::Idle(if is_awaited { PURGE_INTERVAL.min(self.interval) } else { self.interval }))
    }

    fn is_news(before: &View, now: &View) -> bool {
        due_for_purge(before) != due_for_purge(now)
    }
}

fn due_for_purge(view: &View) -> (Cutoff, Option<u64>) {
    (view.purges.due_tombstones(), view.purges.due_values_ms())
}

impl CollectorState {
    fn cluster(&self) -> &Cluster {
        &self.members.cluster
    }

    /// Starts collecting the walk's candidates in the background.
    async fn collect_those_of(self: &Rc<Self>, walk: &mut Walk) {
        self.wait_for_all_but(COLLECTIONS - 1, walk).await;
        if !walk.candidates.is_empty() {
            let (state, candidates) = (Rc::clone(self), std::mem::take(&mut walk.candidates));
            walk.collections.push_back(spawn_boxed(async move {
                let mut kept = KeptCounts::default();
                let collected = collect(&state.members, candidates, &mut kept).await;
                (kept, collected)
            }));
        }
    }

    async fn wait_for_all_but(&self, count: usize, walk: &mut Walk) {
        while walk.collections.len() > count {
            let Some(collection) = walk.collections.pop_front() else { return };
            if let Ok((kept, collected)) = collection.await {
                walk.kept.merge(&kept);
                self.collected.set(self.collected.get() + collected);
            }
        }
    }

    fn min_age(&self) -> Duration {
        let own_s = self.cluster().config().garbage.tombstones_min_age_s;
        Duration::from_secs(self.cluster().view().retention(&Setting::TOMBSTONES_MIN_AGE_S, own_s))
    }

    async fn walk(self: &Rc<Self>, shard: usize, walk: &mut Walk) -> Result<(), JobError> {
        let mut after = None;
        let mut confirmed_ms = None;
        let together = (COLLECTION_SIZE / self.cluster().shards()).max(COLLECTION_SIZE_MIN);
        loop {
            let view = self.cluster().view();
            let reap = ReapExpired {
                after: after.clone(),
                limit: SLICE,
                tombstones_min_age: self.min_age(),
                view,
                confirmed_ms: confirmed_ms.unwrap_or(0),
            };
            let began = Instant::now();
            let slice = self.cluster().send_to(shard, reap).await??;
            // A walk asks at most once, and repeats the slice. If the answer is no, it leaves the
            // payloads alone and still counts the tombstones.
            if slice.needs_confirmation && confirmed_ms.is_none() {
                let asked_ms = self.cluster().now_ms();
                let is_confirmed = self.cluster().send(ConfirmMetadata).await?.is_ok();
                confirmed_ms = Some(if is_confirmed { asked_ms } else { 0 });
                continue;
            }
            walk.kept.merge(&slice.kept);
            let pause = if slice.dead.len() > SLICE / 2 { DEAD_SLICE_PAUSE } else { SLICE_PAUSE };
            walk.candidates.extend(slice.dead);
            after = slice.resume_after;
            if !walk.counts_young
                && let Some(last) = after.as_ref().and_then(GarbageEntry::from_key)
                && last.is_young(self.cluster().now_ms(), self.min_age())
                && !self.cluster().view().purges.due_tombstones().covers(&last)
            {
                after = Some(last.fate.end());
                walk.has_leapt = true;
            }
            if after.is_none() {
                return Ok(());
            }
            sleep(self.cluster().context().client_load.pause_after(Job::Cleanup, began, 0).max(pause)).await;
            if walk.candidates.len() >= together {
                self.collect_those_of(walk).await;
            }
        }
    }

    fn kept(&self) -> KeptCounts {
        let mut kept = KeptCounts::default();
        self.found.borrow().iter().for_each(|found| kept.merge(&found.kept));
        kept
    }

    fn report(&self) -> TombstoneReport {
        let now_ms = self.cluster().now_ms();
        let row = |(why, is_expired, count): (&Kept, bool, slipring_dynamo::tombstones::collection::Count)| KeptRow {
            why: why.clone(),
            is_expired,
            records: count.records,
            oldest_s: now_ms.saturating_sub(count.oldest_ms.unwrap_or(now_ms)) / 1_000,
        };
        let ends: BTreeSet<Option<Instant>> = self.found.borrow().iter().map(|found| found.ended).collect();
        TombstoneReport {
            // `None` sorts first, so the result is `None` until every shard has been walked.
            walked_s_ago: ends.into_iter().next().flatten().map(|ended| ended.elapsed().as_secs()),
            min_age_s: self.min_age().as_secs(),
            kept: self.kept().iter().map(row).collect(),
            collected: self.collected.get(),
        }
    }
}

impl Actor for GarbageCollector {
    type Context = Context<Self>;
}

impl Handler<ViewChanged> for GarbageCollector {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        let before = std::mem::replace(&mut self.view, Arc::clone(&view));
        let is_same_cluster =
            before.topology.last_step() == view.topology.last_step() && before.members == view.members;
        if !is_same_cluster || !before.reachable.is_subset(&view.reachable) {
            self.state.members.disturbances.update(|count| count + 1);
        }
    }
}

impl Handler<DescribeTombstones> for GarbageCollector {
    type Result = Result<TombstoneReport, AdminError>;

    fn handle(&mut self, _: DescribeTombstones, _: &mut Self::Context) -> Self::Result {
        Ok(self.state.report())
    }
}
