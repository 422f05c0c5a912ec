//! How many files a process may have open, and who gets them.
//!
//! ```text
//!   the process itself   64, and 16 for each worker
//!   engine               a quarter, at most 900
//!   peers                an eighth, at most 1024
//!   HTTP                 up to two thirds of what is left
//!   bridge               the rest
//! ```
//!
//! Each connection is an open file. Clients are refused first: without a file the engine could not
//! write, and without peers there is no quorum.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A process is given no more, because some systems refuse to lend without any bound.
const LIMIT_MAX: u64 = 1 << 20;

/// What macOS lends at most where its limit says "unlimited".
const LIMIT_OF_MACOS: u64 = 10_240;

/// Standard streams, locks, journals, listeners and what an operator's command opens.
const OWN: usize = 64;

/// Event queues and wakers of one thread that serves.
const PER_WORKER: usize = 16;

/// The engine keeps no more files open, however many it has.
const ENGINE_MAX: usize = 900;

/// Links in both directions: enough for a hundred nodes with four workers each.
const PEERS_MAX: usize = 1024;

/// With fewer an operator could not even ask.
const CONNECTIONS_MIN: usize = 8;

/// What becomes of the files that a process may have open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// How many there may be in all.
    pub limit: u64,
    /// For the tables of the engine.
    pub engine: usize,
    /// For links with other nodes, in both directions.
    pub peers: usize,
    /// For connections of HTTP.
    pub http: usize,
    /// For clients on the bridge.
    pub bridge: usize,
    /// How many more there would have to be for all that is configured.
    pub missing: u64,
}

impl OpenFiles {
    /// Divides `limit` files. `connections` is what each listener takes at most.
    pub fn divide(limit: u64, workers: usize, connections: usize) -> Self {
        let own = OWN + PER_WORKER * workers;
        let rest = usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(own);
        let (engine, peers) = ((rest / 4).min(ENGINE_MAX), (rest / 8).min(PEERS_MAX));
        let clients = rest - engine - peers;
        let http = connections.min(clients / 3 * 2).max(CONNECTIONS_MIN.min(connections));
        let bridge = connections.min(clients.saturating_sub(http)).max(CONNECTIONS_MIN.min(connections));
        let short = (connections - http) + (connections - bridge);
        Self { limit, engine, peers, http, bridge, missing: u64::try_from(short).unwrap_or(u64::MAX) }
    }
}

/// Raises the limit of this process as far as the system lets it, and says what it is then.
///
/// Shells and service managers start programs with 1,024, for the sake of those that cannot deal
/// with more.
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

/// How many files this process has open; `None` where the system does not tell.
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
    }

    #[test]
    fn of_1024_files_clients_get_less_and_the_others_their_part() {
        let files = OpenFiles::divide(1024, 1, 1024);
        let OpenFiles { engine, peers, http, bridge, .. } = files;
        assert_eq!((engine, peers, http, bridge), (236, 118, 392, 198));
        assert_eq!(files.missing, (1024 - 392) + (1024 - 198));
    }

    proptest! {
        #[test]
        fn no_more_is_given_away_than_there_is(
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
    fn the_system_tells_what_is_open() {
        let limit = raise_limit();
        let before = count().unwrap();
        let files: Vec<_> = (0..50).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
        let open = count().unwrap();
        // Other tests of this process open and close files, too.
        assert!(open >= 50 && open <= limit, "{before}, then {open} of {limit}");
        drop(files);
    }
}
