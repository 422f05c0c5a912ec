//! Load on the DynamoDB API: writes and reads over HTTP/1.1. Like real clients, it keeps
//! connections open and has one request in flight on each.

use std::thread;
use std::time::{Duration, Instant};

use super::args::{DynamoDb, Peer, WriteKind};
use super::failure::Failure;
use super::item_requests::Requests;
use super::peers::{Dialect as _, Session, connect, measure};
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

/// Writes or deletes all items. Unprocessed items are resent, as client libraries do.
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
    let asks = requests.keys as u64 / requests.weight();
    let session = Session { kind: Kind::Put, asks: Some(asks), count_from: now, until: now + NEVER };
    session.run(&streams, requests).map_err(Failure::io("writing each key once"))
}
