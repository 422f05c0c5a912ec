//! Tells whether this replica's records are complete, and completes them after a skip.
//! `dynamo::leaders` has the argument.

use std::time::Duration;

use actix::{Handler, Message, ResponseFuture};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::Node;
use super::replica::Fetch;
use crate::dynamo::feature_level::FeatureLevel;
use crate::dynamo::leaders::freshness::ReplicaProgress;
use crate::dynamo::leaders::log::{LogId, Position};
use crate::messages::leaders::{FetchRecords, LogError, LogReply, LogStep, PollReplicas, StepPartitionLog};
use crate::messages::together::Together;

/// The pause before a replica tries again to complete its records.
const FETCH_PAUSE: Duration = Duration::from_secs(5);

/// A fetch has ended that began under this fence, when the log had this base.
#[derive(Message)]
#[rtype(result = "()")]
struct Fetched {
    id: LogId,
    fence: u64,
    base: Position,
    is_from_majority: bool,
}

impl Node {
    /// Whether the table has writes from outside this log: those from before its conversion, or
    /// from before this node lost its disk.
    fn awaits_earlier_records(&self, id: LogId) -> bool {
        self.logs.tables.get(&id.table).is_none_or(|table| table.is_converting)
            || self.check_filled(id.partition).is_err()
    }

    /// Returns the last entry up to which the records on disk include every write of the partition.
    pub(super) fn complete_through(&self, id: LogId) -> Option<Position> {
        match self.logs.all.get(&id) {
            _ if self.awaits_earlier_records(id) => None,
            Some(log) => Some(log.state.complete_through()?.min(log.readable)),
            None => Some(Position::default()),
        }
    }

    /// Fetches the records of the entries that this replica has skipped, in the background.
    pub(super) fn complete_records(&mut self, id: LogId) {
        if self.awaits_earlier_records(id) {
            return;
        }
        let (Some(voters), Some(fence)) = (self.voters(id), self.fence(id)) else { return };
        let (Some(attached), Some(address)) = (&self.logs.attached, self.logs.address.clone()) else { return };
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        match log.fetch {
            Fetch::Running => return,
            Fetch::FailedAt(failed) if failed.elapsed() < FETCH_PAUSE => return,
            Fetch::Idle | Fetch::FailedAt(_) => log.fetch = Fetch::Running,
        }
        let base = log.state.base();
        let local = self.ring.local().clone();
        let sources = voters.nodes().iter().filter(|node| **node != local).cloned().collect();
        let fetch = attached.fetch.send(FetchRecords { partition: id.partition, tables: vec![id.table], sources });
        actix::spawn(async move {
            let mut fetched = fetch.await.unwrap_or_default();
            fetched.push(local);
            let is_from_majority = voters.is_majority(|voter| fetched.contains(&voters.nodes()[voter]));
            if let Some(node) = address.upgrade() {
                node.do_send(Fetched { id, fence, base, is_from_majority });
            }
        });
    }

    fn fence(&self, id: LogId) -> Option<u64> {
        Some(self.ring.up_to_date()?.fence(id.partition))
    }

    /// Answers a poll, and catches up if this replica is behind. An idle leader would not tell it.
    pub(super) fn polled(&mut self, id: LogId, fence: u64, expected: Position) -> Result<ReplicaProgress, LogError> {
        self.check_fence(id, fence)?;
        let last = self.logs.all.get(&id).map(|log| log.state.last()).unwrap_or_default();
        let complete_through = self.complete_through(id);
        if last < expected {
            self.logs.all.entry(id).or_default();
            self.prod(id);
        } else if complete_through.is_none() {
            self.complete_records(id);
        }
        Ok(ReplicaProgress { last, complete_through })
    }

    fn poll_replicas(&mut self, poll: PollReplicas) -> Option<ResponseFuture<Option<Vec<ReplicaProgress>>>> {
        let PollReplicas { log, fence, expected } = poll;
        if self.logs.feature_level < FeatureLevel::FAILURE_RECOVERY || self.fence(log) != Some(fence) {
            return None;
        }
        let mut replicas = Vec::new();
        let mut replies = Vec::new();
        for node in self.voters(log)?.nodes() {
            if node == self.ring.local() {
                replicas.push(self.polled(log, fence, expected).ok()?);
            } else {
                let (request, reply) =
                    Together::alone(StepPartitionLog { log, step: LogStep::Poll { fence, expected } });
                self.logs.peers.get(node)?.do_send(request);
                self.metrics.leaders.messages.inc();
                replies.push(reply);
            }
        }
        Some(Box::pin(async move {
            for reply in join_all(replies).await {
                let Ok(Ok(LogReply::Progress(progress))) = reply else { return None };
                replicas.push(progress);
            }
            Some(replicas)
        }))
    }
}

impl Handler<Fetched> for Node {
    type Result = ();

    fn handle(&mut self, Fetched { id, fence, base, is_from_majority }: Fetched, _: &mut Self::Context) {
        let has_same_replicas = self.fence(id) == Some(fence);
        let Some(log) = self.logs.all.get_mut(&id) else { return };
        if is_from_majority && has_same_replicas {
            log.fetch = Fetch::Idle;
            log.state.fetched(base);
            self.logs.save(id);
        } else {
            log.fetch = Fetch::FailedAt(Instant::now());
        }
    }
}

impl Handler<PollReplicas> for Node {
    type Result = ResponseFuture<Option<Vec<ReplicaProgress>>>;

    fn handle(&mut self, poll: PollReplicas, _: &mut Self::Context) -> Self::Result {
        self.poll_replicas(poll).unwrap_or_else(|| Box::pin(async { None }))
    }
}
