//! The child process that runs one simulation.
//!
//! It reads an [`Order`] from its standard input, and writes one [`Message`] per line. If its
//! parent has gone, the next write fails and the process ends.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use slipring_sim::chart::Panel;
use slipring_sim::experiment::tables::Table;
use slipring_sim::experiment::timeline::Timeline;
use slipring_sim::experiment::{Experiment, Progress};

/// The hidden subcommand with which a program that serves the simulator calls [`work`].
pub const WORKER_COMMAND: &str = "simulation-worker";

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// A node's threads get three times as much processor time as those of a simulation.
const NICENESS: i32 = 5;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Order {
    /// The text of an experiment file.
    pub(super) file: String,
    pub(super) seed: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    Running { percent: Option<usize> },
    Done(Box<Report>),
    Failed(String),
}

/// The results of a run, as `slipring-sim experiment` prints and draws them.
#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) tables: Vec<Table>,
    pub(super) panels: Vec<Panel>,
    pub(super) svg: String,
    pub(super) timeline: Option<Timeline>,
}

/// Runs one simulation for the parent process.
pub fn work() -> ExitCode {
    // Both only shift a shortage from the node to this process, so neither has to succeed.
    let _ = rustix::process::nice(NICENESS);
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    let Ok(order) = serde_json::from_reader(std::io::stdin()) else { return ExitCode::FAILURE };
    let (progress, (finished, result)) = (Arc::new(Progress::default()), channel());
    let counted = Arc::clone(&progress);
    std::thread::spawn(move || finished.send(run(&order, &counted).map(Box::new).map_err(|error| error.to_string())));
    loop {
        let message = match result.recv_timeout(PROGRESS_INTERVAL) {
            Ok(result) => result.map_or_else(Message::Failed, Message::Done),
            Err(RecvTimeoutError::Timeout) => Message::Running { percent: progress.percent() },
            Err(RecvTimeoutError::Disconnected) => return ExitCode::FAILURE,
        };
        let Ok(line) = serde_json::to_string(&message) else { return ExitCode::FAILURE };
        if writeln!(std::io::stdout(), "{line}").is_err() || !matches!(message, Message::Running { .. }) {
            return ExitCode::SUCCESS;
        }
    }
}

fn run(order: &Order, progress: &Arc<Progress>) -> Result<Report, Box<dyn std::error::Error>> {
    let experiment = Experiment::from_toml(Path::new("the experiment"), &order.file)?;
    let outcome = experiment.run_with_progress(order.seed, progress)?;
    let (chart, timeline) = (experiment.chart(&outcome), outcome.timelines().next().cloned());
    Ok(Report { tables: outcome.tables(), svg: chart.to_svg()?, panels: chart.panels, timeline })
}
