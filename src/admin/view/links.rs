//! `links`: which nodes can reach which.

use serde::Serialize;
use slipring_dynamo::failure_detection::link_matrix::LinkCell;

use super::sickness::SicknessView;
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// All directed links between members.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct LinksView(pub Vec<LinkView>);

/// One link.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LinkView {
    /// The node that sends the pings.
    pub from: String,
    /// The node that replies.
    pub to: String,
    /// `up`, `down`, or `unknown` if there is no recent report.
    pub state: &'static str,
    /// The mean round trip, in milliseconds.
    pub round_trip_ms: Option<f64>,
    /// Pings that were not answered in time, in percent.
    pub loss_percent: Option<u8>,
    /// Whether the link works in only one direction.
    pub asymmetric: bool,
    /// It is left out unless the link or one of its ends is sick.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sick: Option<SicknessView>,
}

impl From<LinkCell> for LinkView {
    fn from(cell: LinkCell) -> Self {
        let state = match cell.up {
            Some(true) => "up",
            Some(false) => "down",
            None => "unknown",
        };
        let round_trip_ms = cell.round_trip_us.map(|us| f64::from(us) / 1000.0);
        let (from, to) = (cell.from.to_string(), cell.to.to_string());
        Self {
            from,
            to,
            state,
            round_trip_ms,
            loss_percent: cell.loss_percent,
            asymmetric: cell.asymmetric,
            sick: None,
        }
    }
}

impl From<Vec<LinkCell>> for LinksView {
    fn from(cells: Vec<LinkCell>) -> Self {
        Self(cells.into_iter().map(LinkView::from).collect())
    }
}

impl LinksView {
    /// Marks the sick links, and those of the sick nodes.
    pub(crate) fn diagnosed(mut self, sick: &[SicknessView]) -> Self {
        for link in &mut self.0 {
            link.sick = sick.iter().find(|sickness| sickness.affects_link(&link.from, &link.to)).cloned();
        }
        self
    }

    /// Explains each mark in the table once.
    fn remarks(&self) -> Vec<Block> {
        let mut remarks = Vec::new();
        if self.0.iter().any(|link| link.asymmetric) {
            remarks.push(Block::line("! works in one direction and not in the other"));
        }
        for sickness in self.0.iter().filter_map(|link| link.sick.as_ref()) {
            let remark = sickness.remark();
            if !remarks.contains(&remark) {
                remarks.push(remark);
            }
        }
        remarks
    }
}

impl LinkView {
    fn cell(&self) -> Cell {
        let mark = if self.asymmetric { " !" } else { "" };
        let loss = self.loss_percent.filter(|percent| *percent > 0).map(|percent| format!(", {percent} % lost"));
        let said = match (self.state, self.round_trip_ms) {
            ("up", Some(ms)) => format!("{ms:.1} ms{}", loss.unwrap_or_default()),
            (state, _) => state.to_owned(),
        };
        let sick = if self.sick.is_some() { ", sick" } else { "" };
        alarming(&format!("{said}{sick}{mark}"), self.state == "down" || self.asymmetric || self.sick.is_some())
    }
}

impl View for LinksView {
    fn blocks(&self) -> Vec<Block> {
        let mut nodes: Vec<&str> = self.0.iter().map(|link| link.from.as_str()).collect();
        nodes.dedup();
        if nodes.is_empty() {
            return vec![Block::line("a cluster of one node has no links")];
        }
        let header: Vec<&str> = std::iter::once("FROM / TO").chain(nodes.iter().copied()).collect();
        let mut grid = Grid::new(&header);
        for from in &nodes {
            let link = |to: &&str| self.0.iter().find(|link| link.from == *from && link.to == **to);
            let cells = nodes.iter().map(|to| link(to).map_or_else(|| Cell::new("-"), LinkView::cell));
            grid.row(std::iter::once(Cell::new(from)).chain(cells));
        }
        let mut blocks = vec![grid.into()];
        let remarks = self.remarks();
        if !remarks.is_empty() {
            blocks.push(Block::Gap);
            blocks.extend(remarks);
        }
        blocks
    }
}
