//! `tasks` and `task`.

use serde::Serialize;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::progress::{Progress, Standing};
use slipring_item::{Conversion, ConversionStage, TableSchema};
use slipring_messages::index::{IndexRow, IndexState};
use slipring_messages::progress::{ClusterProgress, MeasuredTask, Work};
use slipring_messages::ring::{MoveTended, TaskRow, TaskState};

use super::units::{bytes, duration, grouped};
use crate::answer::{Paint, View};
use crate::blocks::{Block, Cell, Grid, alarming};

/// All running tasks.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct TasksView(pub Vec<TaskView>);

/// One long operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TaskView {
    pub id: String,
    /// The node that does the work.
    pub owner: String,
    /// `copying`, `returning`, `releasing` or `stalled` for a move, `building` for an index,
    /// `restoring` for a restore or an import, `checking` while an import first reads its files,
    /// and `fencing`, `draining` or `levelling` for a conversion. A refill is `refilling` and a
    /// drop `deleting`, unless they are `stalled`.
    pub state: &'static str,
    /// Whether the move was cancelled and is being reversed.
    pub returns: bool,
    /// Partitions that are done. For a restore, a percentage. For a conversion, the stages that
    /// members have finished.
    pub done: u32,
    /// Partitions in total. For a restore, 100. For a conversion, three for each member.
    pub total: u32,
    /// The recent rate, in partitions per minute.
    pub per_minute: f64,
    /// The estimated time left, or `null` while nothing moves.
    pub eta_s: Option<u64>,
    /// The time since the last sign of work.
    pub idle_s: u64,
    /// The last error. Also `null` if the owner does not reply.
    pub last_error: Option<String>,
    /// How many comparisons wait for a retry, or `null` if the owner does not reply.
    pub waiting: Option<u32>,
    /// The time until the first of those retries.
    pub next_try_s: Option<u64>,
    /// Why nothing is fetched at all.
    pub held_up: Option<String>,
    /// The members that have not finished the current stage of a conversion. Omitted if empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
    /// Omitted unless the owner measures the task, and has reported it.
    #[serde(flatten)]
    pub volume: Option<VolumeView>,
}

/// The items of a move, a refill or a drop, and their size by DynamoDB's rules. A restore counts
/// their stored size, and an import that is `checking` the size of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct VolumeView {
    pub bytes_done: u64,
    /// `null` until another replica has told the size of a partition, as is `items_total`.
    pub bytes_total: Option<u64>,
    /// The rate of the last minute, as is `items_per_s`.
    pub bytes_per_s: u64,
    pub items_done: u64,
    pub items_total: Option<u64>,
    pub items_per_s: u64,
}

impl From<Progress> for VolumeView {
    fn from(Progress { standing, bytes_per_s, items_per_s, .. }: Progress) -> Self {
        Self {
            bytes_done: standing.done.bytes,
            bytes_total: standing.total().map(|total| total.bytes),
            bytes_per_s,
            items_done: standing.done.items,
            items_total: standing.total().map(|total| total.items),
            items_per_s,
        }
    }
}

impl VolumeView {
    fn bytes(&self) -> String {
        part_of(self.bytes_done, self.bytes_total, bytes)
    }

    fn items(&self) -> String {
        part_of(self.items_done, self.items_total, grouped)
    }

    fn rate(&self) -> String {
        format!("{}/s", bytes(self.bytes_per_s))
    }
}

fn part_of(done: u64, total: Option<u64>, show: fn(u64) -> String) -> String {
    format!("{} of {}", show(done), total.map_or_else(|| "?".to_owned(), show))
}

fn percent_of(standing: &Standing) -> u32 {
    let (done, total) = match standing.total() {
        Some(total) => (standing.done.bytes, total.bytes),
        None => (standing.partitions_done.into(), (standing.partitions_done + standing.partitions_left).into()),
    };
    (100 * done / total.max(1)) as u32
}

/// How many stages a conversion has.
const STAGES: usize = 3;

/// Returns the name of a conversion's stage, and how many stages come before it.
pub(super) fn stage_of(conversion: &Conversion) -> (&'static str, usize) {
    match conversion.stage {
        ConversionStage::Fencing => ("fencing", 0),
        ConversionStage::Draining => ("draining", 1),
        ConversionStage::Levelling => ("levelling", 2),
    }
}

impl From<TaskRow> for TaskView {
    fn from(row: TaskRow) -> Self {
        let waiting = row.report.as_ref().map(|report| report.waiting);
        let is_owner_silent = row.report.is_none();
        let MoveTended { last_error, next_try_ms, held_up, .. } = row.report.unwrap_or_default();
        let held_up = if is_owner_silent { Some("its owner does not answer".to_owned()) } else { held_up };
        Self {
            id: format!("move-{}-{}", row.began, row.owner),
            owner: row.owner.to_string(),
            state: match (row.state, row.returns) {
                (TaskState::Copying, false) => "copying",
                (TaskState::Copying, true) => "returning",
                (TaskState::Releasing, _) => "releasing",
                (TaskState::Stalled, _) => "stalled",
            },
            returns: row.returns,
            done: row.done,
            total: row.total,
            per_minute: row.per_minute.round(),
            eta_s: row.eta_s,
            idle_s: row.idle_s,
            last_error,
            waiting,
            next_try_s: next_try_ms.map(|ms| ms.div_ceil(1_000)),
            held_up,
            ..Self::default()
        }
    }
}

impl From<Vec<TaskRow>> for TasksView {
    fn from(rows: Vec<TaskRow>) -> Self {
        Self(rows.into_iter().map(TaskView::from).collect())
    }
}

impl TasksView {
    /// Returns the moves, with the bytes and items that their owners have measured.
    pub(crate) fn of_moves(rows: Vec<TaskRow>, measured: &ClusterProgress) -> Self {
        let view = |row: TaskRow| {
            let volume = measured.of_move(row.began, &row.owner).map(|task| task.progress.into());
            TaskView { volume, ..row.into() }
        };
        Self(rows.into_iter().map(view).collect())
    }
}

impl TaskView {
    /// Returns `None` for a move, because all members know of that, and not only its owner.
    pub fn of_refill_or_drop(task: &MeasuredTask) -> Option<Self> {
        let MeasuredTask { owner, work, progress, held_up, .. } = task;
        let (id, state) = match work {
            Work::Refill => (format!("refill-{owner}"), "refilling"),
            Work::Drop { table } => (format!("drop-{table}"), "deleting"),
            _ => return None,
        };
        Some(Self {
            id,
            owner: owner.to_string(),
            state: if progress.is_stalled() { "stalled" } else { state },
            done: progress.standing.partitions_done,
            total: progress.standing.partitions_done + progress.standing.partitions_left,
            per_minute: progress.partitions_per_minute.round(),
            eta_s: progress.eta_s,
            idle_s: progress.idle_s,
            held_up: held_up.clone(),
            volume: Some((*progress).into()),
            ..Self::default()
        })
    }

    /// Returns one task for each node that is still building the index.
    pub(crate) fn of_index(row: &IndexRow) -> Vec<Self> {
        let states = row.nodes.iter().filter_map(|(node, state)| Some((node, state.as_ref()?)));
        let building = states.filter(|(_, state)| state.done < state.total);
        let view = |(node, state): (&NodeId, &IndexState)| {
            let per_minute = f64::from(state.lately) / (state.for_s / 60.0).max(f64::EPSILON);
            let left = f64::from(state.total - state.done);
            Self {
                id: format!("index-{}-{}", row.table, row.index),
                owner: node.to_string(),
                state: "building",
                done: state.done,
                total: state.total,
                per_minute: per_minute.round(),
                eta_s: (state.lately > 0).then(|| (left / per_minute * 60.0).ceil() as u64),
                ..Self::default()
            }
        };
        building.map(view).collect()
    }

    /// The restore of a table that is not served yet. Only its node knows the `percent`, which
    /// stands in while nothing is `measured`.
    pub(crate) fn of_restore(table: &TableSchema, percent: Option<u8>, measured: Option<&MeasuredTask>) -> Self {
        let restore = table.unfinished_restore();
        let view = Self {
            id: format!("restore-{}", table.name),
            owner: restore.map_or_else(|| "-".to_owned(), |restore| restore.node.clone()),
            state: "restoring",
            done: percent.unwrap_or(0).into(),
            total: 100,
            last_error: restore.and_then(|restore| restore.last_error.clone()),
            ..Self::default()
        };
        let Some(MeasuredTask { work, progress, .. }) = measured else { return view };
        Self {
            state: if matches!(work, Work::Restore { is_checking: true, .. }) { "checking" } else { view.state },
            done: percent_of(&progress.standing),
            eta_s: progress.eta_s,
            idle_s: progress.idle_s,
            volume: Some((*progress).into()),
            ..view
        }
    }

    /// The conversion of a table to a leader table, if one is in progress. It rests while
    /// partitions move.
    pub fn of_conversion(table: &TableSchema, members: &[NodeId], ring_moves: bool) -> Option<Self> {
        let conversion = table.leadership()?.conversion.as_ref()?;
        let (state, stages_over) = stage_of(conversion);
        let waits_for: Vec<String> =
            members.iter().map(ToString::to_string).filter(|member| !conversion.finished.contains(member)).collect();
        let done = (stages_over + 1) * members.len() - waits_for.len();
        Some(Self {
            id: format!("convert-{}", table.name),
            owner: "-".to_owned(),
            state,
            done: u32::try_from(done).unwrap_or(u32::MAX),
            total: u32::try_from(STAGES * members.len()).unwrap_or(u32::MAX),
            held_up: ring_moves.then(|| "it rests until the move has ended".to_owned()),
            waits_for,
            ..Self::default()
        })
    }

    /// The cell has a bar of the bytes where those are known, because partitions arrive in leaps.
    fn done_cell(&self) -> Cell {
        let in_bytes = self.volume.and_then(|volume| Some((volume.bytes_done, volume.bytes_total?)));
        let (done, total) = in_bytes.filter(|(_, total)| *total > 0).unwrap_or((self.done.into(), self.total.into()));
        Cell::new(format!("{} of {}", self.done, self.total)).with_progress(done, total)
    }

    fn measure(&self, show: fn(&VolumeView) -> String) -> String {
        self.volume.as_ref().map_or_else(|| "-".to_owned(), show)
    }

    fn rate(&self) -> String {
        self.volume.map_or_else(|| format!("{:.0}/min", self.per_minute), |volume| volume.rate())
    }

    fn eta(&self) -> String {
        self.eta_s.map_or_else(|| "-".to_owned(), duration)
    }

    fn next_try(&self) -> String {
        self.next_try_s.map_or_else(|| "-".to_owned(), duration)
    }

    fn has_trouble(&self) -> bool {
        self.next_try_s.is_some() || self.held_up.is_some() || self.last_error.is_some()
    }

    fn trouble(&self) -> &str {
        self.held_up.as_deref().or(self.last_error.as_deref()).unwrap_or("-")
    }
}

impl View for TasksView {
    fn blocks(&self) -> Vec<Block> {
        if self.0.is_empty() {
            return vec![Block::line("nothing moves")];
        }
        let mut header = vec!["TASK", "OWNER", "STATE", "DONE", "BYTES", "ITEMS", "RATE", "ETA", "IDLE"];
        if self.0.iter().any(TaskView::has_trouble) {
            header.extend(["NEXT TRY", "LAST ERROR"]);
        }
        let mut grid = Grid::new(&header).numbers(&[3, 4, 5, 6, 7, 8, 9]);
        for task in &self.0 {
            let cells = [
                Cell::new(&task.id),
                Cell::new(&task.owner),
                alarming(task.state, task.state == "stalled"),
                task.done_cell(),
                Cell::new(task.measure(VolumeView::bytes)),
                Cell::new(task.measure(VolumeView::items)),
                Cell::new(task.rate()),
                Cell::new(task.eta()),
                Cell::new(duration(task.idle_s)),
                Cell::new(task.next_try()),
                Cell::new(task.trouble()),
            ];
            grid.row(cells.into_iter().take(header.len()));
        }
        let mut blocks = vec![grid.into()];
        for task in self.0.iter().filter(|task| !task.waits_for.is_empty()) {
            blocks.push(Block::Line(format!("{} waits for {}", task.id, task.waits_for.join(", "))));
        }
        blocks
    }
}

/// Selected tasks, with all their details.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct TaskDetailsView(pub Vec<TaskView>);

impl View for TaskDetailsView {
    fn text(&self, _: Paint) -> String {
        let one = |task: &TaskView| {
            let direction = if task.returns { "back: it was cancelled" } else { "to new replicas" };
            let waiting =
                task.waiting.map_or_else(|| "the owner does not answer".to_owned(), |count| count.to_string());
            let lines = [
                ("task", task.id.clone()),
                ("owner", format!("{}, which fetches partitions", task.owner)),
                ("state", task.state.to_owned()),
                ("direction", direction.to_owned()),
                ("progress", format!("{} of {} partitions are there", task.done, task.total)),
                ("bytes", task.measure(VolumeView::bytes)),
                ("items", task.measure(VolumeView::items)),
                ("rate", task.rate()),
                ("eta", task.eta()),
                ("idle", format!("nothing has been done for {}", duration(task.idle_s))),
                ("waiting", waiting),
                ("next try", task.next_try()),
                ("last error", task.last_error.clone().unwrap_or_else(|| "-".to_owned())),
                ("held up", task.held_up.clone().unwrap_or_else(|| "-".to_owned())),
            ];
            lines.iter().map(|(name, value)| format!("{name:<12}{value}\n")).collect::<String>()
        };
        self.0.iter().map(one).collect::<Vec<_>>().join("\n")
    }
}
