//! Owns this node's copies: the records of its partitions and the hints it keeps for others (one
//! shard of them per worker).
//!
//! Coordinators here and on other nodes speak to it, through messages that do not say which. It
//! mints dots, merges, and answers a write when the committing thread has reported it. It decides
//! nothing about quorums. If it dies the process dies; what was acknowledged is on disk, and the
//! next start mints under a new generation.

mod change_log;
mod garbage;
pub(super) mod hint_ledger;
mod hints;
mod index_check;
mod indexes;
mod load;
pub(super) mod node_parts;
pub mod node_trees;
mod repair;
mod ring;
mod sequencer_ceiling;
mod standstill;
mod sweep;
mod votes;

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Context, Handler, Message, Recipient};
use bytes::Bytes;
use change_log::ShardLog;
use hints::Losses;
use indexes::NodeIndexes;
pub(crate) use indexes::built_on;
use ring::KnownRing;
use sequencer_ceiling::SequencedWrites;
use sweep::Sweep;
use tracing::{error, warn};

use crate::actors::indexes::index_register::IndexRegister;
use crate::actors::node::hint_ledger::{DirtyRanges, HintLedger};
use crate::actors::node::node_parts::{Acknowledgement, CeilingWrite, Pending, RecordCache, StorageKey, hint_parts};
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
use crate::dynamo::versions::siblings::{Fingerprint, Siblings};
use crate::dynamo::versions::version::{ReplicaId, VersionVector};
use crate::item::{Conflict, Key};
use crate::messages::replica::{
    CompareReplica, CoordinateWrite, CoordinateWriteError, ReadReplica, ReadReplicaError, ScanReplica, ScanSlice, Slot,
    StaleEpoch, StorageRefusal, StoredRecord, WriteReplica, WriteReplicaError,
};
use crate::messages::storage::StorageFailed;
use crate::messages::together::Together;
use crate::metadata::LiveTables;
use crate::metrics::{HintLoss, Metrics};
use crate::storage::{Batch, CommitError, CommitOutcome, Committer, ReadError, ScanRange, Space, Storage};
use crate::wire::budget::PageBudget;

/// The wall clock, in ms since the Unix epoch: an argument, so that a simulation can bend it.
pub type WallClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Where the ceilings of the hybrid logical clocks are kept, one per shard.
const CEILING_KEY_PREFIX: &[u8] = b"hlc_ceiling/";

/// What a [`Node`] is told by the configuration.
#[derive(Clone, Copy, Debug)]
pub struct NodeLimits {
    /// More siblings than this are logged.
    pub siblings_warn: usize,
    /// A client's write that would leave more is refused.
    pub siblings_max: usize,
    /// A client's write that would leave several with more bytes together is refused: they must fit
    /// into one frame, also after writes at several replicas at once.
    pub siblings_max_bytes: u64,
    /// How far ahead of this node's time the context of a client may be, in ms.
    pub max_clock_skew_ms: u64,
    /// Bounds of the hints kept for one node, by all shards together.
    pub hints: HintBounds,
    /// Bound of the records kept in memory by this shard, in bytes.
    pub cache_bytes: u64,
    /// For how long an expired value stays on the disk, in ms.
    pub expired_min_age_ms: u64,
    /// Whether digests of the records are kept, for anti-entropy.
    pub keeps_trees: bool,
    /// Bound of the changes that wait for archives, of all shards together, in bytes.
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
    /// The stored copy cannot be read: the record is a new one.
    is_damaged: bool,
}

/// One shard of the data node.
pub struct Node {
    shard: usize,
    shards: usize,
    minter: Minter,
    /// How the clock's ceiling gets to the disk.
    ceiling_write: CeilingWrite,
    /// Writes that this node has put in order, until their time stamps are safe from a restart.
    sequenced: SequencedWrites,
    /// What this node has lost and not fetched yet. `None`: no actor would fetch it.
    unfilled: Option<Arc<Unfilled>>,
    wall: WallClock,
    storage: Arc<dyn Storage>,
    committer: Box<dyn Committer>,
    /// Writes on their way to the disk. A write sees them; a read does not.
    pending: Pending,
    /// The newest of them, which go to the committing thread together when the message at hand has
    /// been handled.
    gathered: Batch,
    cache: RecordCache,
    hints: HintLedger,
    /// What nodes miss that no hint will bring.
    dirty: DirtyRanges,
    losses: Losses,
    /// What stands for the records, the pending ones included.
    trees: NodeTrees,
    /// How records are found by their values.
    indexes: NodeIndexes,
    log: ShardLog,
    /// Which tables are there. What belongs to one that was dropped is neither taken nor kept.
    tables: LiveTables,
    ring: KnownRing,
    /// The sweep through all records that is on its way.
    sweep: Option<Sweep>,
    /// No record and no hint is deleted now.
    keeps_all: bool,
    limits: NodeLimits,
    /// What its copies were asked for since this was taken last, by the number of the partition.
    asked: Vec<LoadCount>,
    metrics: Metrics,
    storage_failed: Recipient<StorageFailed>,
}

/// The committing thread has written a group of this shard's writes, or refused it as a whole.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Committed(pub CommitOutcome);

/// What a [`Node`] stands on.
pub struct NodeParts {
    /// This node.
    pub local: NodeId,
    /// Which of the node's shards this is.
    pub shard: usize,
    /// Decides which hints in the storage belong to this shard.
    pub shards: usize,
    /// The data directory in this life.
    pub replica: ReplicaId,
    /// The wall clock.
    pub wall: WallClock,
    /// For reads.
    pub storage: Arc<dyn Storage>,
    /// For writes; reports to this actor by [`Committed`].
    pub committer: Box<dyn Committer>,
    /// From the configuration.
    pub limits: NodeLimits,
    /// How far the shards are with indexes.
    pub indexes: Arc<IndexRegister>,
    /// Where it counts.
    pub metrics: Metrics,
    /// Told when the storage has failed: the process must end.
    pub storage_failed: Recipient<StorageFailed>,
}

impl Node {
    /// Reads what the last life left: the clock's ceiling and the hints.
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
            hints,
            dirty,
            losses: Losses::default(),
            trees,
            indexes,
            log,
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

    /// What the disk holds, or will hold once the pending writes are there.
    fn latest(&mut self, at: &StorageKey) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        match self.pending.latest(at) {
            Some(pending) => Ok(pending),
            None => self.committed(at),
        }
    }

    /// What the disk holds.
    fn committed(&mut self, at: &StorageKey) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        if let Some(record) = self.cache.get(at) {
            return Ok(Some(record));
        }
        let record = self.stored(at)?;
        if let Some(record) = &record
            && !self.pending.contains(at)
        {
            self.cache.insert(at.clone(), Rc::clone(record));
        }
        Ok(record)
    }

    /// The same, past the cache.
    fn stored(&mut self, at: &StorageKey) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        let bytes = self.storage.get(at.space, &at.key).map_err(|error| self.unreadable(at, &error))?;
        bytes.map(|bytes| StoredRecord::from_bytes(&bytes).map(Rc::new).ok_or_else(|| self.corrupt(at))).transpose()
    }

    /// What a write starts from. A copy that cannot be read counts as forgotten: the record is born
    /// anew, so that its next dot claims nothing about those that were lost.
    fn write_base(&mut self, at: &StorageKey) -> Result<WriteBase, StorageRefusal> {
        let (found, is_damaged) = match self.latest(at) {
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

    /// Puts a record on its way to the disk, where it replaces `base`; [`send_off`](Self::send_off)
    /// must follow.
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

    /// What stands for a record besides its copy follows it, in the same batch.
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

    /// Hands what has been gathered to the committing thread, which is woken once for all of it.
    /// The clock's ceiling rides in the same batch where it has to be raised.
    fn send_off(&mut self) {
        if self.gathered.is_empty() {
            return;
        }
        let mut batch = std::mem::take(&mut self.gathered);
        self.delete_stale_marks(&mut batch);
        // Deletes bear no time stamps, and are taken where a put is not.
        let bears_stamps = !batch.only_deletes();
        if bears_stamps && self.minter.raise_ceiling().is_some() {
            self.ceiling_write = CeilingWrite::begun();
        }
        if bears_stamps && self.ceiling_write.rides_in(self.pending.last_ticket()) {
            let (key, ceiling) =
                ([CEILING_KEY_PREFIX, self.shard.to_string().as_bytes()].concat(), self.minter.ceiling());
            batch.put(Space::Meta, Bytes::from(key), Bytes::copy_from_slice(&ceiling.as_u64().to_be_bytes()));
        }
        // Deletes of hints and marks are taken also where a put no longer is: they must stay alone.
        // Records have trees.
        if !batch.only_deletes() || batch.writes().iter().any(|write| write.space() == Space::Records) {
            self.trees.join(&mut batch, self.pending.last_ticket());
        }
        self.committer.submit(self.pending.last_ticket(), batch);
    }

    /// The trees have changed, and no record.
    fn send_off_trees(&mut self) {
        if let Some(mut batch) = self.trees.alone(&mut self.pending) {
            self.delete_stale_marks(&mut batch);
            self.committer.submit(self.pending.last_ticket(), batch);
        }
    }

    fn coordinate(&mut self, write: CoordinateWrite) -> Result<Siblings, CoordinateWriteError> {
        if let Some(stale) = self.ring.refuses(write.key.partition(), write.epoch) {
            return Err(stale.into());
        }
        let at = StorageKey::of(&write.key, &write.slot);
        let WriteBase { record: base, is_damaged } = self.write_base(&at)?;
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
            // The rank says what it supersedes, here and everywhere.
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
            // Who sent it has not heard of that yet.
            self.sweep_again();
        }
        Ok(siblings)
    }

    /// A client may claim to have seen what no replica holds. From the future that is refused,
    /// because the item would keep the time stamp for ever. Where it is true, a replica that holds
    /// the item takes the write.
    fn check_context(&self, seen: HlcTime, now_ms: u64, write: &CoordinateWrite) -> Result<(), TooFarAhead> {
        if !self.minter.is_ahead(seen, now_ms) {
            return Ok(());
        }
        let (ahead_ms, max_skew_ms) = (seen.unix_ms().saturating_sub(now_ms), self.limits.max_clock_skew_ms);
        let refused = TooFarAhead { ahead_ms, max_skew_ms };
        self.metrics.clock_skew_refusals.inc();
        warn!(trace = %write.trace, table = %write.key.table(), key = %item_key(&write.key), %refused, "a context from the future was refused");
        Err(refused)
    }

    /// On a client's write only, and only where it adds to the crowd: what replication and repair
    /// bring is never refused, or replicas could not converge.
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

    /// Merges; `Some(ticket)`: acknowledge when that is on disk; `None`: it already is.
    fn merge(&mut self, write: WriteReplica) -> Result<Option<u64>, WriteReplicaError> {
        // A hint finds its way also when the owners have changed.
        if write.slot == Slot::Own
            && let Some(stale) = self.ring.refuses(write.key.partition(), write.epoch)
        {
            return Err(stale.into());
        }
        if self.is_of_dropped_table(&write.key) {
            // As if it had been taken and deleted with its table.
            return Ok(None);
        }
        // A copy from the future is taken like any other: it may be all that is left of an
        // acknowledged write.
        if let Some(latest) = write.siblings.latest() {
            self.minter.hear(latest, (self.wall)());
        }
        let at = StorageKey::of(&write.key, &write.slot);
        let WriteBase { record: base, is_damaged } = self.write_base(&at).map_err(WriteReplicaError::Storage)?;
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
        // Over a damaged copy nothing is written, too: or a key that the others do not hold could
        // not be read here until its next write.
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
        // What was minted and not stored is forgotten here but may live elsewhere: no span may
        // reach back over it.
        self.minter.forget((self.wall)());
        match error {
            CommitError::DiskFull { free_bytes, reserve_bytes } => {
                StorageRefusal::DiskFull { free_bytes: *free_bytes, reserve_bytes: *reserve_bytes }
            }
            other if other.must_stop() => {
                error!(%other, "the storage failed: this process ends and recovers when it is started again");
                self.storage_failed.do_send(StorageFailed { reason: other.to_string() });
                StorageRefusal::Failed { reason: other.to_string() }
            }
            other => StorageRefusal::Failed { reason: other.to_string() },
        }
    }

    /// A copy, for requests that know the ring well enough.
    fn read(&mut self, key: &RecordKey, slot: &Slot, epoch: u64) -> Result<Option<Rc<StoredRecord>>, ReadReplicaError> {
        match self.ring.refuses(key.partition(), epoch) {
            Some(stale) => Err(stale.into()),
            None => self.committed(&StorageKey::of(key, slot)),
        }
    }

    fn scan(&mut self, scan: &ScanReplica) -> Result<ScanSlice, ReadReplicaError> {
        if let Some(stale) = self.ring.refuses(scan.partition, scan.epoch) {
            return Err(stale.into());
        }
        self.check_filled(scan.partition)?;
        let stored = scan.range.in_storage(scan.partition, &scan.table);
        let up = ScanRange::prefix(&stored.prefix)
            .between(stored.from.as_ref().map(AsRef::as_ref), stored.to.as_ref().map(AsRef::as_ref));
        let range = if scan.range.descends { up.descending() } else { up };
        let mut page = self.storage.scan(Space::Records, range, scan.limit as usize).map_err(unreadable)?;
        let mut budget = self.limits.page_budget();
        if let Some(fitting) = page.entries.iter().position(|(key, value)| !budget.admit(key.len() + value.len())) {
            page.entries.truncate(fitting);
            page.resume_after = page.entries.last().map(|(key, _)| key.clone());
        }
        // What is damaged here is held by the other replicas of the read quorum.
        self.metrics.corrupt_records.inc_by(page.corrupt.len() as u64);
        if !page.corrupt.is_empty() {
            self.trees.distrust_partition(scan.partition);
        }
        let record = |(key, value): (Bytes, Bytes)| {
            Some((RecordKey::try_from(key).ok()?, StoredRecord::from_bytes(&value)?.siblings))
        };
        let covers_up_to = page.resume_after.and_then(|key| RecordKey::try_from(key).ok());
        let slice = ScanSlice { records: page.entries.into_iter().filter_map(record).collect(), covers_up_to };
        Ok(slice)
    }

    fn unreadable(&mut self, at: &StorageKey, error: &ReadError) -> ReadReplicaError {
        match error {
            ReadError::Corrupt { .. } => self.corrupt(at),
            other => ReadReplicaError::Unreadable { reason: other.to_string() },
        }
    }

    fn corrupt(&mut self, at: &StorageKey) -> ReadReplicaError {
        self.metrics.corrupt_records.inc();
        self.trees.distrust(at);
        ReadReplicaError::Corrupt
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
    }
}

impl Handler<Together<CoordinateWrite>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CoordinateWrite>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            let is_sequenced = write.is_sequenced;
            match self.coordinate(write) {
                Ok(minted) if is_sequenced => self.answer_below_ceiling(minted, &answers, at),
                outcome => answers.give(at, outcome),
            }
        }
        self.send_off();
    }
}

impl Handler<Together<WriteReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<WriteReplica>, _: &mut Self::Context) {
        for (at, write) in requests.into_iter().enumerate() {
            self.count_write(write.key.partition(), &write.siblings);
            match self.merge(write) {
                Ok(None) => answers.give(at, Ok(())),
                Ok(Some(ticket)) => {
                    self.pending.acknowledge(ticket, Acknowledgement { answers: answers.clone(), at });
                }
                Err(refused) => answers.give(at, Err(refused)),
            }
        }
        self.send_off();
    }
}

/// The committing thread reports: what it took is on disk, or was refused as a whole.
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
                self.unkeep(&written);
            }
            if refusal.is_some() && !written.superseded {
                self.take_back(&written.at, written.record.as_deref());
            }
            match (written.record, &refusal) {
                (Some(record), None) => self.cache.insert(written.at, record),
                // Also where a later write is on its way: what is acknowledged now must be read
                // now, and the cache is older.
                _ => self.cache.remove(&written.at),
            }
            for acknowledgement in written.waiting {
                acknowledgement.give(refusal.clone().map_or(Ok(()), |refusal| Err(refusal.into())));
            }
        }
        self.send_off();
        self.sequencer_ceiling_settled(outcome.last, refusal.as_ref());
    }
}

impl Handler<Together<ReadReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ReadReplica>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let partition = read.key.partition();
            let record = match read.is_for_repair {
                true => self.read(&read.key, &read.slot, read.epoch),
                false => self.vote(&read.key, &read.slot, read.epoch),
            };
            self.count_read(partition, &record);
            match record.map(|held| held.map(|record| record.siblings.clone()).unwrap_or_default()) {
                Ok(found) if read.binds => self.answer_bound(partition, read.epoch, found, &answers, at),
                found => answers.give(at, found),
            }
        }
        self.send_off();
    }
}

impl Handler<Together<CompareReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CompareReplica>, _: &mut Self::Context) {
        for (at, read) in requests.into_iter().enumerate() {
            let record = self.vote(&read.key, &read.slot, read.epoch);
            self.count_read(read.key.partition(), &record);
            answers.give(at, record.map(|held| differing(held.as_deref(), read.known)));
        }
    }
}

/// What a replica holds, unless that is known already.
fn differing(held: Option<&StoredRecord>, known: Fingerprint) -> Option<Siblings> {
    let nothing = Siblings::default();
    let siblings = held.map_or(&nothing, |record| &record.siblings);
    (siblings.fingerprint() != known).then(|| siblings.clone())
}

impl Handler<Together<ScanReplica>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<ScanReplica>, _: &mut Self::Context) {
        for (at, scan) in requests.iter().enumerate() {
            let slice = self.scan(scan);
            self.count_scan(scan.partition, &slice);
            answers.give(at, slice);
        }
    }
}

/// The greatest ceiling that any shard of an earlier life left.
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
