//! The output of `sync`.

use serde::Serialize;
use slipring_sync::{Findings, Stage, Status, TableStatus};

use super::units::{count, duration, grouped};
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

impl View for Status {
    fn blocks(&self) -> Vec<Block> {
        let mut grid = Grid::new(&["TABLE", "STAGE", "COPIED", "CHANGES", "REPAIRED", "DELAY"]).numbers(&[2, 3, 4, 5]);
        for table in &self.tables {
            let name = if table.table == table.target {
                table.table.clone()
            } else {
                format!("{}={}", table.table, table.target)
            };
            let counts = [table.counts.copied, table.counts.changes, table.counts.repaired]
                .map(|count| Cell::new(grouped(count)));
            let delay =
                alarming(&table.delay_ms.map_or("-".to_owned(), delay), !self.running && table.delay_ms.is_some());
            grid.row([Cell::new(name), Cell::new(table.stage.name())].into_iter().chain(counts).chain([delay]));
        }
        let mut blocks = vec![grid.into()];
        for table in &self.tables {
            if let Some(time) = table.applied_until.as_ref().filter(|_| !self.running) {
                blocks.push(Block::line(format!("{}: has the changes until {time}", table.table)));
            }
            if let Some(path) = &table.saved_to {
                let saved = count(table.counts.saved, "replaced item");
                blocks.push(Block::line(format!("{}: has saved {saved}, most recently to {path}", table.table)));
            }
            blocks.extend(left_to_do(&table.table, &table.left_to_do));
            for refusal in &table.refused {
                blocks.push(Block::line(format!(
                    "{}: the target refuses {}: {}",
                    table.table, refusal.key, refusal.reason
                )));
            }
        }
        if !self.running && self.tables.iter().any(|table| !matches!(table.stage, Stage::Copied | Stage::Finished)) {
            blocks.push(Block::line("the job is not running"));
        }
        blocks.extend(self.problems.iter().map(Block::line));
        blocks
    }
}

fn left_to_do(table: &str, steps: &[String]) -> impl Iterator<Item = Block> {
    steps.iter().map(move |step| Block::line(format!("{table}: left to do: {step}")))
}

fn delay(ms: u64) -> String {
    if ms < 60_000 { format!("{:.1} s", ms as f64 / 1_000.0) } else { duration(ms / 1_000) }
}

/// Returns the lines that a running job prints now and then.
pub(crate) fn progress_lines(status: &Status) -> impl Iterator<Item = String> {
    status.tables.iter().map(progress_line).chain(status.problems.iter().cloned())
}

fn progress_line(table: &TableStatus) -> String {
    let counts = table.counts;
    let done = match table.stage {
        Stage::Copying if counts.estimated > counts.copied => {
            format!("{} of about {}", grouped(counts.copied), count(counts.estimated, "item"))
        }
        Stage::Copying | Stage::Copied => count(counts.copied, "item"),
        Stage::Repairing => {
            format!("{} compared, {} repaired", count(counts.compared, "item"), grouped(counts.repaired))
        }
        Stage::Following | Stage::Finishing | Stage::Finished => count(counts.changes, "change"),
    };
    let behind = table.delay_ms.map(|ms| format!(", {} behind", delay(ms))).unwrap_or_default();
    format!("{}: {}, {done}{behind}", table.table, table.stage.name())
}

/// The result of `sync verify`.
#[derive(Serialize)]
pub(crate) struct ComparisonView {
    pub(crate) equal: bool,
    pub(crate) tables: Vec<Findings>,
}

impl View for ComparisonView {
    fn blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        for findings in &self.tables {
            let Findings { table, changed, missing, surplus, undecided, .. } = findings;
            let verdict = match findings.differences() + undecided {
                0 if findings.left_to_do.is_empty() => "all equal".to_owned(),
                0 => "the items are equal, but the definitions differ".to_owned(),
                _ => format!("{changed} changed, {missing} missing, {surplus} surplus, {undecided} undecided"),
            };
            let (source, target) = (count(findings.source_items, "item"), grouped(findings.target_items));
            blocks.push(Block::line(format!("{table}: {source} at the source, {target} at the target: {verdict}")));
            blocks.extend(
                findings.examples.iter().map(|example| Block::line(format!("  {:<9}  {}", example.what, example.key))),
            );
            blocks.extend(left_to_do(table, &findings.left_to_do));
        }
        blocks
    }
}
