//! Binds the ports of a node, and advises the operator if that fails.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use socket2::SockRef;
use thiserror::Error;
use tracing::warn;

/// The listen backlog, if the kernel allows that much. It absorbs the clients that reconnect after
/// a restart.
const BACKLOG: i32 = 4096;

/// After this many retries, the node leaves further ones to its service manager.
const RETRIES: usize = 5;

/// A port cannot be listened on. Nothing was started.
#[derive(Debug, Error)]
#[error("{key} = \"{address}\" cannot be listened on: {source}; {}", advice(.source, *.address))]
pub struct ListenError {
    /// The configuration key of the address.
    key: &'static str,
    address: SocketAddr,
    source: io::Error,
}

impl ListenError {
    /// Whether the machine may still get the address, as it does some time after a boot.
    pub fn may_pass(&self) -> bool {
        self.source.kind() == ErrorKind::AddrNotAvailable
    }
}

/// Listens on an address, and waits a little if the machine does not have it yet.
pub fn listen_patiently(key: &'static str, address: SocketAddr) -> Result<TcpListener, ListenError> {
    for _ in 0..RETRIES {
        match listen(key, address) {
            Err(error) if error.may_pass() => warn!("retrying in a second: {error}"),
            outcome => return outcome,
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    listen(key, address)
}

fn listen(key: &'static str, address: SocketAddr) -> Result<TcpListener, ListenError> {
    let listener = TcpListener::bind(address).and_then(|listener| {
        listener.set_nonblocking(true)?;
        SockRef::from(&listener).listen(BACKLOG)?;
        Ok(listener)
    });
    listener.map_err(|source| ListenError { key, address, source })
}

fn advice(error: &io::Error, address: SocketAddr) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => {
            "is another node running? One that is stopping keeps its ports until it has ended".to_owned()
        }
        ErrorKind::AddrNotAvailable => {
            format!(
                "{} is no address of this machine: 127.0.0.1 is, and 0.0.0.0 stands for all that it has",
                address.ip()
            )
        }
        ErrorKind::PermissionDenied if address.port() < 1024 => {
            format!("port {} is for privileged processes only: choose one from 1024 on", address.port())
        }
        _ => "choose another address".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::time::Duration;

    use super::listen;

    /// The backlog of Rust's standard listener is only 128.
    #[test]
    fn a_burst_of_clients_is_let_in_before_any_is_accepted() {
        let most = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
        let clients = most.trim().parse().unwrap_or(128).min(600);
        let listener = listen("http.listen", ([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(2)).expect("let in");
        let waiting: Vec<TcpStream> = (0..clients).map(connect).collect();
        assert_eq!(waiting.len(), clients);
    }

    #[test]
    fn each_cause_has_its_own_advice() {
        let taken = listen("http.listen", ([127, 0, 0, 1], 0).into()).unwrap();
        let said = |address| listen("http.listen", address).unwrap_err().to_string();
        let in_use = said(taken.local_addr().unwrap());
        assert!(
            in_use.starts_with("http.listen = \"127.0.0.1:") && in_use.contains("is another node running?"),
            "{in_use}"
        );
        // This address is reserved for documentation, so no machine has it.
        let foreign = said(([192, 0, 2, 1], 8000).into());
        assert!(foreign.contains("192.0.2.1 is no address of this machine"), "{foreign}");
    }
}
