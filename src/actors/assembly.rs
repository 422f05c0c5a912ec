//! The composition root: starts every actor of a node and gives each its recipients. The only
//! file that names them all.
//!
//! ```text
//!  worker 0..W (the HTTP threads)   Node shard, WriteSequencer, ReplicationCoordinator, Links,
//!                                   Peer per member, BridgeListener, BridgeSession per connection
//!  control thread                   RingManager, FailureDetector, Links, MetadataLog, Planner,
//!                                   HintedHandoff, AntiEntropy, GsiIndexer, BackupManager,
//!                                   PartitionTransfer, GarbageCollector, LoadMonitor,
//!                                   LoadBalancer, Belonging, AdminSession
//!  commit thread                    GroupCommit
//! ```
//!
//! First all `Node` shards start, and their sequencers, because every worker needs to know all of
//! them. Then the control actors start, then the rest of each worker.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, AsyncContext as _, Context, Handler, Message, Recipient};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;

use super::admin_session::{AdminParts, AdminSession};
use super::anti_entropy::{AntiEntropy, AntiEntropyParts};
use super::blueprint::Blueprint;
pub use super::client_recipients::{ClientRecipients, WorkerDoors};
use super::cluster_time::ClusterTime;
use super::failure_detector::{DetectorParts, FailureDetector};
use super::metadata_log::{MetadataLog, MetadataLogParts};
use super::node::{Committed, Node, NodeLimits, NodeParts};
use crate::actors::anti_entropy::repair_marks::MarksWritten;
use crate::actors::anti_entropy::repair_recipients::{RepairPeer, RepairRecipients};
use crate::actors::backup::backup_manager::{AttachClients, BackupManager, BackupParts, BackupPeer, RestoreClients};
use crate::actors::backup::location::BackupLocation;
use crate::actors::bridge::bridge_listener::{BridgeListener, ListenerParts, Nonces};
use crate::actors::bridge::bridge_session::Surroundings;
use crate::actors::bridge::links::{FollowLinks, Links, LinksParts};
use crate::actors::bridge::routes::Routes;
use crate::actors::coordinator::coordination::{ReplicaRecipients, Replicas, any_shard};
use crate::actors::coordinator::replication_coordinator::{CoordinatorParts, ReplicationCoordinator};
use crate::actors::expiry::item_expirer::{ExpirerParts, ItemExpirer};
use crate::actors::hints::hand_over::HintShard;
use crate::actors::hints::hinted_handoff::{HandoffParts, HintedHandoff};
use crate::actors::indexes::gsi_indexer::{GsiIndexer, IndexPeer, IndexShard, IndexerParts};
use crate::actors::indexes::index_lag::IndexLag;
use crate::actors::load::load_balancer::{BalancerParts, LoadBalancer};
use crate::actors::load::load_monitor::{LoadMonitor, LoadParts};
use crate::actors::membership::belonging::{Belonging, BelongingParts};
use crate::actors::membership::life_watch::LifeWatch;
use crate::actors::membership::partition_transfer::{PartitionTransfer, TransferParts};
use crate::actors::membership::planner::{Planner, PlannerParts};
use crate::actors::membership::ring_manager::RingManager;
use crate::actors::metadata_log::log_on_disk::LogWritten;
use crate::actors::metadata_log::log_recipients::LogRecipients;
use crate::actors::sequencer::sideliner::Sideliner;
use crate::actors::sequencer::write_sequencer::{Attach, SequencerParts, WriteSequencer};
use crate::actors::tombstones::garbage_collector::{GarbageCollector, GarbageParts, GarbageRecipients};
use crate::actors::transactions::transaction_coordinator::{TransactionCoordinator, TransactionParts};
use crate::actors::transactions::transaction_recovery::{RecoveryParts, TransactionRecovery};
use crate::config::Durability;
use crate::dynamo::failure_detection::swim::Life;
use crate::dynamo::hints::handoff_rate::RateBounds;
use crate::dynamo::load::work::LoadWeights;
use crate::dynamo::tombstones::collection::settling_time;
use crate::messages::admin::{DescribeHints, DescribeNodes, DescribeRing, DescribeStatus, ReadMetrics};
use crate::messages::archive::{FindArchive, ForgetChanges, ListArchives, ListForeignArchives, ReadChanges};
use crate::messages::backup::BackupRecipients;
use crate::messages::backup::{
    DescribeBackupTask, HoldInstant, ListBackups, ListForeignBackups, PauseWrites, ReadBackupWork, ReadBase, ReadHeld,
    ReleaseHeld, ResumeWrites, ShareBackupFolder, StartBackupTask,
};
use crate::messages::balancing::Rebalance;
use crate::messages::client::{Delete, Get, ListTables, Put, Query, Scan, Where};
use crate::messages::cluster::{PeerDown, PeerUp, Subscribe, View};
use crate::messages::detection::{DescribeLinks, Gossip, LinkMeasured};
use crate::messages::garbage::{CollectTombstones, DescribeTombstones, ProbeTombstones};
use crate::messages::hints::HintedPartitions;
use crate::messages::index::{CheckIndex, CheckOwnIndex, DescribeIndexes, QueryIndex, ReadIndex, ReadIndexStates};
use crate::messages::lives::ReadLives;
use crate::messages::load::{DescribeLoad, Enlist, ReadLoad};
use crate::messages::metadata::{
    AwaitViewOf, ChangeTables, DescribeMetadata, EnrolLog, FetchMetadata, FollowMetadata, MetadataChanged, Propose,
    ReadEpoch, RecoverMetadata, StepLog,
};
use crate::messages::modify::{Modify, SequenceModify};
use crate::messages::repair::{ControlRepair, DescribeRepair, DistrustTree, ListBuckets, ReadLeaves, ReadRoot};
use crate::messages::replica::{CompareReplica, CoordinateWrite, ReadReplica, ScanReplica, WriteReplica};
use crate::messages::ring::{ChangeRing, CommitPlan, DescribePlan, DescribeTasks, StageNode, TendMove};
use crate::messages::together::Together;
use crate::messages::transaction::{TransactGet, TransactWrite};
use crate::storage::ReadError;
use crate::wire::transport::{Acceptor, Connector};

/// A running `Node` shard.
pub type Shard = Addr<Node>;

/// Starts a `Node` shard on the current thread.
pub fn start_shard(blueprint: &Blueprint, shard: usize) -> Result<Shard, ReadError> {
    let context = Context::<Node>::new();
    let committed: Recipient<Committed> = context.address().recipient();
    let limits = &blueprint.config.limits;
    let node = Node::open(NodeParts {
        local: blueprint.local.member.member.id.clone(),
        shard,
        shards: blueprint.workers,
        replica: blueprint.replica,
        wall: Arc::clone(&blueprint.wall),
        storage: Arc::clone(&blueprint.storage),
        committer: blueprint.commit.committer(Box::new(move |outcome| committed.do_send(Committed(outcome)))),
        limits: NodeLimits {
            siblings_warn: limits.siblings_warn,
            siblings_max: limits.siblings_max,
            siblings_max_bytes: blueprint.config.bridge.frame_max_bytes as u64 / 2,
            max_clock_skew_ms: limits.max_clock_skew_ms,
            hints: blueprint.hint_bounds(),
            cache_bytes: blueprint.config.storage.cache_bytes / blueprint.workers as u64,
            expired_min_age_ms: blueprint.config.garbage.expired_min_age_s.saturating_mul(1_000),
            keeps_trees: blueprint.config.anti_entropy.enabled,
            change_log_bytes: blueprint.config.backup.log_max_bytes,
        },
        indexes: Arc::clone(&blueprint.indexes),
        metrics: blueprint.metrics.clone(),
        storage_failed: blueprint.storage_failed.clone(),
    })?;
    Ok(context.run(node.with_unfilled(Arc::clone(&blueprint.unfilled))))
}

/// A sequencer of one shard's keys.
pub type Sequencer = Addr<WriteSequencer>;

/// Starts a shard's `WriteSequencer` on the current thread.
pub fn start_sequencer(blueprint: &Blueprint, view: &Arc<View>) -> Sequencer {
    let parts = SequencerParts {
        view: Arc::clone(view),
        request_timeout: blueprint.request_timeout(),
        waiting_max: blueprint.config.limits.inflight_requests,
        wall: Arc::clone(&blueprint.wall),
        metrics: blueprint.metrics.clone(),
    };
    WriteSequencer::new(parts).start()
}

/// The actors that exist once per node.
#[derive(Clone)]
pub struct Control {
    ring: Addr<RingManager>,
    handoff: Addr<HintedHandoff>,
    detector: Addr<FailureDetector>,
    admin: Addr<AdminSession>,
    repair: Addr<AntiEntropy>,
    garbage: Addr<GarbageCollector>,
    indexer: Addr<GsiIndexer>,
    backups: Addr<BackupManager>,
    log: Addr<MetadataLog>,
    load: Addr<LoadMonitor>,
    transfer: Addr<PartitionTransfer>,
    planner: Addr<Planner>,
    balancer: Addr<LoadBalancer>,
    lives: Addr<LifeWatch>,
    time: Arc<ClusterTime>,
}

impl Control {
    /// Subscribes `follower` to the cluster's metadata. It receives the current state at once.
    pub fn follow_metadata(&self, follower: Recipient<MetadataChanged>) {
        self.log.do_send(FollowMetadata(follower));
    }
}

/// Starts the control actors on the current thread. Hints and repair travel over links of their
/// own.
pub fn start_control(
    blueprint: &Blueprint,
    view: &Arc<View>,
    shards: &[Shard],
    connector: &Rc<dyn Connector>,
    rng: &mut StdRng,
) -> Result<Control, ReadError> {
    let metrics = blueprint.metrics.clone();
    let port = blueprint.config.bridge.listen.port();
    let others = view.members.iter().map(|known| known.member.id.clone()).filter(|node| *node != view.local);
    blueprint.connected.introduce(blueprint.replica.epoch, port, others.collect(), blueprint.twice.clone());
    let ring = RingManager::new(Arc::clone(view), blueprint.left.clone(), metrics.clone()).start();
    let detector = start_detector(blueprint, view, &ring, rng.random());
    // Subscribe the detector before any `Links`. It would ignore a link to a new member that comes
    // up before it knows the member.
    ring.do_send(Subscribe(detector.clone().recipient()));
    // The control thread takes the number after the last worker's.
    let links = start_links(blueprint, view, blueprint.workers, &detector, connector, rng.random());
    links.do_send(FollowLinks::new(detector.clone().recipient(), |peer| peer.clone().recipient()));
    let lives = LifeWatch::new(view.local.clone(), Arc::clone(&blueprint.connected), metrics.clone()).start();
    links.do_send(FollowLinks::new(lives.clone().recipient(), |peer| peer.clone().recipient()));
    let log = start_metadata_log(blueprint, view, rng.random())?;
    links.do_send(FollowLinks::new(log.clone().recipient(), LogRecipients::of));
    ring.do_send(Subscribe(log.clone().recipient()));
    log.do_send(FollowMetadata(ring.clone().recipient()));
    log.do_send(AwaitViewOf(ring.clone().recipient()));
    shards.iter().for_each(|shard| log.do_send(FollowMetadata(shard.clone().recipient())));
    let belonging = start_belonging(blueprint, view, &log, connector, rng.random());
    log.do_send(FollowMetadata(belonging.clone().recipient()));
    ring.do_send(Subscribe(belonging.recipient()));
    let planner = start_planner(blueprint, &log, connector, rng.random());
    log.do_send(FollowMetadata(planner.clone().recipient()));
    let handoff_context = Context::<HintedHandoff>::new();
    let handoff_address = handoff_context.address();
    let repair_context = Context::<AntiEntropy>::new();
    let parts = TransferParts {
        view: Arc::clone(view),
        log: log.clone().recipient(),
        hints: handoff_address.clone().recipient(),
        tries: repair_context.address().recipient(),
        metrics: metrics.clone(),
    };
    let transfer = PartitionTransfer::new(parts).start();
    links.do_send(FollowLinks::new(transfer.clone().recipient(), |peer| peer.clone().recipient()));
    ring.do_send(Subscribe(transfer.clone().recipient()));
    let (status, agree) = (log.clone().recipient(), log.clone().recipient());
    let sideliner = Sideliner::new(Arc::clone(view), status, agree, metrics.clone()).start();
    ring.do_send(Subscribe(sideliner.recipient()));
    let seed = rng.random();
    let repair = start_anti_entropy(blueprint, view, shards, &handoff_address, &transfer, (repair_context, seed))?;
    links.do_send(FollowLinks::new(repair.clone().recipient(), RepairPeer::of));
    ring.do_send(Subscribe(repair.clone().recipient()));
    let garbage = start_garbage_collector(blueprint, view, shards);
    links.do_send(FollowLinks::new(garbage.clone().recipient(), GarbageRecipients::of));
    ring.do_send(Subscribe(garbage.clone().recipient()));
    let indexer = start_indexer(blueprint, view, shards);
    links.do_send(FollowLinks::new(indexer.clone().recipient(), IndexPeer::of));
    ring.do_send(Subscribe(indexer.clone().recipient()));
    let backups = BackupManager::new(BackupParts::of(blueprint, view, shards, log.clone().recipient())).start();
    links.do_send(FollowLinks::new(backups.clone().recipient(), BackupPeer::of));
    ring.do_send(Subscribe(backups.clone().recipient()));
    let load = start_load_monitor(blueprint, view, shards);
    links.do_send(FollowLinks::new(load.clone().recipient(), |peer| peer.clone().recipient()));
    ring.do_send(Subscribe(load.clone().recipient()));
    let balancer = start_load_balancer(blueprint, view, &load, &log, &planner);
    log.do_send(FollowMetadata(balancer.clone().recipient()));
    let handoff = handoff_context.run(handoff(blueprint, view, shards, &repair));
    links.do_send(FollowLinks::new(handoff.clone().recipient(), |peer| peer.clone().recipient()));
    ring.do_send(Subscribe(handoff.clone().recipient()));
    ring.do_send(Subscribe(links.recipient()));
    let admin = AdminSession::new(AdminParts {
        view: ring.clone().recipient(),
        hints: handoff.clone().recipient(),
        lost_hints: handoff.clone().recipient(),
        repair: repair.clone().recipient(),
        metadata: log.clone().recipient(),
        imbalance: load.clone().recipient(),
        register: Arc::clone(&blueprint.connected),
        time: Arc::clone(&blueprint.time),
        storage: Arc::clone(&blueprint.storage),
        cluster_name: blueprint.founded.identity.name.clone(),
        cluster_uuid: blueprint.founded.identity.uuid,
        durability: match blueprint.config.storage.durability {
            Durability::Always => "always".to_owned(),
            Durability::Interval => format!("interval ({} ms)", blueprint.config.storage.sync_interval_ms),
        },
        metrics,
    });
    Ok(Control {
        ring,
        detector,
        handoff,
        admin: admin.start(),
        repair,
        garbage,
        indexer,
        backups,
        load,
        log,
        transfer,
        planner,
        balancer,
        lives,
        time: Arc::clone(&blueprint.time),
    })
}

fn handoff(blueprint: &Blueprint, view: &Arc<View>, shards: &[Shard], repair: &Addr<AntiEntropy>) -> HintedHandoff {
    let hint_shard = |shard: &Shard| HintShard {
        next: shard.clone().recipient(),
        settle: shard.clone().recipient(),
        count: shard.clone().recipient(),
        survey: shard.clone().recipient(),
        forget: shard.clone().recipient(),
        write: shard.clone().recipient(),
    };
    let config = &blueprint.config.hinted_handoff;
    let parts = HandoffParts {
        shards: shards.iter().map(hint_shard).collect(),
        peers: BTreeMap::new(),
        view: Arc::clone(view),
        wall: Arc::clone(&blueprint.wall),
        bounds: blueprint.hint_bounds(),
        rate: RateBounds::new(config.rate_min, config.rate_max),
        // With anti-entropy off, hinted handoff keeps the dirty ranges.
        repair: blueprint.config.anti_entropy.enabled.then(|| repair.clone().recipient()),
        metrics: blueprint.metrics.clone(),
        lag: IndexLag::new(Arc::clone(&blueprint.indexes), blueprint.metrics.indexes.clone()),
    };
    HintedHandoff::new(parts)
}

fn start_garbage_collector(blueprint: &Blueprint, view: &Arc<View>, shards: &[Shard]) -> Addr<GarbageCollector> {
    let config = &blueprint.config.garbage;
    let parts = GarbageParts {
        view: Arc::clone(view),
        walkers: shards.iter().map(|shard| shard.clone().recipient()).collect(),
        sweepers: shards.iter().map(|shard| shard.clone().recipient()).collect(),
        shards: shards.iter().map(GarbageRecipients::of).collect(),
        peers: BTreeMap::new(),
        walk_interval: Duration::from_secs(config.walk_interval_s),
        tombstones_min_age: Duration::from_secs(config.tombstones_min_age_s),
        settling_time: settling_time(blueprint.request_timeout()),
        storage: Arc::clone(&blueprint.storage),
        wall: Arc::clone(&blueprint.wall),
        metrics: blueprint.metrics.clone(),
    };
    GarbageCollector::new(parts).start()
}

fn start_indexer(blueprint: &Blueprint, view: &Arc<View>, shards: &[Shard]) -> Addr<GsiIndexer> {
    let shard = |shard: &Shard| IndexShard {
        build: shard.clone().recipient(),
        sweep: shard.clone().recipient(),
        check: shard.clone().recipient(),
    };
    let parts = IndexerParts {
        view: Arc::clone(view),
        shards: shards.iter().map(shard).collect(),
        peers: BTreeMap::new(),
        register: Arc::clone(&blueprint.indexes),
        metrics: blueprint.metrics.clone(),
    };
    GsiIndexer::new(parts).start()
}

fn start_load_monitor(blueprint: &Blueprint, view: &Arc<View>, shards: &[Shard]) -> Addr<LoadMonitor> {
    let config = &blueprint.config.balancing;
    let parts = LoadParts {
        view: Arc::clone(view),
        shards: shards.iter().map(|shard| shard.clone().recipient()).collect(),
        peers: BTreeMap::new(),
        cpu: Arc::clone(&blueprint.cpu),
        weights: LoadWeights { requests: config.requests_weight, bytes: config.bytes_weight, cpu: config.cpu_weight },
        patience: Duration::from_secs(config.patience_s),
        metrics: blueprint.metrics.clone(),
    };
    LoadMonitor::new(parts).start()
}

fn start_load_balancer(
    blueprint: &Blueprint,
    view: &View,
    load: &Addr<LoadMonitor>,
    log: &Addr<MetadataLog>,
    planner: &Addr<Planner>,
) -> Addr<LoadBalancer> {
    let config = &blueprint.config.balancing;
    let parts = BalancerParts {
        local: view.local.clone(),
        placement: config.placement,
        patience: Duration::from_secs(config.patience_s),
        load: load.clone().recipient(),
        metadata: log.clone().recipient(),
        log: log.clone().recipient(),
        plan: planner.clone().recipient(),
        commit: planner.clone().recipient(),
        metrics: blueprint.metrics.clone(),
    };
    LoadBalancer::new(parts).start()
}

/// Starts the failure detector. The links report to it and carry its gossip.
fn start_detector(blueprint: &Blueprint, view: &View, ring: &Addr<RingManager>, seed: u64) -> Addr<FailureDetector> {
    let detector = FailureDetector::new(DetectorParts {
        own: Life { node: view.local.clone(), generation: blueprint.replica.epoch },
        members: view.members.iter().map(|known| known.member.id.clone()).collect(),
        speed: blueprint.detection_speed(),
        peers: BTreeMap::new(),
        control_thread: blueprint.workers,
        standing: ring.clone().recipient(),
        seed,
        metrics: blueprint.metrics.clone(),
    });
    detector.start()
}

fn start_planner(
    blueprint: &Blueprint,
    log: &Addr<MetadataLog>,
    connector: &Rc<dyn Connector>,
    seed: u64,
) -> Addr<Planner> {
    let parts = PlannerParts {
        local: blueprint.local.clone(),
        cluster: blueprint.founded.identity.clone(),
        secret: blueprint.secret.clone(),
        connector: Rc::clone(connector),
        log: log.clone().recipient(),
        storage: Arc::clone(&blueprint.storage),
        bytes_per_s: blueprint.config.anti_entropy.bytes_per_s,
        seed,
    };
    Planner::new(parts).start()
}

fn start_metadata_log(blueprint: &Blueprint, view: &Arc<View>, seed: u64) -> Result<Addr<MetadataLog>, ReadError> {
    let context = Context::<MetadataLog>::new();
    let written: Recipient<LogWritten> = context.address().recipient();
    let log = MetadataLog::open(MetadataLogParts {
        view: Arc::clone(view),
        founded: blueprint.founded.clone(),
        directory: blueprint.local.directory,
        peers: BTreeMap::new(),
        storage: Arc::clone(&blueprint.storage),
        committer: blueprint.commit.committer(Box::new(move |outcome| written.do_send(LogWritten(outcome)))),
        storage_failed: blueprint.storage_failed.clone(),
        seed,
        metrics: blueprint.metrics.clone(),
    })?;
    Ok(context.run(log))
}

fn start_anti_entropy(
    blueprint: &Blueprint,
    view: &Arc<View>,
    shards: &[Shard],
    handoff: &Addr<HintedHandoff>,
    transfer: &Addr<PartitionTransfer>,
    (context, seed): (Context<AntiEntropy>, u64),
) -> Result<Addr<AntiEntropy>, ReadError> {
    let written: Recipient<MarksWritten> = context.address().recipient();
    let settings = &blueprint.config.anti_entropy;
    let repair = AntiEntropy::open(AntiEntropyParts {
        view: Arc::clone(view),
        shards: shards.iter().map(RepairRecipients::of).collect(),
        auditors: shards.iter().map(|shard| shard.clone().recipient()).collect(),
        peers: BTreeMap::new(),
        hint_keepers: [(view.local.clone(), handoff.clone().recipient())].into(),
        transfer: transfer.clone().recipient(),
        enabled: settings.enabled,
        interval_s: settings.interval_s,
        audit_interval_s: settings.audit_interval_s,
        rates: [settings.records_per_s, settings.bytes_per_s],
        storage: Arc::clone(&blueprint.storage),
        committer: blueprint.commit.committer(Box::new(move |outcome| written.do_send(MarksWritten(outcome)))),
        wall: Arc::clone(&blueprint.wall),
        seed,
        metrics: blueprint.metrics.clone(),
    })?;
    repair.refill(Arc::clone(&blueprint.unfilled), blueprint.storage.as_ref(), blueprint.founded.replaces_lost_disk)?;
    Ok(context.run(repair))
}

/// What a worker needs once all shards and the control actors are running.
#[derive(Clone)]
pub struct Foundation {
    pub blueprint: Blueprint,
    /// The initial view of the cluster.
    pub view: Arc<View>,
    /// All shards of this node, in order.
    pub shards: Vec<Shard>,
    /// Their sequencers, in order.
    pub sequencers: Vec<Sequencer>,
    /// The actors that exist once per node.
    pub control: Control,
}

/// Starts the rest of a worker on the current thread, and begins to accept connections.
pub fn start_worker(
    foundation: &Foundation,
    worker: usize,
    acceptor: Box<dyn Acceptor>,
    connector: &Rc<dyn Connector>,
    rng: &mut StdRng,
) -> WorkerDoors {
    let Foundation { blueprint, view, shards, sequencers, control } = foundation;
    let links = start_links(blueprint, view, worker, &control.detector, connector, rng.random());
    let coordinator = ReplicationCoordinator::new(CoordinatorParts {
        view: Arc::clone(view),
        replicas: Replicas {
            local: view.local.clone(),
            shards: shards.iter().map(ReplicaRecipients::of).collect(),
            peers: BTreeMap::new(),
        },
        wall: Arc::clone(&blueprint.wall),
        request_timeout: blueprint.request_timeout(),
        inflight_max: blueprint.config.limits.inflight_requests,
        gate: Arc::clone(&blueprint.gate),
        reads: blueprint.config.routing.reads,
        rings: control.log.clone().recipient(),
        seed: rng.random(),
        metrics: blueprint.metrics.clone(),
    });
    let views = coordinator.views();
    let coordinator = coordinator.with_frame_max_bytes(blueprint.config.bridge.frame_max_bytes);
    let coordinator = coordinator.with_unfilled(Arc::clone(&blueprint.unfilled)).start();
    links.do_send(FollowLinks::new(coordinator.clone().recipient(), ReplicaRecipients::of));
    control.ring.do_send(Subscribe(coordinator.clone().recipient()));
    control.log.do_send(AwaitViewOf(coordinator.clone().recipient()));
    let sequencer = &sequencers[worker];
    sequencer.do_send(Attach {
        read: coordinator.clone().recipient(),
        write: coordinator.clone().recipient(),
        sequencers: sequencers.iter().map(|sequencer| sequencer.clone().recipient()).collect(),
        rings: control.log.clone().recipient(),
    });
    links.do_send(FollowLinks::new(sequencer.clone().recipient(), |peer| peer.clone().recipient()));
    control.ring.do_send(Subscribe(sequencer.clone().recipient()));
    control.ring.do_send(Subscribe(links.recipient()));
    control.load.do_send(Enlist(coordinator.clone().recipient()));
    let transactions = start_transactions(blueprint, &coordinator, sequencer, rng.random());
    let clients = ClientRecipients {
        put: coordinator.clone().recipient(),
        get: coordinator.clone().recipient(),
        delete: coordinator.clone().recipient(),
        scan: coordinator.clone().recipient(),
        query: coordinator.clone().recipient(),
        query_index: coordinator.clone().recipient(),
        modify: sequencer.clone().recipient(),
        transact_write: transactions.clone().recipient(),
        transact_get: transactions.recipient(),
        change_tables: control.log.clone().recipient(),
    };
    if worker == 0 {
        start_recovery(blueprint, &coordinator, sequencer, &views);
        start_expiry(blueprint, &coordinator, &clients, &views);
        let (put, get, scan) = (clients.put.clone(), clients.get.clone(), clients.scan.clone());
        control.backups.do_send(AttachClients(RestoreClients { put, get, scan }));
    }
    let surroundings = Surroundings {
        time: Arc::clone(&control.time),
        routes: routes(foundation, &clients, &coordinator),
        refused: blueprint.metrics.refused_connections.clone(),
    };
    let parts = ListenerParts {
        local: blueprint.local.clone(),
        moved: control.ring.clone().recipient(),
        founded: blueprint.founded.clone(),
        view: Arc::clone(view),
        secret: blueprint.secret.clone(),
        surroundings: Rc::new(surroundings),
        frame_max_bytes: blueprint.config.bridge.frame_max_bytes,
        connections_max: blueprint.config.limits.connections,
        connections: Arc::clone(&blueprint.connections),
        connected: Arc::clone(&blueprint.connected),
        nonces: Nonces::drawn_from(rng),
        metrics: blueprint.metrics.clone(),
    };
    let listener = BridgeListener::new(parts, acceptor).start();
    control.ring.do_send(Subscribe(listener.clone().recipient()));
    control.log.do_send(FollowMetadata(listener.clone().recipient()));
    let indexes = control.indexer.clone().recipient();
    let backups = BackupRecipients {
        is_ready: BackupLocation::configured(&blueprint.config).is_some(),
        start: control.backups.clone().recipient(),
        describe: control.backups.clone().recipient(),
        list: control.backups.clone().recipient(),
        show: control.backups.clone().recipient(),
        archives: control.backups.clone().recipient(),
        transfers: control.backups.clone().recipient(),
    };
    let get_from_primaries = coordinator.clone().recipient();
    WorkerDoors {
        clients,
        get_from_primaries,
        surely: coordinator.recipient(),
        indexes,
        backups,
        views,
        leave: listener.recipient(),
    }
}

fn start_transactions(
    blueprint: &Blueprint,
    coordinator: &Addr<ReplicationCoordinator>,
    sequencer: &Sequencer,
    seed: u64,
) -> Addr<TransactionCoordinator> {
    let parts = TransactionParts {
        modify: sequencer.clone().recipient(),
        read: coordinator.clone().recipient(),
        wall: Arc::clone(&blueprint.wall),
        request_timeout: blueprint.request_timeout(),
        inflight_max: blueprint.config.limits.inflight_requests,
        seed,
        metrics: blueprint.metrics.clone(),
    };
    TransactionCoordinator::new(parts).start()
}

/// Starts the recovery of transactions whose coordinators are gone. One worker does this for the
/// whole node.
fn start_recovery(
    blueprint: &Blueprint,
    coordinator: &Addr<ReplicationCoordinator>,
    sequencer: &Sequencer,
    views: &watch::Receiver<Arc<View>>,
) {
    let parts = RecoveryParts {
        modify: sequencer.clone().recipient(),
        records: coordinator.clone().recipient(),
        views: views.clone(),
        wall: Arc::clone(&blueprint.wall),
        request_timeout: blueprint.request_timeout(),
        metrics: blueprint.metrics.clone(),
    };
    TransactionRecovery::new(parts).start();
}

/// Starts the deletion of expired items. One worker does this for the whole node.
fn start_expiry(
    blueprint: &Blueprint,
    coordinator: &Addr<ReplicationCoordinator>,
    clients: &ClientRecipients,
    views: &watch::Receiver<Arc<View>>,
) {
    let parts = ExpirerParts {
        records: coordinator.clone().recipient(),
        modify: clients.modify.clone(),
        views: views.clone(),
        wall: Arc::clone(&blueprint.wall),
        walk_interval: Duration::from_secs(blueprint.config.garbage.walk_interval_s),
        metrics: blueprint.metrics.clone(),
    };
    ItemExpirer::new(parts).start();
}

/// Maps each operation of clients, admins and peers to the actor that serves it.
fn routes(foundation: &Foundation, clients: &ClientRecipients, coordinator: &Addr<ReplicationCoordinator>) -> Routes {
    let Foundation { shards, sequencers, control, .. } = foundation;
    let Control {
        admin,
        backups,
        balancer,
        detector,
        garbage,
        handoff,
        indexer,
        lives,
        load,
        log,
        planner,
        repair,
        ring,
        transfer,
        ..
    } = control;
    let routes = Routes::default()
        .together::<Put>(clients.put.clone())
        .together::<Get>(clients.get.clone())
        .each::<Delete>(clients.delete.clone())
        .each::<Scan>(clients.scan.clone())
        .each::<Query>(clients.query.clone())
        .each::<QueryIndex>(clients.query_index.clone())
        .each::<Modify>(clients.modify.clone())
        .each::<TransactWrite>(clients.transact_write.clone())
        .each::<TransactGet>(clients.transact_get.clone())
        .each::<Where>(coordinator.clone())
        .each::<ListTables>(coordinator.clone())
        .writes::<CoordinateWrite>(all(shards), &foundation.blueprint.gate, |request| request.key.partition())
        .writes::<WriteReplica>(all(shards), &foundation.blueprint.gate, |request| request.key.partition())
        .by_partition::<ReadReplica>(all(shards), |request| request.key.partition())
        .by_partition::<CompareReplica>(all(shards), |request| request.key.partition())
        .by_partition::<ScanReplica>(all(shards), |request| request.partition)
        .by_partition::<ReadIndex>(all(shards), |request| any_shard(request.trace))
        .by_partition::<SequenceModify>(all(sequencers), |request| request.partition)
        .by_partition::<ReadRoot>(all(shards), |request| request.partition)
        .by_partition::<ReadLeaves>(all(shards), |request| request.partition)
        .by_partition::<ListBuckets>(all(shards), |request| request.partition)
        .by_partition::<DistrustTree>(all(shards), |request| request.partition)
        .by_partition::<ProbeTombstones>(all(shards), |request| request.partition)
        .by_partition::<CollectTombstones>(all(shards), |request| request.partition)
        .from_sender::<Gossip>(detector.clone(), |gossip| &gossip.0.from)
        .from_sender::<StepLog>(log.clone(), |step| &step.from)
        .from_sender::<EnrolLog>(log.clone(), |enrol| &enrol.from)
        .together::<Propose>(log.clone())
        .together::<ReadEpoch>(log.clone())
        .together::<FetchMetadata>(log.clone())
        .together::<HintedPartitions>(handoff.clone())
        .together::<TendMove>(transfer.clone())
        .together::<ReadIndexStates>(indexer.clone())
        .together::<CheckOwnIndex>(indexer.clone())
        .together::<PauseWrites>(backups.clone())
        .together::<HoldInstant>(backups.clone())
        .together::<ResumeWrites>(backups.clone())
        .together::<ReadHeld>(backups.clone())
        .together::<ReleaseHeld>(backups.clone())
        .together::<ReadBackupWork>(backups.clone())
        .together::<ReadChanges>(backups.clone())
        .together::<ForgetChanges>(backups.clone())
        .together::<ReadBase>(backups.clone())
        .together::<FindArchive>(backups.clone())
        .each::<ListArchives>(backups.clone())
        .each::<StartBackupTask>(backups.clone())
        .each::<DescribeBackupTask>(backups.clone())
        .each::<ListBackups>(backups.clone())
        .each::<ListForeignArchives>(backups.clone())
        .each::<ListForeignBackups>(backups.clone())
        .together::<ShareBackupFolder>(backups.clone())
        .together::<ReadLoad>(load.clone())
        .each::<ReadLives>(lives.clone())
        .each::<DescribeStatus>(admin.clone())
        .each::<ReadMetrics>(admin.clone())
        .each::<DescribeNodes>(ring.clone())
        .each::<DescribeRing>(ring.clone())
        .each::<DescribeHints>(handoff.clone())
        .each::<DescribeLinks>(detector.clone())
        .each::<DescribeRepair>(repair.clone())
        .each::<ControlRepair>(repair.clone())
        .each::<DescribeTombstones>(garbage.clone())
        .each::<DescribeIndexes>(indexer.clone())
        .each::<CheckIndex>(indexer.clone())
        .each::<DescribeLoad>(load.clone())
        .each::<Rebalance>(balancer.clone())
        .each::<DescribeMetadata>(log.clone())
        .each::<RecoverMetadata>(log.clone())
        .each::<ChangeTables>(clients.change_tables.clone())
        .each::<ChangeRing>(log.clone())
        .each::<StageNode>(planner.clone())
        .each::<DescribePlan>(planner.clone())
        .each::<CommitPlan>(planner.clone())
        .each::<DescribeTasks>(transfer.clone());
    debug_assert!(routes.missing().is_empty(), "operations without a receiver: {:?}", routes.missing());
    routes
}

/// The actors as receivers of one message.
fn all<A, M>(actors: &[Addr<A>]) -> impl Iterator<Item = Recipient<Together<M>>>
where
    A: Actor + Handler<Together<M>>,
    A::Context: ToEnvelope<A, Together<M>>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    actors.iter().map(|actor| actor.clone().recipient())
}

/// Starts the actor that checks whether this node still belongs to the cluster.
fn start_belonging(
    blueprint: &Blueprint,
    view: &Arc<View>,
    log: &Addr<MetadataLog>,
    connector: &Rc<dyn Connector>,
    seed: u64,
) -> Addr<Belonging> {
    let watch = Belonging::new(BelongingParts {
        view: Arc::clone(view),
        cluster: blueprint.founded.identity.clone(),
        secret: blueprint.secret.clone(),
        connector: Rc::clone(connector),
        rng: StdRng::seed_from_u64(seed),
        left: blueprint.left.clone(),
        address: blueprint.local.member.address.clone(),
        log: log.clone().recipient(),
    });
    watch.start()
}

fn start_links(
    blueprint: &Blueprint,
    view: &View,
    worker: usize,
    detector: &Addr<FailureDetector>,
    connector: &Rc<dyn Connector>,
    seed: u64,
) -> Addr<Links> {
    let links = Links::new(LinksParts {
        members: view.members.to_vec(),
        local: blueprint.local.member.clone(),
        directory: blueprint.local.directory,
        cluster: blueprint.founded.identity.clone(),
        secret: blueprint.secret.clone(),
        worker,
        frame_max_bytes: blueprint.config.bridge.frame_max_bytes,
        inflight_max: blueprint.config.limits.peer_inflight,
        request_timeout: blueprint.request_timeout(),
        register: Arc::clone(&blueprint.connected),
        connector: Rc::clone(connector),
        seed,
        up: detector.clone().recipient::<PeerUp>(),
        down: detector.clone().recipient::<PeerDown>(),
        measured: detector.clone().recipient::<LinkMeasured>(),
        time: Arc::clone(&blueprint.time),
        metrics: blueprint.metrics.clone(),
    });
    links.start()
}
