//! Runs simulations in child processes, within bounds on their number, time and memory. A run whose
//! page has gone is stopped, and the latest results are kept for downloads and for links.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Duration;

use slipring_admin::view::units::{bytes, duration};
use slipring_config::ConsoleSection;
use slipring_metrics::ConsoleMetrics;
use slipring_system::boxed_task::spawn_boxed;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::worker::{Message, Order, Report, WORKER_COMMAND};

/// A request waits this long for the end of its run, and then answers with the progress.
const ANSWER_WITHIN: Duration = Duration::from_millis(400);

/// A page that still wants its run asks again well within this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(3);

/// How often a child's time and memory are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

const KEPT_MAX: usize = 16;

pub(super) struct Runs {
    settings: ConsoleSection,
    metrics: ConsoleMetrics,
    /// The oldest first.
    runs: RefCell<VecDeque<Rc<Run>>>,
}

struct Run {
    order: Order,
    stage: RefCell<Stage>,
    asked_at: Cell<Instant>,
    ended: Notify,
}

#[derive(Clone)]
pub(super) enum Stage {
    /// As many simulations are running as are allowed.
    Waiting,
    /// With the percentage that is done, if it is known.
    Running(Option<usize>),
    Done(Rc<Report>),
    Failed(String),
}

/// Why a simulation has no result.
#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error(
        "the simulation was stopped after {}: give it less to do, or raise `console.simulation_timeout_s`",
        duration(*.0)
    )]
    Time(u64),
    #[error(
        "the simulation was stopped at {} of memory: make it smaller, or raise `console.simulation_memory_bytes`",
        bytes(*.0)
    )]
    Memory(u64),
    #[error("the simulation was stopped, because no page was waiting for it")]
    Abandoned,
    #[error("the simulation has crashed ({0})")]
    Crashed(#[from] io::Error),
    #[error("the simulation has failed: {0}")]
    Failed(String),
}

impl Stop {
    fn label(&self) -> &'static str {
        match self {
            Self::Time(_) => "timeout",
            Self::Memory(_) => "memory",
            Self::Abandoned => "abandoned",
            Self::Crashed(_) | Self::Failed(_) => "failed",
        }
    }
}

impl Run {
    fn is_running(&self) -> bool {
        matches!(*self.stage.borrow(), Stage::Running(_))
    }
}

impl Runs {
    pub(super) fn new(settings: &ConsoleSection, metrics: ConsoleMetrics) -> Self {
        Self { settings: settings.clone(), metrics, runs: RefCell::default() }
    }

    pub(super) fn is_allowed(&self) -> bool {
        self.settings.simulations > 0
    }

    fn find(&self, order: &Order) -> Option<Rc<Run>> {
        self.runs.borrow().iter().find(|run| run.order == *order).cloned()
    }

    pub(super) fn report(&self, order: &Order) -> Option<Rc<Report>> {
        if let Stage::Done(report) = &*self.find(order)?.stage.borrow() { Some(Rc::clone(report)) } else { None }
    }

    /// Starts the run unless it is known, and waits briefly for its end.
    pub(super) async fn ask(&self, order: Order) -> Stage {
        if !self.is_allowed() {
            return Stage::Failed("this node runs no simulations, because `console.simulations` is 0".to_owned());
        }
        // A failure is forgotten once it is old or has been shown, so that the run can be repeated.
        let is_failed = |run: &Run| matches!(*run.stage.borrow(), Stage::Failed(_));
        self.runs.borrow_mut().retain(|run| !is_failed(run) || run.asked_at.get().elapsed() < ABANDONED_AFTER);
        let Some(run) = self.find(&order).or_else(|| self.start(order)) else {
            sleep(ANSWER_WITHIN).await;
            return Stage::Waiting;
        };
        run.asked_at.set(Instant::now());
        if run.is_running() {
            let _ = timeout(ANSWER_WITHIN, run.ended.notified()).await;
        }
        if is_failed(&run) {
            self.runs.borrow_mut().retain(|other| !Rc::ptr_eq(other, &run));
        }
        run.stage.borrow().clone()
    }

    /// Returns `None` if no further simulation may run now.
    fn start(&self, order: Order) -> Option<Rc<Run>> {
        let mut runs = self.runs.borrow_mut();
        if runs.iter().filter(|run| run.is_running()).count() as u64 >= self.settings.simulations {
            return None;
        }
        if let Some(oldest) = runs.iter().position(|run| !run.is_running()).filter(|_| runs.len() >= KEPT_MAX) {
            runs.remove(oldest);
        }
        let (stage, asked_at) = (RefCell::new(Stage::Running(None)), Cell::new(Instant::now()));
        let run = Rc::new(Run { order, stage, asked_at, ended: Notify::new() });
        runs.push_back(Rc::clone(&run));
        let (watched, settings, metrics) = (Rc::clone(&run), self.settings.clone(), self.metrics.clone());
        spawn_boxed(async move {
            let result = supervise(&watched, &settings).await;
            metrics.simulated(result.as_ref().map_or_else(Stop::label, |_| "done"));
            watched
                .stage
                .replace(result.map_or_else(|stop| Stage::Failed(stop.to_string()), |it| Stage::Done(it.into())));
            watched.ended.notify_waiters();
        });
        Some(run)
    }
}

/// Returns only when the child has ended.
async fn supervise(run: &Run, settings: &ConsoleSection) -> Result<Box<Report>, Stop> {
    // Linux's path still leads to the running version after an upgrade has replaced the file.
    let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
    let mut command = Command::new(program);
    command.arg0("slipring").arg(WORKER_COMMAND).env_clear().kill_on_drop(true);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let pid = child.id().unwrap_or_default();
    let result = tokio::select! {
        biased;
        result = converse(run, &mut child) => result,
        stop = exceeded(run, pid, settings) => Err(stop),
    };
    // This fails only if the child has already ended.
    let _ = child.kill().await;
    result
}

async fn converse(run: &Run, child: &mut Child) -> Result<Box<Report>, Stop> {
    let (mut input, output) =
        child.stdin.take().zip(child.stdout.take()).ok_or_else(|| io::Error::other("no pipes"))?;
    input.write_all(&serde_json::to_vec(&run.order).map_err(io::Error::from)?).await?;
    drop(input);
    let mut lines = BufReader::new(output).lines();
    while let Some(line) = lines.next_line().await? {
        match serde_json::from_str(&line).map_err(io::Error::from)? {
            Message::Running { percent } => drop(run.stage.replace(Stage::Running(percent))),
            Message::Done(report) => return Ok(report),
            Message::Failed(reason) => return Err(Stop::Failed(reason)),
        }
    }
    Err(io::Error::other(child.wait().await?.to_string()).into())
}

/// Returns once the child has exceeded a bound.
async fn exceeded(run: &Run, pid: u32, settings: &ConsoleSection) -> Stop {
    let began = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        if began.elapsed().as_secs() >= settings.simulation_timeout_s {
            return Stop::Time(settings.simulation_timeout_s);
        } else if resident_bytes(pid).is_some_and(|used| used > settings.simulation_memory_bytes) {
            return Stop::Memory(settings.simulation_memory_bytes);
        } else if run.asked_at.get().elapsed() > ABANDONED_AFTER {
            return Stop::Abandoned;
        }
    }
}

/// A limit on the address space would not do, because the allocator reserves far more than it uses.
fn resident_bytes(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? * 1024)
}
