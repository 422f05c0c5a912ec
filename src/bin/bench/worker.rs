//! One connection, driven by one thread: fill, write, read, count.

use std::io;
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::frames::Inbox;
use super::pacer::{Pacer, Turn};
use super::requests::{InFlight, Outcome, ReplyEvent, TableRequests};
use super::stream::BridgeStream;
use super::tally::Tally;

/// The limit of one write, because the replies that arrive meanwhile must be read too.
const WRITE_BYTES: usize = 256 * 1024;

/// The interval between checks for timed-out requests, and between attempts to reconnect.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

/// Opens a worker's connections.
pub trait Connect {
    /// Returns a connection that is ready for frames.
    fn connect(&self) -> Option<BridgeStream>;
}

impl<F: Fn() -> Option<BridgeStream>> Connect for F {
    fn connect(&self) -> Option<BridgeStream> {
        self()
    }
}

/// One phase of load.
#[derive(Clone, Copy, Debug)]
pub struct Stretch {
    /// Decides when requests are sent.
    pub pacer: Pacer,
    /// The maximum number of requests in flight.
    pub outstanding: usize,
    /// Requests that are due before this instant are not counted.
    pub count_from: Instant,
    /// No request is sent after this instant.
    pub until: Instant,
    /// Sending also stops after this many requests have been counted.
    pub requests: u64,
    /// A request fails if it has no reply after this time.
    pub timeout: Duration,
}

/// A request in flight.
#[derive(Clone, Copy)]
struct Pending {
    id: u64,
    asked: InFlight,
    intended: Instant,
    sent: Instant,
}

/// Drives one connection from one thread.
pub struct Worker<C> {
    connector: C,
    stream: Option<BridgeStream>,
    inbox: Inbox,
    out: BytesMut,
    /// The source of the worker's requests.
    pub requests: TableRequests,
    slots: Vec<Option<Pending>>,
    free: Vec<usize>,
    sent: u64,
    counted: u64,
    next_sweep: Instant,
    tally: Tally,
}

impl<C: Connect> Worker<C> {
    /// Creates a worker on an open connection.
    pub fn new(stream: BridgeStream, connector: C, requests: TableRequests) -> Self {
        Self {
            connector,
            stream: Some(stream),
            inbox: Inbox::new(),
            out: BytesMut::with_capacity(WRITE_BYTES),
            requests,
            slots: Vec::new(),
            free: Vec::new(),
            sent: 0,
            counted: 0,
            next_sweep: Instant::now(),
            tally: Tally::default(),
        }
    }

    /// Sends until the stretch ends or the requests run out. Then waits for the replies, and
    /// returns their tally.
    pub fn run(&mut self, mut stretch: Stretch) -> Tally {
        self.slots = vec![None; stretch.outstanding];
        self.free = (0..stretch.outstanding).rev().collect();
        self.counted = 0;
        loop {
            if self.stream.is_none() && !self.reconnect(&stretch) {
                break;
            }
            let next = self.fill(&mut stretch);
            if next == Next::Finished && self.free.len() == self.slots.len() {
                break;
            }
            if self.exchange(next, &stretch).is_err() {
                self.lose_connection(&stretch);
            }
            self.sweep(&stretch);
        }
        std::mem::take(&mut self.tally)
    }

    /// Encodes all requests that can be sent now.
    fn fill(&mut self, stretch: &mut Stretch) -> Next {
        let now = Instant::now();
        while let Some(slot) = self.free.last().copied() {
            if self.counted >= stretch.requests {
                return Next::Finished;
            }
            if self.out.len() >= WRITE_BYTES {
                return Next::Now;
            }
            let intended = match stretch.pacer.turn(now) {
                Turn::Wait(due) if due < stretch.until => return Next::At(due),
                Turn::Send(intended) if intended < stretch.until => intended,
                Turn::Wait(_) | Turn::Send(_) => return Next::Finished,
            };
            let id = (self.sent << 16) | slot as u64;
            let Some(asked) = self.requests.ask(id, &mut self.out) else { return Next::Finished };
            self.sent += 1;
            self.counted += u64::from(intended >= stretch.count_from);
            self.free.pop();
            self.slots[slot] = Some(Pending { id, asked, intended, sent: now });
        }
        Next::AfterAnswer
    }

    /// Writes what `fill` encoded, waits for work, and processes the replies that have arrived.
    fn exchange(&mut self, next: Next, stretch: &Stretch) -> io::Result<()> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        if !self.out.is_empty() {
            stream.send(&self.out)?;
            self.out.clear();
        }
        let wait = match next {
            Next::Now => Some(Duration::ZERO),
            Next::At(due) => Some(due.saturating_duration_since(Instant::now()).min(SWEEP_INTERVAL)),
            // The read itself blocks for at most a sweep interval, which saves a system call.
            Next::AfterAnswer | Next::Finished => None,
        };
        if let Some(wait) = wait
            && !stream.has_buffered_input()
            && !is_readable(stream.socket(), wait)?
        {
            return Ok(());
        }
        match self.inbox.read_from(stream) {
            Ok(()) => self.take_answers(stretch),
            Err(error) if is_timeout(&error) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn take_answers(&mut self, stretch: &Stretch) -> io::Result<()> {
        let now = Instant::now();
        while let Some(frame) = self.inbox.next_frame().map_err(io::Error::other)? {
            let slot = usize::from(frame.id as u16);
            // A late reply finds its slot empty or taken by another request.
            let Some(pending) = self.slots.get_mut(slot).and_then(|slot| slot.take_if(|it| it.id == frame.id)) else {
                continue;
            };
            self.free.push(slot);
            let outcome = self.requests.take(pending.asked, ReplyEvent::Received(frame.payload));
            count(&mut self.tally, &pending, outcome, now, stretch);
        }
        Ok(())
    }

    fn sweep(&mut self, stretch: &Stretch) {
        let now = Instant::now();
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.give_up(|pending| now.duration_since(pending.sent) > stretch.timeout, ReplyEvent::TimedOut, stretch);
        }
    }

    fn lose_connection(&mut self, stretch: &Stretch) {
        self.stream = None;
        self.out.clear();
        self.inbox.clear();
        self.give_up(|_| true, ReplyEvent::ConnectionLost, stretch);
    }

    fn give_up(&mut self, is_meant: impl Fn(&Pending) -> bool, why: ReplyEvent<'_>, stretch: &Stretch) {
        let now = Instant::now();
        for (slot, waiting) in self.slots.iter_mut().enumerate() {
            if let Some(pending) = waiting.take_if(|pending| is_meant(pending)) {
                self.free.push(slot);
                let outcome = self.requests.take(pending.asked, why);
                count(&mut self.tally, &pending, outcome, now, stretch);
            }
        }
    }

    /// Tries to reconnect until the stretch ends. No request is in flight meanwhile.
    fn reconnect(&mut self, stretch: &Stretch) -> bool {
        while Instant::now() < stretch.until {
            std::thread::sleep(SWEEP_INTERVAL);
            self.stream = self.connector.connect();
            if self.stream.is_some() {
                return true;
            }
        }
        false
    }
}

/// What the worker waits for after `fill`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// There is more to write.
    Now,
    /// The next request is due then.
    At(Instant),
    /// A slot becomes free only after a reply.
    AfterAnswer,
    /// There are no more requests.
    Finished,
}

fn count(tally: &mut Tally, pending: &Pending, outcome: Outcome, now: Instant, stretch: &Stretch) {
    if pending.intended < stretch.count_from {
        return;
    }
    let kind = pending.asked.kind();
    match outcome {
        Outcome::Failed(error) => return tally.record_error(kind, error, 1),
        Outcome::NotFound => tally.record_not_found(kind),
        Outcome::Done => {}
    }
    tally.record(kind, now.duration_since(pending.intended), 1);
    tally.answered(kind, now.duration_since(stretch.count_from), 1);
}

/// Sets the socket options that a worker needs, including read and write timeouts.
pub fn prepare(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(SWEEP_INTERVAL))?;
    stream.set_write_timeout(Some(timeout))
}

/// Waits until `source` is readable, for at most `wait`.
pub fn is_readable(source: &impl AsFd, wait: Duration) -> io::Result<bool> {
    let wait = Timespec::try_from(wait).map_err(io::Error::other)?;
    let mut polled = [PollFd::new(source, PollFlags::IN)];
    match poll(&mut polled, Some(&wait)) {
        Ok(ready) => Ok(ready > 0),
        Err(rustix::io::Errno::INTR) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted)
}
