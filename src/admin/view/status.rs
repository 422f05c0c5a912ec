//! `status`.

use std::collections::BTreeSet;

use serde::Serialize;
use slipring_item::{Mode, TableSchema};
use slipring_messages::admin::Status;
use slipring_messages::health::{MemoryReport, Warning};
use slipring_messages::hints::HintsPending;

use super::metrics::MetricsView;
use super::sickness::SicknessView;
use super::survival::SurvivalView;
use super::units::{bytes, count, duration};
use crate::answer::View;
use crate::blocks::{Block, Cell, alarming};

/// A one-screen summary of a node and its cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StatusView {
    /// The connected node.
    pub node: String,
    /// Its program's version.
    pub version: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's UUID.
    pub cluster_uuid: String,
    /// Seconds since the node began to serve.
    pub uptime_s: u64,
    /// How many nodes belong to the cluster.
    pub members: u32,
    /// How many of them the node can reach, itself included.
    pub reachable: u32,
    /// N, R and W as configured.
    pub quorum: QuorumView,
    /// N, R and W in a cluster with this many members.
    pub effective_quorum: QuorumView,
    /// Whether fallbacks may stand in.
    pub sloppy: bool,
    /// `always`, `interval`, or `none` for an in-memory node.
    pub durability: String,
    /// Bytes of the data directory.
    pub disk_used_bytes: u64,
    /// Bytes left on the device.
    pub disk_free_bytes: u64,
    /// Whether writes are refused for lack of disk space.
    pub read_only: bool,
    /// Hints that the node keeps for others.
    pub hints: Vec<HintsRow>,
    /// The clocks of the nodes that this node hears from, including its own.
    pub clocks: Vec<ClockRow>,
    /// The disks of the members that replied, including this node's. Empty if they were not
    /// queried.
    pub disks: Vec<DiskRow>,
    /// Problems that need attention, one sentence each.
    pub warnings: Vec<String>,
    /// The same warnings, each with a code for programs.
    pub problems: Vec<Warning>,
    /// The sick nodes and links. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sick: Vec<SicknessView>,
    /// The node's memory. Omitted if it was not queried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemoryReport>,
    /// What the cluster survives now. Omitted if it was not queried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub survives: Option<SurvivalView>,
    /// A suggestion that says nothing about the cluster's health. Omitted if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

/// Advises converting the `lww` tables that were made through the DynamoDB API, which now makes
/// leader tables.
#[must_use]
pub fn conversion_advice(tables: &[TableSchema]) -> Option<String> {
    let is_advised = |table: &&TableSchema| {
        table.mode() == Mode::Lww && table.settings.created_ms > 0 && !table.settings.later.is_restoring
    };
    let advised: Vec<&TableSchema> = tables.iter().filter(is_advised).collect();
    let (first, listed) = (&advised.first()?.name, TableSchema::list_briefly(&advised));
    Some(format!("DynamoDB tables without leaders: {listed}; convert with `alter {first} --mode leader`"))
}

/// N, R and W.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct QuorumView {
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
}

impl From<[u8; 3]> for QuorumView {
    fn from([n, r, w]: [u8; 3]) -> Self {
        Self { n, r, w }
    }
}

impl StatusView {
    /// Returns the view of a node that has these `problems`, without what other requests tell.
    pub fn new(status: Status, problems: Vec<Warning>) -> Self {
        Self {
            node: status.node.to_string(),
            version: status.version,
            cluster: status.cluster,
            cluster_uuid: status.cluster_uuid,
            uptime_s: status.uptime_s,
            members: status.members,
            reachable: status.reachable,
            quorum: status.quorum.into(),
            effective_quorum: status.effective_quorum.into(),
            sloppy: status.sloppy,
            durability: status.durability,
            disk_used_bytes: status.disk_used_bytes,
            disk_free_bytes: status.disk_free_bytes,
            read_only: status.read_only,
            hints: status.hints.into_iter().map(HintsRow::from).collect(),
            warnings: problems.iter().map(|warning| warning.message.clone()).collect(),
            problems,
            sick: Vec::new(),
            memory: None,
            survives: None,
            clocks: Vec::new(),
            disks: Vec::new(),
            advice: None,
        }
    }

    /// Summarizes the cluster's health in one sentence.
    pub fn health(&self) -> Cell {
        let mut troubles = Vec::new();
        if self.reachable < self.members {
            troubles.push(format!("{} of {} unreachable", self.members - self.reachable, count_nodes(self.members)));
        }
        troubles.extend(self.sick.iter().map(SicknessView::summary));
        let wrong: Vec<&str> =
            self.clocks.iter().filter(|clock| clock.wrong).map(|clock| clock.node.as_str()).collect();
        if !wrong.is_empty() {
            troubles.push(format!("the clock of {} is wrong", wrong.join(", ")));
        }
        let full: Vec<&str> = self.disks.iter().filter(|disk| disk.read_only).map(|disk| disk.node.as_str()).collect();
        if !full.is_empty() {
            troubles.push(format!("the disk of {} is full", full.join(", ")));
        } else if self.read_only {
            troubles.push("writes are refused, the disk is full".to_owned());
        }
        for summary in self.problems.iter().filter_map(|warning| warning.code.summary()) {
            if !troubles.iter().any(|trouble| trouble == summary) {
                troubles.push(summary.to_owned());
            }
        }
        match self.members {
            _ if !troubles.is_empty() => alarming(&troubles.join("; "), true),
            1 => Cell::new("the only node is up"),
            members => format!("all {members} nodes are up").into(),
        }
    }

    fn clocks_in_short(&self) -> Option<String> {
        let ahead_s = self.clocks.iter().map(|clock| clock.ahead_s);
        let (least_s, most_s) = ahead_s.fold((0.0_f64, 0.0_f64), |(least, most), one| (least.min(one), most.max(one)));
        let nodes = self.clocks.len();
        (nodes > 1).then(|| format!("{nodes} known, {:.3} s apart", most_s - least_s))
    }

    /// Summarizes the free disk space of the other nodes.
    fn disks_in_short(&self) -> Option<String> {
        let others = self.disks.iter().filter(|disk| disk.node != self.node);
        let free: Vec<String> = others.map(|disk| format!("{} {}", disk.node, bytes(disk.free_bytes))).collect();
        (!free.is_empty()).then(|| format!("{} free", free.join(", ")))
    }

    fn hints_in_short(&self) -> String {
        let (keys, size) = self.hints.iter().fold((0, 0), |(keys, size), row| (keys + row.keys, size + row.bytes));
        match self.hints.len() {
            0 => "none".to_owned(),
            targets => format!("{} ({}) for {}", count(keys, "key"), bytes(size), count(targets as u64, "node")),
        }
    }

    /// Returns the settings and figures, without any verdict.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let QuorumView { n, r, w } = self.quorum;
        let rule = if self.sloppy { "sloppy" } else { "strict" };
        let mut quorum = format!("n {n}, r {r}, w {w}, {rule}");
        if self.effective_quorum != self.quorum {
            let QuorumView { n, r, w } = self.effective_quorum;
            quorum += &format!(" (with {}: n {n}, r {r}, w {w})", count_nodes(self.members));
        }
        let disk = format!("{} used, {} free", bytes(self.disk_used_bytes), bytes(self.disk_free_bytes));
        let lines = [
            ("cluster", format!("{} ({})", self.cluster, self.cluster_uuid)),
            ("node", format!("{}, version {}, up {}", self.node, self.version, duration(self.uptime_s))),
            ("members", format!("{} reachable of {}", self.reachable, self.members)),
            ("quorum", quorum),
            ("durability", self.durability.clone()),
            ("disk", disk),
            ("hints", self.hints_in_short()),
        ];
        let lines = lines.into_iter().chain(self.clocks_in_short().map(|clocks| ("clocks", clocks)));
        let lines = lines.chain(self.memory.as_ref().map(|memory| ("memory", memory_in_short(memory))));
        lines.chain(self.disks_in_short().map(|disks| ("other disks", disks))).collect()
    }
}

fn memory_in_short(memory: &MemoryReport) -> String {
    let budget = bytes(memory.budget_bytes);
    match memory.resident_bytes {
        Some(resident) => format!("{} used of {budget}", bytes(resident)),
        None => format!("at most {budget}"),
    }
}

fn count_nodes(nodes: u32) -> String {
    count(nodes.into(), "node")
}

impl View for StatusView {
    fn blocks(&self) -> Vec<Block> {
        let mut rows = vec![("health", self.health())];
        rows.extend(self.survives.iter().map(|survives| ("survives", Cell::new(&survives.summary))));
        rows.extend(self.facts().into_iter().map(|(label, fact)| (label, fact.into())));
        rows.extend(self.warnings.iter().map(|warning| ("warning", alarming(warning, true))));
        rows.extend(self.advice.iter().map(|advice| ("advice", Cell::new(advice))));
        vec![Block::fields(12, rows)]
    }
}

/// The disk of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DiskRow {
    pub node: String,
    /// Bytes of its data directory.
    pub used_bytes: u64,
    /// Bytes left on the device.
    pub free_bytes: u64,
    /// Whether the node refuses writes for lack of disk space.
    pub read_only: bool,
}

/// The clock of one node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ClockRow {
    pub node: String,
    /// How far the node's clock is ahead of the cluster's time. Negative if it is behind.
    pub ahead_s: f64,
    /// Whether that is more than `limits.max_clock_skew_ms`.
    pub wrong: bool,
}

/// Extracts the clock offsets from a node's metrics.
#[must_use]
pub fn clocks(metrics: &MetricsView) -> Vec<ClockRow> {
    let of = |name: &'static str| {
        let samples = metrics.samples.iter().filter(move |sample| sample.name == name);
        samples.filter_map(|sample| Some((sample.labels.get("node")?.clone(), sample.value.parse::<f64>().ok()?)))
    };
    let wrong: BTreeSet<String> =
        of("slipring_clock_wrong").filter(|(_, value)| *value > 0.0).map(|(node, _)| node).collect();
    let mut rows: Vec<ClockRow> = of("slipring_clock_ahead_seconds")
        .map(|(node, ahead_s)| ClockRow { wrong: wrong.contains(&node), node, ahead_s })
        .collect();
    rows.sort_by(|a, b| a.node.cmp(&b.node));
    rows
}

/// The hints that wait for one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HintsRow {
    pub target: String,
    pub keys: u64,
    /// Their size, in bytes.
    pub bytes: u64,
}

impl From<HintsPending> for HintsRow {
    fn from(hints: HintsPending) -> Self {
        Self { target: hints.target.to_string(), keys: hints.keys, bytes: hints.bytes }
    }
}
