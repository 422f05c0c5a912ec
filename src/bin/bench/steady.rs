//! Sends requests at a fixed rate over many connections, and retries them as client libraries do.
//!
//! It is for long runs in which nodes restart. A request that gets a 5xx status or loses its
//! connection goes to the next node after a pause. It fails only when all its attempts have failed.
//! Each connection has its own thread, so that a node which accepts none holds up no other.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::args::DynamoDb;
use super::connections::dial;
use super::failure::Failure;
use super::http::Response;
use super::item_requests::Requests;
use super::pacer::Schedule;
use super::peers::{Dialect, report};
use super::tally::{Kind, Tally};

/// The maximum number of attempts, which is the default of AWS's libraries.
const ATTEMPTS: u32 = 3;

/// The maximum pause before the first retry. It doubles with each retry, and the actual pause is a
/// random fraction of it.
const PAUSE: Duration = Duration::from_millis(100);

/// The maximum lifetime of a connection. Reconnecting gives a restarted node its share of the load
/// again, as a load balancer would.
const CONNECTION_MAX: Duration = Duration::from_secs(30);

/// One connection and its requests.
struct Client<'a> {
    nodes: &'a [String],
    /// The index of the current node.
    at: usize,
    stream: Option<TcpStream>,
    connected: Instant,
    came: Vec<u8>,
    requests: Requests,
    rng: StdRng,
}

/// How one attempt ended.
enum Attempt {
    Succeeded,
    /// Trying again would change nothing.
    Refused(String),
    /// Another attempt may succeed.
    Broken(String),
}

/// Measures and prints. Returns how many requests failed.
pub fn run(options: &DynamoDb, kind: Kind, rate_per_s: f64) -> Result<u64, Failure> {
    let (peer, connections) = (&options.peer, options.peer.outstanding);
    let start = Instant::now();
    report(peer, |count_from, until| {
        let work = |number: usize| {
            let client = Client {
                nodes: &peer.connect,
                at: number,
                stream: None,
                connected: start,
                came: Vec::new(),
                requests: Requests::new(options, kind).starting_at(number * peer.keys / connections),
                rng: StdRng::seed_from_u64(number as u64),
            };
            let schedule = Schedule::of_worker(start, rate_per_s, number, connections);
            move || client.work(kind, schedule, count_from, until)
        };
        Ok(thread::scope(|scope| {
            let running: Vec<_> = (0..connections).map(|number| scope.spawn(work(number))).collect();
            let mut tally = Tally::default();
            running.into_iter().filter_map(|worker| worker.join().ok()).for_each(|counted| tally.merge(&counted));
            tally
        }))
    })
}

impl Client<'_> {
    fn work(mut self, kind: Kind, mut schedule: Schedule, count_from: Instant, until: Instant) -> Tally {
        let (mut tally, mut request) = (Tally::default(), Vec::new());
        while let Some(due) = schedule.wait(until) {
            request.clear();
            self.requests.ask(&mut request);
            let (outcome, repeated) = self.send_with_retries(&request);
            if due < count_from {
                continue;
            }
            tally.record_repeated(kind, repeated.into());
            match outcome {
                Ok(()) => {
                    tally.record(kind, due.elapsed(), 1);
                    tally.answered(kind, count_from.elapsed(), 1);
                }
                Err(error) => tally.record_error(kind, error, 1),
            }
        }
        tally
    }

    /// Sends a request with retries. Returns the outcome and the number of retries.
    fn send_with_retries(&mut self, request: &[u8]) -> (Result<(), String>, u32) {
        let mut repeated = 0;
        loop {
            match self.attempt(request) {
                Attempt::Succeeded => return (Ok(()), repeated),
                Attempt::Refused(error) => return (Err(error), repeated),
                Attempt::Broken(error) if repeated + 1 == ATTEMPTS => return (Err(error), repeated),
                Attempt::Broken(_) => {
                    self.stream = None;
                    self.at += 1;
                    thread::sleep((PAUSE * (1 << repeated)).mul_f64(self.rng.random_range(0.0..1.0)));
                    repeated += 1;
                }
            }
        }
    }

    fn attempt(&mut self, request: &[u8]) -> Attempt {
        let status = match self.exchange(request) {
            Ok(status) => status,
            Err(error) => return Attempt::Broken(format!("{:?}", error.kind())),
        };
        let outcome = self.requests.answered(&self.came).map_or(Ok(()), |answer| answer.outcome);
        match outcome {
            Ok(()) => Attempt::Succeeded,
            Err(error) if status >= 500 => Attempt::Broken(error),
            Err(error) => Attempt::Refused(error),
        }
    }

    /// Sends a request, reads the response into `came`, and returns its status.
    fn exchange(&mut self, request: &[u8]) -> io::Result<u16> {
        if self.stream.is_some() && self.connected.elapsed() > CONNECTION_MAX {
            self.stream = None;
            self.at = self.rng.random_range(0..self.nodes.len());
        }
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                self.connected = Instant::now();
                dial(&self.nodes[self.at % self.nodes.len()])?
            }
        };
        stream.write_all(request)?;
        self.came.clear();
        let mut buffer = [0; 1 << 13];
        loop {
            let read = stream.read(&mut buffer)?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.came.extend_from_slice(&buffer[..read]);
            if let Some(response) = Response::front_of(&self.came) {
                self.stream = (!response.is_last).then_some(stream);
                return Ok(response.status);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::time::Instant;

    use clap::Parser;
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::super::args::{Arguments, Command};
    use super::super::item_requests::Requests;
    use super::super::tally::Kind;
    use super::{ATTEMPTS, Client};

    /// Sends `answer`, which may be empty, on each connection and then closes it.
    fn serve(answer: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                stream.read(&mut [0; 4096]).and_then(|_| stream.write_all(answer.as_bytes())).ok();
            }
        });
        address
    }

    fn send_with_retries(nodes: &[String]) -> (Result<(), String>, u32) {
        let line = "slipring-bench dynamodb --connect 127.0.0.1:8000 --value-bytes 10";
        let Ok(Arguments { command: Some(Command::Dynamodb(options)), .. }) =
            Arguments::try_parse_from(line.split_whitespace())
        else {
            panic!("{line}")
        };
        let requests = Requests::new(&options, Kind::Put);
        let (connected, rng) = (Instant::now(), StdRng::seed_from_u64(0));
        let mut client = Client { nodes, at: 0, stream: None, connected, came: Vec::new(), requests, rng };
        client.send_with_retries(b"a request")
    }

    const SERVED: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
    const BUSY: &str = "HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n";
    const WRONG: &str = "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n";

    #[test]
    fn a_transient_failure_is_retried_on_the_next_node() {
        let (served, busy, silent) = (serve(SERVED), serve(BUSY), serve(""));
        assert_eq!(send_with_retries(std::slice::from_ref(&served)), (Ok(()), 0));
        assert_eq!(send_with_retries(&[busy.clone(), silent, served]), (Ok(()), 2));
        assert_eq!(send_with_retries(&[busy]), (Err("Status503".to_owned()), ATTEMPTS - 1));
    }

    #[test]
    fn a_client_error_is_not_retried() {
        assert_eq!(send_with_retries(&[serve(WRONG), serve(SERVED)]), (Err("Status400".to_owned()), 0));
    }
}
