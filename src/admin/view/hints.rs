//! `hints`.

use serde::Serialize;
use slipring_messages::admin::{HintState, HintsRow};

use super::units::{bytes, count, duration, grouped};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

/// The hints that the connected node holds, by target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct HintsView(pub Vec<TargetView>);

/// The hints for one target node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TargetView {
    pub target: String,
    pub keys: u64,
    /// Their size, in bytes.
    pub bytes: u64,
    /// The age of the oldest, in seconds.
    pub oldest_s: u64,
    /// `target_down`, `handing_over`, `throttled`, `failing` or `overflow`.
    pub state: &'static str,
    /// The recent rate at which hints were settled, per second.
    pub per_s: u64,
    /// The time until all hints are gone at that rate.
    pub eta_s: Option<u64>,
    /// Partitions in which the target misses writes that no hint covers.
    pub dirty_ranges: u32,
}

impl From<HintsRow> for TargetView {
    fn from(row: HintsRow) -> Self {
        let HintsRow { pending, oldest_s, state, per_s, eta_s, dirty_ranges } = row;
        let state = match state {
            HintState::TargetDown => "target_down",
            HintState::HandingOver => "handing_over",
            HintState::Throttled => "throttled",
            HintState::Failing => "failing",
            HintState::OnlyDirty => "overflow",
        };
        let (keys, bytes) = (pending.keys, pending.bytes);
        Self { target: pending.target.to_string(), keys, bytes, oldest_s, state, per_s, eta_s, dirty_ranges }
    }
}

impl From<Vec<HintsRow>> for HintsView {
    fn from(rows: Vec<HintsRow>) -> Self {
        Self(rows.into_iter().map(TargetView::from).collect())
    }
}

impl View for HintsView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line(
                "no hints: this node keeps no write for another one. Other nodes may: ask each of them",
            )];
        }
        let header = ["FOR", "STATE", "KEYS", "SIZE", "OLDEST", "PER SECOND", "READY IN"];
        let mut grid = Grid::new(&header).numbers(&[2, 3, 4, 5, 6]);
        for row in &self.0 {
            grid.row([
                Cell::new(&row.target),
                alarming(&row.state.replace('_', " "), matches!(row.state, "failing" | "overflow")),
                Cell::new(grouped(row.keys)),
                Cell::new(bytes(row.bytes)),
                Cell::new(if row.keys == 0 { "-".to_owned() } else { duration(row.oldest_s) }),
                Cell::new(grouped(row.per_s)),
                Cell::new(row.eta_s.map_or("-".to_owned(), duration)),
            ]);
        }
        let mut blocks = vec![grid.into()];
        for row in self.0.iter().filter(|row| row.dirty_ranges > 0) {
            let ranges = count(row.dirty_ranges.into(), "partition");
            blocks.push(Block::Line(format!(
                "{} misses writes of {ranges} that no hint will bring: comparing replicas repairs them",
                row.target
            )));
        }
        blocks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paint::Paint;

    /// Another node may hold hints, so an empty list must not claim that all writes have arrived.
    #[test]
    fn no_hints_here_say_nothing_of_other_nodes() {
        let text = HintsView(Vec::new()).text(Paint::default());
        assert!(text.contains("this node keeps no write") && text.contains("Other nodes may"), "{text}");
        assert!(!text.contains("every write") && !text.contains("reached"), "{text}");
    }
}
