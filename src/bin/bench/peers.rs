//! Measures a store with requests of one kind in a closed loop, and reports the result.

use std::io;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::args::Peer;
use super::connections::{Connections, ParsedReply, Traffic, dial};
use super::cpu::CpuWatch;
use super::failure::Failure;
use super::pacer::Pacer;
use super::report::Report;
use super::tally::{Kind, Tally};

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

/// The parameters of one run against a store.
#[derive(Clone, Copy, Debug)]
pub struct Session {
    /// The kind under which requests are counted.
    pub kind: Kind,
    /// The total number of requests, or `None` to run until `until`.
    pub asks: Option<u64>,
    /// Requests that are sent before this instant are not counted.
    pub count_from: Instant,
    /// No request is sent after this instant.
    pub until: Instant,
}

/// Opens `count` connections, round-robin over the addresses.
pub fn connect(addresses: &[String], count: usize) -> Result<Vec<TcpStream>, Failure> {
    let named = |address: &String| {
        dial(address).map_err(|error| Failure::NoConnection { reason: format!("{address}: {error}") })
    };
    addresses.iter().cycle().take(count).map(named).collect()
}

/// Warms up, measures and prints. Returns how many requests failed.
pub fn measure(peer: &Peer, kind: Kind, streams: &[TcpStream], dialect: &mut impl Dialect) -> Result<u64, Failure> {
    report(peer, |count_from, until| Session { kind, asks: None, count_from, until }.run(streams, dialect))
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
    pub fn run(self, streams: &[TcpStream], dialect: &mut impl Dialect) -> io::Result<Tally> {
        let asks = Asks { dialect, kind: self.kind, left: self.asks.unwrap_or(u64::MAX) };
        Connections::new(asks, streams)?.run(Pacer::Closed, self.count_from..self.until)
    }
}

/// The traffic of a [`Session`].
struct Asks<'a, D> {
    dialect: &'a mut D,
    kind: Kind,
    left: u64,
}

impl<D: Dialect> Traffic for Asks<'_, D> {
    type Request = ();

    fn next(&mut self) -> Option<()> {
        self.left = self.left.checked_sub(1)?;
        Some(())
    }

    fn encode(&mut self, (): &(), out: &mut Vec<u8>) {
        self.dialect.ask(out);
    }

    fn parse(&mut self, (): &(), bytes: &[u8]) -> Option<ParsedReply> {
        self.dialect.answered(bytes)
    }

    fn counts_as(&self, (): &()) -> (Kind, u64) {
        (self.kind, self.dialect.weight())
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
        Session { kind: Kind::Get, asks: Some(10), count_from: now, until: now + Duration::from_secs(60) }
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
