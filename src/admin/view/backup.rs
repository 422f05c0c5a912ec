//! `backup …`.

use serde::Serialize;
use slipring_messages::backup::{BackupSummary, NEEDS_KEY};

use super::units;
use crate::answer::{Paint, View};
use crate::blocks::{Block, Cell, Grid, alarming};

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub(crate) struct BackupsView(pub Vec<BackupView>);

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct BackupView {
    pub name: String,
    /// The time of the snapshot.
    pub taken_at: String,
    pub tables: Vec<BackedUpTable>,
    /// The size of all files that the backup needs. Other backups may share them.
    pub bytes: u64,
    /// The bytes that were newly written. Only set right after the backup is taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_bytes: Option<u64>,
    /// The damage that was found, and the keys that the node lacks.
    pub problems: Vec<String>,
    /// Tables that the backup lacks, because they were being restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The UUID of the cluster that took the backup, if that is not the connected cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_cluster: Option<String>,
    /// The ids of the keys that a verification has decrypted with.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needed_keys: Vec<String>,
    /// The last line of the text, which says what the command has found or done.
    #[serde(skip)]
    pub verdict: Option<&'static str>,
}

/// A table of a backup.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct BackedUpTable {
    pub table: String,
    pub items: u64,
}

impl From<BackupSummary> for BackupView {
    fn from(summary: BackupSummary) -> Self {
        Self {
            name: summary.name,
            taken_at: units::utc(summary.taken_at_ms),
            tables: summary.tables.into_iter().map(|(table, items)| BackedUpTable { table, items }).collect(),
            bytes: summary.bytes,
            new_bytes: (summary.new_bytes > 0).then_some(summary.new_bytes),
            problems: summary.problems,
            left_out: summary.left_out,
            other_cluster: None,
            needed_keys: summary.used_keys,
            verdict: None,
        }
    }
}

fn is_damage(problem: &str) -> bool {
    !problem.starts_with(NEEDS_KEY)
}

impl BackupView {
    pub(crate) fn is_damaged(&self) -> bool {
        self.problems.iter().any(|problem| is_damage(problem))
    }

    fn items(&self) -> u64 {
        self.tables.iter().map(|table| table.items).sum()
    }
}

impl View for BackupsView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("no backups on this node")];
        }
        let mut grid = Grid::new(&["BACKUP", "TAKEN AT", "TABLES", "ITEMS", "SIZE", "STATE"]).numbers(&[2, 3, 4]);
        for backup in &self.0 {
            grid.row([
                Cell::new(&backup.name),
                Cell::new(if backup.taken_at == units::utc(0) { "unknown" } else { &backup.taken_at }),
                Cell::new(backup.tables.len().to_string()),
                Cell::new(units::count(backup.items(), "").trim_end_matches([' ', 's']).to_owned()),
                Cell::new(units::bytes(backup.bytes)),
                match backup.problems.as_slice() {
                    [] if backup.other_cluster.is_some() => Cell::new("of another cluster"),
                    [] if backup.left_out.is_empty() => Cell::new("listed"),
                    [] => alarming(&format!("lacks {}", backup.left_out.join(", ")), true),
                    problems => alarming(&problems.join("; "), true),
                },
            ]);
        }
        vec![grid.into()]
    }
}

impl View for BackupView {
    fn text(&self, _: Paint) -> String {
        let mut text = self.name.clone();
        // Only the name is known of a backup whose manifest cannot be read.
        if !self.tables.is_empty() {
            text += &format!(", taken at {}: {}", self.taken_at, units::bytes(self.bytes));
        }
        text += &self.new_bytes.map_or_else(String::new, |bytes| format!(", of which {} are new", units::bytes(bytes)));
        text.push('\n');
        for BackedUpTable { table, items } in &self.tables {
            text += &format!("  {table}: {}\n", units::count(*items, "item"));
        }
        text.extend(self.left_out.iter().map(|table| format!("  {table}: left out, because it was being restored\n")));
        for problem in &self.problems {
            let label = if is_damage(problem) { "damaged: " } else { "" };
            text += &format!("{label}{problem}\n");
        }
        text.extend(self.other_cluster.iter().map(|cluster| format!("taken by another cluster: {cluster}\n")));
        text.extend(self.needed_keys.iter().map(|key| format!("needs the key {key}\n")));
        text.extend(self.verdict.map(|verdict| format!("{verdict}\n")));
        text
    }
}
