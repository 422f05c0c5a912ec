//! `slipring-node`: one member of a cluster, or a whole cluster on this machine for trying things
//! out.

mod certificates;
mod listen;
mod log;
mod playground;
mod ports;
mod process;
mod stop;
mod transport;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use slipring::config::{Config, environment};
use slipring::console::simulator;
use slipring::metrics::Metrics;

use certificates::Certificates;
use log::{Log, LogError, complain, show};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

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
    /// End when the program that started this one does, also where it is killed
    #[arg(long, hide = true)]
    with_parent: bool,
    /// The standard input is a socket to the playground that has started this node
    #[arg(long, hide = true)]
    in_playground: bool,
    #[command(subcommand)]
    command: Option<Command>,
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
    match &arguments.command {
        Some(Command::Playground(arguments)) => return playground::run(arguments),
        Some(Command::Worker) => return simulator::work(),
        None => {}
    }
    let config = match Config::load(arguments.config.as_deref(), &environment()) {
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
    match process::run(config, metrics, arguments.in_playground) {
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
