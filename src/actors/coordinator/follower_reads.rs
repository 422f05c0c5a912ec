//! Tracks which replicas of leader tables are current, and so may answer a read alone.
//!
//! This is not an actor: the coordinator shares it with its reads. `dynamo::leaders::freshness`
//! decides, and this node's shards carry the polls. No read waits for a poll.
//!
//! With several zones, the rounds of the `ProgressPoller` take the place of these polls, except in
//! a log that has a replica to catch up.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::leaders::freshness::{Freshness, PollPace, STALENESS_MAX};
use slipring_dynamo::leaders::log::LogId;
use slipring_dynamo::leaders::progress_board::Vouched;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_item::TableId;
use slipring_messages::cluster::View;
use slipring_messages::leaders::PollReplicas;
use slipring_system::boxed_task::spawn_boxed;
use smallvec::SmallVec;

use super::covers::Covers;
use crate::cluster::Cluster;
use crate::shared_progress::SharedProgress;

pub(crate) struct FollowerReads {
    /// This node's shards, in order.
    cluster: Cluster,
    tables: RefCell<BTreeMap<TableId, Table>>,
    progress: Arc<SharedProgress>,
}

#[derive(Default)]
struct Table {
    logs: BTreeMap<PartitionId, Log>,
    /// Counts the reads of all partitions.
    pace: PollPace,
    /// Spares such a read a look at each log. It holds until this time.
    summary: Option<(Rc<CurrentReplicas>, Duration)>,
    /// How many rounds all logs have taken.
    rounds: usize,
}

#[derive(Default)]
struct Log {
    pace: PollPace,
    freshness: Freshness,
    /// How many rounds `freshness` has taken.
    rounds: usize,
    /// Whether the last round has left nothing for a poll of this log to find.
    is_settled: bool,
}

impl Log {
    /// Takes the rounds that have ended since the last read.
    fn follow_rounds(&mut self, id: LogId, progress: &SharedProgress, now: Duration) {
        if self.rounds == progress.rounds() {
            return;
        }
        // No round ends while the board is borrowed.
        let board = progress.board();
        let rounds = progress.rounds();
        self.is_settled = false;
        for (began, poll) in board.polls(id, rounds - self.rounds) {
            self.freshness.polled(began, &poll);
            self.is_settled = self.freshness.is_settled_by(&poll, now);
        }
        for Vouched { current, is_unanimous } in board.vouched(id, rounds - self.rounds) {
            self.is_settled = is_unanimous && current.iter().any(|(_, until)| now < *until);
            for (node, until) in current {
                self.freshness.set_current(&node, until);
            }
        }
        self.rounds = rounds;
    }
}

/// The partitions of a table in which each node is current.
#[derive(Default)]
pub(super) struct CurrentReplicas {
    partitions: BTreeMap<NodeId, PartitionSet>,
    /// The nodes that a read of all these partitions asks while none of them fails.
    pub(super) covers: Covers,
}

impl CurrentReplicas {
    pub(super) fn contains(&self, node: &NodeId, partition: PartitionId) -> bool {
        self.partitions.get(node).is_some_and(|partitions| partitions.contains(partition))
    }

    pub(super) fn contains_all(&self, node: &NodeId, partitions: &PartitionSet) -> bool {
        self.partitions.get(node).map_or(partitions.is_empty(), |current| partitions.is_within(current))
    }

    pub(super) fn insert(&mut self, node: &NodeId, partition: PartitionId) {
        self.partitions.entry(node.clone()).or_default().insert(partition);
    }
}

impl FollowerReads {
    pub(super) fn new(cluster: &Cluster, progress: Arc<SharedProgress>) -> Rc<Self> {
        Rc::new(Self { cluster: cluster.clone(), tables: RefCell::default(), progress })
    }

    /// A replica stays current in the next view, but the covers may change.
    pub(super) fn view_changed(&self, before: &View, view: &View) {
        let mut tables = self.tables.borrow_mut();
        // A read that was under way may have brought back a table that was dropped earlier.
        if !view.tables.gone_since(&before.tables).is_empty() {
            let live: BTreeSet<TableId> = view.tables.iter().map(|table| table.id).collect();
            tables.retain(|id, _| live.contains(id));
        }
        for table in tables.values_mut() {
            table.summary = None;
        }
    }

    /// Counts a read of one partition, and returns its current replicas.
    pub(super) fn read_partition(self: &Rc<Self>, id: LogId) -> SmallVec<NodeId, 3> {
        let now = self.progress.now();
        let mut tables = self.tables.borrow_mut();
        let log = tables.entry(id.table).or_default().logs.entry(id.partition).or_default();
        log.follow_rounds(id, &self.progress, now);
        if !log.is_settled && log.pace.count_read(now) {
            self.poll(id.partition.shard_of(self.cluster.shards()), PollReplicas(vec![(id, log.freshness.expected())]));
        }
        log.freshness.current(now).map(|(node, _)| node.clone()).collect()
    }

    /// Counts a read of many partitions, and returns the current replicas of the whole table.
    pub(super) fn read_table(self: &Rc<Self>, id: TableId, view: &View) -> Rc<CurrentReplicas> {
        let now = self.progress.now();
        let mut tables = self.tables.borrow_mut();
        let table = tables.entry(id).or_default();
        let rounds = self.progress.rounds();
        if table.rounds != rounds {
            for partition in view.ring().partition_ids() {
                let log = table.logs.entry(partition).or_default();
                log.follow_rounds(LogId { partition, table: id }, &self.progress, now);
            }
            table.rounds = rounds;
            table.summary = None;
        }
        if table.pace.count_read(now) {
            let mut by_shard = vec![Vec::new(); self.cluster.shards()];
            for partition in view.ring().partition_ids() {
                let log = table.logs.entry(partition).or_default();
                if log.is_settled {
                    continue;
                }
                let expected = log.freshness.expected();
                by_shard[partition.shard_of(self.cluster.shards())].push((LogId { partition, table: id }, expected));
            }
            for (shard, logs) in by_shard.into_iter().enumerate().filter(|(_, logs)| !logs.is_empty()) {
                self.poll(shard, PollReplicas(logs));
            }
        }
        table.summary.take_if(|(_, until)| *until <= now);
        let (current, _) = table.summary.get_or_insert_with(|| summarize(&table.logs, now));
        Rc::clone(current)
    }

    fn poll(self: &Rc<Self>, shard: usize, asked: PollReplicas) {
        let began = self.progress.now();
        // The polls of single logs are too frequent for a new summary after each.
        let renews_summary = asked.0.len() > 1;
        let polls = self.cluster.send_to(shard, asked);
        let reads = Rc::clone(self);
        spawn_boxed(async move {
            for (id, poll) in polls.await.unwrap_or_default() {
                if let Some(table) = reads.tables.borrow_mut().get_mut(&id.table) {
                    table.logs.entry(id.partition).or_default().freshness.polled(began, &poll);
                    table.summary.take_if(|_| renews_summary);
                }
            }
        });
    }
}

/// Returns the current replicas, and a time until which all of them stay so.
fn summarize(logs: &BTreeMap<PartitionId, Log>, now: Duration) -> (Rc<CurrentReplicas>, Duration) {
    let mut current = CurrentReplicas::default();
    let mut first_end = now + STALENESS_MAX;
    for (partition, log) in logs {
        for (node, until) in log.freshness.current(now) {
            current.insert(node, *partition);
            first_end = first_end.min(*until);
        }
    }
    (Rc::new(current), first_end)
}
