//! Walks through the garbage list, slice by slice, and drops tombstones and the payloads of expired
//! values. `sweeper.rs` deletes the records of dropped tables and moved partitions.
//!
//! It asks this node's `Node` shards for one slice at a time, with pauses so that requests are not
//! delayed. `collect_tombstones.rs` asks all members about tombstones. Readers do not depend on it,
//! because a value is hidden as soon as it expires. It decides nothing. If it dies, disk space is
//! freed later.

pub use super::collect_tombstones::GarbageRecipients;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::pacing::Job;
use slipring_dynamo::tombstones::collection::{Kept, KeptCounts};
use slipring_dynamo::tombstones::garbage_list::GarbageEntry;
use slipring_item::TableSchema;
use slipring_messages::admin::AdminError;
use slipring_messages::cluster::{LinksChanged, View, ViewChanged, WallClock};
use slipring_messages::garbage::{DeadRecord, DescribeTombstones, KeptRow, ReapExpired, SweepRecords, TombstoneReport};
use slipring_messages::metadata::ConfirmMetadata;
use slipring_metadata::Setting;
use slipring_metrics::Metrics;
use slipring_storage::Storage;
use slipring_system::boxed_task::spawn_boxed;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::collect_tombstones::{Members, collect};
use super::sweeper::Sweeper;
use crate::backup::blocking::Blocking;
use crate::load::client_load::ClientLoad;
use crate::load::throttle::pause_after_slice;

/// The shortest pause between two slices of a walk.
const SLICE_PAUSE: Duration = Duration::from_millis(50);

/// The shorter pause after a slice of mostly dead records. They are small, but add up on disk.
const DEAD_SLICE_PAUSE: Duration = Duration::from_millis(5);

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

/// The dependencies and settings of a [`GarbageCollector`].
pub struct GarbageParts {
    /// The initial view of the cluster.
    pub view: Arc<View>,
    /// Confirms that the view is current.
    pub confirm: Recipient<ConfirmMetadata>,
    /// This node's shards, in order, for walking the garbage list.
    pub walkers: Vec<Recipient<ReapExpired>>,
    /// The same shards, for sweeping leftover records.
    pub sweepers: Vec<Recipient<SweepRecords>>,
    /// The same shards, for probing and deleting tombstones.
    pub shards: Vec<GarbageRecipients>,
    /// The other members.
    pub peers: BTreeMap<NodeId, GarbageRecipients>,
    /// `garbage.walk_interval_s`.
    pub walk_interval: Duration,
    /// `garbage.tombstones_min_age_s`.
    pub tombstones_min_age: Duration,
    /// The time between the two probes of a tombstone.
    pub settling_time: Duration,
    /// For reclaiming disk space.
    pub storage: Arc<dyn Storage>,
    /// Where the calls run that may wait for the storage.
    pub aside: Blocking,
    pub wall: WallClock,
    /// Whether background work must yield to requests.
    pub client_load: ClientLoad,
    pub metrics: Metrics,
}

/// The garbage collector actor.
pub struct GarbageCollector(Rc<CollectorState>);

/// What the actor and its walks share.
struct CollectorState {
    members: Members,
    walkers: Vec<Recipient<ReapExpired>>,
    walk_interval: Duration,
    sweeper: Rc<Sweeper>,
    configured_min_age: Duration,
    wall: WallClock,
    client_load: ClientLoad,
    collected: Cell<u64>,
    found: RefCell<Vec<Found>>,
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

impl GarbageCollector {
    /// The walks begin when the actor starts.
    pub fn new(parts: GarbageParts) -> Self {
        let found = parts.walkers.iter().map(|_| Found::default()).collect();
        let sweeper =
            Sweeper::new(parts.sweepers, parts.storage, parts.aside, parts.walk_interval, parts.client_load.clone());
        Self(Rc::new(CollectorState {
            members: Members {
                view: RefCell::new(parts.view),
                shards: parts.shards,
                peers: RefCell::new(parts.peers),
                confirm: parts.confirm,
                settling_time: parts.settling_time,
                metrics: parts.metrics,
                disturbances: Cell::new(0),
            },
            walkers: parts.walkers,
            sweeper: Rc::new(sweeper),
            walk_interval: parts.walk_interval,
            configured_min_age: parts.tombstones_min_age,
            wall: parts.wall,
            client_load: parts.client_load,
            collected: Cell::new(0),
            found: RefCell::new(found),
        }))
    }
}

impl CollectorState {
    /// Walks a shard's garbage list repeatedly, until the shard stops.
    async fn walk_for_ever(self: Rc<Self>, shard: usize) {
        let mut young = KeptCounts::default();
        let mut walks_since_count = 0;
        loop {
            sleep(self.walk_interval).await;
            walks_since_count += 1;
            let mut walk =
                Walk { counts_young: young.total() <= walks_since_count * YOUNG_PER_WALK, ..Walk::default() };
            if self.walk(shard, &mut walk).await.is_err() {
                return;
            }
            self.collect_those_of(&mut walk).await;
            self.wait_for_all_but(0, &mut walk).await;
            let met = walk.kept.take_young();
            if !walk.has_leapt {
                young = met;
                walks_since_count = 0;
            }
            walk.kept.merge(&young);
            self.found.borrow_mut()[shard] = Found { kept: walk.kept, ended: Some(Instant::now()) };
            self.members.metrics.garbage.kept(&self.kept());
        }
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
        let own_s = self.configured_min_age.as_secs();
        Duration::from_secs(self.members.view.borrow().retention(&Setting::TOMBSTONES_MIN_AGE_S, own_s))
    }

    async fn walk(self: &Rc<Self>, shard: usize, walk: &mut Walk) -> Result<(), actix::MailboxError> {
        let mut after = None;
        let mut confirmed_ms = None;
        let together = (COLLECTION_SIZE / self.walkers.len()).max(COLLECTION_SIZE_MIN);
        loop {
            let view = Arc::clone(&self.members.view.borrow());
            let reap = ReapExpired {
                after: after.clone(),
                limit: SLICE,
                tombstones_min_age: self.min_age(),
                view,
                confirmed_ms: confirmed_ms.unwrap_or(0),
            };
            let began = Instant::now();
            let slice = match self.walkers[shard].send(reap).await? {
                Ok(slice) => slice,
                Err(error) => {
                    debug!(%error, "a walk through the garbage list has stopped early");
                    return Ok(());
                }
            };
            // A walk asks at most once, and repeats the slice. If the answer is no, it leaves the
            // payloads alone and still counts the tombstones.
            if slice.needs_confirmation && confirmed_ms.is_none() {
                let asked_ms = (self.wall)();
                let is_confirmed = self.members.confirm.send(ConfirmMetadata).await?.is_ok();
                confirmed_ms = Some(if is_confirmed { asked_ms } else { 0 });
                continue;
            }
            walk.kept.merge(&slice.kept);
            let pause = if slice.dead.len() > SLICE / 2 { DEAD_SLICE_PAUSE } else { SLICE_PAUSE };
            walk.candidates.extend(slice.dead);
            after = slice.resume_after;
            if !walk.counts_young
                && let Some(last) = after.as_ref().and_then(GarbageEntry::from_key)
                && last.is_young((self.wall)(), self.min_age())
            {
                after = Some(last.fate.end());
                walk.has_leapt = true;
            }
            if after.is_none() {
                return Ok(());
            }
            pause_after_slice(&self.client_load, Job::Cleanup, began, 0, pause).await;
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
        let now_ms = (self.wall)();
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

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        for shard in 0..self.0.walkers.len() {
            spawn_boxed(Rc::clone(&self.0).walk_for_ever(shard));
            spawn_boxed(Rc::clone(&self.0.sweeper).sweep_for_ever(shard));
        }
    }
}

impl Handler<ViewChanged> for GarbageCollector {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        let before = self.0.members.view.replace(Arc::clone(&view));
        let is_same_cluster =
            before.topology.last_step() == view.topology.last_step() && before.members == view.members;
        let tables: BTreeSet<_> = view.tables.iter().map(|table| table.id).collect();
        let is_dropped = |table: &TableSchema| !tables.contains(&table.id);
        let has_moved = before.topology.transition().is_some() && view.topology.transition().is_none();
        if has_moved || before.tables.iter().any(is_dropped) {
            self.0.sweeper.sweep_now();
        }
        if !is_same_cluster || !before.reachable.is_subset(&view.reachable) {
            self.0.members.disturbances.set(self.0.members.disturbances.get() + 1);
        }
    }
}

impl Handler<LinksChanged<GarbageRecipients>> for GarbageCollector {
    type Result = ();

    fn handle(&mut self, LinksChanged(peers): LinksChanged<GarbageRecipients>, _: &mut Self::Context) {
        self.0.members.peers.replace(peers);
    }
}

impl Handler<DescribeTombstones> for GarbageCollector {
    type Result = Result<TombstoneReport, AdminError>;

    fn handle(&mut self, _: DescribeTombstones, _: &mut Self::Context) -> Self::Result {
        Ok(self.0.report())
    }
}
