//! Load on the DynamoDB API: writes and reads over HTTP/1.1. Like real clients, it keeps
//! connections open and has one request in flight on each.

use std::thread;
use std::time::{Duration, Instant};

use super::args::{DynamoDb, Peer, WriteKind};
use super::connections::{Connections, ParsedReply, Traffic};
use super::failure::Failure;
use super::http::THROTTLED;
use super::item_requests::{Requests, keys_in};
use super::pacer::Pacer;
use super::peers::{Dialect as _, connect, measure};
use super::report::Report;
use super::run::NEVER;
use super::steady;
use super::tally::{Kind, Tally};

/// How many times unprocessed items are resent, and the pause before each retry.
pub const RETURNS_MAX: usize = 20;
pub const RETURN_PAUSE: Duration = Duration::from_millis(500);

/// Preloads the keys if they will be read, then measures and prints. Returns how many requests
/// failed.
pub fn run(options: &DynamoDb) -> Result<u64, Failure> {
    let peer = &options.peer;
    options.check()?;
    if options.deletes {
        let begun = Instant::now();
        let deleted = once_for_each_key(options)?;
        Report::of(&deleted, begun.elapsed(), None).print(peer.json)?;
        return Ok(deleted.failed());
    }
    if (peer.gets || options.write == WriteKind::Update) && !options.no_preload {
        let loaded = once_for_each_key(options)?;
        if let Some(first) = loaded.first_error() {
            let (refused, keys) = (loaded.failed(), peer.keys as u64);
            return Err(Failure::NotPrepared { refused, keys, first: first.to_owned() });
        }
    }
    let kind = if peer.gets { Kind::Get } else { Kind::Put };
    if let Some(rate_per_s) = options.rate {
        return steady::run(options, kind, rate_per_s);
    }
    measure(peer, kind, &connect(&peer.connect, peer.outstanding)?, &mut Requests::new(options, kind))
}

/// Writes or deletes all items. Unprocessed and throttled items are resent, as client libraries do.
fn once_for_each_key(options: &DynamoDb) -> Result<Tally, Failure> {
    let mut requests = Requests::in_batches(options, None);
    let mut tally = send_all(&options.peer, &mut requests)?;
    for _ in 0..RETURNS_MAX {
        let returned = std::mem::take(&mut requests.returned);
        if returned.is_empty() {
            return Ok(tally);
        }
        thread::sleep(RETURN_PAUSE);
        tally.record_repeated(Kind::Put, returned.len() as u64);
        requests = Requests::in_batches(options, Some(returned));
        tally.merge(&send_all(&options.peer, &mut requests)?);
    }
    tally.record_error(Kind::Put, "Unprocessed".to_owned(), requests.returned.len() as u64);
    Ok(tally)
}

fn send_all(peer: &Peer, requests: &mut Requests) -> Result<Tally, Failure> {
    let streams = connect(&peer.connect, peer.outstanding)?;
    let now = Instant::now();
    let batches = Batches { left: requests.keys as u64 / requests.weight(), requests };
    let connections = Connections::new(batches, &streams).map_err(Failure::io("connecting"))?;
    connections.run(Pacer::Closed, now..now + NEVER).map_err(Failure::io("writing each key once"))
}

/// Sends each batch once. A throttled batch counts as one whose items are all unprocessed.
struct Batches<'a> {
    requests: &'a mut Requests,
    left: u64,
}

impl Traffic for Batches<'_> {
    type Request = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.left = self.left.checked_sub(1)?;
        let mut request = Vec::new();
        self.requests.ask(&mut request);
        Some(request)
    }

    fn encode(&mut self, request: &Vec<u8>, out: &mut Vec<u8>) {
        out.extend_from_slice(request);
    }

    fn parse(&mut self, request: &Vec<u8>, bytes: &[u8]) -> Option<ParsedReply> {
        let mut reply = self.requests.answered(bytes)?;
        if reply.outcome.as_ref().is_err_and(|error| error == THROTTLED) {
            self.requests.returned.extend(keys_in(request));
            reply.outcome = Ok(());
        }
        Some(reply)
    }

    fn counts_as(&self, _: &Vec<u8>) -> (Kind, u64) {
        (Kind::Put, self.requests.weight())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use clap::Parser as _;

    use super::super::args::{Arguments, Command};
    use super::*;

    /// Throttles the second batch, and reports the keys of all others.
    fn serve(listener: &TcpListener, written: &mpsc::Sender<Vec<usize>>) {
        let mut number = 0;
        for mut stream in listener.incoming().map_while(Result::ok) {
            let (mut request, mut buffer) = (Vec::new(), [0; 4_096]);
            while let Ok(read @ 1..) = stream.read(&mut buffer) {
                request.extend_from_slice(&buffer[..read]);
                if !request.ends_with(b"]}}") {
                    continue;
                }
                number += 1;
                let keys = keys_in(&std::mem::take(&mut request));
                let (status, body) = if number == 2 {
                    (400, r#"{"__type":"com.amazon.coral.availability#ThrottlingException"}"#)
                } else {
                    written.send(keys).unwrap();
                    (200, "{}")
                };
                write!(stream, "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
            }
        }
    }

    #[test]
    fn a_throttled_batch_is_resent() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (written, batches) = mpsc::channel();
        thread::spawn(move || serve(&listener, &written));
        let line = format!("slipring-bench dynamodb --connect {address} --keys 75 --outstanding 1");
        let Some(Command::Dynamodb(options)) = Arguments::parse_from(line.split(' ')).command else { panic!("{line}") };

        assert_eq!(once_for_each_key(&options).unwrap().first_error(), None);
        let mut keys: Vec<usize> = batches.try_iter().flatten().collect();
        keys.sort_unstable();
        assert_eq!(keys, Vec::from_iter(0..75));
    }
}
