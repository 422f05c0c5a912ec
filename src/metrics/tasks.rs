//! The progress of this node's moves, refills, drops and restores. A kind has series only while it
//! runs.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use slipring_dynamo::progress::Progress;
use slipring_messages::progress::MeasuredTask;

use super::registry::Registry;

/// The values of the label `kind`.
const KINDS: [&str; 4] = ["move", "refill", "drop", "restore"];

/// One gauge, and how it follows from the tasks of a kind.
struct Figure {
    name: &'static str,
    help: &'static str,
    of_task: fn(&Progress) -> Option<u64>,
    of_two: fn(u64, u64) -> u64,
}

const FIGURES: [Figure; 7] = [
    Figure {
        name: "task_done_bytes",
        help: "Bytes of items that this node's running tasks have fetched or deleted, by kind: move, refill, drop \
               or restore",
        of_task: |progress| Some(progress.standing.done.bytes),
        of_two: u64::saturating_add,
    },
    Figure {
        name: "task_left_bytes",
        help: "Bytes of items that this node's running tasks have yet to fetch or delete, by kind",
        of_task: |progress| Some(progress.standing.left?.bytes),
        of_two: u64::saturating_add,
    },
    Figure {
        name: "task_done_items",
        help: "Items that this node's running tasks have fetched or deleted, by kind",
        of_task: |progress| Some(progress.standing.done.items),
        of_two: u64::saturating_add,
    },
    Figure {
        name: "task_left_items",
        help: "Items that this node's running tasks have yet to fetch or delete, by kind",
        of_task: |progress| Some(progress.standing.left?.items),
        of_two: u64::saturating_add,
    },
    Figure {
        name: "task_bytes_per_second",
        help: "The rate of this node's running tasks in the last minute, by kind",
        of_task: |progress| Some(progress.bytes_per_s),
        of_two: u64::saturating_add,
    },
    Figure {
        name: "task_eta_seconds",
        help: "The estimated time until this node's running tasks end, by kind; absent while it is unknown",
        of_task: |progress| progress.eta_s,
        of_two: u64::max,
    },
    Figure {
        name: "task_idle_seconds",
        help: "The time since this node last worked on its running tasks, by kind; from 60 on they are stalled",
        of_task: |progress| Some(progress.idle_s),
        of_two: u64::max,
    },
];

#[derive(Clone, Default)]
pub struct TaskMetrics {
    /// In the order of [`FIGURES`].
    gauges: [Family<[(&'static str, &'static str); 1], Gauge>; FIGURES.len()],
}

impl TaskMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        for (figure, gauges) in FIGURES.iter().zip(&metrics.gauges) {
            registry.register(figure.name, figure.help, gauges.clone());
        }
        metrics
    }

    /// Takes all tasks that this node is running.
    pub fn show(&self, tasks: &[MeasuredTask]) {
        debug_assert!(tasks.iter().all(|task| KINDS.contains(&task.work.kind())));
        for (figure, gauges) in FIGURES.iter().zip(&self.gauges) {
            for kind in KINDS {
                let of_kind = tasks.iter().filter(|task| task.work.kind() == kind);
                let value = of_kind.filter_map(|task| (figure.of_task)(&task.progress)).reduce(figure.of_two);
                let labels = [("kind", kind)];
                match value {
                    Some(value) => _ = gauges.get_or_create(&labels).set(i64::try_from(value).unwrap_or(i64::MAX)),
                    None => _ = gauges.remove(&labels),
                }
            }
        }
    }
}
