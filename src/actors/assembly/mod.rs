//! The composition root: starts every actor of a node and gives each its recipients. The only
//! module that names them all.
//!
//! ```text
//!  worker 0..W (the HTTP threads)   Node shard, WriteSequencer, ReplicationCoordinator, Links,
//!                                   StreamWriter, StreamReader, Peer per member, BridgeListener,
//!                                   BridgeSession per connection, StatementRelay
//!  control thread                   RingManager, FailureDetector, Links, MetadataLog, Planner,
//!                                   HintedHandoff, AntiEntropy, GsiIndexer, BackupManager,
//!                                   PartitionTransfer, GarbageCollector, LoadMonitor,
//!                                   LoadBalancer, Belonging, Sideliner, Converter,
//!                                   LeaderMonitor, HealthMonitor, AdminSession
//!  commit thread                    GroupCommit
//!  reader threads                   ReaderPool
//! ```
//!
//! First all `Node` shards start, and their sequencers, because every worker needs to know all of
//! them. Then the control actors start, then the rest of each worker.

mod control;
mod routes;
mod worker;

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Addr, AsyncContext as _, Context, Recipient};
use slipring_messages::LinkError;
use slipring_messages::cluster::{PeerDown, PeerUp, View};
use slipring_messages::detection::LinkMeasured;
use slipring_messages::together::Together;
use slipring_storage::ReadError;
use slipring_wire::frame::PEER_FRAME_MIN_BYTES;
use slipring_wire::operation::BridgeRequest;
use slipring_wire::transport::Connector;

use crate::blueprint::Blueprint;
use crate::bridge::links::{Links, LinksParts};
use crate::bridge::peer::Peer;
use crate::failure_detector::FailureDetector;
use crate::node::{Committed, Node, NodeLimits, NodeParts, ShardReaders};
use crate::sequencer::write_sequencer::{SequencerParts, WriteSequencer};

pub use control::{Control, start_control};
pub use worker::start_worker;

pub use crate::client_recipients::{ClientRecipients, WorkerDoors};

/// A running `Node` shard.
pub type Shard = Addr<Node>;

/// Starts a `Node` shard on the current thread.
pub fn start_shard(blueprint: &Blueprint, shard: usize) -> Result<Shard, ReadError> {
    let context = Context::<Node>::new();
    let committed: Recipient<Committed> = context.address().recipient();
    let limits = &blueprint.config.limits;
    let parts = NodeParts {
        local: blueprint.local.member.member.id.clone(),
        shard,
        shards: blueprint.workers,
        replica: blueprint.replica,
        wall: Arc::clone(&blueprint.wall),
        clock: Arc::clone(&blueprint.clock),
        storage: Arc::clone(&blueprint.storage),
        committer: blueprint.commit.committer(Box::new(move |outcome| committed.do_send(Committed(outcome)))),
        limits: NodeLimits {
            siblings_warn: limits.siblings_warn,
            siblings_max: limits.siblings_max,
            siblings_max_bytes: blueprint.config.bridge.frame_max_bytes as u64 / 2,
            max_clock_skew_ms: limits.max_clock_skew_ms,
            hints: blueprint.hint_bounds(),
            logs_bytes: blueprint.memory.shares.logs / blueprint.workers,
            cache_bytes: blueprint.config.storage.cache_bytes / blueprint.workers as u64,
            expired_min_age_ms: blueprint.config.garbage.expired_min_age_s.saturating_mul(1_000),
            keeps_trees: blueprint.config.anti_entropy.enabled,
            change_log_bytes: blueprint.config.backup.log_max_bytes,
        },
        indexes: Arc::clone(&blueprint.indexes),
        client_load: blueprint.client_load.clone(),
        archive_backlog: blueprint.archive_backlog.clone(),
        metrics: blueprint.metrics.clone(),
        storage_failed: blueprint.storage_failed.clone(),
    };
    let node = Node::open_with(parts, Some(Arc::clone(&blueprint.unfilled)))?;
    let readers = blueprint.readers.clone().map(|readers| ShardReaders {
        readers,
        threads: blueprint.config.storage.reader_threads,
        request_timeout: blueprint.request_timeout(),
        shard: context.address().recipient(),
    });
    Ok(context.run(
        node.with_readers(readers)
            .with_disk_health(Arc::clone(&blueprint.disk_health))
            .with_unsynced(&blueprint.memory.unsynced),
    ))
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
        clock: Arc::clone(&blueprint.clock),
        metrics: blueprint.metrics.clone(),
    };
    WriteSequencer::new(parts).start()
}

/// Returns the recipient of one kind of request on a link.
fn link<M: BridgeRequest<Error: From<LinkError>>>(peer: &Addr<Peer>) -> Recipient<Together<M>> {
    peer.clone().recipient()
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
        is_of_control: worker == blueprint.workers,
        frame_max_bytes: blueprint.config.bridge.frame_max_bytes.max(PEER_FRAME_MIN_BYTES),
        inflight_max: blueprint.config.limits.peer_inflight,
        shares: blueprint.memory.shares,
        request_timeout: blueprint.request_timeout(),
        register: Arc::clone(&blueprint.connected),
        connector: Rc::clone(connector),
        seed,
        up: detector.clone().recipient::<PeerUp>(),
        down: detector.clone().recipient::<PeerDown>(),
        measured: detector.clone().recipient::<LinkMeasured>(),
        time: Arc::clone(&blueprint.time),
        clock: Arc::clone(&blueprint.clock),
        metrics: blueprint.metrics.clone(),
    });
    links.start()
}
