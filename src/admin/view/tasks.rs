//! `tasks` and `task`.

use serde::Serialize;
use slipring_dynamo::node_id::NodeId;
use slipring_item::{Conversion, ConversionStage, TableSchema};
use slipring_messages::index::{IndexRow, IndexState};
use slipring_messages::ring::{MoveTended, TaskRow, TaskState};

use super::units::duration;
use crate::answer::{Paint, View};
use crate::blocks::{Block, Cell, Grid, alarming};

/// All running tasks.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct TasksView(pub Vec<TaskView>);

/// One long operation.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TaskView {
    pub id: String,
    /// The node that does the work.
    pub owner: String,
    /// `copying`, `returning`, `releasing` or `stalled` for a move, `building` for an index,
    /// `restoring` for a restore, and `fencing`, `draining` or `levelling` for a conversion.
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
    /// The time since the last partition arrived.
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
        let waiting = row.told.as_ref().map(|told| told.waiting);
        let MoveTended { last_error, next_try_ms, held_up, .. } = row.told.unwrap_or_default();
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
            waits_for: Vec::new(),
        }
    }
}

impl From<Vec<TaskRow>> for TasksView {
    fn from(rows: Vec<TaskRow>) -> Self {
        Self(rows.into_iter().map(TaskView::from).collect())
    }
}

impl TaskView {
    /// Returns one task for each node that is still building the index.
    pub fn of_index(row: &IndexRow) -> Vec<Self> {
        let states = row.nodes.iter().filter_map(|(node, state)| Some((node, state.as_ref()?)));
        let building = states.filter(|(_, state)| state.done < state.total);
        let view = |(node, state): (&NodeId, &IndexState)| {
            let per_minute = f64::from(state.lately) / (state.for_s / 60.0).max(f64::EPSILON);
            let left = f64::from(state.total - state.done);
            Self {
                id: format!("index-{}-{}", row.table, row.index),
                owner: node.to_string(),
                state: "building",
                returns: false,
                done: state.done,
                total: state.total,
                per_minute: per_minute.round(),
                eta_s: (state.lately > 0).then(|| (left / per_minute * 60.0).ceil() as u64),
                idle_s: 0,
                last_error: None,
                waiting: None,
                next_try_s: None,
                held_up: None,
                waits_for: Vec::new(),
            }
        };
        building.map(view).collect()
    }

    /// The restore of a table that is not served yet. Only its node knows the `percent`.
    pub(crate) fn of_restore(table: &TableSchema, percent: Option<u8>) -> Self {
        let restore = table.unfinished_restore();
        Self {
            id: format!("restore-{}", table.name),
            owner: restore.map_or_else(|| "-".to_owned(), |restore| restore.node.clone()),
            state: "restoring",
            returns: false,
            done: percent.unwrap_or(0).into(),
            total: 100,
            per_minute: 0.0,
            eta_s: None,
            idle_s: 0,
            last_error: restore.and_then(|restore| restore.last_error.clone()),
            waiting: None,
            next_try_s: None,
            held_up: None,
            waits_for: Vec::new(),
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
            returns: false,
            done: u32::try_from(done).unwrap_or(u32::MAX),
            total: u32::try_from(STAGES * members.len()).unwrap_or(u32::MAX),
            per_minute: 0.0,
            eta_s: None,
            idle_s: 0,
            last_error: None,
            waiting: None,
            next_try_s: None,
            held_up: ring_moves.then(|| "it rests until the move has ended".to_owned()),
            waits_for,
        })
    }

    fn eta(&self) -> String {
        self.eta_s.map_or_else(|| "-".to_owned(), duration)
    }

    fn next_try(&self) -> String {
        self.next_try_s.map_or_else(|| "-".to_owned(), duration)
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
        let header = ["TASK", "OWNER", "STATE", "DONE", "OF", "PER MINUTE", "ETA", "IDLE", "NEXT TRY", "LAST ERROR"];
        let mut grid = Grid::new(&header).numbers(&[3, 4, 5, 6, 7, 8]);
        for task in &self.0 {
            grid.row([
                Cell::new(&task.id),
                Cell::new(&task.owner),
                alarming(task.state, task.state == "stalled"),
                Cell::new(task.done).with_progress(task.done.into(), task.total.into()),
                Cell::new(task.total),
                Cell::new(format!("{:.0}", task.per_minute)),
                Cell::new(task.eta()),
                Cell::new(duration(task.idle_s)),
                Cell::new(task.next_try()),
                Cell::new(task.trouble()),
            ]);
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
                ("rate", format!("{:.0} per minute", task.per_minute)),
                ("eta", task.eta()),
                ("idle", format!("nothing has arrived for {}", duration(task.idle_s))),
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
