//! The closed loop for stores that reply in order on each connection: Redis and servers of the
//! DynamoDB API.
//!
//! One thread drives all connections. With one connection, it blocks on reads like the worker for a
//! node. With several, it polls for the readable ones and serves them all before it polls again.
//! Connections are registered only once, because passing all of them to each poll would take a
//! third of this program's time.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use super::args::Peer;
use super::cpu::CpuWatch;
use super::failure::Failure;
use super::report::Report;
use super::tally::{Kind, Tally};

/// The timeout of one read, write or poll.
const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// The size of the read buffer.
pub const BUFFER_BYTES: usize = 1 << 18;

/// The wire protocol of a store.
pub trait Dialect {
    /// Appends the next request.
    fn ask(&mut self, out: &mut Vec<u8>);

    /// Returns how many operations one `ask` counts as in the tally.
    fn weight(&self) -> u64;

    /// Parses the reply to the oldest request from the start of `bytes`. Returns `None` if it is
    /// incomplete.
    fn answered(&mut self, bytes: &[u8]) -> Option<ParsedReply>;
}

/// The reply to one `ask`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedReply {
    /// The length of the reply.
    pub bytes: usize,
    /// Whether the request succeeded.
    pub outcome: Result<(), String>,
    /// Whether the server closes the connection after this reply.
    pub is_last: bool,
}

impl ParsedReply {
    /// Creates a reply that leaves the connection open.
    pub fn new(bytes: usize, outcome: Result<(), String>) -> Self {
        Self { bytes, outcome, is_last: false }
    }
}

/// The parameters of one run against a store.
#[derive(Clone, Copy, Debug)]
pub struct Session {
    /// The kind under which requests are counted.
    pub kind: Kind,
    /// Requests outstanding on each connection.
    pub depth: usize,
    /// The total number of requests, or `None` to run until `until`.
    pub asks: Option<u64>,
    /// Requests that are sent before this instant are not counted.
    pub count_from: Instant,
    /// No request is sent after this instant.
    pub until: Instant,
}

struct Connection {
    /// A blocking stream, which is read only when it is known to be readable.
    stream: TcpStream,
    token: Token,
    came: Vec<u8>,
    asked_at: VecDeque<Instant>,
    address: SocketAddr,
    /// Whether anything has been answered on this connection.
    is_proven: bool,
}

/// Opens `count` connections, round-robin over the addresses.
pub fn connect(addresses: &[String], count: usize) -> Result<Vec<TcpStream>, Failure> {
    let named = |address: &String| {
        dial(address).map_err(|error| Failure::NoConnection { reason: format!("{address}: {error}") })
    };
    addresses.iter().cycle().take(count).map(named).collect()
}

/// Connects, and sets the read and write timeouts.
pub fn dial(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    Ok(stream)
}

/// Warms up, measures and prints. Returns how many requests failed.
pub fn measure(
    peer: &Peer,
    kind: Kind,
    depth: usize,
    streams: &[TcpStream],
    dialect: &mut impl Dialect,
) -> Result<u64, Failure> {
    report(peer, |count_from, until| Session { kind, depth, asks: None, count_from, until }.run(streams, dialect))
}

/// Calls `run` with the start and end of the measurement, and prints its tally. Returns how many
/// requests failed.
pub fn report(peer: &Peer, run: impl FnOnce(Instant, Instant) -> io::Result<Tally>) -> Result<u64, Failure> {
    let count_from = Instant::now() + Duration::from_secs_f64(peer.warmup);
    let duration = Duration::from_secs_f64(peer.duration);
    let watch = |pid| CpuWatch::start(pid, count_from, count_from + duration);
    let plot = peer.plot.begin()?;
    let servers: Vec<CpuWatch> = peer.server_pid.iter().copied().map(watch).collect();
    let own = watch(std::process::id());
    let tally = run(count_from, count_from + duration).map_err(Failure::io("measuring"))?;
    let report = Report::of(&tally, duration, None);
    let cpu = |taken: Option<Duration>| taken.map(|taken| report.cpu_us_per_request(taken));
    let of_servers = servers.into_iter().map(CpuWatch::finish).reduce(|sum, taken| Some(sum? + taken?)).flatten();
    let (server_cpu_us, own_cpu_us) = (cpu(of_servers), cpu(own.finish()));
    Report { server_cpu_us, own_cpu_us, ..report }.print(peer.json)?;
    if let Some(plot) = plot {
        plot.draw(&tally, duration)?;
    }
    Ok(tally.failed())
}

impl Session {
    /// Runs until the time or the requests run out and every reply has arrived.
    ///
    /// # Errors
    ///
    /// Fails if a connection breaks or a reply times out.
    pub fn run(mut self, streams: &[TcpStream], dialect: &mut impl Dialect) -> io::Result<Tally> {
        let mut readiness = Readiness::new(streams.len())?;
        let line = |(at, stream): (usize, &TcpStream)| {
            let (came, asked_at) = (Vec::with_capacity(BUFFER_BYTES), VecDeque::new());
            let address = stream.peer_addr()?;
            let line =
                Connection { stream: stream.try_clone()?, token: Token(at), came, asked_at, address, is_proven: false };
            line.watch(&readiness)?;
            Ok(line)
        };
        let mut lines = streams.iter().enumerate().map(line).collect::<io::Result<Vec<Connection>>>()?;
        let mut tally = Tally::default();
        let mut out = Vec::new();
        for line in &mut lines {
            self.fill(line, &mut out, dialect)?;
        }
        let mut buffer = vec![0; BUFFER_BYTES];
        while lines.iter().any(|line| !line.asked_at.is_empty()) {
            readiness.wait()?;
            for (at, is_ending) in readiness.ready() {
                let line = &mut lines[at];
                let is_open = read_available(&line.stream, &mut line.came, &mut buffer, is_ending)?;
                let was_last = self.take(line, &mut tally, dialect);
                if !is_open || was_last {
                    line.forget(&readiness)?;
                    line.renew(&mut out, dialect)?;
                    line.watch(&readiness)?;
                }
                self.fill(line, &mut out, dialect)?;
            }
        }
        Ok(tally)
    }

    fn fill(&mut self, line: &mut Connection, out: &mut Vec<u8>, dialect: &mut impl Dialect) -> io::Result<()> {
        out.clear();
        let now = Instant::now();
        while now < self.until && line.asked_at.len() < self.depth && self.asks != Some(0) {
            self.asks = self.asks.map(|asks| asks - 1);
            dialect.ask(out);
            line.asked_at.push_back(now);
        }
        line.stream.write_all(out)
    }

    /// Counts the complete replies. Returns whether the server is closing the connection.
    fn take(&self, line: &mut Connection, tally: &mut Tally, dialect: &mut impl Dialect) -> bool {
        let (now, mut seen, mut is_last) = (Instant::now(), 0, false);
        while let Some(answer) = dialect.answered(&line.came[seen..]) {
            seen += answer.bytes;
            is_last = answer.is_last;
            line.is_proven = true;
            let Some(asked_at) = line.asked_at.pop_front() else { break };
            if asked_at < self.count_from {
                continue;
            }
            match answer.outcome {
                Ok(()) => {
                    tally.record(self.kind, now.duration_since(asked_at), dialect.weight());
                    tally.answered(self.kind, now.duration_since(self.count_from), dialect.weight());
                }
                Err(error) => tally.record_error(self.kind, error, dialect.weight()),
            }
        }
        line.came.drain(..seen);
        is_last
    }
}

impl Connection {
    /// Registers the connection for readiness events. A single connection needs none.
    fn watch(&self, readiness: &Readiness) -> io::Result<()> {
        match readiness {
            Readiness::OfOne => Ok(()),
            Readiness::OfMany { poll, .. } => {
                poll.registry().register(&mut SourceFd(&self.stream.as_raw_fd()), self.token, Interest::READABLE)
            }
        }
    }

    /// Deregisters the connection, because its close would otherwise be attributed to its
    /// replacement.
    fn forget(&self, readiness: &Readiness) -> io::Result<()> {
        match readiness {
            Readiness::OfOne => Ok(()),
            Readiness::OfMany { poll, .. } => poll.registry().deregister(&mut SourceFd(&self.stream.as_raw_fd())),
        }
    }

    /// Reconnects, because some servers close a connection after one or several replies.
    /// Outstanding requests are sent again, and their latency keeps counting.
    fn renew(&mut self, out: &mut Vec<u8>, dialect: &mut impl Dialect) -> io::Result<()> {
        if !self.is_proven || !self.came.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.stream = dial(self.address)?;
        self.is_proven = false;
        out.clear();
        self.asked_at.iter().for_each(|_| dialect.ask(out));
        self.stream.write_all(out)
    }
}

/// Reads all available bytes, and up to the end of the stream if `is_ending`, because events
/// are edge-triggered. Returns whether the connection is still open.
pub fn read_available(
    mut stream: &TcpStream,
    came: &mut Vec<u8>,
    buffer: &mut [u8],
    is_ending: bool,
) -> io::Result<bool> {
    loop {
        match stream.read(buffer) {
            Ok(0) => return Ok(false),
            Ok(read) => {
                came.extend_from_slice(&buffer[..read]);
                let is_all = read < buffer.len() || rustix::io::ioctl_fionread(stream)? == 0;
                if is_all && !is_ending {
                    return Ok(true);
                }
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe) => {
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Finds the connections that are readable.
enum Readiness {
    OfOne,
    OfMany { poll: Poll, events: Events },
}

impl Readiness {
    fn new(lines: usize) -> io::Result<Self> {
        match lines {
            1 => Ok(Self::OfOne),
            _ => Ok(Self::OfMany { poll: Poll::new()?, events: Events::with_capacity(lines.max(1)) }),
        }
    }

    /// Waits until a connection is readable.
    fn wait(&mut self) -> io::Result<()> {
        let Self::OfMany { poll, events } = self else { return Ok(()) };
        match poll.poll(events, Some(IO_TIMEOUT)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
            Ok(()) if events.is_empty() => Err(io::ErrorKind::TimedOut.into()),
            waited => waited,
        }
    }

    /// Returns the readable connections, each with whether the server has closed it.
    fn ready(&self) -> impl Iterator<Item = (usize, bool)> {
        let (one, many) = match self {
            Self::OfOne => (Some((0, false)), None),
            Self::OfMany { events, .. } => (None, Some(events)),
        };
        one.into_iter().chain(many.into_iter().flatten().map(|event| (event.token().0, event.is_read_closed())))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::time::{Duration, Instant};

    use super::{Dialect, Kind, ParsedReply, Session, connect};

    /// A protocol whose replies can announce the end of the connection.
    struct Ping {
        is_last: bool,
    }

    impl Dialect for Ping {
        fn ask(&mut self, out: &mut Vec<u8>) {
            out.extend_from_slice(b"ping");
        }

        fn weight(&self) -> u64 {
            1
        }

        fn answered(&mut self, bytes: &[u8]) -> Option<ParsedReply> {
            (bytes.len() >= 4).then_some(ParsedReply { is_last: self.is_last, ..ParsedReply::new(4, Ok(())) })
        }
    }

    /// Answers `answers` requests on each connection. Then closes it, or waits until the client
    /// does.
    fn serve(answers: usize, closes: bool) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                std::thread::spawn(move || {
                    let mut request = [0; 4];
                    for _ in 0..answers {
                        stream.read_exact(&mut request).and_then(|()| stream.write_all(b"pong")).ok();
                    }
                    if !closes {
                        std::io::copy(&mut stream, &mut std::io::sink()).ok();
                    }
                });
            }
        });
        address
    }

    fn session() -> Session {
        let now = Instant::now();
        Session { kind: Kind::Echo, depth: 1, asks: Some(10), count_from: now, until: now + Duration::from_secs(60) }
    }

    #[test]
    fn a_connection_that_closes_after_a_reply_is_reopened() {
        let streams = connect(&[serve(3, true)], 2).unwrap();
        let tally = session().run(&streams, &mut Ping { is_last: false }).unwrap();
        assert_eq!(tally.rows().map(|(_, row)| row.latency_ns.len()).sum::<u64>(), 10);
    }

    #[test]
    fn a_reply_marked_as_last_causes_a_reconnect() {
        let streams = connect(&[serve(1, false)], 2).unwrap();
        let tally = session().run(&streams, &mut Ping { is_last: true }).unwrap();
        assert_eq!(tally.rows().map(|(_, row)| row.latency_ns.len()).sum::<u64>(), 10);
    }

    #[test]
    fn a_connection_that_closes_without_a_reply_fails_the_run() {
        let streams = connect(&[serve(0, true)], 2).unwrap();
        assert!(session().run(&streams, &mut Ping { is_last: false }).is_err());
    }
}
