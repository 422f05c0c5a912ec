//! `tombstones`.

use serde::Serialize;
use slipring_dynamo::tombstones::collection::Kept;
use slipring_messages::garbage::{KeptRow, TombstoneReport};

use super::units::{count, duration, grouped};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid};

/// The tombstones and expired values that the connected node still keeps, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TombstonesView {
    /// The time since the last garbage collection pass ended, or `null` if none has.
    pub walked_s_ago: Option<u64>,
    /// The age at which a tombstone may be collected.
    pub min_age_s: u64,
    /// The remaining tombstones, by reason.
    pub kept: Vec<KeptView>,
    /// How many tombstones this node has collected since it started.
    pub collected: u64,
}

/// The tombstones that are kept for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KeptView {
    /// `young`, `left_to_another`, `member_unknown`, `hinted`, `differs`, `settling`, `waiting` or
    /// `ring_moves`.
    pub reason: &'static str,
    /// The node that the reason refers to, if any.
    pub node: Option<String>,
    /// `deleted` or `expired`.
    pub kind: &'static str,
    pub records: u64,
    /// The age of the oldest, in seconds.
    pub oldest_s: u64,
}

impl From<KeptRow> for KeptView {
    fn from(KeptRow { why, is_expired, records, oldest_s }: KeptRow) -> Self {
        let (reason, node) = match why {
            Kept::Young => ("young", None),
            Kept::LeftTo(node) => ("left_to_another", Some(node)),
            Kept::Unknown(node) => ("member_unknown", Some(node)),
            Kept::Hinted(node) => ("hinted", Some(node)),
            Kept::Differs(node) => ("differs", Some(node)),
            Kept::Settling => ("settling", None),
            Kept::Waiting => ("waiting", None),
            Kept::RingMoves => ("ring_moves", None),
        };
        let kind = if is_expired { "expired" } else { "deleted" };
        Self { reason, node: node.map(|node| node.to_string()), kind, records, oldest_s }
    }
}

impl From<TombstoneReport> for TombstonesView {
    fn from(TombstoneReport { walked_s_ago, min_age_s, kept, collected }: TombstoneReport) -> Self {
        Self { walked_s_ago, min_age_s, kept: kept.into_iter().map(KeptView::from).collect(), collected }
    }
}

impl KeptView {
    fn why(&self, min_age_s: u64) -> String {
        let node = self.node.as_deref().unwrap_or_default();
        match self.reason {
            "young" => format!("younger than {}", duration(min_age_s)),
            "left_to_another" => format!("{node} decides about them"),
            "member_unknown" => format!("{node} is down, or did not answer"),
            "hinted" => format!("{node} keeps a hint of the key"),
            "differs" => format!("{node} holds something else: repair comes first"),
            "settling" => "all agreed once; they are asked again".to_owned(),
            "ring_moves" => "partitions are moving: none is collected until they have".to_owned(),
            _ => "more than one walk takes: the next one".to_owned(),
        }
    }
}

impl View for TombstonesView {
    fn blocks(&self) -> Vec<Block> {
        let walked = match self.walked_s_ago {
            Some(ago) => format!("found by the walk that ended {} ago", duration(ago)),
            None => "no walk has ended yet: see garbage.walk_interval_s".to_owned(),
        };
        let collected = format!("{} collected since the start", count(self.collected, "tombstone"));
        if self.kept.is_empty() {
            return vec![Block::Line(format!("no tombstones; {walked}")), Block::Line(collected)];
        }
        let mut grid = Grid::new(&["KIND", "RECORDS", "OLDEST", "KEPT BECAUSE"]).numbers(&[1, 2]);
        for row in &self.kept {
            let why = row.why(self.min_age_s);
            grid.row([
                Cell::new(row.kind),
                Cell::new(grouped(row.records)),
                Cell::new(duration(row.oldest_s)),
                Cell::new(why),
            ]);
        }
        vec![grid.into(), Block::Line(walked), Block::Line(collected)]
    }
}
