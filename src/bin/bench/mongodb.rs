//! Load on the primary of a MongoDB replica set. A put is an upsert that a majority has in its
//! journal, and a get is a `find` with the default read concern.
//!
//! Every put has a new value, because MongoDB skips a write that changes nothing.

use std::time::{Instant, SystemTime};

use bytes::BufMut as _;

use super::args::MongoDb;
use super::connections::ParsedReply;
use super::failure::Failure;
use super::http::find;
use super::item_requests::stride;
use super::keys::name;
use super::peers::{Dialect, Session, connect, measure};
use super::run::NEVER;
use super::tally::Kind;

/// The name of the replica set, of the database and of the collection.
const NAME: &str = "bench";

const OP_MSG: u32 = 2013;

/// The length, two ids, the operation, the flags and the kind of the only section.
const HEAD_BYTES: usize = 21;

/// Founds the replica set, or measures and prints. Returns how many requests failed.
pub fn run(options: &MongoDb) -> Result<u64, Failure> {
    options.peer.check()?;
    let peer = &options.peer;
    let primary = &peer.connect[..1];
    let serial = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
    let value = super::etcd::value(peer.value_bytes);
    let mut commands = Commands { verb: Verb::Put, keys: peer.keys, next: 0, serial, value };
    if options.initiate {
        commands.verb = Verb::Initiate(&peer.connect);
        return prepare(primary, 1, 1, &mut commands).map(|()| 0);
    }
    if peer.gets && !options.no_preload {
        prepare(primary, peer.outstanding, peer.keys as u64, &mut commands)?;
    }
    let (verb, kind) = if peer.gets { (Verb::Get, Kind::Get) } else { (Verb::Put, Kind::Put) };
    commands.verb = verb;
    measure(peer, kind, &connect(primary, peer.outstanding)?, &mut commands)
}

/// Sends this many commands, which must all succeed.
fn prepare(primary: &[String], connections: usize, count: u64, commands: &mut Commands<'_>) -> Result<(), Failure> {
    let now = Instant::now();
    let session = Session { kind: Kind::Put, asks: Some(count), count_from: now, until: now + NEVER };
    let tally = session.run(&connect(primary, connections)?, commands).map_err(Failure::io("preparing"))?;
    match tally.first_error() {
        Some(first) => Err(Failure::NotPrepared { refused: tally.failed(), keys: count, first: first.to_owned() }),
        None => Ok(()),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb<'a> {
    Get,
    Put,
    /// Founds a replica set of these members, in which only the first can be the primary.
    Initiate(&'a [String]),
}

struct Commands<'a> {
    verb: Verb<'a>,
    keys: usize,
    next: usize,
    /// Makes each value differ from all earlier ones.
    serial: u64,
    value: Vec<u8>,
}

impl Commands<'_> {
    fn next_command(&mut self) -> Document {
        self.next = (self.next + stride(self.keys)) % self.keys;
        self.serial += 1;
        let key = Document::default().text("_id", &name(self.next));
        match self.verb {
            Verb::Get => Document::default().text("find", NAME).document("filter", key).text("$db", NAME),
            Verb::Put => {
                let item = Document::default().number("serial", self.serial).binary("value", &self.value);
                let upsert = Document::default().document("q", key).document("u", item).yes("upsert");
                let concern = Document::default().text("w", "majority").yes("j");
                let update = Document::default().text("update", NAME).list("updates", [upsert]);
                update.document("writeConcern", concern).text("$db", NAME)
            }
            Verb::Initiate(addresses) => {
                let members = (0..).zip(addresses).map(|(id, address)| {
                    Document::default().number("_id", id).text("host", address).number("priority", (id == 0).into())
                });
                let set = Document::default().text("_id", NAME).list("members", members);
                Document::default().document("replSetInitiate", set).text("$db", "admin")
            }
        }
    }
}

impl Dialect for Commands<'_> {
    fn ask(&mut self, out: &mut Vec<u8>) {
        let command = self.next_command().into_bytes();
        out.put_u32_le((HEAD_BYTES + command.len()) as u32);
        out.put_u64(0);
        out.put_u32_le(OP_MSG);
        out.put_bytes(0, 5);
        out.put_slice(&command);
    }

    fn weight(&self) -> u64 {
        1
    }

    fn answered(&mut self, bytes: &[u8]) -> Option<ParsedReply> {
        let length = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let reply = bytes.get(..length.max(HEAD_BYTES))?;
        // A failed command, a failed write and a missed write concern all have this field.
        let outcome = if find(reply, b"\x02errmsg\0").is_some() {
            Err(code_name(reply).unwrap_or("Error").to_owned())
        } else if self.verb == Verb::Get && find(reply, b"\x05value\0").is_none() {
            Err("NotFound".to_owned())
        } else {
            Ok(())
        };
        Some(ParsedReply::new(reply.len(), outcome))
    }
}

fn code_name(reply: &[u8]) -> Option<&str> {
    const FIELD: &[u8] = b"\x02codeName\0";
    let after_length = find(reply, FIELD)? + FIELD.len() + 4;
    let text = reply.get(after_length..)?.split(|byte| *byte == 0).next()?;
    str::from_utf8(text).ok()
}

/// The fields of a BSON document, encoded.
#[derive(Default)]
struct Document(Vec<u8>);

impl Document {
    fn field(mut self, kind: u8, name: &str, value: &[&[u8]]) -> Self {
        self.0.put_u8(kind);
        self.0.put_slice(name.as_bytes());
        self.0.put_u8(0);
        value.iter().for_each(|part| self.0.put_slice(part));
        self
    }

    fn text(self, name: &str, text: &str) -> Self {
        self.field(0x02, name, &[&(text.len() as u32 + 1).to_le_bytes(), text.as_bytes(), &[0]])
    }

    fn document(self, name: &str, inner: Self) -> Self {
        self.field(0x03, name, &[&inner.into_bytes()])
    }

    fn list(self, name: &str, elements: impl IntoIterator<Item = Self>) -> Self {
        let mut list = Self::default();
        for (index, element) in elements.into_iter().enumerate() {
            list = list.document(&index.to_string(), element);
        }
        self.field(0x04, name, &[&list.into_bytes()])
    }

    fn binary(self, name: &str, bytes: &[u8]) -> Self {
        self.field(0x05, name, &[&(bytes.len() as u32).to_le_bytes(), &[0], bytes])
    }

    fn yes(self, name: &str) -> Self {
        self.field(0x08, name, &[&[1]])
    }

    fn number(self, name: &str, number: u64) -> Self {
        self.field(0x12, name, &[&number.to_le_bytes()])
    }

    fn into_bytes(self) -> Vec<u8> {
        let length = self.0.len() as u32 + 5;
        [&length.to_le_bytes(), &self.0[..], &[0]].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::{Commands, Dialect as _, Document, HEAD_BYTES, Verb, find};

    fn commands(verb: Verb<'_>) -> Commands<'_> {
        Commands { verb, keys: 1, next: 0, serial: 0, value: vec![7; 4] }
    }

    fn outcome(verb: Verb<'_>, reply: Document) -> Result<(), String> {
        let body = reply.into_bytes();
        let length = (HEAD_BYTES + body.len()) as u32;
        let message = [&length.to_le_bytes(), &[0; HEAD_BYTES - 4][..], &body].concat();
        assert_eq!(commands(verb).answered(&message[..message.len() - 1]), None);
        commands(verb).answered(&message).unwrap().outcome
    }

    #[test]
    fn a_document_is_encoded_as_the_specification_shows() {
        let encoded = Document::default().text("hello", "world").into_bytes();
        assert_eq!(encoded, b"\x16\0\0\0\x02hello\0\x06\0\0\0world\0\0");
    }

    #[test]
    fn puts_of_one_key_differ_and_wait_for_the_journals_of_a_majority() {
        let mut puts = commands(Verb::Put);
        let [first, second] = [(); 2].map(|()| puts.next_command().into_bytes());
        assert_ne!(first, second);
        assert!(find(&first, b"majority\0\x08j\0\x01").is_some());
    }

    #[test]
    fn errors_and_missing_items_are_failures() {
        let missed = Document::default().text("codeName", "WriteConcernTimeout").text("errmsg", "waiting");
        let missed = Document::default().document("writeConcernError", missed).number("ok", 1);
        assert_eq!(outcome(Verb::Put, missed), Err("WriteConcernTimeout".to_owned()));
        assert_eq!(outcome(Verb::Put, Document::default().number("ok", 1)), Ok(()));
        assert_eq!(outcome(Verb::Get, Document::default().list("firstBatch", [])), Err("NotFound".to_owned()));
        let found = Document::default().list("firstBatch", [Document::default().binary("value", &[7])]);
        assert_eq!(outcome(Verb::Get, found), Ok(()));
    }
}
