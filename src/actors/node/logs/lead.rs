//! A leader's side of a log: it takes the log over, appends the sequencer's writes, and exchanges
//! messages with the followers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{Handler, Message, MessageResult, ResponseFuture};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::replica::{Log, Role, Until, Waiter};
use super::reserve::may_use_reserve;
use super::{Node, TICK};
use crate::actors::node::lookups::Demand;
use crate::actors::node::node_parts::{Found, StorageKey};
use crate::dynamo::leaders::candidate::Candidate;
use crate::dynamo::leaders::leader::{Leader, Link, Receipt};
use crate::dynamo::leaders::log::{Ballot, Entry, LogId, Rejection};
use crate::dynamo::leaders::voters::Voters;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::hlc::HlcTime;
use crate::dynamo::versions::minter::Ground;
use crate::dynamo::versions::siblings::{Change, Mint, Siblings};
use crate::dynamo::versions::version::VersionVector;
use crate::messages::leaders::{
    LeadError, LeaderRead, LedLog, LogError, LogReply, LogStep, ProposeWrite, ReadAsLeader, StepPartitionLog,
    SurveyLogs,
};
use crate::messages::replica::Slot;
use crate::messages::together::{Answers, Together};
use crate::messages::{LinkError, Overloaded, TraceId};
use crate::wire::frame::PEER_FRAME_MIN_BYTES;

/// The longest that the acknowledgement of a write waits for its stream. A healthy stream thus
/// shows a write at once, after the client's earlier ones. A stream that is down only delays it.
const FEED_WAIT: Duration = Duration::from_millis(250);

/// A follower's reply to a step.
#[derive(Message)]
#[rtype(result = "()")]
struct Replied {
    sent: Sent,
    reply: Result<LogReply, LogError>,
}

/// What a reply answers.
#[derive(Clone, Copy)]
struct Sent {
    id: LogId,
    ballot: Ballot,
    request: Request,
}

#[derive(Clone, Copy)]
enum Request {
    Promise { voter: usize },
    Append(Receipt),
}

impl Node {
    /// Returns the node that the metadata appoints as the log's leader, and the partition's fence.
    pub(super) fn appointed(&self, id: LogId) -> Option<(NodeId, u64)> {
        let (topology, table) = (self.ring.up_to_date()?, self.logs.tables.get(&id.table)?);
        let n = table.quorums.now.n();
        Some((topology.sequencer(id.partition, n)?.clone(), topology.fence(id.partition)))
    }

    pub(super) fn voters(&self, id: LogId) -> Option<Voters> {
        Some(Voters::of(self.ring.up_to_date()?, id.partition, self.logs.tables.get(&id.table)?.quorums))
    }

    /// Begins a takeover, if this node is appointed and has no ballot yet.
    pub(super) fn take_over(&mut self, id: LogId) {
        if self.logs.all.get(&id).is_some_and(|log| log.role.ballot().is_some()) || self.logs.attached.is_none() {
            return;
        }
        let Some((_, fence)) = self.appointed(id).filter(|(leader, _)| leader == self.ring.local()) else { return };
        let Some(voters) = self.voters(id) else { return };
        let Some(local) = voters.number(self.ring.local()).filter(|_| self.check_fence(id, fence).is_ok()) else {
            return;
        };
        let log = self.logs.all.entry(id).or_default();
        if log.state.promised().fence > fence {
            let newer = log.state.promised().fence;
            return self.logs.heard_of(newer);
        }
        log.role = Role::Candidate(Box::new(Candidate::begin(&mut log.state, fence, voters, local)));
        self.logs.save(id);
    }

    /// Acts on new promises, acknowledgements or demands.
    pub(super) fn progressed(&mut self, id: LogId) {
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        let needs_all = || self.logs.tables.get(&id.table).is_some_and(|table| table.is_asynchronous);
        log.role = match std::mem::take(&mut log.role) {
            Role::Candidate(candidate) if candidate.has_won() && (candidate.has_heard_all() || !needs_all()) => {
                self.metrics.leaders.takeovers.inc();
                self.logs.unsaved.insert(id);
                Role::Leader(Box::new(Leader::elected(*candidate, &mut log.state)))
            }
            role => role,
        };
        if !log.awaits_disk && matches!(&log.role, Role::Leader(leader) if leader.must_apply(&log.state)) {
            self.logs.unsaved.insert(id);
        }
        self.logs.touch(id);
    }

    /// Sends what these logs have for their followers, as one message for each peer.
    pub(super) fn send_steps(&mut self, ids: &BTreeSet<LogId>) {
        let mut by_peer: BTreeMap<NodeId, (Vec<Sent>, Vec<StepPartitionLog>)> = BTreeMap::new();
        for &id in ids {
            let Some(Log { state, role, .. }) = self.logs.all.get_mut(&id) else { continue };
            let mut add = |peer, ballot, request, step| {
                let (sent, steps) = by_peer.entry(peer).or_default();
                sent.push(Sent { id, ballot, request });
                steps.push(StepPartitionLog { log: id, step });
            };
            match role {
                Role::Follower => {}
                Role::Candidate(candidate) => {
                    let (ballot, last) = (candidate.ballot(), state.last());
                    for (voter, peer) in candidate.ask() {
                        add(peer, ballot, Request::Promise { voter }, LogStep::Promise { ballot, last });
                    }
                }
                Role::Leader(leader) => {
                    for (peer, receipt, append) in leader.appends(state) {
                        let step = LogStep::Append { append, is_paused: self.keeps_all };
                        add(peer, leader.ballot(), Request::Append(receipt), step);
                    }
                }
            }
        }
        by_peer.into_iter().for_each(|(peer, (sent, steps))| self.send_to(&peer, sent, steps));
    }

    fn send_to(&self, peer: &NodeId, sent: Vec<Sent>, requests: Vec<StepPartitionLog>) {
        let Some(address) = self.logs.address.clone() else { return };
        self.metrics.leaders.messages.inc_by(requests.len() as u64);
        let answers = Answers::new(move |at: usize, reply| {
            if let Some(node) = address.upgrade() {
                node.do_send(Replied { sent: sent[at], reply });
            }
        });
        match self.logs.peers.get(peer) {
            Some(peer) => peer.do_send(Together { requests, answers }),
            None => (0..requests.len()).for_each(|at| answers.give(at, Err(LinkError::Unreachable.into()))),
        }
    }

    fn read_as_leader(&mut self, id: LogId, key: &RecordKey, latest: Found) -> Result<LeaderRead, LeadError> {
        let Some(Log { role: Role::Leader(leader), state, .. }) = self.logs.all.get(&id) else {
            return Err(LeadError::Retry);
        };
        let (ballot, stream) = (leader.ballot(), self.logs.tables.get(&id.table).and_then(|table| table.stream));
        if let Some((_, written)) = state.last_write(0, |written| written == key) {
            return Ok(LeaderRead { ballot, latest: Some(written.clone()), stream });
        }
        let is_unfilled = self.unfilled.as_ref().is_some_and(|unfilled| unfilled.contains_record(key));
        let is_complete = self.complete_through(id).is_some();
        if !is_complete {
            self.complete_records(id);
        }
        let latest = latest.ok().filter(|_| is_complete && !is_unfilled);
        self.metrics.leaders.majority_reads.inc_by(u64::from(latest.is_none()));
        let latest = latest.map(|record| record.map(|record| record.siblings.clone()).unwrap_or_default());
        Ok(LeaderRead { ballot, latest, stream })
    }

    /// Appends a write, and answers once its fate is known.
    fn write_as_leader(
        &mut self,
        propose: ProposeWrite,
        replaces: Option<Found>,
        deadline: Instant,
        answers: Answers<Result<(), LeadError>>,
    ) {
        let (id, feeds) = (propose.log, propose.changes.is_some());
        match self.propose(propose, replaces) {
            Ok(until @ (Until::Committed(position) | Until::Applied { position, .. })) if feeds => {
                let committed = move |node: &mut Self, outcome| match outcome {
                    Ok(()) => node.await_feed(id, position.index, deadline, move || answers.give(0, Ok(()))),
                    failed => answers.give(0, failed),
                };
                self.wait(id, Waiter::new(until, deadline, committed));
            }
            Ok(until) => self.wait(id, Waiter::new(until, deadline, move |_, outcome| answers.give(0, outcome))),
            Err(refused) => answers.give(0, Err(refused)),
        }
    }

    /// Appends a write, and returns what its acknowledgement has to wait for. `committed` is the
    /// record that it will replace.
    fn propose(&mut self, propose: ProposeWrite, committed: Option<Found>) -> Result<Until, LeadError> {
        let ProposeWrite { log: id, key, ballot, seen, change, changes, may_be_asynchronous, .. } = propose;
        let tenure = self.ring.up_to_date().ok_or(LeadError::Retry)?.tenure(id.partition);
        let write = change.map(|change| (key, self.mint_above(&seen, Change { tenure, ..change })));
        let entry = Entry { ballot, write, captured: changes };
        debug_assert!(entry.bytes() < PEER_FRAME_MIN_BYTES / 2, "an entry holds at most three large images");
        if let Err(full) = self.logs.check_room()
            && !may_use_reserve(&entry, ballot, self.logs.streams.contains_key(&id.table))
        {
            return Err(LeadError::Refused(full));
        }
        let max_bytes = self.log_max_bytes();
        let table = *self.logs.tables.get(&id.table).ok_or(LeadError::Retry)?;
        let Some(Log { role: Role::Leader(leader), state, replaced, .. }) = self.logs.all.get_mut(&id) else {
            return Err(LeadError::Retry);
        };
        if leader.ballot() != ballot || self.keeps_all || (leader.is_stalled(state) && !table.is_asynchronous) {
            return Err(LeadError::Retry);
        }
        if state.bytes() + entry.bytes() > max_bytes / 2 {
            leader.hurry(state.last().index + 1);
            self.logs.unsaved.insert(id);
        }
        let room = if state.bytes() + entry.bytes() > max_bytes && !state.is_empty() {
            Err(state.bytes())
        } else if entry.write.is_none() || self.logs.streams.contains_key(&id.table) {
            // The writes of a stream free the logs that feed it.
            Ok(())
        } else {
            self.logs.backlog.check(id.table, table.stream.is_some(), entry.bytes(), self.limits.logs_bytes)
        };
        if let Err(held) = room {
            self.abandon_closed_streams(id.table);
            self.logs.touch(id);
            let limit = "the table's backlog for its replicas and its stream, in bytes".to_owned();
            return Err(LeadError::Backlog(Overloaded { limit, max: held as u64 }));
        }
        let awaits_records = table.awaits_records && entry.write.is_some();
        if let Some(((key, _), committed)) = entry.write.as_ref().zip(committed) {
            replaced.found(key.clone(), committed);
        }
        let position = leader.propose(state, entry);
        let is_asynchronous = table.is_asynchronous && may_be_asynchronous;
        let until = if leader.is_alone() || (awaits_records && !is_asynchronous) {
            leader.hurry(position.index);
            Until::Applied { position, is_committed: false }
        } else if is_asynchronous {
            Until::Stored(position)
        } else {
            Until::Committed(position)
        };
        self.count_backlog(id);
        self.logs.save(id);
        Ok(until)
    }

    pub(super) fn count_backlog(&mut self, id: LogId) {
        let led = self.logs.all.get(&id).filter(|log| matches!(log.role, Role::Leader(_)));
        let bytes = led.map_or(0, |log| log.state.bytes());
        let before = self.logs.backlog.set(id, bytes);
        if bytes != before {
            self.metrics.memory.log_bytes.inc_by(bytes as i64 - before as i64);
        }
    }

    /// Returns a version that supersedes all that the leader has read.
    fn mint_above(&mut self, seen: &VersionVector, change: Change) -> Siblings {
        let ground = Ground { born: HlcTime::default(), above: seen.latest(), stands_in_for: None, is_sequenced: true };
        // Every earlier dot of this node for the key is superseded or discarded, so one span will
        // do.
        let mint = Mint { since: HlcTime::default(), ..self.minter.mint(ground, (self.wall)()) };
        let mut siblings = Siblings::default();
        siblings.write(seen, mint, change);
        siblings.keep_latest();
        siblings
    }

    /// Calls `then` once a committed entry is in its stream, and in any case before `deadline`.
    fn await_feed(&mut self, id: LogId, index: u64, deadline: Instant, then: impl FnOnce() + 'static) {
        let now = Instant::now();
        let wait = (deadline.saturating_duration_since(now) / 2).saturating_sub(TICK).min(FEED_WAIT);
        self.wait(id, Waiter::new(Until::Fed(index), now + wait, |_, _| then()));
    }

    fn wait(&mut self, id: LogId, waiter: Waiter) {
        match self.logs.all.get_mut(&id) {
            Some(log) => log.waiters.push(waiter),
            None => return waiter.give_up(self),
        }
        self.logs.touch(id);
    }
}

/// Returns how soon a follower may take entries after this error.
fn link_after(error: &LogError) -> Link {
    match error {
        LogError::Rejected(_) => Link::Open,
        LogError::NotReady | LogError::Stale(_) | LogError::Link(LinkError::Overloaded(_)) => Link::Busy,
        LogError::Unfilled | LogError::Storage(_) | LogError::Link(_) => Link::Down,
    }
}

impl Handler<Replied> for Node {
    type Result = ();

    fn handle(&mut self, Replied { sent: Sent { id, ballot, request }, reply }: Replied, _: &mut Self::Context) {
        if let Err(LogError::Stale(stale)) = &reply {
            self.logs.heard_of(stale.epoch);
        }
        let Some(log) = self.logs.all.get_mut(&id).filter(|log| log.role.ballot() == Some(ballot)) else { return };
        match (&mut log.role, request, reply) {
            // A replica may refuse a ballot that the others have granted, because it has just
            // accepted entries of that very ballot.
            (Role::Leader(_), Request::Promise { .. }, _) => return,
            (_, _, Err(LogError::Stale(_))) => log.role = Role::Follower,
            (_, _, Err(LogError::Rejected(Rejection::Promised(promised)))) => {
                log.state.observe(promised);
                log.role = Role::Follower;
                self.take_over(id);
            }
            (Role::Candidate(candidate), Request::Promise { voter }, Ok(LogReply::Promised(tail))) => {
                let accepted = candidate.granted(&mut log.state, voter, tail);
                self.after_splice(id, accepted);
            }
            (Role::Candidate(candidate), Request::Promise { voter }, _) => candidate.failed(voter),
            (Role::Leader(leader), Request::Append(receipt), Ok(LogReply::Stored { matched, applied })) => {
                leader.acknowledged(&mut log.state, receipt, matched, applied);
            }
            (Role::Leader(leader), Request::Append(receipt), reply) => {
                leader.failed(receipt, reply.as_ref().err().map_or(Link::Down, link_after));
            }
            (Role::Follower | Role::Candidate(_), ..) => {}
        }
        self.progressed(id);
    }
}

impl Handler<ReadAsLeader> for Node {
    type Result = ResponseFuture<Result<LeaderRead, LeadError>>;

    fn handle(&mut self, ReadAsLeader { log: id, key, timeout }: ReadAsLeader, _: &mut Self::Context) -> Self::Result {
        let ((reply, answer), deadline) = (oneshot::channel(), Instant::now() + timeout);
        let read = move |node: &mut Self, led: Result<(), LeadError>| {
            if led.is_ok() {
                let (at, demand) = (StorageKey::of(&key, &Slot::Own), Demand::of(TraceId::default(), 0));
                node.with_latest(at, demand, move |node, latest| {
                    drop(reply.send(node.read_as_leader(id, &key, latest)))
                });
            }
        };
        if matches!(self.logs.all.get(&id), Some(Log { role: Role::Leader(_), .. })) {
            read(self, Ok(()));
        } else {
            self.take_over(id);
            self.wait(id, Waiter::new(Until::Leading, deadline, read));
        }
        Box::pin(async move { timeout_at(deadline, answer).await.ok().and_then(Result::ok).ok_or(LeadError::Retry)? })
    }
}

impl Handler<ProposeWrite> for Node {
    type Result = ResponseFuture<Result<(), LeadError>>;

    fn handle(&mut self, propose: ProposeWrite, _: &mut Self::Context) -> Self::Result {
        let ((answers, answer), deadline) = (Answers::to_one(), Instant::now() + propose.timeout);
        if propose.change.is_some() {
            self.with_committed(StorageKey::of(&propose.key, &Slot::Own), Demand::accepted(0), move |node, found| {
                node.write_as_leader(propose, Some(found), deadline, answers);
            });
        } else {
            self.write_as_leader(propose, None, deadline, answers);
        }
        Box::pin(async move { answer.await.unwrap_or(Err(LeadError::Unknown)) })
    }
}

impl Handler<SurveyLogs> for Node {
    type Result = MessageResult<SurveyLogs>;

    fn handle(&mut self, SurveyLogs { with_idle }: SurveyLogs, _: &mut Self::Context) -> Self::Result {
        let led = |id: &LogId| {
            let Log { role: Role::Leader(leader), state, feed, .. } = self.logs.all.get(id)? else { return None };
            let (base, last) = (state.base().index, state.last().index);
            let lags = leader.followers().map(|(node, stored)| (node.clone(), last.saturating_sub(stored.max(base))));
            Some(LedLog {
                log: *id,
                ballot: leader.ballot(),
                uncommitted: last - state.committed(),
                lags: lags.collect(),
                unfed: feed.backlog(state) as u64,
                unfed_for: TICK * feed.waited_ticks(),
            })
        };
        MessageResult(match with_idle {
            true => self.logs.all.keys().filter_map(led).collect(),
            false => self.logs.active.iter().filter_map(led).collect(),
        })
    }
}
