//! A `Node` shard's logs of leader tables. `dynamo::leaders` has the rules, and this module carries
//! them out.
//!
//! ```text
//!   a message or a tick changes a log ──▶ Advance ──▶ one batch for the disk, for all logs
//!                                                 ├─▶ one message for each peer
//!                                                 ├─▶ the changes for the streams
//!                                                 └─▶ the requests that waited go on
//! ```
//!
//! Handlers only change a log and `touch` it. `Advance` queues behind the messages that have
//! arrived meanwhile, so their changes share a sync. The ticks stop when all logs are empty.

mod completeness;
mod disk;
mod feed;
mod flush;
mod follow;
mod lead;
mod reads;
mod replaced;
mod replica;
mod reserve;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Handler, Message, Recipient, WeakAddr};
use flush::Flush;
pub(super) use reads::Patience;
use replica::{Log, Role};
use tokio::time::{Instant, sleep};
use tracing::error;

use super::Node;
use super::node_parts::StorageKey;
use crate::actors::bridge::links::LinksChanged;
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::leaders::backlog::Backlog;
use crate::dynamo::leaders::log::{Accepted, LogId};
use crate::dynamo::leaders::voters::Voters;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::replicas::copies::Quorums;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::topology::{Phase, Topology};
use crate::item::{StreamSettings, StreamView, TableId, TableSchema};
use crate::messages::leaders::{FetchRecords, LeadError, StepPartitionLog};
use crate::messages::metadata::HeardOfRing;
use crate::messages::modify::Modify;
use crate::messages::replica::{StorageRefusal, StoredRecord};
use crate::messages::streams::FeedShard;
use crate::messages::together::Together;
use crate::metadata::Metadata;
use crate::storage::{Batch, ReadError, Space, Storage};

/// The pace of retries and of news that no request waits for.
const TICK: Duration = Duration::from_millis(50);

/// A follower that holds entries prods its leader after this many ticks without a message.
const QUIET_TICKS: u32 = 10;

/// The logs of one shard.
#[derive(Default)]
pub(super) struct Logs {
    all: BTreeMap<LogId, Log>,
    tables: BTreeMap<TableId, LeaderTable>,
    backlog: Backlog,
    /// Says which messages the peers understand.
    feature_level: FeatureLevel,
    /// The open and the closed streams.
    streams: BTreeMap<TableId, StreamSettings>,
    /// The logs that the next `Advance` looks at.
    touched: BTreeSet<LogId>,
    /// The logs that the next tick looks at.
    active: BTreeSet<LogId>,
    /// The logs that go into the next batch.
    unsaved: BTreeSet<LogId>,
    /// The deletions of logs that go into the next batch, ahead of any new log with the same id.
    deletions: Vec<(LogId, Batch)>,
    /// The batch that the disk is writing. There is only one at a time, so that a refused batch
    /// leaves no hole in a log.
    flush: Option<Flush>,
    /// The last refusal of a full disk, and until when new writes are turned away because of it.
    full_disk: Option<(StorageRefusal, Instant)>,
    /// Numbers the reads that wait for a log.
    last_read: u64,
    is_advancing: bool,
    is_ticking: bool,
    address: Option<WeakAddr<Node>>,
    attached: Option<AttachLogs>,
    peers: BTreeMap<NodeId, Recipient<Together<StepPartitionLog>>>,
}

/// What the logs need to know of a leader table.
#[derive(Clone, Copy)]
struct LeaderTable {
    quorums: Quorums,
    is_asynchronous: bool,
    /// Whether a write is acknowledged only once a majority has applied it. Indexes and archives
    /// are written with the records, and their readers do not wait for the log.
    awaits_records: bool,
    is_converting: bool,
    /// The open stream.
    stream: Option<(TableId, StreamView)>,
}

impl LeaderTable {
    fn of(metadata: &Metadata, table: &TableSchema) -> Option<Self> {
        let settings = &table.settings;
        let has_indexes = !settings.local_indexes.is_empty() || !settings.global_indexes.is_empty();
        let is_archived = match table.transaction_generation() {
            // A decision goes into the archives of the transaction's tables.
            Some(_) => metadata.tables().iter().any(|other| other.archive_id().is_some()),
            None => table.archive_id().is_some(),
        };
        Some(Self {
            is_converting: table.leadership()?.conversion.is_some(),
            quorums: metadata.quorums(table)?,
            // A consistent read of a local index asks any majority, and does not wait for the log.
            is_asynchronous: table.has_asynchronous_followers() && settings.local_indexes.is_empty(),
            awaits_records: has_indexes || is_archived,
            stream: None,
        })
    }
}

/// Connects a shard's logs to the control actors. Until then, the shard leads no log.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct AttachLogs {
    /// Notified of rings newer than this node's.
    pub(crate) rings: Recipient<HeardOfRing>,
    /// Completes the records of a leader that has skipped entries.
    pub(crate) fetch: Recipient<FetchRecords>,
    /// Takes changes to their streams.
    pub(crate) streams: Recipient<Together<FeedShard>>,
    /// Deletes the expired items of tables with a stream.
    pub(crate) modify: Recipient<Modify>,
}

/// Carries out what the touched logs have to do.
#[derive(Message)]
#[rtype(result = "()")]
struct Advance;

#[derive(Message)]
#[rtype(result = "()")]
struct LogTick;

impl Logs {
    /// Loads the logs of the partitions for which `owns` holds.
    pub(super) fn load(storage: &dyn Storage, owns: impl Fn(PartitionId) -> bool) -> Result<Self, ReadError> {
        let mut logs = Self::default();
        for (id, stored) in disk::load_all(storage, owns)? {
            if stored.is_none() {
                error!(partition = %id.partition, table = id.table.0, "a log is damaged: fetching its partition from the other replicas");
            }
            logs.all.insert(id, Log::loaded(stored));
        }
        Ok(logs)
    }

    pub(super) fn start(&mut self, address: WeakAddr<Node>) {
        self.address = Some(address);
    }

    fn follow_tables(&mut self, metadata: &Metadata) {
        self.feature_level = metadata.feature_level();
        let tables = metadata.tables().iter().filter_map(|table| Some((table.id, LeaderTable::of(metadata, table)?)));
        (self.tables, self.streams) = (tables.collect(), BTreeMap::new());
        for (stored, stream) in TableSchema::streams_among(metadata.tables()) {
            self.streams.insert(stored.id, stream.settings);
            if let Some(table) = self.tables.get_mut(&TableId(stream.table)).filter(|_| stream.is_open) {
                table.stream = Some((stored.id, stream.settings.view));
            }
        }
    }

    /// Whether the table with this storage name is a leader table.
    pub(super) fn are_kept_for(&self, table: &str) -> bool {
        TableSchema::stored_id(table).is_some_and(|id| self.tables.contains_key(&id))
    }

    /// Returns the partitions that have a damaged log.
    pub(super) fn damaged(&self) -> impl Iterator<Item = PartitionId> {
        self.all.iter().filter(|(_, log)| log.is_damaged).map(|(id, _)| id.partition)
    }

    /// Whether a log still holds a write of this key, which a replica may yet apply.
    pub(super) fn mentions(&self, key: &RecordKey) -> bool {
        let log = LogId::of(key).and_then(|id| self.all.get(&id));
        log.is_some_and(|log| log.state.last_write(0, |written| written == key).is_some())
    }

    /// Records that a write of this key has been committed.
    pub(super) fn overtake(&mut self, at: &StorageKey, record: Option<&Rc<StoredRecord>>) {
        if at.space == Space::Records
            && let Ok(key) = RecordKey::try_from(at.key.clone())
            && let Some(log) = LogId::of(&key).and_then(|id| self.all.get_mut(&id))
        {
            log.replaced.overtake(&key, record);
        }
    }

    fn of_partition(&self, partition: PartitionId) -> impl Iterator<Item = (&LogId, &Log)> {
        self.all.range(LogId { partition, table: TableId(0) }..=LogId { partition, table: TableId(u32::MAX) })
    }

    /// Has the log looked at by the next `Advance`, and by the ticks until it is idle.
    fn touch(&mut self, id: LogId) {
        self.touched.insert(id);
        self.active.insert(id);
        self.advance_soon();
    }

    /// Like `touch`, and writes the log's changes to the disk.
    fn save(&mut self, id: LogId) {
        self.unsaved.insert(id);
        self.touch(id);
    }

    fn advance_soon(&mut self) {
        if !std::mem::replace(&mut self.is_advancing, true)
            && let Some(node) = self.address.as_ref().and_then(WeakAddr::upgrade)
        {
            node.do_send(Advance);
        }
    }

    fn keep_ticking(&mut self) {
        let has_work = !self.active.is_empty() || !self.deletions.is_empty();
        let Some(address) = self.address.clone().filter(|_| has_work && !self.is_ticking) else { return };
        self.is_ticking = true;
        actix::spawn(async move {
            sleep(TICK).await;
            address.upgrade().inspect(|node| node.do_send(LogTick));
        });
    }

    fn heard_of(&self, epoch: u64) {
        self.attached.iter().for_each(|attached| attached.rings.do_send(HeardOfRing { epoch }));
    }

    /// Fails while the disk is known to be too full for new writes.
    fn check_room(&self) -> Result<(), StorageRefusal> {
        match &self.full_disk {
            Some((refusal, until)) if Instant::now() < *until => Err(refusal.clone()),
            _ => Ok(()),
        }
    }
}

/// Whether a move waits for this log to commit an entry under the partition's present fence.
/// If all its old replicas are lost, it has no leader until the partition has switched.
fn holds_up_move(topology: &Topology, table: Option<&LeaderTable>, id: LogId, log: &Log) -> bool {
    let has_survivor = |table: &LeaderTable| {
        let mut replicas = topology.rings(id.partition).reading.primaries(id.partition, table.quorums.before.n());
        replicas.any(|node| !topology.is_lost(node))
    };
    topology.phase(id.partition) == Phase::Copying
        && log.state.last().index > 0
        && log.state.applied().ballot.fence < topology.fence(id.partition)
        && table.is_none_or(has_survivor)
}

impl Node {
    /// Gives up the ballots of older fences, and deletes the logs that this node no longer keeps.
    pub(super) fn follow_logs(&mut self, metadata: &Metadata) {
        self.logs.follow_tables(metadata);
        let Some(topology) = self.ring.up_to_date().map(Arc::clone) else { return };
        let (mut obsolete, mut concerned) = (Vec::new(), Vec::new());
        for (id, log) in &mut self.logs.all {
            let fence = topology.fence(id.partition);
            if log.role.ballot().is_some_and(|ballot| ballot.fence != fence) {
                log.role = Role::Follower;
            }
            let has_moved = |table: &LeaderTable| {
                let is_replica =
                    || Voters::of(&topology, id.partition, table.quorums).number(self.ring.local()).is_some();
                (log.state.promised().fence < fence || log.is_busy()) && !is_replica()
            };
            if self.tables.is_dropped(id.table) || self.logs.tables.get(&id.table).is_some_and(has_moved) {
                obsolete.push(*id);
            } else if log.is_busy() || holds_up_move(&topology, self.logs.tables.get(&id.table), *id, log) {
                concerned.push(*id);
            }
        }
        obsolete.into_iter().for_each(|id| self.delete_log(id));
        concerned.into_iter().for_each(|id| self.prod(id));
    }

    fn delete_log(&mut self, id: LogId) {
        let Some(log) = self.logs.all.remove(&id) else { return };
        self.count_backlog(id);
        let mut deletion = Batch::default();
        if log.is_damaged {
            disk::delete_damaged(self.storage.as_ref(), id, &log.state, &mut deletion);
        } else {
            let in_flight = self.logs.flush.iter().flat_map(|flush| flush.removed(id));
            disk::delete(id, log.state.saved_indexes().chain(in_flight), &mut deletion);
        }
        self.logs.deletions.push((id, deletion));
        self.logs.advance_soon();
        // A stopping node waits until it has answered every request.
        let replies = self.logs.flush.iter_mut().flat_map(|flush| flush.forget(id)).chain(log.replies);
        replies.for_each(|reply| reply(Err(StorageRefusal::Failed { reason: "the log was deleted".to_owned() })));
        log.waiters.into_iter().for_each(|waiter| waiter.give_up(self));
    }

    /// Returns the epoch that this shard vouches for in a comparison. A move takes it as proof that
    /// all writes of older epochs are in the records, so it stays below the fence until they are.
    pub(super) fn vouched_epoch(&self, partition: PartitionId) -> u64 {
        let epoch = self.ring.lasting_epoch();
        let Some(topology) = self.ring.up_to_date() else { return epoch };
        let mut logs = self.logs.of_partition(partition);
        let is_held_up = logs.any(|(id, log)| holds_up_move(topology, self.logs.tables.get(&id.table), *id, log));
        if is_held_up { epoch.min(topology.fence(partition).saturating_sub(1)) } else { epoch }
    }

    /// Withholds the votes of the keys whose entries were dropped in a skip.
    fn after_splice(&self, id: LogId, accepted: Accepted) {
        if accepted.contradicts {
            self.metrics.leaders.contradictions.inc();
            error!(partition = %id.partition, table = id.table.0, "a leader contradicts a committed entry, so acknowledged writes may be lost: was a disk rolled back?");
        }
        let Some(dropped) = accepted.skipped else { return };
        self.metrics.leaders.skips.inc();
        if let Some(unfilled) = &self.unfilled {
            dropped.into_iter().for_each(|key| unfilled.add_skipped(key));
        }
    }

    fn tick_log(&mut self, id: LogId) {
        let topology = self.ring.up_to_date();
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        let is_needed = log.is_busy()
            || topology.is_some_and(|topology| holds_up_move(topology, self.logs.tables.get(&id.table), id, log));
        (log.quiet_ticks, log.has_prodded) = (log.quiet_ticks + 1, false);
        log.feed.tick();
        match &mut log.role {
            Role::Leader(leader) => {
                let is_busy = leader.tick(&log.state);
                if leader.should_tidy(&log.state) {
                    self.logs.save(id);
                } else if is_busy || is_needed {
                    self.logs.touch(id);
                }
            }
            Role::Candidate(candidate) => {
                if !candidate.tick() {
                    log.role = Role::Follower;
                }
                self.progressed(id);
            }
            Role::Follower if is_needed && (log.quiet_ticks >= QUIET_TICKS || !log.waiters.is_empty()) => self.prod(id),
            Role::Follower if is_needed => drop(self.logs.active.insert(id)),
            Role::Follower => {}
        }
    }

    /// Lets the requests go on that wait for this log, if they can or must.
    fn wake(&mut self, id: LogId) {
        let stalled = self.first_stalled(id);
        let Some(log) = self.logs.all.get_mut(&id).filter(|log| !log.waiters.is_empty()) else { return };
        if let Some(first) = stalled {
            log.pass_over(first, self.logs.last_read);
        }
        let now = Instant::now();
        for (waiter, outcome) in log.take_due(now) {
            if waiter.is_late_write(now) {
                self.metrics.leaders.late_writes.inc();
            }
            if outcome == Err(LeadError::Unknown) {
                self.metrics.leaders.undecided_writes.inc();
            }
            waiter.go_on(self, outcome);
        }
    }
}

impl Handler<Advance> for Node {
    type Result = ();

    fn handle(&mut self, _: Advance, _: &mut Self::Context) {
        self.logs.is_advancing = false;
        let touched = std::mem::take(&mut self.logs.touched);
        touched.iter().for_each(|id| self.wake(*id));
        self.flush_logs();
        touched.iter().for_each(|id| self.count_backlog(*id));
        self.send_steps(&touched);
        self.send_feeds(&touched);
        self.send_off();
        self.logs.keep_ticking();
    }
}

impl Handler<LogTick> for Node {
    type Result = ();

    fn handle(&mut self, _: LogTick, _: &mut Self::Context) {
        self.logs.is_ticking = false;
        std::mem::take(&mut self.logs.active).into_iter().for_each(|id| self.tick_log(id));
        if !self.logs.deletions.is_empty() {
            self.logs.advance_soon();
        }
        self.logs.keep_ticking();
    }
}

impl Handler<AttachLogs> for Node {
    type Result = ();

    fn handle(&mut self, attach: AttachLogs, _: &mut Self::Context) {
        self.logs.attached = Some(attach);
    }
}

impl Handler<LinksChanged<Recipient<Together<StepPartitionLog>>>> for Node {
    type Result = ();

    fn handle(&mut self, changed: LinksChanged<Recipient<Together<StepPartitionLog>>>, _: &mut Self::Context) {
        self.logs.peers = changed.0;
    }
}
