//! The state that all parts of a node share, and the node's initial view of the cluster.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use actix::Recipient;
use slipring_backup::BackupKeys;
use slipring_config::Config;
use slipring_dynamo::hints::hint::HintBounds;
use slipring_dynamo::replicas::copies::{Quorum, QuorumError};
use slipring_dynamo::ring::RingError;
use slipring_dynamo::versions::version::ReplicaId;
use slipring_memory::{Memory, Shares};
use slipring_messages::cluster::{Expelled, FoundedCluster, LeftCluster, View, WallClock};
use slipring_messages::gossip_states::LatestFindings;
use slipring_messages::processes::RunsTwice;
use slipring_messages::storage::StorageFailed;
use slipring_metrics::Metrics;
use slipring_storage::{CommitterSource, ReadError, Readers, Storage};
use slipring_wire::handshake::Secret;

use super::access::AccessCheck;
use super::cluster_time::ClusterTime;
use super::health::disk_health::DiskHealth;
use crate::archive_backlog::ArchiveBacklog;
use crate::backup::blocking::Blocking;
use crate::boot_clock::BootClock;
use crate::bridge::bridge_listener::ConnectedPeers;
use crate::coordinator::write_gate::WriteGate;
use crate::indexes::index_register::IndexRegister;
use crate::load::client_load::ClientLoad;
use crate::load::load_monitor::CpuClock;
use crate::membership::founding::LocalIdentity;
use crate::metadata_log::log_on_disk::stored_metadata;
use crate::recovery::unfilled::Unfilled;

/// What all parts of a node share. Cheap to clone, and may cross threads.
#[derive(Clone)]
pub struct NodeContext {
    pub config: Arc<Config>,
    /// The number of worker threads.
    pub workers: usize,
    /// This node's identity.
    pub local: LocalIdentity,
    /// Identifies the data directory and its current generation.
    pub replica: ReplicaId,
    /// The cluster that this node founded or joined.
    pub founded: FoundedCluster,
    pub secret: Option<Secret>,
    pub access: AccessCheck,
    pub backup_keys: BackupKeys,
    /// Whether tables that ask for encryption have it on this node.
    pub is_disk_encrypted: bool,
    /// For reads.
    pub storage: Arc<dyn Storage>,
    /// Runs the reads that may wait for a disk. `None` if the storage never waits.
    pub readers: Option<Arc<dyn Readers>>,
    /// For writes.
    pub commit: Arc<dyn CommitterSource>,
    /// Where the shards report how their reads have gone.
    pub disk_health: Arc<DiskHealth>,
    /// The wall clock, corrected by `time`.
    pub wall: WallClock,
    /// Compares this node's clock with those of its peers.
    pub time: Arc<ClusterTime>,
    /// The clock of deadlines.
    pub clock: Arc<BootClock>,
    /// Measures the CPU time of the process.
    pub cpu: CpuClock,
    /// Holds back new writes while a snapshot is taken.
    pub gate: Arc<WriteGate>,
    /// Runs blocking disk work off the actor threads.
    pub aside: Blocking,
    /// Where the shards report their progress in building indexes.
    pub indexes: Arc<IndexRegister>,
    /// The partitions that this node lost with its disk, and has not fetched yet.
    pub unfilled: Arc<Unfilled>,
    pub memory: Memory,
    /// What follows from the gossip states of all members.
    pub findings: LatestFindings,
    /// Whether background work must yield to requests.
    pub client_load: ClientLoad,
    /// The size of the change log.
    pub archive_backlog: ArchiveBacklog,
    pub metrics: Metrics,
    /// Notified when the storage has failed.
    pub storage_failed: Recipient<StorageFailed>,
    /// Notified when this node is no longer a member of the cluster.
    pub left: Recipient<LeftCluster>,
    /// Notified when this node has served, or would serve, beside its cluster.
    pub expelled: Recipient<Expelled>,
    /// Notified when another process runs as this node in its place.
    pub twice: Recipient<RunsTwice>,
    /// The number of open bridge connections of the process.
    pub connections: Arc<AtomicUsize>,
    /// The processes of other members that are connected.
    pub connected: ConnectedPeers,
}

/// Why no view can be made of a founded cluster.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The ring's parts contradict each other.
    #[error("the cluster's ring is damaged: {0}")]
    Ring(#[from] RingError),
    /// N, R and W contradict each other.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// The configured N differs from the cluster's.
    #[error(
        "the cluster keeps {found} copies of each item, replication.n = {configured}: the number is fixed once the cluster is founded"
    )]
    OtherReplicas { found: usize, configured: usize },
    /// This node has left the cluster.
    #[error(
        "this node has left the cluster `{cluster}`: to rejoin, start it with an empty node.data_dir and with \
         cluster.seeds set"
    )]
    Left { cluster: String },
    /// The stored metadata cannot be read.
    #[error("the storage cannot be read: {0}")]
    Storage(#[from] ReadError),
}

impl NodeContext {
    /// Returns the initial view, in which only this node is reachable.
    pub fn first_view(&self) -> Result<View, ViewError> {
        let replication = &self.config.replication;
        let number = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        let local = self.local.member.member.id.clone();
        let mut quorum = Quorum::new(number(replication.n), number(replication.r), number(replication.w))?;
        let stored = stored_metadata(self.storage.as_ref())?;
        // The file of the node that founded the cluster has no N, but its first metadata has.
        if let (None, Some(stored)) = (&self.founded.joined, &stored)
            && stored.topology().ring().n() != replication.n
        {
            let [n, r, w] = stored.default_quorum();
            quorum = Quorum::new(n, r, w)?;
        }
        let begins_with = self.founded.metadata(quorum)?;
        let metadata = stored.filter(|stored| stored.revision() > begins_with.revision());
        let metadata = metadata.unwrap_or(begins_with);
        if !metadata.members().contains_key(&local) {
            return Err(ViewError::Left { cluster: self.founded.identity.name.clone() });
        }
        let (found, configured) = (metadata.topology().ring().n(), quorum.n());
        if found != configured {
            return Err(ViewError::OtherReplicas { found, configured });
        }
        Ok(View {
            members: Arc::new(metadata.addresses()),
            topology: Arc::clone(metadata.topology()),
            quorum,
            sloppy: replication.sloppy,
            feature_level: metadata.feature_level(),
            reachable: [local.clone()].into(),
            local,
            tables: metadata.tables().clone(),
            vector_indexes: Arc::new(metadata.vector_indexes.clone()),
            dropped_tables: Arc::new(metadata.dropped_tables().clone()),
            shard_places: Arc::new(metadata.shard_places().clone()),
            settings: Arc::new(metadata.settings().clone()),
            backups: Arc::new(metadata.backups().clone()),
            purges: Arc::new(metadata.purges().clone()),
            first_table_of_level_7: metadata.first_table_of_level_7,
            diagnosis: Arc::default(),
        })
    }

    pub(super) fn hint_bounds(&self) -> HintBounds {
        let max_age_ms = self.config.hinted_handoff.max_age_s.saturating_mul(1000);
        HintBounds { max_bytes: self.config.limits.hints_max_bytes, max_age_ms }
    }

    pub fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.config.limits.request_timeout_ms)
    }
}

/// Returns an empty register of connected peers.
pub fn nobody_connected() -> ConnectedPeers {
    Arc::default()
}

/// Divides `node.memory_bytes`.
pub fn shares_of(config: &Config, workers: usize) -> Shares {
    let storage = &config.storage;
    Shares::of(
        config.node.memory_bytes,
        workers,
        storage.cache_bytes,
        storage.engine_cache_bytes,
        storage.vector_cache_bytes,
    )
}

/// Returns the pools of a node with this configuration.
pub fn memory_of(config: &Config, workers: usize) -> Memory {
    Memory::new(shares_of(config, workers), Duration::from_millis(config.limits.request_timeout_ms))
}
