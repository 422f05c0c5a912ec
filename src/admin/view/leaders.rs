//! `leaders`.

use std::collections::BTreeMap;

use serde::Serialize;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::hints::HintsPending;
use slipring_messages::leaders::{LeaderRow, LogsSummary};

use super::units::{count, grouped};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// One row for each leader table and each of its leaders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct LeadersView(pub Vec<LeaderView>);

/// The partitions of one table that one node leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LeaderView {
    pub table: String,
    /// `null` for the partitions whose replicas are all sidelined.
    pub leader: Option<String>,
    pub partitions: u32,
    /// The highest term among these partitions.
    pub term: u64,
    /// How many of their logs the leader has taken over, or `null` if it does not reply.
    pub taken_over: Option<u32>,
    /// The entries that no majority has stored yet, or `null` if the leader does not reply.
    pub uncommitted: Option<u64>,
    /// The followers of the logs that are taken over.
    pub followers: Vec<FollowerView>,
}

/// How far a follower is behind one leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FollowerView {
    pub node: String,
    /// How many entries of the leader's logs it lacks.
    pub lag: u64,
    /// The keys of all tables that wait for it as hints, on all members that replied.
    pub hints: u64,
}

impl LeadersView {
    /// Completes the connected node's `rows` with the logs that the other members have `reported`,
    /// and with the `hints` of all members.
    pub fn new(rows: &[LeaderRow], reported: &[LeaderRow], hints: &[HintsPending]) -> Self {
        let logs: BTreeMap<(&str, Option<&NodeId>), &LogsSummary> = rows
            .iter()
            .chain(reported)
            .filter_map(|row| Some(((row.table.as_str(), row.leader.as_ref()), row.logs.as_ref()?)))
            .collect();
        let views = rows.iter().map(|row| {
            let known = logs.get(&(row.table.as_str(), row.leader.as_ref())).copied();
            LeaderView::new(row, known, hints)
        });
        Self(views.collect())
    }

    /// Hints are counted by node and not by table, so they stand below the rows.
    fn hints(&self) -> Vec<Block> {
        let followers = self.0.iter().flat_map(|row| &row.followers).filter(|follower| follower.hints > 0);
        let by_node: BTreeMap<&String, u64> = followers.map(|follower| (&follower.node, follower.hints)).collect();
        let line = |(node, hints)| format!("{node} also lacks {}, counted over all tables", count(hints, "hint"));
        by_node.into_iter().map(line).map(Block::Line).collect()
    }
}

impl LeaderView {
    fn new(row: &LeaderRow, logs: Option<&LogsSummary>, hints: &[HintsPending]) -> Self {
        let follower = |(node, lag): &(NodeId, u64)| FollowerView {
            node: node.to_string(),
            lag: *lag,
            hints: hints.iter().filter(|pending| pending.target == *node).map(|pending| pending.keys).sum(),
        };
        Self {
            table: row.table.clone(),
            leader: row.leader.as_ref().map(ToString::to_string),
            partitions: row.partitions,
            term: row.term,
            taken_over: logs.map(|logs| logs.taken_over),
            uncommitted: logs.map(|logs| logs.uncommitted),
            followers: logs.into_iter().flat_map(|logs| &logs.lags).map(follower).collect(),
        }
    }

    fn lags(&self) -> Cell {
        if self.leader.is_some() && self.taken_over.is_none() {
            return alarming("the leader does not answer", true);
        }
        let lags: Vec<String> = self.followers.iter().map(|it| format!("{} {}", it.node, grouped(it.lag))).collect();
        Cell::new(if lags.is_empty() { "-".to_owned() } else { lags.join(", ") })
    }
}

impl View for LeadersView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("no leaders: only leader tables have them")];
        }
        let header = ["TABLE", "LEADER", "PARTITIONS", "TERM", "TAKEN OVER", "UNCOMMITTED", "LAG OF FOLLOWERS"];
        let mut grid = Grid::new(&header).numbers(&[2, 3, 4, 5]);
        let known = |value: Option<u64>| Cell::new(value.map_or_else(|| "-".to_owned(), grouped));
        for row in &self.0 {
            grid.row([
                Cell::new(&row.table),
                alarming(row.leader.as_deref().unwrap_or("(none)"), row.leader.is_none()),
                Cell::new(row.partitions),
                Cell::new(row.term),
                known(row.taken_over.map(u64::from)),
                known(row.uncommitted),
                row.lags(),
            ]);
        }
        [vec![grid.into()], self.hints()].concat()
    }
}
