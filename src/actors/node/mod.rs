//! Owns this node's copies: the records of its partitions and the hints that it keeps for other
//! nodes. Each worker runs one shard.
//!
//! Local and remote coordinators send it the same messages. It mints dots, merges versions, and
//! acknowledges a write once the commit thread has reported it. It decides nothing about quorums.
//! If it dies, the process dies. Acknowledged writes are on disk, and the next start mints under a
//! new generation.

mod change_log;
mod disk_reads;
mod garbage;
pub(super) mod hint_ledger;
mod hints;
mod index_check;
mod index_reads;
mod indexes;
mod load;
mod logs;
mod lookups;
pub(super) mod node_parts;
pub mod node_trees;
mod reads;
mod repair;
mod ring;
mod sequencer_ceiling;
mod slices;
mod standstill;
mod sweep;
#[cfg(test)]
mod tests;
mod votes;

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, AsyncContext as _, Context, Handler, Message, Recipient};
use bytes::Bytes;
use change_log::ShardLog;
use disk_reads::DiskReads;
pub(crate) use disk_reads::ShardReaders;
use hints::Losses;
use indexes::NodeIndexes;
pub(crate) use indexes::built_on;
pub(crate) use logs::AttachLogs;
use logs::Logs;
use lookups::{Demand, Lookups};
pub(crate) use node_parts::hint_key;
use ring::KnownRing;
use sequencer_ceiling::SequencedWrites;
use sweep::Sweep;
use tracing::{error, warn};

use crate::actors::indexes::index_register::IndexRegister;
use crate::actors::node::hint_ledger::{DirtyRanges, HintLedger};
use crate::actors::node::node_parts::{
    Acknowledgement, CeilingWrite, Found, Pending, Record, RecordCache, StorageKey, hint_parts,
};
use crate::actors::node::node_trees::NodeTrees;
use crate::actors::unfilled::Unfilled;
use crate::dynamo::hints::hint::HintBounds;
use crate::dynamo::load::LoadCount;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::tombstones::garbage_list::GarbageEntry;
use crate::dynamo::versions::hlc::{HlcTime, TooFarAhead};
use crate::dynamo::versions::minter::{Ground, Minter};
use crate::dynamo::versions::precedence::{Objection, later_tenure, objection};
use crate::dynamo::versions::siblings::Siblings;
use crate::dynamo::versions::version::{ReplicaId, VersionVector};
use crate::item::{Conflict, Key};
use crate::messages::replica::{
    CoordinateWrite, CoordinateWriteError, ReadReplicaError, Slot, StaleEpoch, StorageRefusal, StoredRecord,
    WriteReplica, WriteReplicaError,
};
use crate::messages::storage::StorageFailed;
use crate::messages::together::Together;
use crate::metadata::LiveTables;
use crate::metrics::{HintLoss, Metrics};
use crate::storage::{Batch, CommitError, CommitOutcome, Committer, ReadError, ScanRange, Space, Storage};
use crate::wire::budget::PageBudget;

/// The wall clock, in ms since the Unix epoch. It is injected so that a simulation can skew it.
pub type WallClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The key prefix of the ceilings of the hybrid logical clocks. Each shard has its own.
const CEILING_KEY_PREFIX: &[u8] = b"hlc_ceiling/";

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

/// What a write is applied to.
struct WriteBase {
    record: Rc<StoredRecord>,
    /// Whether the stored copy is unreadable, in which case `record` is a new, empty one.
    is_damaged: bool,
}

/// One shard of the data node.
pub struct Node {
    shard: usize,
    shards: usize,
    minter: Minter,
    /// Tracks whether the clock's ceiling is on disk.
    ceiling_write: CeilingWrite,
    /// Sequenced writes that wait until a stored ceiling covers their timestamps.
    sequenced: SequencedWrites,
    /// The data that this node has lost and not yet refilled. `None` if no actor refills it.
    unfilled: Option<Arc<Unfilled>>,
    wall: WallClock,
    storage: Arc<dyn Storage>,
    committer: Box<dyn Committer>,
    /// Writes that are not on disk yet. Later writes see them, but reads do not.
    pending: Pending,
    /// The current batch. It goes to the commit thread once the current message is handled.
    gathered: Batch,
    cache: RecordCache,
    /// The records that requests are waiting for.
    lookups: Lookups,
    disk_reads: DiskReads,
    hints: HintLedger,
    /// Ranges in which other nodes have missed writes that no hint will deliver.
    dirty: DirtyRanges,
    losses: Losses,
    /// The Merkle trees of the records, including pending ones.
    trees: NodeTrees,
    indexes: NodeIndexes,
    log: ShardLog,
    /// The logs of leader tables.
    logs: Logs,
    /// The existing tables. Records of a dropped table are neither accepted nor kept.
    tables: LiveTables,
    ring: KnownRing,
    /// The running sweep through all records, if any.
    sweep: Option<Sweep>,
    /// While set, no record and no hint is deleted, because a snapshot is being taken.
    keeps_all: bool,
    limits: NodeLimits,
    /// Reads and writes since the last `TakeCounts`, indexed by partition number.
    asked: Vec<LoadCount>,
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
    /// For reads.
    pub storage: Arc<dyn Storage>,
    /// For writes; reports to this actor by [`Committed`].
    pub committer: Box<dyn Committer>,
    pub limits: NodeLimits,
    /// Where the shards report their progress in building indexes.
    pub indexes: Arc<IndexRegister>,
    pub metrics: Metrics,
    /// Notified when the storage has failed and the process must end.
    pub storage_failed: Recipient<StorageFailed>,
}

impl Node {
    /// Loads the shard's stored state, such as the clock's ceiling and the hints.
    pub fn open(parts: NodeParts) -> Result<Self, ReadError> {
        let floor = stored_ceiling(parts.storage.as_ref())?;
        let minter = Minter::new(parts.replica, floor, (parts.wall)(), parts.limits.max_clock_skew_ms);
        let (storage, shard, shards) = (parts.storage.as_ref(), parts.shard, parts.shards);
        let hints = HintLedger::load(storage, shard, shards, parts.metrics.clone())?;
        let dirty = DirtyRanges::load(storage, shard, shards)?;
        let ring = KnownRing::load(parts.local, storage)?;
        let trees = NodeTrees::open(storage, shard, shards, parts.replica.epoch, parts.limits.keeps_trees)?;
        let indexes = NodeIndexes::load(storage, [shard, shards], Arc::clone(&parts.indexes))?;
        let log = ShardLog::load(storage, parts.replica.epoch);
        let logs = Logs::load(storage, |partition| partition.shard_of(shards) == shard)?;
        Ok(Self {
            shard: parts.shard,
            shards: parts.shards,
            minter,
            ceiling_write: CeilingWrite::default(),
            sequenced: SequencedWrites::default(),
            unfilled: None,
            wall: parts.wall,
            storage: parts.storage,
            committer: parts.committer,
            pending: Pending::default(),
            gathered: Batch::default(),
            cache: RecordCache::new(parts.limits.cache_bytes),
            lookups: Lookups::default(),
            disk_reads: DiskReads::default(),
            hints,
            dirty,
            losses: Losses::default(),
            trees,
            indexes,
            log,
            logs,
            tables: LiveTables::default(),
            ring,
            sweep: None,
            keeps_all: false,
            limits: parts.limits,
            asked: Vec::new(),
            metrics: parts.metrics,
            storage_failed: parts.storage_failed,
        })
    }

    fn owns(&self, partition: PartitionId) -> bool {
        partition.shard_of(self.shards) == self.shard
    }

    /// Returns the record that a write applies to. An unreadable copy counts as forgotten. The
    /// record then gets a new birth time, so that its next dot does not claim to cover the lost
    /// versions.
    fn write_base(&mut self, latest: Found) -> Result<WriteBase, StorageRefusal> {
        let (found, is_damaged) = match latest {
            Err(ReadReplicaError::Corrupt) => (Ok(None), true),
            found => (found, false),
        };
        let found = found.map_err(|error| StorageRefusal::Failed { reason: error.to_string() })?;
        let record = found.unwrap_or_else(|| {
            let born = self.minter.born((self.wall)());
            Rc::new(StoredRecord { born, siblings: Siblings::default() })
        });
        Ok(WriteBase { record, is_damaged })
    }

    /// Adds a record that replaces `base` to the current batch, and returns its ticket.
    /// [`send_off`](Self::send_off) must follow.
    fn store(&mut self, at: StorageKey, slot: &Slot, base: &Siblings, record: Rc<StoredRecord>) -> u64 {
        let bytes = record.to_bytes();
        self.replace(&at, base, &record.siblings);
        self.log_change(&at, &record.siblings);
        if let Slot::HintFor(target) = slot
            && let Some((_, key)) = hint_parts(&at.key)
        {
            self.hints.kept(target, key, bytes.len() as u64, record.born.unix_ms());
        }
        self.gathered.put(at.space, at.key.clone(), bytes);
        self.pending.add(at, Some(record))
    }

    /// Updates a record's Merkle tree, index entries and garbage list entry in the current batch.
    fn replace(&mut self, at: &StorageKey, before: &Siblings, after: &Siblings) {
        self.trees.replace(at, before, after);
        if at.space != Space::Records {
            return;
        }
        self.replace_entries(at, before, after);
        let (before, after) = (GarbageEntry::of(&at.key, before), GarbageEntry::of(&at.key, after));
        if let Some(before) = before.filter(|before| after.as_ref() != Some(before)) {
            self.gathered.delete(Space::Meta, before.to_key());
        }
        if let Some(after) = after {
            self.gathered.put(Space::Meta, after.to_key(), Bytes::new());
        }
    }

    /// Submits the current batch to the commit thread, which wakes once for all of it. A raised
    /// ceiling of the clock goes into the same batch.
    fn send_off(&mut self) {
        if self.gathered.is_empty() {
            return;
        }
        let mut batch = std::mem::take(&mut self.gathered);
        let may_use_reserve = batch.may_use_reserve();
        self.delete_stale_marks(&mut batch);
        let bears_stamps = !batch.only_deletes();
        if bears_stamps && self.minter.raise_ceiling().is_some() {
            self.ceiling_write = CeilingWrite::begun();
        }
        if bears_stamps && self.ceiling_write.include_in(self.pending.last_ticket()) {
            let (key, ceiling) =
                ([CEILING_KEY_PREFIX, self.shard.to_string().as_bytes()].concat(), self.minter.ceiling());
            batch.put(Space::Meta, Bytes::from(key), Bytes::copy_from_slice(&ceiling.as_u64().to_be_bytes()));
        }
        // A batch that only deletes hints and marks changes no tree.
        if !batch.only_deletes() || batch.writes().iter().any(|write| write.space() == Space::Records) {
            self.trees.join(&mut batch, self.pending.last_ticket());
        }
        if may_use_reserve {
            batch.allow_reserve();
        }
        self.committer.submit(self.pending.last_ticket(), batch);
    }

    /// Writes changed trees when no record has changed.
    fn send_off_trees(&mut self) {
        if let Some(mut batch) = self.trees.alone(&mut self.pending) {
            self.delete_stale_marks(&mut batch);
            self.committer.submit(self.pending.last_ticket(), batch);
        }
    }

    fn coordinate(&mut self, write: CoordinateWrite, latest: Found) -> Result<Siblings, CoordinateWriteError> {
        if let Some(stale) = self.ring.refuses(write.key.partition(), write.epoch) {
            return Err(stale.into());
        }
        let at = StorageKey::of(&write.key, &write.slot);
        let WriteBase { record: base, is_damaged } = self.write_base(latest)?;
        let mut siblings = base.siblings.clone();
        if write.conflict == Conflict::Lww
            && let Some(epoch) = later_tenure(&siblings, write.change.tenure)
        {
            return Err(StaleEpoch { epoch }.into());
        }
        let now_ms = (self.wall)();
        let stored = siblings.latest().max(write.above);
        let seen = write.context.as_ref().and_then(VersionVector::latest);
        if let Some(seen) = seen.filter(|seen| Some(*seen) > stored && !write.is_sequenced) {
            self.check_context(seen, now_ms, &write)?;
        }
        let stands_in_for = match &write.slot {
            Slot::Own => None,
            Slot::HintFor(node) => Some(node),
        };
        let (born, above, is_sequenced) = (base.born, stored.max(seen), write.is_sequenced);
        let mint = self.minter.mint(Ground { born, above, stands_in_for, is_sequenced }, now_ms);
        let seen = match write.conflict {
            Conflict::Siblings => write.context.unwrap_or_default(),
            // The write's rank, not the client's context, decides what it supersedes on every
            // replica.
            Conflict::Lww => siblings.context().clone(),
        };
        siblings.write(&seen, mint, write.change);
        if write.conflict == Conflict::Lww {
            siblings.keep_latest();
        }
        self.check_siblings(&write.key, &base.siblings, &siblings)?;
        let max_bytes = self.limits.hints.max_bytes;
        self.check_hint_room(&write.key, &write.slot, siblings.payload_bytes())
            .map_err(|target| CoordinateWriteError::HintsFull { target, max_bytes })?;
        let record = StoredRecord { born: base.born, siblings: siblings.clone() };
        // A sequenced write follows from a quorum's read, so it supersedes the damaged copy.
        if is_damaged && !is_sequenced {
            self.withhold_vote(&write.key, &write.slot);
        }
        self.store(at, &write.slot, &base.siblings, Rc::new(record));
        if self.is_of_dropped_table(&write.key) {
            // The sender does not know yet that the table was dropped.
            self.sweep_again();
        }
        Ok(siblings)
    }

    /// Refuses a context from the future. A client may claim a timestamp that no replica holds, and
    /// the item would keep it forever. If the claim is true, a replica that holds the item accepts
    /// the write.
    fn check_context(&self, seen: HlcTime, now_ms: u64, write: &CoordinateWrite) -> Result<(), TooFarAhead> {
        if !self.minter.is_ahead(seen, now_ms) {
            return Ok(());
        }
        let (ahead_ms, max_skew_ms) = (seen.unix_ms().saturating_sub(now_ms), self.limits.max_clock_skew_ms);
        let refused = TooFarAhead { ahead_ms, max_skew_ms };
        self.metrics.clock_skew_refusals.inc();
        warn!(trace = %write.trace, table = %write.key.table(), key = %item_key(&write.key), %refused, "refused a write whose context has a timestamp in the future");
        Err(refused)
    }

    /// Enforces the sibling limits on a client's write that adds siblings or bytes. Replication and
    /// repair are never refused, because replicas could not converge otherwise.
    fn check_siblings(&self, key: &RecordKey, before: &Siblings, after: &Siblings) -> Result<(), CoordinateWriteError> {
        let (found, limits) = (after.versions().len(), self.limits);
        self.metrics.siblings.observe(found as f64);
        if found > limits.siblings_max && found > before.versions().len() {
            self.metrics.sibling_limit_rejections.inc();
            let (found, max) = (found as u64, limits.siblings_max as u64);
            return Err(CoordinateWriteError::TooManySiblings { found, max });
        }
        let (bytes, max_bytes) = (after.payload_bytes() as u64, limits.siblings_max_bytes);
        if found > 1 && bytes > max_bytes && bytes > before.payload_bytes() as u64 {
            self.metrics.sibling_limit_rejections.inc();
            return Err(CoordinateWriteError::SiblingsTooLarge { bytes, max_bytes });
        }
        if found == limits.siblings_warn {
            warn!(
                table = %key.table(),
                key = %item_key(key),
                siblings = found,
                "a key has many siblings: its writers do not send back the context that they read"
            );
        }
        Ok(())
    }

    /// Merges a write into the stored copy. Returns the ticket to wait for before acknowledging it,
    /// or `None` if nothing has to reach the disk.
    fn merge(&mut self, write: WriteReplica, latest: Found) -> Result<Option<u64>, WriteReplicaError> {
        // A hint is accepted from a stale ring, because handoff finds the current owners.
        if write.slot == Slot::Own
            && let Some(stale) = self.ring.refuses(write.key.partition(), write.epoch)
        {
            return Err(stale.into());
        }
        if self.is_of_dropped_table(&write.key) {
            // Acknowledge the write as if it had been stored and then deleted with its table.
            return Ok(None);
        }
        // Accept a copy with a future timestamp too, because it may be the only remaining copy of
        // an acknowledged write.
        if let Some(latest) = write.siblings.latest() {
            self.minter.hear(latest, (self.wall)());
        }
        let at = StorageKey::of(&write.key, &write.slot);
        let WriteBase { record: base, is_damaged } = self.write_base(latest).map_err(WriteReplicaError::Storage)?;
        match objection(&base.siblings, &write.siblings, write.insists) {
            Some(Objection::Tenure(epoch)) => return Err(StaleEpoch { epoch }.into()),
            Some(Objection::Time(time)) => return Err(WriteReplicaError::Outranked { time }),
            None => {}
        }
        let mut siblings = base.siblings.clone();
        siblings.merge(&write.siblings);
        if write.conflict == Conflict::Lww {
            siblings.keep_latest();
        }
        // Replace a damaged copy even if the merge changed nothing. Otherwise a key that the other
        // replicas do not hold stays unreadable here until its next write.
        if siblings == base.siblings && !is_damaged {
            return Ok(self.pending.ticket(&at));
        }
        if let Err(target) = self.check_hint_room(&write.key, &write.slot, siblings.payload_bytes()) {
            self.lose_hint(write.key.partition(), &target, HintLoss::Full);
            return Err(WriteReplicaError::HintsFull { target, max_bytes: self.limits.hints.max_bytes });
        }
        if is_damaged {
            self.withhold_vote(&write.key, &write.slot);
        }
        let record = Rc::new(StoredRecord { born: base.born, siblings });
        Ok(Some(self.store(at, &write.slot, &base.siblings, record)))
    }

    fn refusal(&mut self, error: &CommitError) -> StorageRefusal {
        // Dots that were minted but not stored are forgotten here, yet may exist on other replicas.
        // So no later span may reach back over them.
        self.minter.forget((self.wall)());
        match error {
            CommitError::DiskFull { free_bytes, reserve_bytes } => {
                StorageRefusal::DiskFull { free_bytes: *free_bytes, reserve_bytes: *reserve_bytes }
            }
            other if other.must_stop() => {
                error!(%other, "the storage failed: exiting; the node recovers on its next start");
                self.storage_failed.do_send(StorageFailed { reason: other.to_string() });
                StorageRefusal::Failed { reason: other.to_string() }
            }
            other => StorageRefusal::Failed { reason: other.to_string() },
        }
    }

    /// Updates every copy in memory of a key whose write is on disk now.
    fn overtake(&mut self, at: StorageKey, record: Record) {
        if !matches!(at.space, Space::Records | Space::Hints) {
            return;
        }
        self.disk_reads.overtake(&at);
        self.lookups.overtake(&at, record.as_ref());
        self.logs.overtake(&at, record.as_ref());
        // Deletions come from background work, which must not evict hot records.
        if record.is_some() { self.cache.insert(at, record) } else { self.cache.remove(&at) }
    }
}

/// The key of a record's item, as a log line shows it.
fn item_key(record: &RecordKey) -> String {
    Key::from_bytes(record.key()).map_or_else(|_| record.key().escape_ascii().to_string(), |key| key.to_string())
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
        self.logs.start(ctx.address().downgrade());
    }
}

impl Handler<Together<CoordinateWrite>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CoordinateWrite>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            let (key, is_sequenced) = (StorageKey::of(&write.key, &write.slot), write.is_sequenced);
            let demand = Demand::of(write.trace, write.change.value.as_ref().map_or(0, Bytes::len));
            let answers = answers.clone();
            self.with_latest(key, demand, move |node, latest| match node.coordinate(write, latest) {
                Ok(minted) if is_sequenced => node.answer_below_ceiling(minted, &answers, at),
                outcome => answers.give(at, outcome),
            });
        }
        self.send_off();
    }
}

impl Handler<Together<WriteReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<WriteReplica>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            self.count_write(write.key.partition(), &write.siblings);
            let key = StorageKey::of(&write.key, &write.slot);
            let demand = Demand::of(write.trace, write.siblings.payload_bytes());
            let acknowledgement = Acknowledgement { answers: answers.clone(), at };
            self.with_latest(key, demand, move |node, latest| match node.merge(write, latest) {
                Ok(Some(ticket)) => node.pending.acknowledge(ticket, acknowledgement),
                outcome => acknowledgement.give(outcome.map(drop)),
            });
        }
        self.send_off();
    }
}

/// The commit thread reports that a group of writes is on disk, or was refused as a whole.
impl Handler<Committed> for Node {
    type Result = ();

    fn handle(&mut self, Committed(outcome): Committed, _: &mut Self::Context) {
        let refusal = outcome.result.as_ref().err().map(|error| self.refusal(error));
        self.trees.settle(outcome.last, refusal.is_some());
        self.epoch_settled(outcome.last, refusal.as_ref());
        self.ceiling_write.settle(outcome.last, refusal.is_some());
        if refusal.is_some() {
            self.indexes_refused(outcome.first);
        } else {
            self.indexes_committed(outcome.last);
        }
        while let Some(written) = self.pending.next_up_to(outcome.last) {
            if refusal.is_some() {
                self.undo_refused(&written);
            }
            if refusal.is_some() && !written.superseded {
                self.take_back(&written.at, written.record.as_deref());
            }
            match refusal {
                None => self.overtake(written.at, written.record),
                Some(_) => self.cache.remove(&written.at),
            }
            for acknowledgement in written.waiting {
                acknowledgement.give(refusal.clone().map_or(Ok(()), |refusal| Err(refusal.into())));
            }
        }
        self.answer_binding_reads(outcome.last);
        self.logs_settled(outcome.last, refusal.as_ref());
        self.send_off();
        self.sequencer_ceiling_settled(outcome.last, refusal.as_ref());
    }
}

/// Returns the highest ceiling that any shard has stored.
fn stored_ceiling(storage: &dyn Storage) -> Result<HlcTime, ReadError> {
    let page = storage.scan(Space::Meta, ScanRange::prefix(CEILING_KEY_PREFIX), usize::MAX)?;
    let mut floor = HlcTime::default();
    for (_, value) in page.entries {
        if let Ok(bytes) = <[u8; 8]>::try_from(value.as_ref()) {
            floor = floor.max(HlcTime::from_u64(u64::from_be_bytes(bytes)));
        }
    }
    Ok(floor)
}
