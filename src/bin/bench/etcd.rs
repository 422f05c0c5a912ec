//! Load on etcd: puts or linearizable gets over gRPC. Like etcd's own client, it sends all requests
//! for one address over one HTTP/2 connection.

use std::cell::{Cell, RefCell};
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use bytes::{BufMut as _, Bytes};
use futures_util::future::try_join_all;
use h2::client::{Builder, SendRequest};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::args::{Etcd, Peer};
use super::failure::Failure;
use super::keys::name;
use super::pacer::Schedule;
use super::peers::report;
use super::tally::{Kind, Tally};
use super::target::runtime;

/// The flow control window, in bytes. It is large so that it never holds the server back.
const WINDOW_BYTES: u32 = 1 << 24;

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The step between consecutive keys. It is prime, so that all keys are visited.
const STRIDE: usize = 7919;

type Connection = SendRequest<Bytes>;

/// Preloads the keys if they will be read, then measures and prints. Returns how many requests
/// failed.
pub fn run(options: &Etcd) -> Result<u64, Failure> {
    options.check()?;
    let peer = &options.peer;
    let runtime = runtime()?;
    let connections = runtime.block_on(try_join_all(peer.connect.iter().map(|address| connect(address))))?;
    let load = Load { peer, connections, value: value(peer.value_bytes) };
    if peer.gets && !options.no_preload {
        let preload = load.run(Kind::Put, Instant::now(), |sent| (sent < peer.keys).then_some(sent));
        runtime.block_on(preload).map_err(Failure::io("writing each key once"))?;
    }
    let kind = if peer.gets { Kind::Get } else { Kind::Put };
    report(peer, |count_from, until| match options.rate {
        Some(rate_per_s) => load.run_at_rate(kind, rate_per_s, count_from, until),
        None => {
            let key = |sent| (Instant::now() < until).then(|| sent * STRIDE % peer.keys);
            runtime.block_on(load.run(kind, count_from, key))
        }
    })
}

/// Returns an incompressible value.
pub fn value(bytes: usize) -> Vec<u8> {
    let mut value = vec![0; bytes];
    StdRng::seed_from_u64(1).fill_bytes(&mut value);
    value
}

async fn connect(address: &str) -> Result<Connection, Failure> {
    let connected = async {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut settings = Builder::new();
        settings.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        settings.handshake(stream).await.map_err(io::Error::other)
    };
    let (connection, driver) =
        connected.await.map_err(|error| Failure::NoConnection { reason: format!("{address}: {error}") })?;
    tokio::spawn(driver);
    Ok(connection)
}

struct Load<'a> {
    peer: &'a Peer,
    connections: Vec<Connection>,
    value: Vec<u8>,
}

impl Load<'_> {
    /// Sends requests until `key` returns `None` for the number of those that were sent.
    async fn run(&self, kind: Kind, count_from: Instant, key: impl Fn(usize) -> Option<usize>) -> io::Result<Tally> {
        let (sent, tally) = (Cell::new(0), RefCell::new(Tally::default()));
        let one_by_one = async |connection| {
            while let Some(key) = key(sent.replace(sent.get() + 1)) {
                let asked_at = Instant::now();
                let outcome = self.call_in_time(connection, kind, key).await?;
                count(&mut tally.borrow_mut(), kind, outcome, asked_at, count_from);
            }
            io::Result::Ok(())
        };
        try_join_all(self.connections.iter().cycle().take(self.peer.outstanding).map(one_by_one)).await?;
        Ok(tally.into_inner())
    }

    /// Gives each outstanding request a thread and a connection, as `steady` does. The timers of a
    /// shared runtime would add up to a millisecond to each latency.
    fn run_at_rate(&self, kind: Kind, rate_per_s: f64, count_from: Instant, until: Instant) -> io::Result<Tally> {
        let Peer { connect: addresses, outstanding: workers, keys, .. } = self.peer;
        let start = Instant::now();
        let work = |worker: usize| {
            let runtime = runtime().map_err(io::Error::other)?;
            let connection =
                runtime.block_on(connect(&addresses[worker % addresses.len()])).map_err(io::Error::other)?;
            let mut schedule = Schedule::of_worker(start, rate_per_s, worker, *workers);
            let mut tally = Tally::default();
            let mut sent = worker;
            while let Some(due) = schedule.wait(until) {
                let outcome = runtime.block_on(self.call_in_time(&connection, kind, sent * STRIDE % keys))?;
                count(&mut tally, kind, outcome, due, count_from);
                sent += workers;
            }
            io::Result::Ok(tally)
        };
        thread::scope(|scope| {
            let running: Vec<_> = (0..*workers).map(|worker| scope.spawn(move || work(worker))).collect();
            let mut tally = Tally::default();
            for worker in running {
                tally.merge(&worker.join().expect("a worker does not panic")?);
            }
            Ok(tally)
        })
    }

    async fn call_in_time(&self, connection: &Connection, kind: Kind, key: usize) -> io::Result<Result<(), String>> {
        timeout(CALL_TIMEOUT, self.call(connection, kind, key)).await?.map_err(io::Error::other)
    }

    /// The inner error names the reason why etcd did not serve the request.
    async fn call(&self, connection: &Connection, kind: Kind, key: usize) -> Result<Result<(), String>, h2::Error> {
        let (method, body) = match kind {
            Kind::Put => ("http://etcd/etcdserverpb.KV/Put", message(&[name(key).as_bytes(), &self.value])),
            Kind::Get => ("http://etcd/etcdserverpb.KV/Range", message(&[name(key).as_bytes()])),
        };
        let head = http::Request::post(method).header("content-type", "application/grpc").header("te", "trailers");
        let head = head.body(()).expect("the head is constant");
        let (response, mut request) = connection.clone().ready().await?.send_request(head, false)?;
        request.send_data(body, true)?;
        let ((head, mut reply), mut reply_bytes) = (response.await?.into_parts(), 0);
        while let Some(chunk) = std::future::poll_fn(|cx| reply.poll_data(cx)).await.transpose()? {
            reply_bytes += chunk.len();
            reply.flow_control().release_capacity(chunk.len())?;
        }
        // A refusal has no body, and its status is in the head.
        let trailers = reply.trailers().await?.unwrap_or(head.headers);
        Ok(match trailers.get("grpc-status").and_then(|status| status.to_str().ok()) {
            Some("0") if kind == Kind::Get && reply_bytes < self.value.len() => Err("NotFound".to_owned()),
            Some("0") => Ok(()),
            status => Err(format!("Status{}", status.unwrap_or("Missing"))),
        })
    }
}

/// Counts a request that has just been answered, unless it belongs to the warm-up.
fn count(tally: &mut Tally, kind: Kind, outcome: Result<(), String>, asked_at: Instant, count_from: Instant) {
    match outcome {
        _ if asked_at < count_from => {}
        Ok(()) => {
            tally.record(kind, asked_at.elapsed(), 1);
            tally.answered(kind, count_from.elapsed(), 1);
        }
        Err(error) => tally.record_error(kind, error, 1),
    }
}

/// Encodes a gRPC message whose protobuf fields 1, 2, ... are these byte strings.
fn message(fields: &[&[u8]]) -> Bytes {
    const LENGTH_DELIMITED: u8 = 2;
    const UNCOMPRESSED: &[u8] = &[0];
    let mut encoded = Vec::new();
    for (number, field) in (1..).zip(fields) {
        encoded.put_u8(number << 3 | LENGTH_DELIMITED);
        let mut length = field.len();
        while length >= 0x80 {
            encoded.put_u8(length as u8 | 0x80);
            length >>= 7;
        }
        encoded.put_u8(length as u8);
        encoded.put_slice(field);
    }
    [UNCOMPRESSED, &(encoded.len() as u32).to_be_bytes(), &encoded].concat().into()
}

#[cfg(test)]
mod tests {
    use super::message;

    #[test]
    fn a_message_has_its_length_and_numbered_fields() {
        assert_eq!(message(&[b"k"])[..], [0, 0, 0, 0, 3, 0x0a, 1, b'k']);
        assert_eq!(message(&[b"k", &[7; 300]])[..12], [0, 0, 0, 1, 50, 0x0a, 1, b'k', 0x12, 0xac, 0x02, 7]);
    }
}
