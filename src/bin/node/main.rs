//! `slipring-node`: one member of a cluster, or a whole cluster on this machine for trying things
//! out.

mod allocator;
mod certificates;
mod gate;
mod key_files;
mod listen;
mod log;
mod peers;
mod playground;
mod ports;
mod process;
mod sizing;
mod stop;
mod transport;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use slipring::config::{Config, ConfigError, environment};
use slipring::console::simulator;
use slipring::metrics::Metrics;
use slipring::seed::Seed;

use certificates::Certificates;
use log::{Log, LogError, complain, show};
use process::Options;

/// The exit code for a wrong argument or configuration, as for the other programs.
const USAGE: u8 = 2;

/// One member of a Slipring cluster. Without arguments: a cluster of one, with its data in
/// ./slipring-data.
#[derive(Parser)]
#[command(name = "slipring-node", version, about)]
struct Arguments {
    /// The configuration file; without one the defaults hold.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Check the configuration, print what is in effect, and exit.
    #[arg(long)]
    check: bool,
    /// Run a single node for tests, which keeps its data in memory and loses it when it ends.
    #[arg(long)]
    in_memory: bool,
    /// With --in-memory: the HTTP port, or 0 for a free one. The bridge then takes a free port.
    #[arg(long, value_name = "PORT", requires = "in_memory")]
    port: Option<u16>,
    /// With --in-memory: create the tables and load the items of this folder before serving.
    #[arg(long, value_name = "FOLDER")]
    seed: Option<PathBuf>,
    /// Accept a data directory that comes from a snapshot, and refill it from the other nodes.
    #[arg(long, conflicts_with = "in_memory")]
    restored: bool,
    /// Stop when the thread that started this process ends, even if it is killed (Linux only).
    #[arg(long)]
    with_parent: bool,
    /// The standard input is a socket to the playground that has started this node
    #[arg(long, hide = true)]
    in_playground: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

impl Arguments {
    /// Explains why these arguments do not go together, if they do not.
    fn conflict(&self) -> Option<&'static str> {
        match self {
            Self { seed: Some(_), in_memory: false, .. } => Some(
                "--seed needs --in-memory, because a restart would load the seed over newer data. \
                 Load a durable node with `slipring-admin import`",
            ),
            Self { in_memory: true, command: Some(_), .. } => {
                Some("--in-memory starts a single node, and a playground keeps its data on disk: choose one of them")
            }
            Self { restored: true, command: Some(_), .. } => Some("--restored is for a single node, not a playground"),
            _ => None,
        }
    }

    fn load_config(&self) -> Result<Config, ConfigError> {
        match self.in_memory {
            true => Config::load_in_memory(self.config.as_deref(), &environment(), self.port),
            false => Config::load(self.config.as_deref(), &environment()),
        }
    }
}

#[derive(Subcommand)]
enum Command {
    /// Start a cluster on this machine: one process per node, stopped together by Ctrl-C.
    Playground(playground::Arguments),
    #[command(name = simulator::WORKER_COMMAND, hide = true)]
    Worker,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(conflict) = arguments.conflict() {
        complain(&format!("slipring-node: {conflict}"));
        return ExitCode::from(USAGE);
    }
    match &arguments.command {
        Some(Command::Playground(arguments)) => return playground::run(arguments),
        Some(Command::Worker) => return simulator::work(),
        None => {}
    }
    let config = match arguments.load_config() {
        Ok(config) => config,
        Err(problems) => {
            complain(&format!("slipring-node: the configuration is not valid; nothing was started\n{problems}"));
            return ExitCode::from(USAGE);
        }
    };
    #[cfg(target_os = "linux")]
    if arguments.with_parent {
        // If this fails, the node merely outlives its playground, like any other process.
        let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM));
    }
    let seed = match arguments.seed.as_deref().map(Seed::read).transpose() {
        Ok(seed) => seed,
        Err(error) => {
            complain(&format!("slipring-node: --seed: {error}"));
            return ExitCode::from(USAGE);
        }
    };
    if arguments.check {
        return check(&config);
    }
    let metrics = Metrics::new();
    let _log = match Log::start(&config, &metrics.process) {
        Ok(log) => log,
        Err(error) => {
            complain(&format!("slipring-node: {error}"));
            return match error {
                LogError::Filter(_) => ExitCode::from(USAGE),
                LogError::System(_) => ExitCode::FAILURE,
            };
        }
    };
    allocator::return_freed_memory();
    let options = Options {
        in_memory: arguments.in_memory,
        is_restored: arguments.restored,
        seed,
        in_playground: arguments.in_playground,
    };
    match process::run(config, metrics, options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::from(error.exit_code())
        }
    }
}

/// Checks the certificate as a start would, and prints the configuration.
fn check(config: &Config) -> ExitCode {
    match Certificates::load(config).map(|certificates| certificates?.warning()) {
        Err(error) => {
            complain(&format!("slipring-node: {error}"));
            return ExitCode::from(USAGE);
        }
        Ok(Some(warning)) => complain(&format!("slipring-node: warning: {warning}")),
        Ok(None) => {}
    }
    show(&config.to_toml());
    ExitCode::SUCCESS
}
