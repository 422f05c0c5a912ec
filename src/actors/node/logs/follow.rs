//! A replica's side of a log: it answers leaders, prods them, and copies logs for a node that has
//! lost its own.

use actix::{Handler, Message, ResponseFuture, WeakAddr};

use super::Node;
use super::replica::Role;
use super::reserve::may_use_reserve;
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::leaders::log::{Append, Ballot, Entry, LogId, Position};
use crate::dynamo::node_id::NodeId;
use crate::messages::LinkError;
use crate::messages::leaders::{CopyLogs, LogCopy, LogError, LogReply, LogStep, RestoreLog, StepPartitionLog};
use crate::messages::replica::StaleEpoch;
use crate::messages::together::{Answers, Together};

/// The size of a [`LogCopy`] without entries, in bytes.
const COPY_OVERHEAD_BYTES: usize = 64;

/// Makes the reply to a step from the applied index, once the log is on disk.
type Durable = Box<dyn FnOnce(u64) -> LogReply>;

/// The leader has answered a prod that was sent after the read with this number began.
#[derive(Message)]
#[rtype(result = "()")]
struct LeaderStalled {
    id: LogId,
    first: Position,
    last_read: u64,
}

impl Node {
    /// Checks that this node may vote in the log, and agrees with the sender on its replicas.
    pub(super) fn check_fence(&self, id: LogId, fence: u64) -> Result<(), LogError> {
        let known = self.ring.up_to_date().map_or(0, |topology| topology.fence(id.partition));
        if fence < known {
            return Err(StaleEpoch { epoch: known }.into());
        }
        if fence > known || !self.logs.tables.contains_key(&id.table) {
            self.logs.heard_of(fence);
            return Err(LogError::NotReady);
        }
        let is_lost = self.unfilled.as_ref().is_some_and(|unfilled| unfilled.lacks_logs(id.partition));
        if is_lost { Err(LogError::Unfilled) } else { Ok(()) }
    }

    fn promise(&mut self, id: LogId, ballot: Ballot, last: Position) -> Result<Durable, LogError> {
        self.check_fence(id, ballot.fence)?;
        let log = self.logs.all.entry(id).or_default();
        log.state.promise(ballot)?;
        log.yield_if_outvoted();
        let tail = (log.state.last() > last).then(|| log.state.tail());
        Ok(Box::new(move |_| LogReply::Promised(tail)))
    }

    /// Whether the disk is too slow to read the records that this log's entries replace. The log
    /// would grow without a bound, because the other replicas let the leader go on.
    fn is_behind_with(&self, id: LogId) -> bool {
        let stuck = self.logs.all.get(&id).filter(|log| log.awaits_disk);
        stuck.is_some_and(|log| self.disk_reads.is_overloaded() || log.state.bytes() > self.log_max_bytes() / 2)
    }

    /// Returns the place of the first entry that this replica cannot take now, and why.
    fn first_refused(&self, id: LogId, append: &Append, is_paused: bool) -> Option<(usize, LogError)> {
        let is_busy = (self.keeps_all && !is_paused) || self.is_behind_with(id);
        let refusal = if is_busy { LogError::NotReady } else { self.logs.check_room().err()?.into() };
        let log = self.logs.all.get(&id);
        let stores_stream = self.logs.streams.contains_key(&id.table);
        let is_refused = |(index, entry): (u64, &Entry)| {
            let is_new_write = entry.write.is_some() && !log.is_some_and(|log| log.state.holds(index, entry));
            is_new_write && (is_busy || !may_use_reserve(entry, append.ballot, stores_stream))
        };
        let indexes = append.previous.index.saturating_add(1)..=u64::MAX;
        Some((indexes.zip(&append.entries).position(is_refused)?, refusal))
    }

    fn accept(&mut self, id: LogId, mut append: Append, is_paused: bool) -> Result<Durable, LogError> {
        self.check_fence(id, append.ballot.fence)?;
        // A replica that takes no new writes must still learn the fate of those that it holds.
        let refused = self.first_refused(id, &append, is_paused).map(|(first, refusal)| {
            append.entries.truncate(first);
            refusal
        });
        let log = self.logs.all.entry(id).or_default();
        let accepted = log.state.accept(append);
        log.yield_if_outvoted();
        log.quiet_ticks = 0;
        let accepted = accepted?;
        let matched = accepted.matched;
        self.after_splice(id, accepted);
        // The next batch trims the entries whose fate the waiters have to see.
        self.wake(id);
        self.logs.save(id);
        refused.map_or(Ok(Box::new(move |applied| LogReply::Stored { matched, applied })), Err)
    }

    fn prodded(&mut self, id: LogId, fence: u64, from: &NodeId) -> Result<LogReply, LogError> {
        self.check_fence(id, fence)?;
        self.take_over(id);
        if let Some(log) = self.logs.all.get_mut(&id)
            && let Role::Leader(leader) = &mut log.role
        {
            leader.prodded(&log.state, from);
            self.progressed(id);
        }
        let stalled = self.first_stalled(id).filter(|_| self.logs.feature_level >= FeatureLevel::FAILURE_RECOVERY);
        Ok(stalled.map_or(LogReply::Noted, LogReply::Stalled))
    }

    /// As the leader, returns the entry from which on reads need not wait. With asynchronous
    /// followers there is none, because uncommitted writes may have been acknowledged.
    pub(super) fn first_stalled(&self, id: LogId) -> Option<Position> {
        let log = self.logs.all.get(&id)?;
        let Role::Leader(leader) = &log.role else { return None };
        if self.logs.tables.get(&id.table)?.is_asynchronous { None } else { leader.first_stalled(&log.state) }
    }

    /// Has the entries that this node holds decided and applied as soon as possible.
    pub(super) fn prod(&mut self, id: LogId) {
        self.take_over(id);
        let appointed = self.appointed(id);
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        if let Role::Leader(leader) = &mut log.role {
            leader.hurry(log.state.last().index);
            return self.progressed(id);
        }
        log.quiet_ticks = 0;
        if !std::mem::replace(&mut log.has_prodded, true)
            && let Some((leader, fence)) = appointed
            && let Some(peer) = self.logs.peers.get(&leader)
        {
            let step = LogStep::Prod { fence, from: self.ring.local().clone() };
            self.metrics.leaders.messages.inc();
            let address = self.logs.address.clone();
            let last_read = self.logs.last_read;
            // A prod that fails is repeated.
            let answers = Answers::new(move |_, reply| {
                if let Ok(LogReply::Stalled(first)) = reply
                    && let Some(node) = address.as_ref().and_then(WeakAddr::upgrade)
                {
                    node.do_send(LeaderStalled { id, first, last_read });
                }
            });
            peer.do_send(Together { requests: vec![StepPartitionLog { log: id, step }], answers });
        }
        self.logs.touch(id);
    }

    /// Calls `reply` with the applied index once all changes of the log are on disk.
    fn when_saved(&mut self, id: LogId, reply: impl FnOnce(Result<u64, LogError>) + 'static) {
        let log = self.logs.all.entry(id).or_default();
        log.replies.push(Box::new(move |outcome| reply(outcome.map_err(LogError::from))));
        self.logs.save(id);
    }

    fn copy_logs(&self, CopyLogs { epoch, partition, after }: CopyLogs) -> Result<Vec<LogCopy>, LogError> {
        if let Some(stale) = self.ring.refuses(partition, epoch) {
            return Err(stale.into());
        }
        let (mut copies, mut bytes) = (Vec::new(), 0);
        for (id, log) in self.logs.of_partition(partition).filter(|(id, _)| Some(id.table) > after) {
            bytes += log.state.bytes() + COPY_OVERHEAD_BYTES;
            if bytes > self.log_max_bytes() && !copies.is_empty() {
                break;
            }
            copies.push(LogCopy { log: *id, promised: log.state.promised(), tail: log.state.tail() });
        }
        Ok(copies)
    }
}

impl Handler<Together<StepPartitionLog>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<StepPartitionLog>, _: &mut Self::Context) {
        for (at, StepPartitionLog { log: id, step }) in requests.into_iter().enumerate() {
            let taken = match step {
                LogStep::Promise { ballot, last } => self.promise(id, ballot, last),
                LogStep::Append { append, is_paused } => self.accept(id, append, is_paused),
                LogStep::Poll { fence, expected } => {
                    answers.give(at, self.polled(id, fence, expected).map(LogReply::Progress));
                    continue;
                }
                LogStep::Prod { fence, from } => {
                    answers.give(at, self.prodded(id, fence, &from));
                    continue;
                }
            };
            match taken {
                Ok(reply) => {
                    let answers = answers.clone();
                    self.when_saved(id, move |applied| answers.give(at, applied.map(reply)));
                }
                Err(refused) => answers.give(at, Err(refused)),
            }
        }
    }
}

impl Handler<LeaderStalled> for Node {
    type Result = ();

    fn handle(&mut self, LeaderStalled { id, first, last_read }: LeaderStalled, _: &mut Self::Context) {
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        log.pass_over(first, last_read);
        self.logs.touch(id);
    }
}

impl Handler<Together<CopyLogs>> for Node {
    type Result = ();

    fn handle(&mut self, Together { requests, answers }: Together<CopyLogs>, _: &mut Self::Context) {
        for (at, copy) in requests.into_iter().enumerate() {
            answers.give(at, self.copy_logs(copy));
        }
    }
}

impl Handler<RestoreLog> for Node {
    type Result = ResponseFuture<Result<(), LogError>>;

    fn handle(&mut self, RestoreLog(copy): RestoreLog, _: &mut Self::Context) -> Self::Result {
        // This node may keep the partition only for a table with more replicas.
        if self.voters(copy.log).is_some_and(|voters| voters.number(self.ring.local()).is_none()) {
            return Box::pin(std::future::ready(Ok(())));
        }
        let log = self.logs.all.entry(copy.log).or_default();
        log.state.observe(copy.promised);
        let accepted = log.state.adopt(copy.tail);
        self.after_splice(copy.log, accepted);
        let (answers, saved) = Answers::to_one();
        self.when_saved(copy.log, move |applied| answers.give(0, applied.map(drop)));
        Box::pin(async move { saved.await.unwrap_or(Err(LinkError::Stopped.into())) })
    }
}
