//! Measures the load on this node's partitions and keys. It reports the load to the other members,
//! and the load of all members to operators.
//!
//! It collects the counts of its `Node` shards once a second. It asks the `ReplicationCoordinator`s
//! for their hot keys only on demand. It also tells background work whether the node has clients,
//! and the metrics how much it stores of each table. If it dies, the rates are unknown until the
//! next start. Requests do not depend on it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, MessageResult, ResponseFuture};
use futures_util::future::join_all;
use slipring_config::Config;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::load::client_presence::ClientPresence;
use slipring_dynamo::load::decay::Decay;
use slipring_dynamo::load::hot_keys::{Grouping, KeyGroup};
use slipring_dynamo::load::patience::Patience;
use slipring_dynamo::load::ranking::Ranking;
use slipring_dynamo::load::work::LoadWeights;
use slipring_dynamo::load::{Balance, LoadCount, LoadMeter, LoadRates, most_loaded_first};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::stats::Count;
use slipring_messages::admin::AdminError;
use slipring_messages::batched::Batched;
use slipring_messages::cluster::ViewChanged;
use slipring_messages::load::{
    ClusterKeyGroups, ClusterLoad, DescribeImbalance, DescribeKeyGroups, DescribeLoad, Enlist, LoadTotals, MemberLoad,
    NodeLoad, PartitionLoad, RankKeyGroups, RankKeys, ReadKeyGroups, ReadLoad, ReadTableSizes, TakeCounts,
};
use slipring_metadata::Setting;
use slipring_system::boxed_task::spawn_boxed;
use slipring_util::calendar::millis;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::cluster::{Cluster, answer_each, receives};

/// The half-life of load measurements: short enough to see a hot spot within seconds, and long
/// enough to smooth bursts.
pub(crate) const LOAD_DECAY: Decay = Decay::with_half_life_ms(10_000);

/// How many of the hottest keys each worker tracks, and how many are merged.
pub(crate) const KEYS_MAX: usize = 256;

/// The most bytes of keys in a reply. It must fit into the smallest configurable frame, 1 MiB.
const KEY_BYTES_MAX: usize = 512 * 1024;

/// The most partitions that a node reports. In larger rings it reports the busiest ones.
pub(crate) const PARTITIONS_MAX: usize = 1_024;

/// A key whose request rate is certainly below this, per second, is not listed.
const LISTED_PER_S: f64 = 0.01;

/// How often the shards' counts are taken.
const TAKE_INTERVAL: Duration = Duration::from_secs(1);

/// How often this node compares its load with the others', and measures its tables.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// Below this many replica requests per second in the whole cluster, nothing is logged or done
/// about an imbalance.
pub(crate) const LOGGED_PER_S: f64 = slipring_dynamo::load::NOISE_PER_S;

/// After this many half-lives, load that was measured before a move has decayed to a sixteenth.
pub(crate) const SETTLING_HALF_LIVES: u64 = 4;

/// Returns the CPU time of this process since its start, or `None` if the system does not report
/// it. It is injected so that a simulation does not depend on the machine.
pub type CpuClock = Arc<dyn Fn() -> Option<Duration> + Send + Sync>;

struct LoadMonitor(Rc<MonitorState>);

receives! { LoadMonitor:
    Enlist,
    DescribeImbalance,
    Batched<ReadLoad> => batched(),
    DescribeLoad => each(),
    Batched<ReadKeyGroups> => batched(),
    DescribeKeyGroups => each(),
}

/// What the actor and its tasks share.
struct MonitorState {
    cluster: Cluster,
    coordinators: RefCell<Vec<Enlist>>,
    weights: LoadWeights,
    patience: RefCell<Patience>,
    /// The nodes that have been outside the tolerated band around the mean for too long.
    imbalance: RefCell<Vec<(NodeId, Balance)>>,
    started: Instant,
    meter: RefCell<LoadMeter>,
    cpu_percent: Cell<Option<f64>>,
    was_inside_band: Cell<bool>,
}

pub(crate) fn start(cluster: &Cluster) {
    let config = &cluster.config().balancing;
    cluster.context().client_load.set_ceiling(cluster.view().settings.get(&Setting::BACKGROUND_BYTES_PER_S));
    let monitor = cluster.start(LoadMonitor(Rc::new(MonitorState {
        cluster: cluster.clone(),
        coordinators: RefCell::default(),
        weights: LoadWeights { requests: config.requests_weight, bytes: config.bytes_weight, cpu: config.cpu_weight },
        patience: RefCell::new(patience_of(cluster.config())),
        imbalance: RefCell::default(),
        started: Instant::now(),
        meter: RefCell::new(LoadMeter::new(LOAD_DECAY, 0)),
        cpu_percent: Cell::new(None),
        was_inside_band: Cell::new(true),
    })));
    cluster.subscribe(monitor);
}

pub(super) fn patience_of(config: &Config) -> Patience {
    let patience_ms = config.balancing.patience_s.saturating_mul(1_000);
    Patience::new(patience_ms, SETTLING_HALF_LIVES * LOAD_DECAY.half_life_ms())
}

impl MonitorState {
    /// Collects the shards' counts until a shard stops.
    async fn take_for_ever(self: Rc<Self>) {
        let mut spent = (self.cluster.context().cpu)();
        let mut looked = Instant::now();
        let mut clients = ClientPresence::default();
        loop {
            sleep(TAKE_INTERVAL).await;
            let serves_clients = clients.observe(self.cluster.metrics().client_operations());
            self.cluster.context().client_load.observe(&self.cluster.metrics().served(), serves_clients);
            self.cluster.context().storage.yield_to_clients(serves_clients);
            let mut counted = Vec::new();
            for shard in 0..self.cluster.shards() {
                let Ok(counts) = self.cluster.send_to(shard, TakeCounts).await else { return };
                counted.extend(counts);
            }
            self.record(counted);
            let (spent_now, elapsed) = ((self.cluster.context().cpu)(), looked.elapsed());
            self.record_cpu(spent, spent_now, elapsed);
            (spent, looked) = (spent_now, Instant::now());
        }
    }

    fn record(&self, counted: Vec<(PartitionId, LoadCount)>) {
        let mut meter = self.meter.borrow_mut();
        meter.record(counted, self.now_ms());
        let hottest = meter.partitions().first().map(|(_, rates)| *rates).unwrap_or_default();
        self.cluster.metrics().load.asked(meter.total(), hottest);
    }

    /// Updates the moving average of CPU use, which decays like the load.
    fn record_cpu(&self, before: Option<Duration>, now: Option<Duration>, elapsed: Duration) {
        let (Some(before), Some(now)) = (before, now) else { return };
        let percent = now.saturating_sub(before).as_secs_f64() / elapsed.as_secs_f64().max(f64::EPSILON) * 100.0;
        let left = LOAD_DECAY.left_after(millis(elapsed));
        let mean = self.cpu_percent.get().map_or(percent, |mean| mean * left + percent * (1.0 - left));
        self.cpu_percent.set(Some(mean));
        self.cluster.metrics().load.cpu_percent(mean);
    }

    async fn own(&self, asked: &ReadLoad) -> NodeLoad {
        let keys = (asked.keys as usize).min(KEYS_MAX);
        let coordinators = self.coordinators.borrow().clone();
        let mut ranking = Ranking::default();
        // A stopped coordinator is ignored, because the process is ending.
        for described in
            join_all(coordinators.iter().map(|one| one.keys.send(RankKeys { keys }))).await.into_iter().flatten()
        {
            ranking = ranking.merge(described).first(keys);
        }
        let ranking = ranking.within(KEY_BYTES_MAX, key_bytes);
        let meter = self.meter.borrow();
        let mut partitions = meter.partitions();
        partitions.truncate((asked.partitions as usize).min(PARTITIONS_MAX));
        let (clients_per_s, cpu_percent) = (ranking.total_per_s(), self.cpu_percent.get());
        NodeLoad { totals: LoadTotals { copies: meter.total(), clients_per_s, cpu_percent }, keys: ranking, partitions }
    }

    /// Collects the load of every owner of partitions. It is `None` for one that is unreachable or
    /// does not answer.
    async fn all(&self, asked: &ReadLoad) -> Vec<(NodeId, u32, Option<NodeLoad>)> {
        let view = self.cluster.view();
        let is_asked = |node: &NodeId| view.reachable.contains(node) && view.ring().member(node).is_some();
        let mut loads = self.cluster.ask_all(Duration::MAX, is_asked, asked).await;
        let members = view.ring().members().iter();
        members.map(|member| (member.id.clone(), member.weight, loads.remove(&member.id))).collect()
    }

    async fn describe(&self, asked: DescribeLoad) -> ClusterLoad {
        // The cluster's hottest key may rank low on each member, so merge their full lists.
        let all = |wanted: u32, max: usize| if wanted == 0 { 0 } else { u32::try_from(max).unwrap_or(u32::MAX) };
        let described = self
            .all(&ReadLoad { keys: all(asked.keys, KEYS_MAX), partitions: all(asked.partitions, PARTITIONS_MAX) })
            .await;
        let mut keys: Ranking<RecordKey> = Ranking::default();
        let mut partitions: BTreeMap<PartitionId, LoadRates> = BTreeMap::new();
        let mut members = Vec::new();
        for (node, weight, load) in described {
            members.push(MemberLoad { node, weight, totals: load.as_ref().map(|load| load.totals) });
            let Some(load) = load else { continue };
            keys = keys.merge(load.keys);
            for (partition, rates) in load.partitions {
                *partitions.entry(partition).or_default() += rates;
            }
        }
        let view = self.cluster.view();
        let is_known = |(partition, _): &(PartitionId, LoadRates)| partition.0 < view.ring().partitions();
        let owned =
            |(partition, copies)| PartitionLoad { partition, owner: view.ring().owner(partition).clone(), copies };
        let most_loaded = most_loaded_first(partitions.into_iter().filter(is_known).collect()).into_iter();
        ClusterLoad {
            members,
            keys: keys.from_rate(LISTED_PER_S).first(asked.keys as usize).within(KEY_BYTES_MAX, key_bytes),
            partitions: most_loaded.take(asked.partitions as usize).map(owned).collect(),
            weights: self.weights,
        }
    }

    async fn own_groups(&self, grouping: Grouping) -> Ranking<KeyGroup> {
        let coordinators = self.coordinators.borrow().clone();
        let rankings = join_all(coordinators.iter().map(|one| one.groups.send(RankKeyGroups(grouping)))).await;
        let merged = rankings.into_iter().flatten().fold(Ranking::default(), Ranking::merge);
        merged.first(KEYS_MAX).within(KEY_BYTES_MAX, group_bytes)
    }

    async fn describe_groups(&self, DescribeKeyGroups { grouping, limit }: DescribeKeyGroups) -> ClusterKeyGroups {
        let view = self.cluster.view();
        let is_upgrading = view.feature_level < FeatureLevel::SAFE_DEFAULTS;
        let is_asked = |node: &NodeId| *node == view.local || (!is_upgrading && view.reachable.contains(node));
        let rankings = self.cluster.ask_all(Duration::MAX, is_asked, &ReadKeyGroups { grouping }).await;
        let owners = view.ring().members().iter().map(|member| &member.id);
        let silent = owners.filter(|node| !rankings.contains_key(*node)).cloned().collect();
        let merged = rankings.into_values().fold(Ranking::default(), Ranking::merge);
        let groups = merged.from_rate(LISTED_PER_S).first(limit as usize).within(KEY_BYTES_MAX, group_bytes);
        ClusterKeyGroups { groups, silent, is_upgrading }
    }

    async fn measure_tables(self: Rc<Self>) {
        let of_shards = self.cluster.send_to_all(|| ReadTableSizes).await;
        let view = self.cluster.view();
        let mut sizes: BTreeMap<&str, Count> = BTreeMap::new();
        for (stored_as, count) in of_shards.into_iter().flatten() {
            if let Some(table) = view.stored_table(&stored_as)
                && !table.is_hidden()
                && !view.dropped_tables.contains(table.id)
            {
                *sizes.entry(table.name.as_str()).or_default() += count;
            }
        }
        self.cluster.metrics().table_sizes.set(sizes);
    }

    /// Logs when this node enters or leaves the band around the mean, and records the nodes that
    /// stay outside it.
    async fn compare_with_others(self: Rc<Self>) {
        let load = self.describe(DescribeLoad { keys: 0, partitions: 0 }).await;
        let all_per_s: f64 =
            load.members.iter().filter_map(|member| Some(member.totals?.copies.requests_per_s())).sum();
        let balances = load.balances();
        let is_loaded = all_per_s >= LOGGED_PER_S;
        let outside = balances.iter().filter(|(_, balance)| is_loaded && !balance.is_inside_band());
        let outside = outside.map(|(node, _)| (*node).clone()).collect();
        let due = self.patience.borrow_mut().look(outside, self.now_ms());
        let lasting = balances.iter().filter(|(node, _)| due.contains(*node));
        self.imbalance.replace(lasting.map(|(node, balance)| ((*node).clone(), *balance)).collect());
        let Some((_, own)) = balances.into_iter().find(|(node, _)| *node == self.cluster.local()) else { return };
        self.cluster.metrics().load.balance(own);
        self.log_balance(own, all_per_s);
    }

    fn now_ms(&self) -> u64 {
        millis(self.started.elapsed())
    }

    fn log_balance(&self, own: Balance, all_per_s: f64) {
        let is_inside = own.is_inside_band() || all_per_s < LOGGED_PER_S;
        if self.was_inside_band.replace(is_inside) == is_inside {
            return;
        }
        let percent_of_mean = (own.of_mean * 100.0).round();
        if is_inside {
            info!(percent_of_mean, "this node's load is within 15 % of the mean again");
        } else {
            info!(
                percent_of_mean,
                "this node's load is more than 15 % off the mean: see `top nodes` and `top partitions`"
            );
        }
    }
}

fn key_bytes(key: &RecordKey) -> usize {
    key.as_bytes().len()
}

fn group_bytes(KeyGroup { table, index, key }: &KeyGroup) -> usize {
    table.len() + index.as_ref().map_or(0, String::len) + key.len()
}

impl Actor for LoadMonitor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        spawn_boxed(Rc::clone(&self.0).take_for_ever());
        ctx.run_interval(COMPARE_INTERVAL, |monitor, _| {
            spawn_boxed(Rc::clone(&monitor.0).compare_with_others());
            spawn_boxed(Rc::clone(&monitor.0).measure_tables());
        });
    }
}

impl Handler<Enlist> for LoadMonitor {
    type Result = ();

    fn handle(&mut self, coordinator: Enlist, _: &mut Self::Context) {
        self.0.coordinators.borrow_mut().push(coordinator);
    }
}

impl Handler<ViewChanged> for LoadMonitor {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, _: &mut Self::Context) {
        if view.topology.transition().is_some() {
            self.0.patience.borrow_mut().moves(self.0.now_ms());
            self.0.imbalance.borrow_mut().clear();
        }
        self.0.cluster.context().client_load.set_ceiling(view.settings.get(&Setting::BACKGROUND_BYTES_PER_S));
    }
}

impl Handler<DescribeImbalance> for LoadMonitor {
    type Result = MessageResult<DescribeImbalance>;

    fn handle(&mut self, _: DescribeImbalance, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.0.imbalance.borrow().clone())
    }
}

impl Handler<Batched<ReadLoad>> for LoadMonitor {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ReadLoad>, _: &mut Self::Context) {
        let watch = Rc::clone(&self.0);
        spawn_boxed(async move {
            for (at, asked) in requests.iter().enumerate() {
                answers.give(at, Ok(watch.own(asked).await));
            }
        });
    }
}

impl Handler<DescribeLoad> for LoadMonitor {
    type Result = ResponseFuture<Result<ClusterLoad, AdminError>>;

    fn handle(&mut self, asked: DescribeLoad, _: &mut Self::Context) -> Self::Result {
        let watch = Rc::clone(&self.0);
        Box::pin(async move { Ok(watch.describe(asked).await) })
    }
}

impl Handler<Batched<ReadKeyGroups>> for LoadMonitor {
    type Result = ();

    fn handle(&mut self, requests: Batched<ReadKeyGroups>, _: &mut Self::Context) {
        answer_each(requests, |ReadKeyGroups { grouping }| {
            let watch = Rc::clone(&self.0);
            async move { Ok(watch.own_groups(grouping).await) }
        });
    }
}

impl Handler<DescribeKeyGroups> for LoadMonitor {
    type Result = ResponseFuture<Result<ClusterKeyGroups, AdminError>>;

    fn handle(&mut self, asked: DescribeKeyGroups, _: &mut Self::Context) -> Self::Result {
        let watch = Rc::clone(&self.0);
        Box::pin(async move { Ok(watch.describe_groups(asked).await) })
    }
}

#[cfg(test)]
mod tests {
    use slipring_messages::cluster::View;
    use slipring_storage::{EngineOptions, FjallStorage};
    use tokio::task::LocalSet;

    use super::*;
    use crate::node_context::NodeContext;

    fn start_with(context: &NodeContext, view: View) -> Cluster {
        let cluster = Cluster::with_context(context, view);
        cluster.answer(|TakeCounts| Vec::new());
        cluster.answer(|ReadTableSizes| Vec::new());
        start(&cluster);
        cluster
    }

    #[tokio::test(start_paused = true)]
    async fn the_engine_and_other_background_work_yield_only_while_clients_are_served() {
        let folder = tempfile::tempdir().unwrap();
        let engine = Arc::new(FjallStorage::open(folder.path(), EngineOptions::default()).unwrap());
        let view = View::of_members(&["a"], 1);
        let context = NodeContext { storage: engine.clone(), ..NodeContext::for_tests(&view) };
        let NodeContext { client_load, metrics, .. } = &context;
        let yielding = || [engine.yields_to_clients(), client_load.serves_clients()];
        let watch = async {
            start_with(&context, view);
            sleep(TAKE_INTERVAL * 3 / 2).await;
            assert_eq!(yielding(), [false; 2], "before any request");
            metrics.leaders.applied_writes.inc_by(100);
            sleep(TAKE_INTERVAL).await;
            assert_eq!(yielding(), [true; 2], "just after requests");
            sleep(TAKE_INTERVAL * 3).await;
            assert_eq!(yielding(), [false; 2], "after a quiet time");
        };
        LocalSet::new().run_until(watch).await;
    }

    #[tokio::test(start_paused = true)]
    async fn processor_time_is_what_the_process_reports() {
        let began = Instant::now();
        let view = View::of_members(&["a"], 1);
        let context =
            NodeContext { cpu: Arc::new(move || Some(began.elapsed() * 3 / 4)), ..NodeContext::for_tests(&view) };
        let describe = async {
            let cluster = start_with(&context, view);
            sleep(Duration::from_secs(30)).await;
            cluster.send(DescribeLoad { keys: 10, partitions: 10 }).await.unwrap().unwrap()
        };
        let load = LocalSet::new().run_until(describe).await;
        let percent = load.members[0].totals.unwrap().cpu_percent.unwrap();
        assert!((percent - 75.0).abs() < 0.1, "{percent}");
    }
}
