//! Closes a listener without resetting a connection that a client has just opened.
//!
//! Closing a listener resets the connections in its backlog, including those that arrive between
//! the last `accept` and the close. So the kernel is first told to ignore new connection attempts.
//! A client retries after a second, is refused, and knows that its request was not executed.

use std::io;
use std::net::TcpListener;

/// Makes the kernel drop new connection attempts. Connections that have already begun can still be
/// accepted. Only Linux supports this, and some kernels refuse it to users other than root.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(super) fn ignore_attempts(listener: &TcpListener) -> io::Result<()> {
    use socket2::{SockFilter, SockRef};

    /// The offset of the flags in a TCP header.
    const FLAGS_AT: u32 = 13;
    const SYN: u32 = 0x02;
    // A classic BPF program that drops packets with the SYN flag.
    let load_byte = SockFilter::new(0x30, 0, 0, FLAGS_AT);
    let skip_one_unless_set = SockFilter::new(0x45, 0, 1, SYN);
    let [ignore, take] = [0, u32::MAX].map(|bytes| SockFilter::new(0x06, 0, 0, bytes));
    SockRef::from(listener).attach_filter(&[load_byte, skip_one_unless_set, ignore, take])
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(super) fn ignore_attempts(_: &TcpListener) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod needs_root {
    use std::io::{ErrorKind, Read as _, Write as _};
    use std::net::TcpStream;
    use std::time::Duration;

    use super::*;

    #[test]
    #[ignore = "needs root, because some kernels let no other user filter a TCP socket"]
    #[cfg(target_os = "linux")]
    fn a_client_that_comes_too_late_is_refused_and_none_is_broken_off() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut early = TcpStream::connect(address).unwrap();
        ignore_attempts(&listener).unwrap();
        let late = std::thread::spawn(move || TcpStream::connect(address));
        std::thread::sleep(Duration::from_millis(200));
        early.write_all(b"asked").unwrap();
        let (mut accepted, _) = listener.accept().unwrap();
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "the late one is not here");
        drop(listener);
        let mut asked = [0; 5];
        accepted.read_exact(&mut asked).unwrap();
        assert_eq!(late.join().unwrap().unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
}
