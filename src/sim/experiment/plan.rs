//! The contents of an experiment file.

use serde::{Serialize, Serializer};
use slipring_config::ReadOrder;

use super::keys::KeyChoice;

/// A parsed experiment file.
#[derive(Clone, Debug, PartialEq)]
pub struct Experiment {
    /// A one-line description.
    pub title: String,
    /// What the experiment shows, in a sentence or two. It may be empty.
    pub summary: String,
    /// The publication whose setup the experiment repeats. It may be empty.
    pub source: String,
    pub subject: Subject,
}

/// The kind of experiment.
#[derive(Clone, Debug, PartialEq)]
pub enum Subject {
    /// Simulates one cluster per case, in virtual time.
    Cluster { cases: Vec<Case>, plot: Plot },
    /// Measures how evenly rings spread load, without running a cluster.
    Balance(Balance),
    /// Measures what joins and leaves move on a ring, without running a cluster.
    Movement(Relocation),
    /// Measures how many nodes may fail before a key is unavailable, without running a cluster.
    Availability(Availability),
    /// Compares a fixed gossip interval with one that shortens while a node is suspected.
    Detection(Detection),
}

/// One of the configurations that are compared.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The case's name in the results.
    pub name: String,
    /// The line of the plot that the case belongs to.
    pub series: String,
    /// The case's position on the x axis.
    pub x: f64,
    /// Published measurements, for comparison.
    pub published: Published,
    /// The cluster and its workload.
    pub setup: Setup,
}

/// Means that others have published, in ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Published {
    pub get_mean_ms: Option<f64>,
    pub put_mean_ms: Option<f64>,
}

/// How the cases are drawn.
#[derive(Clone, Debug, PartialEq)]
pub enum Plot {
    /// The cumulative latency distribution: a panel for gets, one for puts, and a line per case.
    Distribution,
    /// Like [`Distribution`](Self::Distribution), with the probability density.
    Density,
    /// The share of fresh gets against the time since the put: a panel per series, a line per case.
    FreshReads,
    /// Like [`FreshReads`](Self::FreshReads), with the share of the replicas' fresh replies.
    FreshReplies,
    /// A panel per quantity, a line per series, a point per case.
    Lines {
        panels: Vec<Panel>,
        /// The meaning of a case's `x`.
        x_label: String,
    },
}

/// A quantity of a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Panel {
    /// The mean latency of gets.
    GetMean,
    /// The mean latency of puts.
    PutMean,
    /// The 99th percentile of gets.
    GetP99,
    /// The 99th percentile of puts.
    PutP99,
    /// Gets answered per second.
    GetRate,
    /// Puts answered per second.
    PutRate,
    /// The message count of the busiest node divided by the mean of all nodes.
    Busiest,
    /// The share of the requests that failed.
    Failed,
    /// The share of the answered gets that missed an acknowledged put.
    Stale,
}

/// A cluster and its workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Setup {
    pub cluster: Shape,
    /// Links between nodes.
    pub link: LinkTime,
    /// Links between clients and nodes.
    pub client_link: LinkTime,
    /// Every node's disk.
    pub disk: DiskTime,
    /// Every node's processor.
    pub cpu: Cpu,
    /// A node that is slower than the others all the time.
    pub slow_node: SlowNode,
    pub routing: Routing,
    pub workload: Workload,
    /// The faults to inject during the workload.
    pub faults: Vec<PlannedFault>,
    /// Faults on nodes that are drawn at random.
    pub failures: Failures,
    pub network: Loss,
    pub gossip: Gossip,
    /// If there are any, they replace the requests of the workload.
    pub requests: Vec<ScriptedRequest>,
    pub observe: Observe,
}

/// Packet loss on all links. As with TCP, a lost packet is retransmitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Loss {
    pub loss_percent: u32,
}

/// The probes of the failure detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Gossip {
    /// Without gossip, a node knows only which of its own connections work.
    pub enabled: bool,
    pub interval_ms: u64,
}

impl Default for Gossip {
    fn default() -> Self {
        Self { enabled: true, interval_ms: 500 }
    }
}

/// Measurements that make a run longer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Observe {
    /// Whether to record what happens to the first key.
    pub timeline: bool,
    /// When the timeline begins, counted from the first request.
    pub timeline_from_ms: u64,
    /// Whether to wait until the replicas agree, and to count the lost writes then.
    pub convergence: bool,
}

/// Faults on nodes that are drawn at random.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Failures {
    pub kind: FaultKind,
    /// How many nodes fail at the first request, and stay down.
    pub down: usize,
    /// The mean rate of further failures in the whole cluster.
    pub per_second: f64,
    /// How long each of those lasts.
    pub for_ms: u64,
}

impl Default for Failures {
    fn default() -> Self {
        Self { kind: FaultKind::Crash, down: 0, per_second: 0.0, for_ms: 1_000 }
    }
}

/// One request on the first key. Its client knows only what its own requests have returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ScriptedRequest {
    pub at_ms: u64,
    pub client: usize,
    pub kind: Operation,
    /// The coordinator.
    pub node: usize,
    /// What a put writes.
    pub value: String,
    /// A remark for the timeline.
    pub note: String,
}

/// How the table treats concurrent writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    Siblings,
    /// The last write wins.
    Lww,
    Leader,
}

/// The size and replication settings of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Shape {
    pub nodes: usize,
    /// N, the number of replicas.
    pub n: u8,
    /// R, the read quorum.
    pub r: u8,
    /// W, the write quorum.
    pub w: u8,
    /// Whether fallbacks count toward a quorum.
    pub sloppy: bool,
    /// Q, the number of partitions.
    pub partitions: u32,
    pub mode: Mode,
    /// The time after which a coordinator gives up on a get.
    pub read_timeout_ms: u32,
    /// The same for a put.
    pub write_timeout_ms: u32,
}

impl Default for Shape {
    fn default() -> Self {
        let (mode, read_timeout_ms, write_timeout_ms) = (Mode::Siblings, 2_000, 2_000);
        Self { nodes: 3, n: 3, r: 2, w: 2, sloppy: true, partitions: 256, mode, read_timeout_ms, write_timeout_ms }
    }
}

/// The distribution of the jitter that is added to the minimum latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Spread {
    /// Uniform between 0 and `spread_ms`.
    #[default]
    Uniform,
    /// Exponential, with the mean `spread_ms`.
    Exponential,
    /// The whole latency is normal, with the mean `mean_ms` and the deviation `spread_ms`. It is
    /// never below the minimum.
    Normal,
    /// There is no jitter.
    Fixed,
}

/// The one-way latency of a link, in whole milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct LinkTime {
    /// The minimum latency.
    pub least_ms: u64,
    /// The distribution of the jitter.
    pub shape: Spread,
    /// The scale of the jitter. See [`Spread`].
    pub spread_ms: f64,
    /// The mean of a normal latency.
    pub mean_ms: f64,
    /// Whether replies arrive at once, so that a call is delayed once instead of twice.
    pub requests_only: bool,
}

/// How long a disk takes to write and sync a group of writes, uniform between the bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct DiskTime {
    pub sync_least_ms: u64,
    pub sync_most_ms: u64,
}

/// How long a node's only processor takes to receive, handle and answer a message, in µs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Cpu {
    /// The fixed cost of a message.
    pub per_message_us: f64,
    /// The additional cost of each KiB.
    pub per_kib_us: f64,
}

/// A node that is slower than the others, all the time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct SlowNode {
    /// The node's index, from 0.
    pub node: usize,
    /// The factor on its processing time.
    pub cpu_times: f64,
    /// The factor on the latency of its links to and from other nodes.
    pub link_times: f64,
}

impl Default for SlowNode {
    /// As fast as the others.
    fn default() -> Self {
        Self { node: 0, cpu_times: 1.0, link_times: 1.0 }
    }
}

/// How reads choose among replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Routing {
    #[serde(serialize_with = "as_in_the_file")]
    pub reads: ReadOrder,
}

fn as_in_the_file<S: Serializer>(reads: &ReadOrder, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(reads.as_str())
}

/// The requests that clients send.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Workload {
    /// The number of concurrent clients.
    pub clients: usize,
    /// Requests that a client sends at once; it waits for all answers before it sends more.
    pub batch: usize,
    /// How long a client waits between two batches.
    pub pause_ms: u64,
    /// Puts of all clients together.
    pub puts: usize,
    /// Gets of all clients together.
    pub gets: usize,
    /// Whether gets and puts mix.
    pub order: Order,
    /// How many keys there are.
    pub keys: usize,
    /// How a request's key is drawn.
    pub choice: KeyChoice,
    /// Size of a value, in bytes.
    pub value_bytes: usize,
    /// Which node a request is sent to.
    pub coordinator: Coordinator,
    /// The name of the first key. The others append their number to it.
    pub key: String,
    /// If it is not empty, the text that every put writes instead of `value_bytes`.
    pub value: String,
    /// How often a client sends a request before it gives up, each time to a new coordinator.
    pub attempts: usize,
    /// With [`Order::Pairs`], the times between a put's answer and its get, which are used in turn.
    pub get_after_ms: Vec<u64>,
    /// Whether every key is written once before the measurement and its faults begin.
    pub preload: bool,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            clients: 1,
            batch: 10,
            pause_ms: 0,
            puts: 1_000,
            gets: 1_000,
            order: Order::Phases,
            keys: 1_000,
            choice: KeyChoice::Uniform,
            value_bytes: 100,
            coordinator: Coordinator::Any,
            key: "key".to_owned(),
            value: String::new(),
            attempts: 1,
            get_after_ms: vec![0],
            preload: false,
        }
    }
}

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    Get,
    Put,
}

/// In which order puts and gets are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// All puts, then all gets.
    Phases,
    /// Puts and gets are shuffled.
    Mixed,
    /// Each put has a key of its own, and is followed by one get of that key.
    Pairs,
}

/// To which node a client sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Coordinator {
    /// A random node.
    Any,
    /// A random primary of the key, as chosen by a client that knows the ring.
    Primary,
    /// A random node other than the slow one, as chosen by a client that has noticed it.
    #[serde(rename = "not_slow")]
    NotSlow,
    /// A random node without a fault, as chosen by a load balancer that is always up to date.
    Healthy,
    /// A random node that is not a primary of the key, so that all replies cross the network.
    #[serde(rename = "not_primary")]
    NotPrimary,
}

/// A fault that is injected at a given time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedFault {
    pub kind: FaultKind,
    /// The index of the affected node, from 0.
    pub node: usize,
    /// When the fault begins, counted from the first request.
    pub at_ms: u64,
    /// How long the fault lasts.
    pub for_ms: u64,
    /// Further nodes that have the same fault. Nodes that are cut off together reach each other.
    pub with: Vec<usize>,
    /// How far a [`FaultKind::Clock`] turns the clock forward, or back if it is negative.
    pub by_ms: i64,
    /// A remark for the timeline.
    pub note: String,
}

impl PlannedFault {
    pub(super) fn nodes(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.node).chain(self.with.iter().copied())
    }
}

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultKind {
    /// Its process dies, and is started again.
    Crash,
    /// Its process is suspended, and later resumes.
    Pause,
    /// It is partitioned from the other nodes. Clients still reach all nodes.
    Cut,
    /// What it sends to the other nodes takes a hundred times as long.
    Slow,
    /// Its wall clock is wrong.
    Clock,
    /// Its links to and from the other nodes get a delay that is too short to count as an outage.
    Sick,
}

/// What [`FaultKind::Sick`] adds to each message.
pub(super) const SICK_DELAY_MS: u64 = 200;

/// How evenly rings spread load, after Dynamo's section 6.2.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Balance {
    /// The values of Q to measure.
    pub partitions: Vec<u32>,
    /// N, the number of replicas.
    pub n: usize,
    /// Cluster sizes for the efficiency.
    pub efficiency_nodes: Vec<usize>,
    /// The cluster size for imbalance against load.
    pub nodes: usize,
    /// How far a node may be from the mean before it counts as out of balance, in percent.
    pub band_percent: f64,
    /// The numbers of requests per interval to measure.
    pub loads: Vec<u64>,
    /// Intervals for each load.
    pub intervals: usize,
    /// How many keys there are.
    pub keys: usize,
    /// The skew of key popularity.
    pub zipf_exponent: f64,
}

/// A cluster that grows and shrinks, node by node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Relocation {
    /// The values of Q to measure.
    pub partitions: Vec<u32>,
    /// N, the number of replicas.
    pub n: usize,
    /// The number of zones, to which nodes are assigned round-robin. 0 means no zones.
    pub zones: usize,
    /// The initial cluster size, followed by the sizes to grow or shrink to.
    pub nodes: Vec<usize>,
}

/// Rings whose nodes fail one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Availability {
    /// Q, the number of partitions.
    pub partitions: u32,
    /// N, the number of replicas.
    pub n: usize,
    /// The cluster sizes to measure.
    pub nodes: Vec<usize>,
    /// How many random orders of failure are tried.
    pub draws: usize,
}

/// An idle cluster whose nodes die one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Detection {
    pub nodes: usize,
    /// The gossip intervals to measure.
    pub intervals_ms: Vec<u64>,
    /// The interval to which each of them shortens while a node is suspected.
    pub suspect_interval_ms: u64,
    pub deaths: usize,
    /// How long false verdicts are counted under packet loss.
    pub lossy_s: u64,
}

impl Experiment {
    /// Shrinks the experiment for a quick run. It limits requests, intervals and loads by
    /// `requests_max`, and keeps only small rings.
    #[must_use]
    pub fn shortened(mut self, requests_max: usize) -> Self {
        match &mut self.subject {
            Subject::Cluster { cases, .. } => {
                for Workload { puts, gets, .. } in cases.iter_mut().map(|case| &mut case.setup.workload) {
                    (*puts, *gets) = ((*puts).min(requests_max), (*gets).min(requests_max));
                }
            }
            Subject::Balance(balance) => {
                balance.intervals = balance.intervals.min(requests_max);
                balance.loads.retain(|load| *load <= 100 * requests_max as u64);
                balance.partitions.retain(|partitions| *partitions <= 256);
                balance.efficiency_nodes.truncate(4);
            }
            Subject::Movement(relocation) => relocation.partitions.retain(|partitions| *partitions <= 256),
            Subject::Availability(availability) => availability.draws = availability.draws.min(requests_max),
            Subject::Detection(detection) => {
                detection.deaths = detection.deaths.min(requests_max.div_ceil(20));
                detection.lossy_s = detection.lossy_s.min(requests_max.div_ceil(10) as u64);
            }
        }
        self
    }
}
