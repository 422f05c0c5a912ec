//! The node's metrics, in the form that Prometheus scrapes. Names begin with `slipring_`. The keys
//! of items are never labels.
//!
//! Each node has its own registry and there are no globals, so that many nodes can run in one
//! process.

#![warn(unreachable_pub)]

mod admission;
mod backups;
mod balancing;
mod clocks;
mod console;
mod detection;
mod disk;
mod garbage;
mod health;
mod history;
mod indexes;
mod jobs;
mod keys;
mod kv;
mod leaders;
mod load;
mod memory;
mod metadata;
mod process;
mod reads;
mod recovery;
mod registry;
mod repair;
mod ring;
mod routing;
mod security;
mod settings;
mod slow_requests;
mod statements;
mod streams;
mod sts;
mod table_sizes;
mod tables;
mod tasks;

pub use jobs::JobStatus;
mod testing;
mod transactions;
mod triggers;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Unit;
use slipring_dynamo::latency::{BUCKETS, LatencyCounts, Served, bucket_of};
use slipring_dynamo::node_id::NodeId;
use slipring_messages::LinkError;
use slipring_messages::client::{GetError, GetReply, PutError, PutReply, QueryReply, ScanReply};
use slipring_messages::filtered::Rows;
use slipring_messages::index::QueryIndexError;
use slipring_messages::modify::ModifyError;
use slipring_messages::vectors::{Neighbours, SearchError};
use tokio::time::Instant;

pub use backups::BackupMetrics;
pub use balancing::BalancingMetrics;
pub use clocks::ClockMetrics;
pub use console::ConsoleMetrics;
pub use detection::DetectionMetrics;
use disk::DiskMetrics;
pub use garbage::GarbageMetrics;
pub use history::RequestMeter;
pub use indexes::{IndexLabels, IndexMetrics};
pub use keys::{KeyCounters, KeyMetrics};
pub use kv::KvMetrics;
pub(crate) use leaders::LeaderMetrics;
pub use load::LoadMetrics;
pub use metadata::MetadataMetrics;
pub use process::ProcessMetrics;
pub(crate) use reads::ReadMetrics;
pub use recovery::{LOSS_SHOWN, RecoveryMetrics};
pub use registry::Described;
use registry::Registry;
pub use repair::RepairMetrics;
pub use ring::RingMetrics;
pub use routing::{PeerRouting, RoutingMetrics};
pub use security::SecurityMetrics;
pub use slow_requests::{Ended, Listing, OngoingWait};
pub use statements::StatementMetrics;
pub(crate) use streams::StreamMetrics;
pub use sts::StsMetrics;
pub use tables::{TableMeter, TableMetrics, TableOutcome, TableRequest, Units};
pub use testing::TestingMetrics;
pub use transactions::TransactionMetrics;
pub use triggers::{TriggerCounters, TriggerMetrics};

/// The operations that have their own request metrics.
const OPERATIONS: [&str; 7] = ["put", GET, "delete", SCAN, QUERY, SEARCH, "modify"];

/// Excluded from [`Metrics::served`], because its latency depends on the size of the result.
const SCAN: &str = "scan";

/// Excluded from [`Metrics::served`], like `SCAN`.
const QUERY: &str = "query";
const SEARCH: &str = "search";

/// The only operation that [`Metrics::served`] counts as a read.
const GET: &str = "get";

/// How a request ended, as a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The request succeeded.
    Ok,
    /// Fewer than R or W replicas took part in time.
    QuorumNotReached,
    /// The request was invalid.
    Invalid,
    /// A limit was reached.
    Overloaded,
}

impl Outcome {
    const ALL: [Self; 4] = [Self::Ok, Self::QuorumNotReached, Self::Invalid, Self::Overloaded];

    pub const fn label(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::QuorumNotReached => "quorum_not_reached",
            Self::Invalid => "invalid",
            Self::Overloaded => "overloaded",
        }
    }

    /// Classifies the reply to a put or delete.
    pub fn of_put(reply: &Result<PutReply, PutError>) -> Self {
        match reply {
            Ok(_) => Self::Ok,
            Err(PutError::QuorumNotReached { .. } | PutError::RingMoved) => Self::QuorumNotReached,
            Err(PutError::Overloaded(_)) => Self::Overloaded,
            Err(PutError::CannotReadFirst(error)) => Self::of_read_error(error),
            Err(_) => Self::Invalid,
        }
    }

    /// Classifies the reply to a read-modify-write.
    pub fn of_modify<T>(reply: &Result<T, ModifyError>) -> Self {
        match reply {
            Ok(_) => Self::Ok,
            Err(ModifyError::Overloaded(_) | ModifyError::NotItsTurn | ModifyError::PreparedTooLate) => {
                Self::Overloaded
            }
            Err(ModifyError::Read(error)) => Self::of_read_error(error),
            Err(ModifyError::Write(PutError::Overloaded(_))) => Self::Overloaded,
            Err(ModifyError::Write(_) | ModifyError::Link(_) | ModifyError::NotFirst | ModifyError::Stale(_)) => {
                Self::QuorumNotReached
            }
            Err(_) => Self::Invalid,
        }
    }

    /// Classifies the reply to a get, scan or query.
    pub fn of_get<T: ReadReply>(reply: &Result<T, GetError>) -> Self {
        reply.as_ref().map_or_else(Self::of_read_error, |_| Self::Ok)
    }

    /// Returns the outcome of a query or a scan, of a table or an index.
    pub fn of_page<T>(reply: &Result<T, QueryIndexError>) -> Self {
        match reply {
            Ok(_) => Self::Ok,
            Err(QueryIndexError::Read(error)) => Self::of_read_error(error),
            Err(QueryIndexError::NoSuchIndex { .. } | QueryIndexError::Building { .. }) => Self::Invalid,
        }
    }

    pub fn of_search(reply: &Result<Neighbours, SearchError>) -> Self {
        match reply {
            Ok(_) => Self::Ok,
            Err(SearchError::Index(QueryIndexError::Read(error))) => Self::of_read_error(error),
            Err(_) => Self::Invalid,
        }
    }

    pub fn of_read_error(error: &GetError) -> Self {
        match error {
            GetError::QuorumNotReached { .. } | GetError::Damaged | GetError::Unavailable { .. } => {
                Self::QuorumNotReached
            }
            GetError::Overloaded(_) => Self::Overloaded,
            _ => Self::Invalid,
        }
    }
}

/// The replies of reads.
pub trait ReadReply {}
impl ReadReply for GetReply {}
impl ReadReply for ScanReply {}
impl ReadReply for QueryReply {}
impl ReadReply for Vec<QueryReply> {}
impl<P> ReadReply for Vec<Rows<P>> {}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct RequestLabels {
    op: &'static str,
    outcome: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct OpLabel {
    op: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct PeerLabel {
    peer: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct TargetLabel {
    target: String,
}

impl TargetLabel {
    fn of(target: &NodeId) -> Self {
        Self { target: target.to_string() }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

/// Why a hint was dropped or never stored, although its target lacks the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HintLoss {
    /// The size limit for hints was reached.
    Full,
    /// The storage refused the hint.
    Storage,
    /// The hint was too old.
    TooOld,
    /// The hint could not be read.
    Corrupt,
}

impl HintLoss {
    const ALL: [Self; 4] = [Self::Full, Self::Storage, Self::TooOld, Self::Corrupt];

    /// Returns the name that metrics and logs use.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Storage => "storage",
            Self::TooOld => "too_old",
            Self::Corrupt => "corrupt",
        }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct LinkErrorLabels {
    peer: String,
    kind: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct ResultLabel {
    result: &'static str,
}

/// The counters of one operation, looked up once.
struct RequestMetrics {
    /// In the order of [`Outcome::ALL`].
    by_outcome: [Counter; Outcome::ALL.len()],
    duration: Histogram,
    /// Request counts by latency, in finer buckets than the histogram has.
    took: Vec<AtomicU64>,
}

/// All metrics of one node. Clones are cheap and share the same metrics.
#[derive(Clone)]
pub struct Metrics(Arc<Registered>);

impl std::ops::Deref for Metrics {
    type Target = Registered;

    fn deref(&self) -> &Registered {
        &self.0
    }
}

/// The state that clones of [`Metrics`] share.
pub struct Registered {
    registry: Mutex<Registry>,
    requests: BTreeMap<&'static str, Arc<RequestMetrics>>,
    link_errors: Family<LinkErrorLabels, Counter>,
    peers: Family<PeerLabel, Gauge>,
    pub detection: DetectionMetrics,
    pub clocks: ClockMetrics,
    read_repairs: Family<ResultLabel, Counter>,
    hint_keys: Family<TargetLabel, Gauge>,
    hint_bytes: Family<TargetLabel, Gauge>,
    hint_ages: Family<TargetLabel, Gauge>,
    hints_dropped: Family<ReasonLabel, Counter>,
    dirty_ranges: Gauge,
    handoff_rate: Gauge,
    /// How many siblings a key has after a client's write.
    pub siblings: Histogram,
    /// Client writes refused for `limits.siblings_max`.
    pub sibling_limit_rejections: Counter,
    /// Client writes refused because their context is from the future.
    pub clock_skew_refusals: Counter,
    /// Writes to `lww` tables that were stamped again, because a replica held a later time stamp.
    pub outranked_puts: Counter,
    /// Records whose checksum did not match.
    pub corrupt_records: Counter,
    /// Hints kept by this node as a coordinator.
    pub hints_kept: Counter,
    /// Hints that were deleted after their writes became durable on the target.
    pub hints_delivered: Counter,
    /// Reads that contacted one replica more than R.
    pub hedged_reads: Counter,
    /// Hedged reads that the additional replica completed first.
    pub hedges_won: Counter,
    /// Slow reads that were not hedged, because too many others were.
    pub hedges_withheld: Counter,
    /// Requests refused for a limit before any work was done.
    pub shed: Counter,
    /// Writes that were not begun, because their sender may have given up.
    pub late_writes: Counter,
    /// Requests that were retried because a replica knew a newer ring.
    pub stale_epochs: Counter,
    pub garbage: GarbageMetrics,
    pub backups: BackupMetrics,
    pub indexes: IndexMetrics,
    pub metadata: MetadataMetrics,
    pub recovery: RecoveryMetrics,
    pub ring: RingMetrics,
    pub settings: settings::SettingMetrics,
    pub tasks: tasks::TaskMetrics,
    pub jobs: jobs::JobMetrics,
    pub load: LoadMetrics,
    pub kv: KvMetrics,
    pub process: ProcessMetrics,
    /// TLS and access keys.
    pub security: SecurityMetrics,
    pub health: health::HealthMetrics,
    pub history: history::HistoryMetrics,
    pub slow_requests: slow_requests::SlowRequests,
    pub memory: memory::MemoryMetrics,
    pub admission: admission::AdmissionMetrics,
    pub tables: TableMetrics,
    pub table_sizes: table_sizes::TableSizeMetrics,
    pub repair: RepairMetrics,
    pub routing: RoutingMetrics,
    pub transactions: TransactionMetrics,
    pub leaders: LeaderMetrics,
    pub streams: StreamMetrics,
    pub reads: ReadMetrics,
    pub console: ConsoleMetrics,
    pub statements: StatementMetrics,
    pub testing: TestingMetrics,
    pub triggers: TriggerMetrics,
    /// Bridge connections now open.
    pub connections: Gauge,
    /// Bridge connections that were closed because of what the other side sent.
    pub refused_connections: Counter,
    disk: DiskMetrics,
}

fn register_links(registry: &mut Registry) -> (Family<LinkErrorLabels, Counter>, Family<PeerLabel, Gauge>) {
    let link_errors = Family::default();
    registry.register("link_errors", "Replica messages without an answer, by peer and reason", link_errors.clone());
    let peers = Family::default();
    registry.register("peer_up", "1 while a member can be reached", peers.clone());
    (link_errors, peers)
}

/// Registers the counters that alerts watch. They start at zero, so that their first increase is
/// visible.
fn register_losses(registry: &mut Registry) -> (Family<ResultLabel, Counter>, Family<ReasonLabel, Counter>) {
    let (read_repairs, hints_dropped) = <(Family<ResultLabel, Counter>, Family<ReasonLabel, Counter>)>::default();
    registry.register("read_repairs", "Replicas brought up to date by a read", read_repairs.clone());
    registry.register("hints_dropped", "Hints dropped without being delivered, by reason", hints_dropped.clone());
    for result in ["ok", "failed"] {
        drop(read_repairs.get_or_create(&ResultLabel { result }));
    }
    for reason in HintLoss::ALL.map(HintLoss::label) {
        drop(hints_dropped.get_or_create(&ReasonLabel { reason }));
    }
    (read_repairs, hints_dropped)
}

/// Registers the number of keys, the size, and the oldest age of hints, each by target.
fn register_hints(registry: &mut Registry) -> [Family<TargetLabel, Gauge>; 3] {
    let families: [Family<TargetLabel, Gauge>; 3] = Default::default();
    let [keys, bytes, ages] = &families;
    registry.register("hints_pending_keys", "Keys with a pending hint, by target", keys.clone());
    registry.register_with_unit("hints_pending", "Size of the hints, by target", Unit::Bytes, bytes.clone());
    registry.register_with_unit("hints_oldest", "Age of the oldest hint, by target", Unit::Seconds, ages.clone());
    families
}

fn registry_with_version() -> Registry {
    let mut registry = Registry::with_prefix("slipring");
    let version = Info::new(vec![("version", env!("CARGO_PKG_VERSION"))]);
    registry.register("build", "The node's version, as a label", version);
    registry
}

fn register_siblings(registry: &mut Registry) -> Histogram {
    let siblings = Histogram::new(exponential_buckets(1.0, 2.0, 8));
    registry.register("siblings", "Siblings of a key after a client's write", siblings.clone());
    siblings
}

impl Metrics {
    /// Creates the metrics in a new registry.
    pub fn new() -> Self {
        let mut registry = registry_with_version();
        let requests = register_requests(&mut registry);
        let mut counter = |name: &str, help: &str| registry.add::<Counter>(name, help);
        let sibling_limit_rejections =
            counter("sibling_limit_rejections", "Client writes refused for exceeding limits.siblings_max");
        let clock_skew_refusals =
            counter("clock_skew_refusals", "Client writes refused because their context is from the future");
        let outranked_puts = counter(
            "outranked_puts",
            "Writes to lww tables retried with a new timestamp because a replica held a later one",
        );
        let corrupt_records = counter("corrupt_records", "Records whose checksum did not match");
        let hints_kept = counter("hints_kept", "Hints kept by this node as a coordinator");
        let hints_delivered = counter("hints_delivered", "Hints delivered durably to their target and then deleted");
        let hedged_reads = counter("hedged_reads", "Reads that asked one replica more than R");
        let hedges_won = counter("hedges_won", "Hedged reads that the extra replica completed first");
        let hedges_withheld =
            counter("hedges_withheld", "Slow reads that were not hedged because the hedge budget was used up");
        let shed = counter("shed", "Requests shed before any work was done, because a limit was reached");
        let late_writes = counter("late_writes", "Writes not begun, because their sender may have given up on them");
        let stale_epochs = counter("stale_epochs", "Requests retried because a replica knew a newer ring epoch");
        let help = "Bridge connections closed because of a refused handshake or a protocol violation";
        let refused_connections = counter("refused_connections", help);
        let siblings = register_siblings(&mut registry);
        let mut gauge = |name: &str, help: &str| registry.add::<Gauge>(name, help);
        let connections = gauge("connections", "Bridge connections now open");
        let dirty_ranges =
            gauge("hints_dirty_ranges", "Ranges that need repair because a node missed writes that no hint covers");
        let handoff_rate =
            gauge("hints_replay_rate", "Current rate of hint replay, in hints per second; 0 if none are pending");
        let (link_errors, peers) = register_links(&mut registry);
        let (read_repairs, hints_dropped) = register_losses(&mut registry);
        let [hint_keys, hint_bytes, hint_ages] = register_hints(&mut registry);
        Self(Arc::new(Registered {
            requests,
            link_errors,
            peers,
            detection: DetectionMetrics::new(&mut registry),
            clocks: ClockMetrics::new(&mut registry),
            read_repairs,
            hint_keys,
            hint_bytes,
            hint_ages,
            hints_dropped,
            dirty_ranges,
            handoff_rate,
            siblings,
            sibling_limit_rejections,
            clock_skew_refusals,
            outranked_puts,
            corrupt_records,
            hints_kept,
            hints_delivered,
            hedged_reads,
            hedges_won,
            hedges_withheld,
            shed,
            late_writes,
            stale_epochs,
            garbage: GarbageMetrics::new(&mut registry),
            indexes: IndexMetrics::new(&mut registry),
            backups: BackupMetrics::new(&mut registry),
            metadata: MetadataMetrics::new(&mut registry),
            recovery: RecoveryMetrics::new(&mut registry),
            ring: RingMetrics::new(&mut registry),
            settings: settings::SettingMetrics::new(&mut registry),
            tasks: tasks::TaskMetrics::new(&mut registry),
            jobs: jobs::JobMetrics::new(&mut registry),
            load: LoadMetrics::new(&mut registry),
            kv: KvMetrics::new(&mut registry),
            process: ProcessMetrics::new(&mut registry),
            security: SecurityMetrics::new(&mut registry),
            repair: RepairMetrics::new(&mut registry),
            routing: RoutingMetrics::new(&mut registry),
            transactions: TransactionMetrics::new(&mut registry),
            leaders: LeaderMetrics::new(&mut registry),
            streams: StreamMetrics::new(&mut registry),
            reads: ReadMetrics::new(&mut registry),
            console: ConsoleMetrics::new(&mut registry),
            statements: StatementMetrics::new(&mut registry),
            testing: TestingMetrics::new(&mut registry),
            triggers: TriggerMetrics::new(&mut registry),
            connections,
            refused_connections,
            disk: DiskMetrics::new(&mut registry),
            health: health::HealthMetrics::new(&mut registry),
            history: history::HistoryMetrics::new(&mut registry),
            slow_requests: slow_requests::SlowRequests::new(&mut registry),
            memory: memory::MemoryMetrics::new(&mut registry),
            admission: admission::AdmissionMetrics::new(&mut registry),
            tables: TableMetrics::new(&mut registry),
            table_sizes: table_sizes::TableSizeMetrics::new(&mut registry),
            registry: Mutex::new(registry),
        }))
    }

    /// Begins to measure a client request.
    pub fn request(&self, op: &'static str) -> Measured {
        Measured { metrics: self.requests.get(op).cloned(), started: Instant::now() }
    }

    /// Counts a replica request that got no reply.
    pub fn link_error(&self, peer: &NodeId, error: &LinkError) {
        let kind = match error {
            LinkError::Unreachable => "unreachable",
            LinkError::ConnectionLost => "connection_lost",
            LinkError::TimedOut => "timed_out",
            LinkError::Overloaded(_) => "overloaded",
            LinkError::BadAnswer => "bad_answer",
            LinkError::Stopped => "stopped",
        };
        self.link_errors.get_or_create(&LinkErrorLabels { peer: peer.to_string(), kind }).inc();
    }

    /// Records whether a member is reachable.
    pub fn peer_up(&self, peer: &NodeId, up: bool) {
        self.peers.get_or_create(&PeerLabel { peer: peer.to_string() }).set(i64::from(up));
    }

    /// Removes the gauge of a former member.
    pub fn forget_peer(&self, peer: &NodeId) {
        self.peers.remove(&PeerLabel { peer: peer.to_string() });
    }

    /// Counts a read repair, successful or not.
    pub fn read_repair(&self, repaired: bool) {
        self.read_repairs.get_or_create(&ResultLabel { result: if repaired { "ok" } else { "failed" } }).inc();
    }

    /// Counts a hint that was dropped or never stored.
    pub fn hint_lost(&self, why: HintLoss) {
        self.hints_dropped.get_or_create(&ReasonLabel { reason: why.label() }).inc();
    }

    /// Records the age of the oldest hint for a node.
    pub fn hints_oldest(&self, target: &NodeId, age_s: u64) {
        self.hint_ages.get_or_create(&TargetLabel::of(target)).set(i64::try_from(age_s).unwrap_or(i64::MAX));
    }

    /// Records the handoff rate in hints per second, and the number of dirty ranges.
    pub fn handing_over(&self, rate: f64, dirty_ranges: usize) {
        self.handoff_rate.set(rate as i64);
        self.dirty_ranges.set(i64::try_from(dirty_ranges).unwrap_or(i64::MAX));
    }

    /// Returns the latencies of all gets, and of all writes, so far.
    pub fn served(&self) -> Served {
        let counts = |of: fn(&str) -> bool| {
            let counted = || self.requests.iter().filter(move |(op, _)| of(op)).map(|(_, metrics)| metrics);
            LatencyCounts::read(|bucket| counted().map(|metrics| metrics.took[bucket].load(Ordering::Relaxed)).sum())
        };
        Served { reads: counts(|op| op == GET), writes: counts(|op| ![GET, SCAN, QUERY, SEARCH].contains(&op)) }
    }

    /// Returns how many operations this node has done for clients, as a coordinator or a replica.
    pub fn client_operations(&self) -> u64 {
        let coordinated: u64 = self.requests.values().flat_map(|metrics| &metrics.by_outcome).map(Counter::get).sum();
        coordinated + self.load.replica_operations.get() + self.leaders.applied_writes.get()
    }

    /// Adjusts the number and size of the pending hints for a node.
    pub fn hints_changed(&self, target: &NodeId, keys: i64, bytes: i64) {
        let label = TargetLabel::of(target);
        self.hint_keys.get_or_create(&label).inc_by(keys);
        self.hint_bytes.get_or_create(&label).inc_by(bytes);
    }

    /// Records the used and free disk space.
    pub fn disk(&self, used_bytes: u64, free_bytes: u64, read_only: bool) {
        self.history.disk_used_bytes.store(used_bytes, Ordering::Relaxed);
        self.disk.room(used_bytes, free_bytes, read_only);
    }

    /// Whether the disk refused writes when it was last measured.
    pub fn is_disk_full(&self) -> bool {
        self.disk.is_full()
    }

    /// Records the size of the storage engine's journals, and how often the engine was reopened
    /// since the process started.
    pub fn engine(&self, journal_bytes: u64, reopenings: u64) {
        self.disk.engine(journal_bytes, reopenings);
    }

    /// Records how often merges have rested since the process started.
    pub fn merge_rests(&self, rests: u64) {
        self.disk.merge_rests(rests);
    }

    /// Sets how long commits have been slowed down for the merges so far.
    pub fn commit_delay(&self, total: Duration) {
        self.disk.commit_delay(total);
    }

    /// Returns the descriptions of all metrics, sorted by name.
    pub fn described(&self) -> Vec<Described> {
        let mut described = self.registry.lock().described().to_vec();
        described.sort_unstable();
        described
    }

    /// The text that Prometheus scrapes.
    pub fn render(&self) -> String {
        let registry = self.registry.lock();
        let mut text = String::new();
        if registry.write_to(&mut text).is_err() {
            let _ = writeln!(text, "# some metrics could not be written");
        }
        text
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

fn register_requests(registry: &mut Registry) -> BTreeMap<&'static str, Arc<RequestMetrics>> {
    let counters: Family<RequestLabels, Counter> = Family::default();
    registry.register("requests", "Client requests by operation and outcome", counters.clone());
    let buckets = || Histogram::new(exponential_buckets(0.000_1, 2.0, 17));
    let durations: Family<OpLabel, Histogram, fn() -> Histogram> = Family::new_with_constructor(buckets);
    registry.register_with_unit(
        "request_duration",
        "Time from a request's arrival to its reply",
        Unit::Seconds,
        durations.clone(),
    );
    let of = |op: &'static str| {
        let counter =
            |outcome: Outcome| counters.get_or_create(&RequestLabels { op, outcome: outcome.label() }).clone();
        let duration = durations.get_or_create(&OpLabel { op }).clone();
        let took = (0..BUCKETS).map(|_| AtomicU64::new(0)).collect();
        (op, Arc::new(RequestMetrics { by_outcome: Outcome::ALL.map(counter), duration, took }))
    };
    OPERATIONS.into_iter().map(of).collect()
}

/// A request that is being measured.
pub struct Measured {
    metrics: Option<Arc<RequestMetrics>>,
    started: Instant,
}

impl Measured {
    /// Records the end of the request.
    pub fn finish(self, outcome: Outcome) {
        self.count(outcome);
    }

    /// Records the end of one of several requests that began together.
    pub fn count(&self, outcome: Outcome) {
        let Some(metrics) = &self.metrics else { return };
        let elapsed = self.elapsed();
        metrics.duration.observe(elapsed.as_secs_f64());
        metrics.took[bucket_of(elapsed)].fetch_add(1, Ordering::Relaxed);
        metrics.by_outcome[outcome as usize].inc();
    }

    fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::Metrics;

    #[test]
    fn counters_that_alerts_watch_start_at_zero() {
        let text = Metrics::new().render();
        for zero in [
            "slipring_read_repairs_total{result=\"failed\"} 0",
            "slipring_hints_dropped_total{reason=\"storage\"} 0",
            "slipring_transactions_total{outcome=\"unknown\"} 0",
        ] {
            assert!(text.contains(zero), "{zero} is missing in\n{text}");
        }
    }
}
