//! Finds the flags that have no effect beside the others.

use clap::ArgMatches;
use clap::parser::ValueSource;
use slipring_config::NearMiss;

use super::args::{Arguments, Command, WorkloadName, WriteKind};

/// The flags of a measurement over time, which a single pass over all keys does not use.
const OF_TIMED_RUNS: [&str; 6] = ["duration", "warmup", "server_pid", "plot", "beside", "label"];

/// Returns a warning for each such flag on the command line.
pub fn warnings(arguments: &Arguments, matches: &ArgMatches) -> Vec<String> {
    let (Some(command), Some((_, matches))) = (&arguments.command, matches.subcommand()) else { return Vec::new() };
    let mut flags = unused_flags(command);
    flags.retain(|(id, _)| matches.value_source(id) == Some(ValueSource::CommandLine));
    flags.iter().map(|(id, circumstance)| format!("--{} has no effect {circumstance}", id.replace('_', "-"))).collect()
}

/// Keeps the load from the default address while `slipring-admin` is pointed elsewhere.
pub fn address_of_admin(matches: &ArgMatches) -> Option<NearMiss> {
    let variable = "SLIPRING_ADMIN_CONNECT".to_owned();
    std::env::var_os(&variable)?;
    let uses_default =
        matches.subcommand().is_none() && matches.value_source("connect") != Some(ValueSource::CommandLine);
    uses_default.then(|| NearMiss { variable, advice: "use the flag --connect".to_owned() })
}

/// Returns the id of each flag that the command does not use, with the circumstance.
fn unused_flags(command: &Command) -> Vec<(&'static str, &'static str)> {
    let mut flags = Vec::new();
    match command {
        Command::Dynamodb(options) if options.deletes => {
            let ids = OF_TIMED_RUNS.into_iter().chain(["value_bytes", "attributes", "consistent", "no_preload"]);
            flags.extend(ids.map(|id| (id, "with --deletes")));
        }
        Command::Dynamodb(options) if !options.peer.gets => {
            flags.push(("consistent", "without --gets"));
            if options.write != WriteKind::Update {
                flags.push(("no_preload", "without --gets or --write update"));
            }
        }
        Command::Workload(options) => match options.name {
            None => flags.extend(OF_TIMED_RUNS.into_iter().chain(["consistent"]).map(|id| (id, "with --load"))),
            Some(WorkloadName::IndexQuery) => flags.push(("consistent", "on a global index")),
            Some(WorkloadName::Put | WorkloadName::Update | WorkloadName::BatchWrite | WorkloadName::TransactWrite) => {
                flags.push(("consistent", "on writes"));
            }
            Some(_) => {}
        },
        Command::Etcd(options) if !options.peer.gets => flags.push(("no_preload", "without --gets")),
        _ => {}
    }
    flags
}
