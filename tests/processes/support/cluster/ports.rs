//! Ports for nodes that are killed and started again: the same ones in every life, and no other
//! test's in between.
//!
//! The system hands out ephemeral ports to any process that connects, so a port from that range may
//! be gone when its node comes back. These lie below it, and a locked file per port keeps other
//! test processes away for as long as the lease lives.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::net::TcpSocket;

/// Below the ephemeral ranges of Linux and macOS, above what services like.
const RANGE: std::ops::Range<u16> = 10_000..30_000;

/// One port of this machine, ours until it is dropped.
pub struct PortLease {
    pub port: u16,
    _lock: File,
}

/// `count` different ports that no process listens on.
pub fn lease_ports(count: usize) -> Vec<PortLease> {
    let mut rng = StdRng::seed_from_u64(fresh_seed());
    let mut leases: Vec<PortLease> = Vec::new();
    while leases.len() < count {
        leases.extend(lease(rng.random_range(RANGE)));
    }
    leases
}

/// `count` consecutive ports that no process listens on.
pub fn lease_port_range(count: usize) -> Vec<PortLease> {
    let mut rng = StdRng::seed_from_u64(fresh_seed());
    loop {
        let first = rng.random_range(RANGE);
        let leases: Option<Vec<PortLease>> = (first..).take(count).map(lease).collect();
        if let Some(leases) = leases {
            return leases;
        }
    }
}

/// Ports are drawn at random, so that a test does not get those that another has just used.
fn fresh_seed() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().0
}

/// This port, unless it is taken.
fn lease(port: u16) -> Option<PortLease> {
    let folder = std::env::temp_dir().join("slipring-test-ports");
    fs::create_dir_all(&folder).expect("a folder for the leases");
    // All users share the ports, and so the folder. Only its owner can open it to the others.
    let _ = fs::set_permissions(&folder, Permissions::from_mode(0o1777));
    // Another user's file can only be read, which is enough for a lock.
    let path = folder.join(port.to_string());
    let lock = File::open(&path).or_else(|_| File::create(&path)).expect("a lease can be opened");
    let is_free = lock.try_lock().is_ok() && can_be_bound(&format!("127.0.0.1:{port}"));
    is_free.then_some(PortLease { port, _lock: lock })
}

/// The probe does not listen, because a program that another test starts holds a copy of every open
/// socket for a moment. A copy of a listener would keep the port taken.
pub fn can_be_bound(address: &str) -> bool {
    let probe = TcpSocket::new_v4().expect("a socket");
    probe.set_reuseaddr(true).expect("an option of every socket");
    probe.bind(address.parse().expect("an address")).is_ok()
}

#[test]
fn a_leased_port_is_free_while_other_tests_start_programs() {
    std::thread::scope(|scope| {
        let starts = || (0..200).for_each(|_| assert!(Command::new("true").status().expect("it starts").success()));
        let others = [scope.spawn(starts), scope.spawn(starts)];
        while !others.iter().all(|other| other.is_finished()) {
            let leases = lease_ports(1);
            let address = format!("127.0.0.1:{}", leases[0].port);
            let listener = std::net::TcpListener::bind(&address);
            assert!(listener.is_ok(), "{listener:?}");
            assert!(!can_be_bound(&address), "the probe finds a listener");
        }
    });
}
