//! The limit on open files, and how it is divided.
//!
//! ```text
//!   the process itself   64, and 16 for each worker
//!   engine               a quarter, at most 900
//!   peers                an eighth
//!   HTTP                 up to two thirds of what is left
//!   bridge               the rest
//! ```
//!
//! Each connection is an open file. Clients are refused first, because the engine cannot write
//! without files, and there is no quorum without peers.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The highest limit to request, because some systems refuse an unlimited one.
const LIMIT_MAX: u64 = 1 << 20;

/// The highest limit that macOS grants when its hard limit is "unlimited".
const LIMIT_OF_MACOS: u64 = 10_240;

/// Files for standard streams, locks, journals, listeners and operator commands.
const OWN: usize = 64;

/// Files for the event queues and wakers of one worker.
const PER_WORKER: usize = 16;

/// The most files that the engine keeps open, however many it has.
const ENGINE_MAX: usize = 900;

/// The fewest connections per listener, so that an operator can still connect.
const CONNECTIONS_MIN: usize = 8;

/// The division of the process's open file limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// The total limit.
    pub limit: u64,
    /// For the tables of the engine.
    pub engine: usize,
    /// For links with other nodes, in both directions.
    pub peers: usize,
    /// For HTTP connections.
    pub http: usize,
    /// For clients on the bridge.
    pub bridge: usize,
    /// How many more files the configured connections would need.
    pub missing: u64,
}

impl OpenFiles {
    /// Divides `limit` files. `connections` is the configured maximum for each listener.
    pub fn divide(limit: u64, workers: usize, connections: usize) -> Self {
        let own = OWN + PER_WORKER * workers;
        let rest = usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(own);
        let (engine, peers) = ((rest / 4).min(ENGINE_MAX), rest / 8);
        let clients = rest - engine - peers;
        let http = connections.min(clients / 3 * 2).max(CONNECTIONS_MIN.min(connections));
        let bridge = connections.min(clients.saturating_sub(http)).max(CONNECTIONS_MIN.min(connections));
        let short = (connections - http) + (connections - bridge);
        Self { limit, engine, peers, http, bridge, missing: u64::try_from(short).unwrap_or(u64::MAX) }
    }
}

/// Raises this process's limit on open files as far as the system allows, and returns the resulting
/// limit.
///
/// Shells and service managers start programs with a limit of 1,024, because some programs cannot
/// handle more.
pub fn raise_limit() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let most = maximum.unwrap_or(LIMIT_MAX).min(LIMIT_MAX);
    for wanted in [most, LIMIT_OF_MACOS.min(most)] {
        let is_more = current.is_some_and(|current| current < wanted);
        if is_more && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_ok() {
            return wanted;
        }
    }
    current.unwrap_or(LIMIT_MAX)
}

/// Returns the number of files that this process has open, if the system reports it.
pub fn count() -> Option<u64> {
    let entries = std::fs::read_dir("/dev/fd").ok()?;
    // The folder itself is open while it is read.
    u64::try_from(entries.count()).ok()?.checked_sub(1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{OpenFiles, count, raise_limit};

    #[test]
    fn a_usual_machine_gives_what_is_configured() {
        let files = OpenFiles::divide(524_288, 4, 1024);
        assert_eq!((files.engine, files.http, files.bridge, files.missing), (900, 1024, 1024, 0));
        let links_of_100_nodes_with_64_workers = 2 * 99 * 65;
        assert!(files.peers >= links_of_100_nodes_with_64_workers);
    }

    #[test]
    fn with_1024_files_clients_get_fewer_connections() {
        let files = OpenFiles::divide(1024, 1, 1024);
        let OpenFiles { engine, peers, http, bridge, .. } = files;
        assert_eq!((engine, peers, http, bridge), (236, 118, 392, 198));
        assert_eq!(files.missing, (1024 - 392) + (1024 - 198));
    }

    proptest! {
        #[test]
        fn the_shares_never_exceed_the_limit(
            limit in 128_u64..2_000_000, workers in 1_usize..4, connections in 1_usize..1_000_000,
        ) {
            let files = OpenFiles::divide(limit, workers, connections);
            let given = files.engine + files.peers + files.http + files.bridge;
            prop_assert!(given as u64 <= limit, "{:?}", files);
            prop_assert!(files.http <= connections && files.bridge <= connections);
            let is_enough = files.http == connections && files.bridge == connections;
            prop_assert_eq!(files.missing == 0, is_enough);
        }
    }

    #[test]
    fn count_includes_newly_opened_files() {
        let limit = raise_limit();
        let before = count().unwrap();
        let files: Vec<_> = (0..50).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
        let open = count().unwrap();
        // Other tests of this process open and close files, too.
        assert!(open >= 50 && open <= limit, "{before}, then {open} of {limit}");
        drop(files);
    }
}
