//! Owns this node's copies: the records of its partitions and the hints that it keeps for other
//! nodes. Each worker runs one shard.
//!
//! Local and remote coordinators send it the same messages. It mints dots, merges versions, and
//! acknowledges a write once the commit thread has reported it. It decides nothing about quorums.
//! If it dies, the process dies. Acknowledged writes are on disk, and the next start mints under a
//! new generation.
//!
//! Its state is in parts that know no actor: `record_store`, `logs`, `hints`, `ring` and
//! `sequencer_ceiling`. A part that writes is lent the `RecordStore`, so that all writes of one
//! message share one atomic batch. The other modules hold the handlers, by topic.

mod change_log;
mod counts;
mod disk_reads;
mod drains;
mod due_lists;
mod filtered_reads;
mod garbage;
mod hint_handoff;
pub(super) mod hint_ledger;
mod hint_search;
mod hints;
mod index_builds;
mod index_check;
mod index_marks;
mod index_reads;
mod index_slice;
#[cfg(test)]
mod index_tests;
mod index_walk;
mod indexes;
mod load;
mod log_driver;
mod logs;
mod lookups;
pub(super) mod node_parts;
pub mod node_trees;
mod pages;
mod purge;
mod reads;
mod record_store;
mod regroup;
mod repair;
mod restored_pages;
mod ring;
mod seek;
mod sequencer_ceiling;
mod shard_index;
mod slices;
mod standstill;
mod surveys;
mod sweep;
#[cfg(test)]
mod tests;
mod unsynced;
mod vector_reads;
mod votes;
mod walk;
mod writes;

use std::sync::Arc;

use actix::dev::MessageResponse;
use actix::{Actor, AsyncContext as _, Context, Handler, Message, MessageResult, Recipient};
use disk_reads::DiskReads;
use hints::Hints;
use log_driver::LogDriver;
use logs::Logs;
use lookups::Lookups;
use node_parts::Written;
use record_store::{RecordStore, StoreParts, refusal_of};
use ring::KnownRing;
use sequencer_ceiling::SequencedWrites;
use slipring_dynamo::hints::hint::HintBounds;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::tombstones::dead_runs::DeadRuns;
use slipring_dynamo::tombstones::sweep_mark::SweepMark;
use slipring_dynamo::versions::version::ReplicaId;
use slipring_memory::{Holding, Meter};
use slipring_messages::load::TakeCounts;
use slipring_messages::metadata::{MetadataChanged, ReadEnforcedEpoch};
use slipring_messages::replica::ReadReplicaError;
use slipring_messages::storage::StorageFailed;
use slipring_metadata::{ChangedTables, Metadata};
use slipring_metrics::Metrics;
use slipring_storage::{CommitOutcome, Committer, ReadError, Space, Storage};
use slipring_wire::budget::PageBudget;
use tracing::error;
use unsynced::DiskLag;
use votes::Votes;

use crate::archive_backlog::ArchiveBacklog;
use crate::boot_clock::BootClock;
use crate::cluster::receives;
use crate::coordinator::coordination::any_shard;
use crate::indexes::index_register::IndexRegister;
use crate::load::client_load::ClientLoad;
use crate::recovery::unfilled::Unfilled;

pub(crate) use disk_reads::ShardReaders;
pub(crate) use index_marks::forget_builds;
pub use index_marks::{built_on, doubted_partitions};
pub(crate) use log_driver::AttachLogs;
pub(crate) use logs::rewind_logs;
pub use node_parts::hint_key;
pub use regroup::regroup;
pub use slipring_messages::cluster::WallClock;

/// The configured limits of a [`Node`].
#[derive(Clone, Copy, Debug)]
pub struct NodeLimits {
    /// A key that reaches this many siblings is logged.
    pub siblings_warn: usize,
    /// A client's write that would leave more siblings than this is refused.
    pub siblings_max: usize,
    /// A client's write is refused if it would leave several siblings with more bytes than this in
    /// total. They must fit into one frame, even after concurrent writes at several replicas.
    pub siblings_max_bytes: u64,
    /// How far ahead of this node's time the context of a client may be, in ms.
    pub max_clock_skew_ms: u64,
    /// Limits on the hints for one target node, over all shards.
    pub hints: HintBounds,
    /// The size of this shard's record cache, in bytes.
    pub cache_bytes: u64,
    /// The most bytes in all logs that this shard leads.
    pub logs_bytes: usize,
    /// For how long an expired value stays on the disk, in ms.
    pub expired_min_age_ms: u64,
    /// Whether digests of the records are kept, for anti-entropy.
    pub keeps_trees: bool,
    /// The limit on logged changes that wait to be archived, over all shards, in bytes.
    pub change_log_bytes: u64,
}

impl NodeLimits {
    /// The budget for one page of records. `siblings_max_bytes` is half of a frame.
    fn page_budget(&self) -> PageBudget {
        PageBudget::for_frame(usize::try_from(self.siblings_max_bytes).unwrap_or(usize::MAX).saturating_mul(2))
    }
}

/// One shard of the data node.
pub struct Node {
    /// Identifies the data directory and its current generation.
    replica: ReplicaId,
    records: RecordStore,
    /// The logs of leader tables.
    logs: Logs,
    clock: Arc<BootClock>,
    log_driver: LogDriver,
    hints: Hints,
    /// The revision that the records, the ring and the logs have followed last.
    metadata: Option<Arc<Metadata>>,
    ring: KnownRing,
    sequenced: SequencedWrites,
    lookups: Lookups,
    disk_reads: DiskReads,
    /// This shard's part of the writes that wait for the disk.
    unsynced: Holding,
    disk_lag: DiskLag,
    dead_runs: DeadRuns,
    /// The mark of the running sweep, if that reads all records.
    full_sweep: Option<SweepMark>,
    /// While set, no record and no hint is deleted.
    paused_for_snapshot: bool,
    limits: NodeLimits,
    client_load: ClientLoad,
    metrics: Metrics,
    storage_failed: Recipient<StorageFailed>,
}

/// The commit thread has written a group of this shard's writes, or refused all of them.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Committed(pub CommitOutcome);

/// The dependencies and settings of a [`Node`].
pub struct NodeParts {
    pub local: NodeId,
    /// Which of the node's shards this is.
    pub shard: usize,
    /// The number of shards. It decides which stored records and hints belong to this one.
    pub shards: usize,
    /// Identifies the data directory and its current generation.
    pub replica: ReplicaId,
    pub wall: WallClock,
    pub clock: Arc<BootClock>,
    /// For reads.
    pub storage: Arc<dyn Storage>,
    /// For writes; reports to this actor by [`Committed`].
    pub committer: Box<dyn Committer>,
    pub limits: NodeLimits,
    /// Where the shards report their progress in building indexes.
    pub indexes: Arc<IndexRegister>,
    /// Whether background work must yield to requests.
    pub client_load: ClientLoad,
    /// The size of the change log.
    pub archive_backlog: ArchiveBacklog,
    pub metrics: Metrics,
    /// Notified when the storage has failed and the process must end.
    pub storage_failed: Recipient<StorageFailed>,
}

impl Node {
    /// Loads the shard's stored state, such as the clock's ceiling and the hints.
    pub fn open(parts: NodeParts) -> Result<Self, ReadError> {
        Self::open_with(parts, None)
    }

    /// With `unfilled`, the shard tracks lost data, which `AntiEntropy` must refill.
    pub(crate) fn open_with(parts: NodeParts, unfilled: Option<Arc<Unfilled>>) -> Result<Self, ReadError> {
        let NodeParts { local, limits, client_load, metrics, storage_failed, .. } = parts;
        let records = RecordStore::open(StoreParts {
            shard: parts.shard,
            shards: parts.shards,
            replica: parts.replica,
            wall: parts.wall,
            storage: parts.storage,
            committer: parts.committer,
            limits,
            indexes: parts.indexes,
            votes: Votes::new(unfilled),
            archive_backlog: parts.archive_backlog,
            metrics: metrics.clone(),
        })?;
        Ok(Self {
            replica: parts.replica,
            logs: Logs::load(local.clone(), &records, limits, client_load.clone(), metrics.clone())?,
            log_driver: LogDriver::default(),
            hints: Hints::load(&records, limits.hints, metrics.clone())?,
            metadata: None,
            ring: KnownRing::load(local, records.storage())?,
            sequenced: SequencedWrites::default(),
            lookups: Lookups::default(),
            disk_reads: DiskReads::default(),
            unsynced: Meter::unlimited().hold(0),
            disk_lag: DiskLag::default(),
            dead_runs: DeadRuns::default(),
            full_sweep: None,
            paused_for_snapshot: false,
            records,
            limits,
            client_load,
            metrics,
            storage_failed,
            clock: parts.clock,
        })
    }

    /// Ends a handler: carries out what the logs ask for, and submits the open batch.
    fn finish(&mut self) {
        self.carry_out_effects();
        self.records.submit();
        self.count_unsynced();
    }

    /// Updates the copies that reads and logs hold of a key whose write is on disk now.
    fn overtake(&mut self, Written { at, record, .. }: &Written) {
        if matches!(at.space, Space::Records | Space::Hints) {
            self.disk_reads.overtake(at);
            self.lookups.overtake(at, record.as_ref());
            self.logs.overtake(at, record.as_ref());
        }
        if at.space == Space::Records && record.as_ref().is_some_and(|record| record.has_value()) {
            self.dead_runs.revive(&at.key);
        }
    }
}

fn unreadable(error: ReadError) -> ReadReplicaError {
    match error {
        ReadError::Corrupt { .. } => ReadReplicaError::Corrupt,
        other => ReadReplicaError::Unreadable { reason: other.to_string() },
    }
}

impl Actor for Node {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        self.log_driver.start(ctx.address().downgrade());
    }
}

receives! { Node with
    counts, due_lists, garbage, hint_handoff, index_builds, index_check, index_reads, log_driver, pages, purge, reads,
    repair, restored_pages, seek, filtered_reads, standstill, surveys, sweep, vector_reads, writes:
    ReadEnforcedEpoch,
    TakeCounts,
}

/// How a shard handles one kind of message. It is actix's `Handler`, except that the shard carries
/// out its effects and submits its batch afterwards.
pub trait ShardHandler<M: Message>: Actor {
    type Result: MessageResponse<Self, M>;

    fn handle(&mut self, message: M, ctx: &mut Self::Context) -> Self::Result;
}

impl<M: Message> Handler<M> for Node
where
    Self: ShardHandler<M> + Actor<Context = Context<Self>>,
{
    type Result = <Self as ShardHandler<M>>::Result;

    fn handle(&mut self, message: M, ctx: &mut Context<Self>) -> Self::Result {
        let reply = ShardHandler::handle(self, message, ctx);
        self.finish();
        reply
    }
}

/// The commit thread reports that a group of writes is on disk, or was refused as a whole.
impl ShardHandler<Committed> for Node {
    type Result = ();

    fn handle(&mut self, Committed(outcome): Committed, _: &mut Self::Context) {
        if let Err(error) = &outcome.result
            && error.must_stop()
        {
            error!(%error, "the storage failed: exiting; the node recovers on its next start");
            self.storage_failed.do_send(StorageFailed { reason: error.to_string() });
        }
        let refusal = refusal_of(&outcome);
        // All copies in memory must match the disk before any request goes on that waited for it.
        for written in self.records.settle(&outcome) {
            match refusal {
                None => self.overtake(&written),
                Some(_) => self.hints.undo(&written, &mut self.records),
            }
        }
        for read in self.ring.settle(outcome.last, refusal.as_ref(), &mut self.records) {
            self.answer_binding_read(read);
        }
        self.logs.settle(outcome.last, refusal.as_ref(), &self.records);
        self.sequenced.settle(outcome.last, refusal.as_ref(), &mut self.records);
    }
}

impl ShardHandler<MetadataChanged> for Node {
    type Result = ();

    fn handle(&mut self, MetadataChanged(metadata): MetadataChanged, _: &mut Self::Context) {
        if self.records.changes().ends_with(&metadata) {
            self.logs.archive_unapplied(&metadata, &mut self.records);
        }
        let before = self.metadata.replace(Arc::clone(&metadata));
        let changed = ChangedTables::between(before.as_deref(), &metadata);
        self.records.follow(&changed);
        self.ring.follow(&changed, &mut self.records);
        self.logs.follow(&changed, self.ring.up_to_date().cloned(), &self.records);
    }
}

impl ShardHandler<ReadEnforcedEpoch> for Node {
    type Result = u64;

    fn handle(&mut self, _: ReadEnforcedEpoch, _: &mut Self::Context) -> u64 {
        self.ring.enforced_epoch()
    }
}

impl ShardHandler<TakeCounts> for Node {
    type Result = MessageResult<TakeCounts>;

    fn handle(&mut self, _: TakeCounts, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.records.load().take().collect())
    }
}
