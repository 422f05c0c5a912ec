//! `repair`: the progress of anti-entropy.

use serde::Serialize;
use slipring_messages::repair::{PeerRepair, RefillStatus, RepairRun, RepairStatus};

use super::units::{bytes, count, duration, grouped};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// Anti-entropy on the connected node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RepairView {
    /// Whether it is switched on.
    pub enabled: bool,
    /// Whether an operator has paused it.
    pub paused: bool,
    /// The time within which every range should be verified.
    pub interval_s: u64,
    /// The share of its rate limits that anti-entropy may use now.
    pub speed_percent: f64,
    pub peers: Vec<PeerRow>,
    /// The most recently requested run.
    pub run: Option<RunView>,
    /// Records repaired since the node started.
    pub keys_repaired: u64,
    /// Their bytes.
    pub bytes_repaired: u64,
    /// Records checked against their digest since the node started.
    pub records_audited: u64,
    /// Set while the node fetches what it lost with its disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refill: Option<RefillStatus>,
}

/// The partitions shared with one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PeerRow {
    pub peer: String,
    /// Whether it can be reached.
    pub reachable: bool,
    /// The number of shared ranges.
    pub ranges: u64,
    /// How many are verified.
    pub verified: u64,
    /// How many are known to differ, or may.
    pub dirty: u64,
    /// The age of the oldest verification, in seconds.
    pub oldest_unverified_s: u64,
    /// The partition that is being repaired now.
    pub repairing: Option<u32>,
}

/// A requested pass over all ranges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunView {
    /// Ranges to verify.
    pub total: u64,
    /// Ranges verified.
    pub done: u64,
    /// The duration so far, or the total once the run is done.
    pub elapsed_s: u64,
    /// Seconds that are left.
    pub eta_s: Option<u64>,
}

impl From<PeerRepair> for PeerRow {
    fn from(row: PeerRepair) -> Self {
        let PeerRepair { peer, reachable, ranges, verified, dirty, oldest_unverified_s, repairing } = row;
        let (peer, repairing) = (peer.to_string(), repairing.map(|partition| partition.0));
        Self { peer, reachable, ranges, verified, dirty, oldest_unverified_s, repairing }
    }
}

impl From<RepairRun> for RunView {
    fn from(RepairRun { total, done, elapsed_s, eta_s }: RepairRun) -> Self {
        Self { total, done, elapsed_s, eta_s }
    }
}

impl From<RepairStatus> for RepairView {
    fn from(status: RepairStatus) -> Self {
        Self {
            enabled: status.enabled,
            paused: status.paused,
            interval_s: status.interval_s,
            speed_percent: status.speed_percent.round(),
            peers: status.peers.into_iter().map(PeerRow::from).collect(),
            run: status.run.map(RunView::from),
            keys_repaired: status.keys_repaired,
            bytes_repaired: status.bytes_repaired,
            records_audited: status.records_audited,
            refill: status.refill,
        }
    }
}

impl RunView {
    /// Whether every range has been verified.
    pub fn is_over(&self) -> bool {
        self.done >= self.total
    }

    fn cell(&self) -> Cell {
        if self.is_over() {
            return format!("done, {} in {}", count(self.total, "range"), duration(self.elapsed_s)).into();
        }
        let eta = self.eta_s.map_or_else(|| "unknown".to_owned(), duration);
        let text = format!("{} of {}, ETA {eta}", grouped(self.done), grouped(self.total));
        Cell::new(text).with_progress(self.done, self.total)
    }
}

impl RepairView {
    fn state(&self) -> Cell {
        match (self.enabled, self.paused) {
            (false, _) => alarming("off (anti_entropy.enabled = false)", true),
            (true, true) => alarming("paused: `repair resume` goes on", true),
            (true, false) => format!("running for up to {} % of the time", self.speed_percent).into(),
        }
    }
}

fn refill_text(RefillStatus { partitions_left, waits_for }: &RefillStatus) -> String {
    let left = format!("{} left after the loss of the disk", count(*partitions_left, "partition"));
    let names: Vec<String> = waits_for.iter().map(ToString::to_string).collect();
    if names.is_empty() { left } else { format!("{left}; waits for {}", names.join(", ")) }
}

impl View for RepairView {
    fn blocks(&self) -> Vec<Block> {
        let moved = format!("{} ({}) since the start", count(self.keys_repaired, "record"), bytes(self.bytes_repaired));
        let mut lines = vec![
            ("state", self.state()),
            ("interval", duration(self.interval_s).into()),
            ("repaired", moved.into()),
            ("audited", format!("{} since the start", count(self.records_audited, "record")).into()),
        ];
        lines.extend(self.refill.as_ref().map(|refill| ("refill", alarming(&refill_text(refill), true))));
        lines.extend(self.run.as_ref().map(|run| ("run", run.cell())));
        let mut blocks = vec![Block::fields(12, lines)];
        let header = ["PEER", "STATE", "RANGES", "VERIFIED", "DIRTY", "OLDEST", "REPAIRING"];
        let mut grid = Grid::new(&header).numbers(&[2, 3, 4, 5]);
        for row in &self.peers {
            grid.row([
                Cell::new(&row.peer),
                alarming(if row.reachable { "up" } else { "down" }, !row.reachable),
                Cell::new(row.ranges),
                alarming(&row.verified.to_string(), row.verified < row.ranges),
                alarming(&row.dirty.to_string(), row.dirty > 0),
                Cell::new(duration(row.oldest_unverified_s)),
                Cell::new(row.repairing.map_or_else(|| "-".to_owned(), |partition| partition.to_string())),
            ]);
        }
        if !self.peers.is_empty() {
            blocks.extend([Block::Gap, grid.into()]);
        }
        blocks
    }
}
