//! Drives many connections from one thread, with one request in flight on each.
//!
//! A request that is due takes any free connection. If there is none, it waits, and at
//! a fixed rate that wait counts as latency. A request that fails is not retried.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use super::pacer::{Pacer, Turn};
use super::tally::{Kind, Tally};
use super::worker::is_readable;

/// The timeout of one read or write.
const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// The run ends if no connection has a reply for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The size of the read buffer.
pub const BUFFER_BYTES: usize = 1 << 18;

/// The requests of a run, and their wire protocol.
pub trait Traffic {
    type Request;

    /// Returns the next request, or `None` if there are no more.
    fn next(&mut self) -> Option<Self::Request>;

    /// Appends the bytes of a request.
    fn encode(&mut self, request: &Self::Request, out: &mut Vec<u8>);

    /// Parses a request's reply from the start of `bytes`. Returns `None` if it is incomplete.
    fn parse(&mut self, request: &Self::Request, bytes: &[u8]) -> Option<ParsedReply>;

    /// Returns the kind and the number of operations that a request counts as.
    fn counts_as(&self, request: &Self::Request) -> (Kind, u64);

    /// Learns how a request has ended. Returns the next step of its operation, if there is one.
    fn ended(&mut self, _: Self::Request, _has_succeeded: bool) -> Option<Self::Request> {
        None
    }
}

/// The reply to one request.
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

/// The connections of a run.
pub struct Connections<T: Traffic> {
    traffic: T,
    connections: Vec<Connection<T::Request>>,
    /// The connections without a request. They are used in turn, so that all addresses get their
    /// share.
    free: VecDeque<usize>,
    poll: Poll,
    buffer: Vec<u8>,
}

struct Connection<R> {
    /// A blocking stream, which is read only when it is readable or there is nothing else to do.
    stream: TcpStream,
    address: SocketAddr,
    unsent: Vec<u8>,
    came: Vec<u8>,
    /// The unanswered request, with the instant at which it was due.
    pending: Option<(R, Instant)>,
    /// Whether anything has been answered on this connection.
    is_proven: bool,
}

impl<T: Traffic> Connections<T> {
    pub fn new(traffic: T, streams: &[TcpStream]) -> io::Result<Self> {
        // Linux would otherwise end each wait up to 50 µs late, which would count as latency.
        #[cfg(target_os = "linux")]
        rustix::thread::set_current_timer_slack(Some(std::num::NonZero::<u64>::MIN))?;
        let poll = Poll::new()?;
        let mut connections = Vec::new();
        for (at, stream) in streams.iter().enumerate() {
            let stream = stream.try_clone()?;
            poll.registry().register(&mut SourceFd(&stream.as_raw_fd()), Token(at), Interest::READABLE)?;
            connections.push(Connection {
                address: stream.peer_addr()?,
                stream,
                unsent: Vec::new(),
                came: Vec::new(),
                pending: None,
                is_proven: false,
            });
        }
        let free = (0..streams.len()).collect();
        Ok(Self { traffic, connections, free, poll, buffer: vec![0; BUFFER_BYTES] })
    }

    /// Runs until the time or the traffic has ended and every reply has arrived. Counts the
    /// requests that are due within `counted`.
    ///
    /// # Errors
    ///
    /// Fails if a connection breaks or a reply times out.
    pub fn run(mut self, mut pacer: Pacer, counted: Range<Instant>) -> io::Result<Tally> {
        let mut tally = Tally::default();
        let mut events = Events::with_capacity(self.connections.len());
        loop {
            let next_due = self.send_due(&mut pacer, counted.end)?;
            if next_due.is_none() && self.free.len() == self.connections.len() {
                return Ok(tally);
            }
            // A single connection blocks on its read, as the worker for a node does.
            if next_due.is_none() && self.connections.len() == 1 {
                self.receive(0, false, &counted, &mut tally)?;
                continue;
            }
            self.wait(&mut events, next_due)?;
            for event in &events {
                self.receive(event.token().0, event.is_read_closed(), &counted, &mut tally)?;
                self.send_due(&mut pacer, counted.end)?;
            }
        }
    }

    /// Sends the requests that are due. Returns when the next one is due, if there is room for it.
    fn send_due(&mut self, pacer: &mut Pacer, until: Instant) -> io::Result<Option<Instant>> {
        while let Some(at) = self.free.front().copied() {
            let now = Instant::now();
            let (due, request) = match pacer.turn(now) {
                Turn::Send(due) if due < until => (due, self.traffic.next()),
                Turn::Send(due) | Turn::Wait(due) => (due, None),
            };
            let Some(request) = request else { return Ok((now < due && due < until).then_some(due)) };
            self.free.pop_front();
            self.connections[at].queue(&mut self.traffic, request, due);
            self.connections[at].flush()?;
        }
        Ok(None)
    }

    /// Waits until a connection is readable or the next request is due.
    fn wait(&mut self, events: &mut Events, next_due: Option<Instant>) -> io::Result<()> {
        if let Some(due) = next_due {
            // The timeout of `Poll` is too coarse, because it is rounded up to milliseconds.
            is_readable(self.poll.registry(), due.saturating_duration_since(Instant::now()))?;
        }
        let timeout = if next_due.is_some() { Duration::ZERO } else { SILENCE_MAX };
        match self.poll.poll(events, Some(timeout)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
            Ok(()) if events.is_empty() && next_due.is_none() => Err(io::ErrorKind::TimedOut.into()),
            waited => waited,
        }
    }

    /// Reads from a connection, and counts its reply once that is complete.
    fn receive(&mut self, at: usize, is_ending: bool, counted: &Range<Instant>, tally: &mut Tally) -> io::Result<()> {
        let connection = &mut self.connections[at];
        let mut is_open = read_available(&connection.stream, &mut connection.came, &mut self.buffer, is_ending)?;
        let now = Instant::now();
        if let Some((request, _)) = &connection.pending
            && let Some(reply) = self.traffic.parse(request, &connection.came)
            && let Some((request, due)) = connection.pending.take()
        {
            connection.came.drain(..reply.bytes);
            is_open &= !reply.is_last;
            connection.is_proven = true;
            let (kind, count) = self.traffic.counts_as(&request);
            if let Some(next_step) = self.traffic.ended(request, reply.outcome.is_ok()) {
                connection.queue(&mut self.traffic, next_step, due);
            } else {
                self.free.push_back(at);
                match reply.outcome {
                    _ if !counted.contains(&due) => {}
                    Ok(()) => {
                        tally.record(kind, now - due, count);
                        tally.answered(kind, now - counted.start, count);
                    }
                    Err(error) => tally.record_error(kind, error, count),
                }
            }
        }
        if connection.pending.is_none() && !connection.came.is_empty() {
            return Err(io::Error::other("the server has replied without a request"));
        }
        if !is_open {
            self.reconnect(at)?;
        }
        self.connections[at].flush()
    }

    /// Replaces a connection, because some servers close it after one or several replies. Its
    /// unanswered request is sent again, and its latency keeps counting.
    fn reconnect(&mut self, at: usize) -> io::Result<()> {
        let connection = &mut self.connections[at];
        let registry = self.poll.registry();
        if !connection.is_proven || !connection.came.is_empty() {
            return Err(io::Error::other("the server has closed a connection"));
        }
        // The close would otherwise be attributed to the new connection.
        registry.deregister(&mut SourceFd(&connection.stream.as_raw_fd()))?;
        connection.stream = dial(connection.address)?;
        registry.register(&mut SourceFd(&connection.stream.as_raw_fd()), Token(at), Interest::READABLE)?;
        connection.is_proven = false;
        connection.unsent.clear();
        if let Some((request, _)) = &connection.pending {
            self.traffic.encode(request, &mut connection.unsent);
        }
        Ok(())
    }
}

impl<R> Connection<R> {
    fn queue(&mut self, traffic: &mut impl Traffic<Request = R>, request: R, due: Instant) {
        traffic.encode(&request, &mut self.unsent);
        self.pending = Some((request, due));
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all(&self.unsent)?;
        self.unsent.clear();
        Ok(())
    }
}

/// Connects, and sets the read and write timeouts.
pub fn dial(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    Ok(stream)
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
