//! Drives many HTTP connections from one thread, with at most one operation in flight on each.
//!
//! An operation that is due takes any idle connection. If there is none, it waits, and at a fixed
//! rate that wait counts as latency. Nothing is retried, and a broken connection ends the run.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use super::table::{Operation, Table};
use crate::http::Response;
use crate::pacer::{Pacer, Turn};
use crate::peers::{BUFFER_BYTES, read_available};
use crate::tally::Tally;
use crate::worker::is_readable;

/// The run ends if no connection has a reply for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A source of operations, which learns how they have ended.
pub trait Script {
    /// Returns the next operation, or `None` if there are no more.
    fn next(&mut self) -> Option<Operation>;

    fn succeeded(&mut self, _: Operation) {}

    fn failed(&mut self, _: Operation) {}
}

/// The connections of a run.
pub struct Clients<'a> {
    table: Table<'a>,
    connections: Vec<Connection>,
    /// Idle connections are used in turn, so that all addresses get their share.
    idle: VecDeque<usize>,
    poll: Poll,
    buffer: Vec<u8>,
}

struct Connection {
    stream: TcpStream,
    came: Vec<u8>,
    pending: Option<Pending>,
}

struct Pending {
    operation: Operation,
    due: Instant,
}

/// An operation that has ended, and its outcome.
type Ended = (Pending, Result<(), String>);

impl<'a> Clients<'a> {
    pub fn new(table: Table<'a>, streams: Vec<TcpStream>) -> io::Result<Self> {
        // Linux would otherwise end each wait up to 50 µs late, which would count as latency.
        #[cfg(target_os = "linux")]
        rustix::thread::set_current_timer_slack(Some(std::num::NonZero::<u64>::MIN))?;
        let poll = Poll::new()?;
        for (at, stream) in streams.iter().enumerate() {
            poll.registry().register(&mut SourceFd(&stream.as_raw_fd()), Token(at), Interest::READABLE)?;
        }
        let idle = (0..streams.len()).collect();
        let connections = streams.into_iter().map(|stream| Connection { stream, came: Vec::new(), pending: None });
        Ok(Self { table, connections: connections.collect(), idle, poll, buffer: vec![0; BUFFER_BYTES] })
    }

    /// Runs until the time or the script has ended and every reply has arrived. Counts the
    /// operations that are due within `counted`.
    pub fn run(&mut self, script: &mut impl Script, mut pacer: Pacer, counted: Range<Instant>) -> io::Result<Tally> {
        let (mut tally, mut events) = (Tally::default(), Events::with_capacity(self.connections.len()));
        loop {
            let next_due = self.send_due(script, &mut pacer, counted.end)?;
            if next_due.is_none() && self.idle.len() == self.connections.len() {
                return Ok(tally);
            }
            self.wait(&mut events, next_due)?;
            for event in &events {
                let Some((pending, outcome)) = self.receive(event.token().0, event.is_read_closed())? else { continue };
                if counted.contains(&pending.due) {
                    pending.count(&outcome, counted.start, &mut tally);
                }
                match outcome {
                    Ok(()) => script.succeeded(pending.operation),
                    Err(_) => script.failed(pending.operation),
                }
                self.send_due(script, &mut pacer, counted.end)?;
            }
        }
    }

    /// Sends the operations that are due. Returns when the next one is due, if a connection is left
    /// for it.
    fn send_due(&mut self, script: &mut impl Script, pacer: &mut Pacer, until: Instant) -> io::Result<Option<Instant>> {
        while let Some(at) = self.idle.front().copied() {
            let due = match pacer.turn(Instant::now()) {
                Turn::Wait(due) if due < until => return Ok(Some(due)),
                Turn::Send(due) if due < until => due,
                Turn::Wait(_) | Turn::Send(_) => break,
            };
            let Some(operation) = script.next() else { break };
            self.idle.pop_front();
            self.send(at, Pending { operation, due })?;
        }
        Ok(None)
    }

    fn send(&mut self, at: usize, pending: Pending) -> io::Result<()> {
        let request = self.table.request(&pending.operation);
        self.connections[at].pending = Some(pending);
        self.connections[at].stream.write_all(request.as_bytes())
    }

    /// Waits until a connection is readable or the next operation is due.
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

    /// Reads from a readable connection. Returns its operation if that has ended.
    fn receive(&mut self, at: usize, is_ending: bool) -> io::Result<Option<Ended>> {
        let Connection { stream, came, pending } = &mut self.connections[at];
        if !read_available(stream, came, &mut self.buffer, is_ending)? {
            return Err(io::Error::other("the server has closed a connection"));
        }
        let Some(response) = Response::front_of(came) else { return Ok(None) };
        let pending = pending.take().ok_or_else(|| io::Error::other("the server has replied without a request"))?;
        let outcome = self.table.check(&pending.operation, &response);
        came.clear();
        if let (Operation::ReadModifyWrite(item), Ok(())) = (&pending.operation, &outcome) {
            self.send(at, Pending { operation: Operation::Update(*item), ..pending })?;
            return Ok(None);
        }
        self.idle.push_back(at);
        Ok(Some((pending, outcome)))
    }
}

impl Pending {
    fn count(&self, outcome: &Result<(), String>, begun: Instant, tally: &mut Tally) {
        let (kind, now) = (self.operation.kind(), Instant::now());
        match outcome {
            Ok(()) => {
                tally.record(kind, now - self.due, 1);
                tally.answered(kind, now - begun, 1);
            }
            Err(error) => tally.record_error(kind, error.clone(), 1),
        }
    }
}
