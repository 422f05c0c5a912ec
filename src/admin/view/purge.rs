//! `purge`.

use serde::Serialize;
use slipring_dynamo::purge::Stage;
use slipring_item::Archiving;
use slipring_messages::archive::ArchiveSummary;
use slipring_messages::backup::BackupSummary;
use slipring_messages::purge::{ExportRow, MemberState, PurgeReport, RunningPurge};
use slipring_messages::streams::StreamDescription;

use super::tasks::TaskView;
use super::units::utc;
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid, alarming};

const DAY_MS: u64 = 86_400_000;

/// The running purge, and the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct PurgeView {
    /// When the last finished purge began, or `null` if there was none.
    pub purged_before: Option<String>,
    pub running: Option<RunningView>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RunningView {
    pub id: String,
    /// `draining`, `comparing`, `collecting` or `erasing`.
    pub stage: &'static str,
    /// The stages that members have ended.
    pub done: u32,
    pub total: u32,
    pub members: Vec<MemberView>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MemberView {
    pub node: String,
    pub answers: bool,
    /// What it does or waits for, or `null` if it has ended the stage.
    pub doing: Option<String>,
}

impl From<PurgeReport> for PurgeView {
    fn from(report: PurgeReport) -> Self {
        Self { purged_before: report.purged_before_ms.map(utc), running: report.running.map(RunningView::from) }
    }
}

impl From<RunningPurge> for RunningView {
    fn from(RunningPurge { number, stage, members }: RunningPurge) -> Self {
        let ended = members.iter().filter(|(_, state)| *state == MemberState::Done).count();
        let count = |stages: usize| u32::try_from(stages).unwrap_or(u32::MAX);
        let (done, total) = (count(stage.place() * members.len() + ended), count(Stage::ALL.len() * members.len()));
        let members = members.into_iter().map(|(node, state)| MemberView {
            node: node.to_string(),
            answers: state != MemberState::Silent,
            doing: match state {
                MemberState::Done => None,
                MemberState::Busy(doing) => Some(doing),
                MemberState::Silent => Some("does not answer, and the purge needs every member".to_owned()),
            },
        });
        Self { id: format!("purge-{number}"), stage: stage.name(), done, total, members: members.collect() }
    }
}

impl RunningView {
    /// Returns a sentence for each member that the purge waits for. The silent ones come first.
    pub(crate) fn waits(&self) -> Vec<String> {
        let mut members = Vec::from_iter(&self.members);
        members.sort_by_key(|member| member.answers);
        members.iter().filter_map(|member| Some(format!("{} {}", member.node, member.doing.as_ref()?))).collect()
    }

    pub(crate) fn task(&self) -> TaskView {
        let awaited = self.members.iter().filter(|member| member.doing.is_some());
        TaskView {
            id: self.id.clone(),
            owner: "-".to_owned(),
            state: self.stage,
            done: self.done,
            total: self.total,
            held_up: self.waits().into_iter().next().filter(|_| self.members.iter().any(|member| !member.answers)),
            waits_for: awaited.map(|member| member.node.clone()).collect(),
            ..TaskView::default()
        }
    }
}

impl View for PurgeView {
    fn blocks(&self) -> Vec<Block> {
        let last = self.purged_before.as_ref().map_or_else(
            || "no purge has finished yet".to_owned(),
            |time| format!("the last purge has erased what was deleted before {time}"),
        );
        let mut blocks = vec![Block::Line(last)];
        if let Some(RunningView { id, stage, members, .. }) = &self.running {
            let mut grid = Grid::new(&["NODE", "STATE"]);
            for member in members {
                let doing = member.doing.as_deref().unwrap_or("has ended this stage");
                grid.row([Cell::new(&member.node), alarming(doing, !member.answers)]);
            }
            blocks.extend([Block::Line(format!("{id} is {stage}")), grid.into()]);
        }
        blocks
    }
}

/// A finished purge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct PurgedView {
    #[serde(skip)]
    pub(crate) began_ms: u64,
    pub purged_before: String,
    /// What may still hold the deleted data.
    pub copies: Vec<CopyView>,
    /// What could not be listed, with the reason.
    pub unlisted: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct CopyView {
    /// `stream`, `archive`, `backup` or `export`.
    pub kind: &'static str,
    /// Empty for an archive, which goes by the name of its table.
    pub name: String,
    pub tables: Vec<String>,
    /// About when the deleted data leaves it, or `null` if no time is set.
    pub until: Option<String>,
    /// How the data goes sooner, or at all.
    pub removal: &'static str,
}

impl PurgedView {
    pub(crate) fn new(began_ms: u64) -> Self {
        Self { began_ms, purged_before: utc(began_ms), copies: Vec::new(), unlisted: Vec::new() }
    }
}

impl CopyView {
    pub(crate) fn of_stream(stream: &StreamDescription, until_ms: Option<u64>) -> Self {
        let (name, tables) = (stream.id.0.to_string(), vec![stream.table.clone()]);
        let removal = "it is in the members' files: purge again then, or after `drop-streams --all`";
        Self { kind: "stream", name, tables, until: until_ms.map(utc), removal }
    }

    /// An archive takes a new base once in each retention period, and keeps the one before it for
    /// another period. One that is off goes as a whole after a single period.
    pub(crate) fn of_archive(archive: &ArchiveSummary, began_ms: u64) -> Self {
        let days = archive.table.settings.later.archive.map_or(Archiving::DEFAULT_DAYS, |archiving| archiving.days);
        let period_ms = u64::from(days) * DAY_MS;
        let end_ms = archive.spans.last().map_or(began_ms, |[_, end_ms]| *end_ms);
        let until_ms = if archive.is_on { began_ms + 2 * period_ms } else { end_ms + period_ms };
        let (tables, removal) = (vec![archive.table.name.to_string()], "`archive off`, and delete its files");
        Self { kind: "archive", name: String::new(), tables, until: Some(utc(until_ms)), removal }
    }

    pub(crate) fn of_backup(backup: &BackupSummary) -> Self {
        let tables = backup.tables.iter().map(|(table, _)| table.clone()).collect();
        let removal = "`backup delete`, or the retention of scheduled backups";
        Self { kind: "backup", name: backup.name.clone(), tables, until: None, removal }
    }

    pub(crate) fn of_export(ExportRow { table, place }: ExportRow) -> Self {
        Self { kind: "export", name: place, tables: vec![table], until: None, removal: "delete its files" }
    }

    fn shown_tables(&self) -> String {
        match &self.tables[..] {
            [first, _, _, _, ..] => format!("{first} and {} more", self.tables.len() - 1),
            tables => tables.join(", "),
        }
    }
}

impl View for PurgedView {
    fn blocks(&self) -> Vec<Block> {
        let mut blocks =
            vec![Block::Line(format!("all members have erased what was deleted before {}", self.purged_before))];
        if !self.copies.is_empty() {
            let mut grid = Grid::new(&["KIND", "NAME", "TABLES", "UNTIL", "TO REMOVE IT"]);
            for copy in &self.copies {
                let name = if copy.name.is_empty() { "-" } else { &copy.name };
                let until = copy.until.as_deref().unwrap_or("it is deleted");
                grid.row([copy.kind, name, &copy.shown_tables(), until, copy.removal].map(Cell::new));
            }
            blocks.extend([Block::line("these may still hold it:"), grid.into()]);
        }
        blocks.extend(self.unlisted.iter().map(|what| Block::Line(format!("could not list {what}"))));
        blocks
    }
}
