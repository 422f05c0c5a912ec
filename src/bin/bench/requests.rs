//! Generates the requests for a node, and interprets their replies.
//!
//! ```text
//!   Script   Read    each of the worker's keys once, to learn its context
//!            Write   each of the worker's keys once
//!            Mix     gets of any key and puts of the worker's keys, until the time is up
//! ```

use bytes::{Bytes, BytesMut};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use slipring_item::{AttributeValue, Item};
use slipring_messages::TraceId;
use slipring_messages::client::{Get, GetError, GetReply, Put, PutError, PutReply};
use slipring_wire::frame::{FrameKind, decode, encode};
use slipring_wire::operation::Operation;

use super::distribution::Distribution;
use super::frames::{FRAME_MAX_BYTES, success_marker};
use super::keys::{Next, OwnKeys, name};
use super::tally::Kind;

/// The reply to a request, or why there is none.
#[derive(Clone, Copy, Debug)]
pub enum ReplyEvent<'a> {
    /// The reply, as MessagePack.
    Received(&'a [u8]),
    TimedOut,
    ConnectionLost,
}

/// How a request ended, for the tally.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    /// The request succeeded, but found no item.
    NotFound,
    /// The request failed with the error of this name.
    Failed(String),
}

/// What a worker does.
#[derive(Clone, Copy, Debug)]
pub enum Script {
    /// Reads the worker's keys, starting at this one.
    Read(usize),
    /// Writes the worker's keys, starting at this one.
    Write(usize),
    /// Gets and puts.
    Mix {
        /// The percentage of requests that are gets.
        reads_percent: u8,
    },
}

/// A request in flight.
#[derive(Clone, Copy, Debug)]
pub enum InFlight {
    /// A get whose answer is only counted.
    Get,
    /// A get of one of the worker's keys, to learn its context.
    Read(usize),
    /// A put of one of the worker's keys.
    Put(usize),
}

impl InFlight {
    /// Returns the kind under which the request is counted.
    pub const fn kind(self) -> Kind {
        match self {
            Self::Get | Self::Read(_) => Kind::Get,
            Self::Put(_) => Kind::Put,
        }
    }
}

/// Gets and puts of a table.
pub struct TableRequests {
    script: Script,
    keys: OwnKeys,
    distribution: Distribution,
    rng: StdRng,
    get: Get,
    put: Put,
    sends_contexts: bool,
    template: Template,
    success: Vec<u8>,
}

/// The parameters that all requests share.
#[derive(Clone, Debug)]
pub struct TableShape {
    pub table: String,
    /// The name of the table's partition key.
    pub key_attribute: String,
    /// Whether a put needs a context to replace the item. Elsewhere a context is a condition.
    pub keeps_siblings: bool,
    pub value_bytes: usize,
    /// How keys are drawn.
    pub distribution: Distribution,
    /// The timeout that the node applies to each request.
    pub timeout_ms: Option<u32>,
}

impl TableRequests {
    /// Creates the requests for `shape`. `seed` determines all random choices.
    pub fn new(shape: &TableShape, keys: OwnKeys, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let template = Template::new(shape, &mut rng);
        let (table, timeout_ms, trace) = (shape.table.clone(), shape.timeout_ms, TraceId::default());
        Self {
            script: Script::Read(0),
            keys,
            distribution: shape.distribution,
            sends_contexts: shape.keeps_siblings,
            rng,
            get: Get { trace, table: table.clone(), key: Bytes::new(), r: None, timeout_ms },
            put: Put { trace, table, item: Bytes::new(), context: None, ttl_ms: None, w: None, timeout_ms },
            template,
            success: success_marker(),
        }
    }

    /// Switches to another script.
    pub fn follow(&mut self, script: Script) {
        self.script = script;
    }

    /// Returns the number of keys that this worker writes.
    pub fn own_keys(&self) -> usize {
        self.keys.len()
    }

    fn next(&mut self) -> Option<(usize, InFlight)> {
        match &mut self.script {
            Script::Read(next) => {
                let own = *next;
                *next += 1;
                (own < self.keys.len()).then(|| (self.keys.position(own), InFlight::Read(own)))
            }
            Script::Write(next) => {
                let own = *next;
                *next += 1;
                if own < self.keys.len() { self.write(own) } else { None }
            }
            Script::Mix { reads_percent } => {
                if self.rng.random_range(0..100) < *reads_percent {
                    let at = self.distribution.sample(self.keys.all().len(), &mut self.rng);
                    return Some((at, InFlight::Get));
                }
                let own = self.distribution.sample(self.keys.len(), &mut self.rng);
                self.write(own)
            }
        }
    }

    fn write(&mut self, own: usize) -> Option<(usize, InFlight)> {
        let (own, next) = self.keys.take(own)?;
        let asked = match next {
            Next::Read => InFlight::Read(own),
            Next::Write(context) => {
                self.put.context = self.sends_contexts.then_some(context);
                InFlight::Put(own)
            }
        };
        Some((self.keys.position(own), asked))
    }

    fn take_context(&mut self, asked: InFlight, payload: &[u8]) {
        match asked {
            InFlight::Get => {}
            InFlight::Read(own) => {
                let reply = decode::<Result<GetReply, GetError>>(Operation::Get.number(), payload);
                self.keys.put_back(own, reply.ok().and_then(Result::ok).map(|reply| reply.context));
            }
            InFlight::Put(own) => {
                let reply = decode::<Result<PutReply, PutError>>(Operation::Put.number(), payload);
                let alone = reply.ok().and_then(Result::ok).filter(|reply| reply.siblings <= 1);
                self.keys.put_back(own, alone.map(|reply| reply.context));
            }
        }
    }

    fn give_up(&mut self, asked: InFlight) {
        if let InFlight::Read(own) | InFlight::Put(own) = asked {
            self.keys.put_back(own, None);
        }
    }

    /// Appends the next request's frame to `out`. Returns `None` if there are no more requests.
    pub fn ask(&mut self, id: u64, out: &mut BytesMut) -> Option<InFlight> {
        let (at, asked) = self.next()?;
        let (trace, request) = (TraceId(id), FrameKind::Request);
        let written = if let InFlight::Put(_) = asked {
            self.put.trace = trace;
            self.put.item = self.template.item(self.keys.all().number(at));
            encode(out, request, Operation::Put.number(), id, &self.put, FRAME_MAX_BYTES)
        } else {
            self.get.trace = trace;
            self.get.key = self.keys.all().encoded(at);
            encode(out, request, Operation::Get.number(), id, &self.get, FRAME_MAX_BYTES)
        };
        written.ok().map(|()| asked)
    }

    /// Interprets a reply, decoding only as much as is needed.
    pub fn take(&mut self, asked: InFlight, answer: ReplyEvent<'_>) -> Outcome {
        let payload = match answer {
            ReplyEvent::Received(payload) => payload,
            ReplyEvent::TimedOut | ReplyEvent::ConnectionLost => {
                self.give_up(asked);
                return Outcome::Failed(first_word(&format!("{answer:?}")));
            }
        };
        let Some(content) = payload.strip_prefix(self.success.as_slice()) else {
            self.give_up(asked);
            return Outcome::Failed(refusal(asked, payload));
        };
        self.take_context(asked, payload);
        // A `GetReply` without versions begins with an array of two fields, then an empty array.
        let nothing = [0x92, 0x90];
        if !matches!(asked, InFlight::Put(_)) && content.starts_with(&nothing) {
            Outcome::NotFound
        } else {
            Outcome::Done
        }
    }
}

/// The name of the error in a refusal.
fn refusal(asked: InFlight, payload: &[u8]) -> String {
    let error = if let InFlight::Put(_) = asked {
        let reply = decode::<Result<PutReply, PutError>>(Operation::Put.number(), payload);
        reply.ok().and_then(Result::err).map(|error| format!("{error:?}"))
    } else {
        let reply = decode::<Result<GetReply, GetError>>(Operation::Get.number(), payload);
        reply.ok().and_then(Result::err).map(|error| format!("{error:?}"))
    };
    first_word(error.as_deref().unwrap_or("BadAnswer"))
}

/// Returns the name of a variant from its `Debug` output.
fn first_word(debug: &str) -> String {
    debug.chars().take_while(|c| c.is_alphanumeric()).collect()
}

/// An encoded item in which only the key changes.
struct Template {
    bytes: BytesMut,
    name_at: usize,
}

impl Template {
    fn new(shape: &TableShape, rng: &mut StdRng) -> Self {
        let first = name(0);
        let bytes = item(shape, &first, rng).to_bytes();
        // The value is random, so the key's text is found nowhere else.
        let name_at = bytes.windows(first.len()).position(|window| window == first.as_bytes()).unwrap_or_default();
        Self { bytes: bytes.as_ref().into(), name_at }
    }

    fn item(&mut self, number: usize) -> Bytes {
        let name = name(number);
        self.bytes[self.name_at..self.name_at + name.len()].copy_from_slice(name.as_bytes());
        Bytes::copy_from_slice(&self.bytes)
    }
}

/// Builds an item of `shape` with an incompressible value.
pub fn item(shape: &TableShape, key: &str, rng: &mut StdRng) -> Item {
    use rand::Rng;
    let mut value = vec![0; shape.value_bytes];
    rng.fill_bytes(&mut value);
    let value_attribute = if shape.key_attribute == "value" { "payload" } else { "value" };
    let mut item = Item::new();
    item.insert(value_attribute, AttributeValue::B(value.into()));
    item.insert(shape.key_attribute.clone(), AttributeValue::S(key.to_owned()));
    item
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use bytes::BytesMut;
    use slipring_dynamo::versions::context::Context;
    use slipring_dynamo::versions::siblings::Versions;
    use slipring_item::{Item, TableSchema};
    use slipring_messages::client::{Get, GetError, GetReply, Put, PutError, PutReply};
    use slipring_wire::frame::Frame;
    use slipring_wire::operation::Operation;

    use super::super::distribution::Distribution;
    use super::super::frames::FRAME_MAX_BYTES;
    use super::super::keys::{Keys, OwnKeys};
    use super::{InFlight, Outcome, ReplyEvent, Script, TableRequests, TableShape};

    fn shape() -> TableShape {
        let (table, key_attribute) = ("kv".to_owned(), "key".to_owned());
        TableShape {
            table,
            key_attribute,
            keeps_siblings: true,
            value_bytes: 100,
            distribution: Distribution::Uniform,
            timeout_ms: None,
        }
    }

    fn requests(keys: usize) -> TableRequests {
        TableRequests::new(&shape(), OwnKeys::new(Arc::new(Keys::new(keys)), 0..keys), 1)
    }

    fn ask(requests: &mut TableRequests) -> Option<(InFlight, Frame)> {
        let mut out = BytesMut::new();
        let asked = requests.ask(9, &mut out)?;
        Some((asked, Frame::take(&mut out, FRAME_MAX_BYTES).unwrap().unwrap()))
    }

    fn no_context() -> Context {
        Context::new(b"", Vec::new().into())
    }

    fn nothing() -> Vec<u8> {
        let reply = GetReply { versions: Versions::new(), context: no_context() };
        rmp_serde::to_vec(&Ok::<_, GetError>(reply)).unwrap()
    }

    fn written(siblings: u32) -> Vec<u8> {
        rmp_serde::to_vec(&Ok::<_, PutError>(PutReply { context: no_context(), siblings })).unwrap()
    }

    #[test]
    fn a_put_carries_a_whole_item_under_its_own_key() {
        let mut requests = requests(3);
        requests.follow(Script::Read(0));
        while let Some((asked, frame)) = ask(&mut requests) {
            assert_eq!(frame.operation, Operation::Get.number());
            assert_eq!(requests.take(asked, ReplyEvent::Received(&nothing())), Outcome::NotFound);
        }
        requests.follow(Script::Write(0));
        let mut seen = Vec::new();
        while let Some((_, frame)) = ask(&mut requests) {
            let put: Put = frame.decode().unwrap();
            assert_eq!(put.context, Some(no_context()));
            let item = Item::from_bytes(&put.item).unwrap();
            seen.push(TableSchema::kv().key_of(&item).unwrap().to_bytes());
        }
        let keys = Keys::new(3);
        assert_eq!(seen, (0..3).map(|at| keys.encoded(at)).collect::<Vec<_>>());
    }

    #[test]
    fn keys_that_are_not_the_first_ones_are_asked_for_by_their_own_names() {
        let keys = Arc::new(Keys::of(vec![7, 12]));
        let mut requests = TableRequests::new(&shape(), OwnKeys::new(Arc::clone(&keys), 1..2), 1);
        requests.follow(Script::Read(0));
        let (asked, frame) = ask(&mut requests).unwrap();
        assert_eq!(frame.decode::<Get>().unwrap().key, Keys::new(13).encoded(12));
        requests.take(asked, ReplyEvent::Received(&nothing()));
        requests.follow(Script::Write(0));
        let (_, frame) = ask(&mut requests).unwrap();
        let item = Item::from_bytes(&frame.decode::<Put>().unwrap().item).unwrap();
        assert_eq!(TableSchema::kv().key_of(&item).unwrap().to_bytes(), keys.encoded(1));
    }

    #[test]
    fn a_key_is_read_again_after_siblings_or_an_unknown_outcome() {
        let mut requests = requests(1);
        requests.follow(Script::Mix { reads_percent: 0 });
        let refused = rmp_serde::to_vec(&Err::<PutReply, _>(PutError::InvalidItem { reason: String::new() })).unwrap();
        let two = written(2);
        for bad in [
            ReplyEvent::TimedOut,
            ReplyEvent::ConnectionLost,
            ReplyEvent::Received(&two),
            ReplyEvent::Received(&refused),
        ] {
            let (read, _) = ask(&mut requests).unwrap();
            assert_matches!(read, InFlight::Read(0));
            requests.take(read, ReplyEvent::Received(&nothing()));
            let (put, _) = ask(&mut requests).unwrap();
            assert_matches!(put, InFlight::Put(0));
            assert!(ask(&mut requests).is_none(), "the only key is busy");
            requests.take(put, bad);
        }
    }

    #[test]
    fn errors_go_by_their_names() {
        let mut requests = requests(1);
        let refused = rmp_serde::to_vec(&Err::<GetReply, _>(GetError::NoSuchTable { table: String::new() })).unwrap();
        let cases = [
            (ReplyEvent::Received(&refused), "NoSuchTable"),
            (ReplyEvent::Received(&[0xc1]), "BadAnswer"),
            (ReplyEvent::TimedOut, "TimedOut"),
            (ReplyEvent::ConnectionLost, "ConnectionLost"),
        ];
        for (answer, name) in cases {
            assert_eq!(requests.take(InFlight::Get, answer), Outcome::Failed(name.to_owned()));
        }
    }

    #[test]
    fn gets_go_to_the_table_and_key_asked_for() {
        let mut requests = requests(1);
        requests.follow(Script::Mix { reads_percent: 100 });
        let (asked, frame) = ask(&mut requests).unwrap();
        let get: Get = frame.decode().unwrap();
        assert_eq!((get.table.as_str(), get.key, get.trace.0), ("kv", Keys::new(1).encoded(0), 9));
        assert_matches!(asked, InFlight::Get);
    }
}
