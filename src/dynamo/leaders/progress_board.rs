//! What a node knows of all replicas of all logs, from its last few rounds of polls.
//!
//! ```text
//!   each member's journal ── what has changed ──▶ board ── a poll of one log ──▶ freshness
//! ```
//!
//! A member that answers a round without naming a log says that the log is as it was. So one round
//! polls every log, and costs only what has changed. A log is judged only when it is read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use slipring_item::TableId;

use super::freshness::{Poll, ReplicaProgress};
use super::log::{LogId, Position};
use super::progress_journal::{Cursor, ProgressReport};
use super::voters::Voters;
use crate::indexes::partition_set::PartitionSet;
use crate::node_id::NodeId;
use crate::replicas::copies::Quorums;
use crate::ring::PartitionId;
use crate::ring::topology::Topology;

/// At this pace, the replicas of a busy log stay current although two rounds in a row fail.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Earlier rounds are too old to make a replica current.
const ROUNDS_KEPT: usize = 5;

/// The most logs that catch up at once without being read. Their fetches share one queue with
/// those that leaders and reads need.
const CATCH_UPS_MAX: usize = 16;

/// The logs that a round polls. Only members with the same epoch of the ring answer it.
#[derive(Debug)]
pub struct Scope {
    pub topology: Arc<Topology>,
    pub tables: BTreeMap<TableId, Quorums>,
}

#[derive(Debug, Default)]
pub struct ProgressBoard {
    members: BTreeMap<NodeId, Member>,
    /// The oldest comes first.
    rounds: VecDeque<Round>,
    /// The logs that have changed since this node was last seen to have all of them.
    changed: BTreeSet<LogId>,
}

/// The sum of a member's reports.
#[derive(Debug, Default)]
struct Member {
    cursor: Cursor,
    tables: BTreeMap<TableId, BTreeMap<PartitionId, ReplicaProgress>>,
}

#[derive(Debug)]
struct Round {
    began: Duration,
    scope: Arc<Scope>,
    answers: BTreeMap<NodeId, Answer>,
}

#[derive(Debug, Default)]
struct Answer {
    has_more: bool,
    unfilled: PartitionSet,
    /// The progress of the changed logs before this round.
    replaced: BTreeMap<LogId, ReplicaProgress>,
}

impl Member {
    fn progress(&self, id: LogId) -> ReplicaProgress {
        let known = self.tables.get(&id.table).and_then(|logs| logs.get(&id.partition));
        known.copied().unwrap_or_else(ReplicaProgress::empty)
    }

    fn take(&mut self, report: ProgressReport) -> Answer {
        let shards = report.shards.iter().map(|shard| shard.through).collect();
        self.cursor = Cursor { process: report.process, shards };
        let mut answer = Answer::default();
        for shard in report.shards {
            answer.has_more |= shard.has_more;
            shard.unfilled.iter().for_each(|partition| answer.unfilled.insert(partition));
            for (id, progress) in shard.changes {
                let before = self.tables.entry(id.table).or_default().insert(id.partition, progress);
                answer.replaced.insert(id, before.unwrap_or_else(ReplicaProgress::empty));
            }
        }
        answer
    }
}

impl ProgressBoard {
    /// Returns what the next round sends to this member.
    pub fn cursor(&self, node: &NodeId) -> Cursor {
        self.members.get(node).map(|member| member.cursor.clone()).unwrap_or_default()
    }

    /// Takes the replies to the round that `began` then. Rounds must not overlap.
    pub fn record(&mut self, began: Duration, scope: Arc<Scope>, reports: Vec<(NodeId, ProgressReport)>) {
        let mut answers = BTreeMap::new();
        for (node, report) in reports {
            if self.members.get(&node).is_some_and(|member| member.cursor.process != report.process) {
                self.forget_member(&node);
            }
            let answer = self.members.entry(node.clone()).or_default().take(report);
            self.changed.extend(answer.replaced.keys());
            answers.insert(node, answer);
        }
        let before = self.rounds.back().map(|round| Arc::clone(&round.scope));
        if self.rounds.len() == ROUNDS_KEPT {
            self.rounds.pop_front();
        }
        self.rounds.push_back(Round { began, scope: Arc::clone(&scope), answers });
        if let Some(before) = before.filter(|before| !Arc::ptr_eq(before, &scope)) {
            self.forget_departed(&before, &scope);
        }
    }

    fn forget_member(&mut self, node: &NodeId) {
        self.members.remove(node);
        for round in &mut self.rounds {
            round.answers.remove(node);
        }
    }

    /// Forgets the members that have left, and the tables that were dropped.
    fn forget_departed(&mut self, before: &Scope, now: &Scope) {
        for node in before.topology.nodes().difference(&now.topology.nodes()) {
            self.forget_member(node);
        }
        for table in before.tables.keys().filter(|table| !now.tables.contains_key(table)) {
            for member in self.members.values_mut() {
                member.tables.remove(table);
            }
        }
    }

    /// Returns the last `count` rounds as polls of one log, the oldest first, each with the time
    /// when it began.
    pub fn polls(&self, id: LogId, count: usize) -> impl Iterator<Item = (Duration, Poll)> {
        // A dropped table is forgotten, so earlier rounds would take all its logs for empty.
        let is_known = self.rounds.back().is_some_and(|round| round.scope.tables.contains_key(&id.table));
        let end = if is_known { self.rounds.len() } else { 0 };
        (end.saturating_sub(count)..end).filter_map(move |at| Some((self.rounds[at].began, self.poll(at, id)?)))
    }

    fn poll(&self, at: usize, id: LogId) -> Option<Poll> {
        let scope = &self.rounds[at].scope;
        let voters = Voters::of(&scope.topology, id.partition, *scope.tables.get(&id.table)?);
        let reply = |node: &NodeId| Some((node.clone(), self.reply(at, node, id)?));
        let replies = voters.nodes().iter().filter_map(reply).collect();
        Some(Poll { voters, replies })
    }

    /// Returns how far a replica had come in one round, if its answer has shown that.
    fn reply(&self, at: usize, node: &NodeId, id: LogId) -> Option<ReplicaProgress> {
        let answer = self.rounds[at].answers.get(node)?;
        if answer.has_more || answer.unfilled.contains(id.partition) {
            return None;
        }
        let replaced = self.rounds.range(at + 1..).find_map(|later| later.answers.get(node)?.replaced.get(&id));
        replaced.copied().or_else(|| Some(self.members.get(node)?.progress(id)))
    }

    /// Returns a few logs in which this node lacks what a majority held a round ago, each with that
    /// entry. An idle leader would never tell it.
    pub fn due_catch_ups(&mut self, local: &NodeId) -> Vec<(LogId, Position)> {
        let mut due = Vec::new();
        let mut settled = Vec::new();
        let mut unknown = 0;
        for &id in &self.changed {
            match self.lag(id, local) {
                Lag::None => settled.push(id),
                Lag::Brief => {}
                Lag::Lacks(expected) => due.push((id, expected)),
                Lag::Unknown => unknown += 1,
            }
            if due.len() + unknown == CATCH_UPS_MAX {
                break;
            }
        }
        for id in settled {
            self.changed.remove(&id);
        }
        due
    }

    fn lag(&self, id: LogId, local: &NodeId) -> Lag {
        let Some(previous) = self.rounds.len().checked_sub(2) else { return Lag::Unknown };
        let newest = previous + 1;
        let Some(poll) = self.poll(newest, id).filter(|poll| poll.voters.number(local).is_some()) else {
            return Lag::None;
        };
        let (Some(own), Some(bound)) = (self.reply(newest, local, id), poll.bound()) else { return Lag::Unknown };
        if own.complete_through >= Some(bound) {
            return Lag::None;
        }
        match self.poll(previous, id).and_then(|poll| poll.bound()) {
            Some(expected) if own.complete_through < Some(expected) => Lag::Lacks(expected),
            _ => Lag::Brief,
        }
    }
}

/// How far this node trails a majority in one log.
enum Lag {
    None,
    /// The entries are probably on their way.
    Brief,
    Lacks(Position),
    /// Too few replicas have answered.
    Unknown,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::leaders::progress_journal::ProgressJournal;
    use crate::quorum::Quorum;
    use crate::ring::{self, claim::claim};

    const TABLE: TableId = TableId(7);

    fn node(at: usize) -> NodeId {
        NodeId::new(&format!("n{at}")).unwrap()
    }

    fn log(partition: u32) -> LogId {
        LogId { partition: PartitionId(partition), table: TABLE }
    }

    fn through(index: u64) -> ReplicaProgress {
        let last = Position { index, ..Position::default() };
        ReplicaProgress { last, complete_through: Some(last) }
    }

    fn scope(table: TableId) -> Arc<Scope> {
        let members = [0, 1, 2].map(|at| ring::Member { id: node(at), zone: None, weight: 1 });
        let topology = Arc::new(Topology::settled(claim(None, &members, 8, 3).unwrap()));
        let quorums = Quorums::from(Quorum::new(3, 2, 2).unwrap());
        Arc::new(Scope { topology, tables: BTreeMap::from([(table, quorums)]) })
    }

    #[derive(Default)]
    struct Replica {
        process: u64,
        indexes: [u64; 4],
        journal: ProgressJournal,
    }

    impl Replica {
        fn write(&mut self, partition: u32) {
            let index = &mut self.indexes[partition as usize];
            *index += 1;
            self.journal.record(log(partition), through(*index));
        }

        fn report(&self, cursor: &Cursor) -> ProgressReport {
            let shard = self.journal.report(cursor.seen_of(self.process, 0), 2);
            ProgressReport { process: self.process, shards: vec![shard] }
        }
    }

    fn reports(board: &ProgressBoard, replicas: &[Replica; 3]) -> Vec<(NodeId, ProgressReport)> {
        (0..3).map(|at| (node(at), replicas[at].report(&board.cursor(&node(at))))).collect()
    }

    fn poll_all(board: &mut ProgressBoard, replicas: &[Replica; 3]) {
        let reports = reports(board, replicas);
        board.record(Duration::ZERO, scope(TABLE), reports);
    }

    proptest! {
        /// Before each round, logs grow and a replica may restart with nothing. Replies get lost.
        #[test]
        fn a_round_says_what_a_poll_of_each_log_would_have_said(
            steps in prop::collection::vec(
                (prop::collection::vec((0..3_usize, 0..4_u32), 0..8), 0..12_usize, 0..6_usize),
                1..12,
            ),
        ) {
            let scope = scope(TABLE);
            let mut board = ProgressBoard::default();
            let mut replicas: [Replica; 3] = Default::default();
            let mut history = Vec::new();
            for (second, (writes, restarted, lost)) in (0_u64..).zip(steps) {
                if let Some(replica) = replicas.get_mut(restarted) {
                    *replica = Replica { process: replica.process + 1, ..Replica::default() };
                }
                for (at, partition) in writes {
                    replicas[at].write(partition);
                }
                history.push(BTreeMap::from([0, 1, 2].map(|at| (node(at), replicas[at].indexes))));
                let mut arrived = reports(&board, &replicas);
                arrived.retain(|(from, _)| *from != node(lost));
                let whole = arrived.iter().filter(|(_, report)| !report.shards[0].has_more).count();
                board.record(Duration::from_secs(second), Arc::clone(&scope), arrived);
                for partition in 0..4_u32 {
                    let polls = Vec::from_iter(board.polls(log(partition), ROUNDS_KEPT));
                    prop_assert_eq!(polls.last().unwrap().1.replies.len(), whole);
                    for (began, poll) in polls {
                        for (from, progress) in poll.replies {
                            let indexes = history[began.as_secs() as usize][&from];
                            prop_assert_eq!(progress, through(indexes[partition as usize]));
                        }
                    }
                }
            }
            poll_all(&mut board, &replicas);
            poll_all(&mut board, &replicas);
            prop_assert!(reports(&board, &replicas).iter().all(|(_, report)| report.shards[0].changes.is_empty()));
        }
    }

    #[test]
    fn a_replica_catches_up_once_it_has_trailed_for_a_round() {
        let mut board = ProgressBoard::default();
        let mut replicas: [Replica; 3] = Default::default();
        poll_all(&mut board, &replicas);
        replicas[1].write(2);
        replicas[2].write(2);
        for due in [vec![], vec![(log(2), through(1).last)]] {
            poll_all(&mut board, &replicas);
            assert_eq!(board.due_catch_ups(&node(0)), due);
        }
        replicas[0].write(2);
        poll_all(&mut board, &replicas);
        assert!(board.due_catch_ups(&node(0)).is_empty() && board.changed.is_empty());
    }

    #[test]
    fn neither_a_lost_partition_nor_a_dropped_table_counts_as_empty() {
        let mut board = ProgressBoard::default();
        let mut arrived = reports(&board, &Default::default());
        arrived[0].1.shards[0].unfilled.insert(PartitionId(1));
        board.record(Duration::ZERO, scope(TABLE), arrived);
        let replies = [0, 1].map(|partition| board.polls(log(partition), 1).next().unwrap().1.replies.len());
        assert_eq!(replies, [3, 2]);
        board.record(Duration::ZERO, scope(TableId(8)), Vec::new());
        assert_eq!(board.polls(log(0), ROUNDS_KEPT).count(), 0);
    }
}
