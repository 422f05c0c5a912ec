//! Generates the measured requests of the DynamoDB API.
//!
//! Requests differ only in the twelve digits of their key, so each is a patched copy of a template.
//! That keeps this program's CPU use independent of the request. The `Authorization` header has a
//! dummy signature. Other stores that require the header do not verify it, and a Slipring node does
//! so only if access keys are configured.

use super::args::{DynamoDb, Peer, WriteKind};
use super::connections::ParsedReply;
use super::http::{Response, find};
use super::keys::name;
use super::peers::Dialect;
use super::tally::Kind;

/// The name of the partition key.
const KEY: &str = "id";

/// The number of digits in a key's name.
const DIGITS: usize = 12;

/// What precedes the digits that count the requests of a changing put.
const SERIAL: &str = r#""serial":{"S":""#;

/// What precedes the digits that count transactions, as the start of their tokens.
const TOKEN: &str = r#""ClientRequestToken":""#;

/// The step between consecutive keys. It is prime, so that all keys are visited.
const STRIDE: usize = 7919;

/// The maximum number of items in a `BatchWriteItem`.
pub const BATCH_MAX: usize = 25;

/// Requests of one kind.
pub struct Requests {
    kind: Kind,
    request: Vec<u8>,
    /// The offset of each key's digits in the request.
    digits_at: Vec<usize>,
    /// The offset of the serial number's digits, and its next value.
    serial: Option<(usize, usize)>,
    /// How many operations a request counts as.
    weight: u64,
    pub keys: usize,
    /// The keys to use, or `None` for all keys.
    among: Option<Vec<usize>>,
    next: usize,
    /// The keys that the server returned as unprocessed.
    pub returned: Vec<usize>,
    /// A shorter reply to a get means that the item was not found.
    body_bytes_min: usize,
}

impl Requests {
    /// Creates requests for all keys, in a scattered order.
    pub fn new(options: &DynamoDb, kind: Kind) -> Self {
        let (operation, body) = match kind {
            Kind::Put => write(options),
            Kind::Get => {
                let consistent = if options.consistent { r#","ConsistentRead":true"# } else { "" };
                ("GetItem", format!(r#"{{"TableName":"{}","Key":{}{consistent}}}"#, options.table, key()))
            }
        };
        let body_bytes_min = if kind == Kind::Get { options.peer.value_bytes } else { 0 };
        Self { body_bytes_min, ..Self::of(options, kind, operation, &body) }
    }

    /// Creates batches that write or delete the keys in `among`, or all keys. The batch size is the
    /// largest that divides the number of keys.
    pub fn in_batches(options: &DynamoDb, among: Option<Vec<usize>>) -> Self {
        let keys = among.as_ref().map_or(options.peer.keys, Vec::len);
        let size = (1..=BATCH_MAX).rev().find(|size| keys.is_multiple_of(*size)).unwrap_or(1);
        let write = match options.deletes {
            true => format!(r#"{{"DeleteRequest":{{"Key":{}}}}}"#, key()),
            false => format!(r#"{{"PutRequest":{{"Item":{}}}}}"#, item(options)),
        };
        let body = format!(r#"{{"RequestItems":{{"{}":[{}]}}}}"#, options.table, vec![write; size].join(","));
        Self { keys, among, weight: size as u64, ..Self::of(options, Kind::Put, "BatchWriteItem", &body) }
    }

    fn of(options: &DynamoDb, kind: Kind, operation: &str, body: &str) -> Self {
        let request = format!("{}{body}", head(&options.peer, operation, body.len()));
        let digits_at = request.match_indices(&name(0)).map(|(at, name)| at + name.len() - DIGITS).collect();
        let serial = [SERIAL, TOKEN].into_iter().find_map(|before| Some((request.find(before)? + before.len(), 0)));
        let (request, keys) = (request.into_bytes(), options.peer.keys);
        Self {
            kind,
            request,
            digits_at,
            serial,
            weight: 1,
            keys,
            among: None,
            next: 0,
            body_bytes_min: 0,
            returned: Vec::new(),
        }
    }

    /// Starts the sequence at another key.
    pub fn starting_at(self, key: usize) -> Self {
        Self { next: key, ..self }
    }
}

/// Returns the operation and the body of a write.
fn write(options: &DynamoDb) -> (&'static str, String) {
    const CONDITION: &str = r#""ConditionExpression":"attribute_not_exists(frozen)""#;
    const INCREMENT: &str = r#""UpdateExpression":"ADD visits :one","ExpressionAttributeValues":{":one":{"N":"1"}}"#;
    let table = format!(r#""TableName":"{}""#, options.table);
    let put = format!(r#"{table},"Item":{}"#, item(options));
    match options.write {
        WriteKind::Put => ("PutItem", format!("{{{put}}}")),
        WriteKind::ChangingPut => {
            let serial = format!(r#""Item":{{{SERIAL}{:0DIGITS$}"}},"#, 0);
            ("PutItem", format!("{{{}}}", put.replacen(r#""Item":{"#, &serial, 1)))
        }
        WriteKind::ConditionalPut => ("PutItem", format!("{{{put},{CONDITION}}}")),
        WriteKind::Update => ("UpdateItem", format!(r#"{{{table},"Key":{},{INCREMENT}}}"#, key())),
        WriteKind::Transaction => {
            // The end of the token tells this generator from all others.
            let (_, random) = uuid::Uuid::new_v4().as_u64_pair();
            let token = format!(r#"{TOKEN}{:0DIGITS$}-{random:x}""#, 0);
            ("TransactWriteItems", format!(r#"{{{token},"TransactItems":[{{"Put":{{{put}}}}},{{"Put":{{{put}}}}}]}}"#))
        }
    }
}

/// Returns the keys in a body. In a reply to a batch, these are the unprocessed keys.
pub fn keys_in(body: &[u8]) -> Vec<usize> {
    let (mut keys, mut rest, prefix) = (Vec::new(), body, &name(0)[..name(0).len() - DIGITS]);
    while let Some(at) = find(rest, prefix.as_bytes()) {
        rest = &rest[at + prefix.len()..];
        let digits = rest.get(..DIGITS).and_then(|digits| std::str::from_utf8(digits).ok());
        keys.extend(digits.and_then(|digits| digits.parse::<usize>().ok()));
    }
    keys
}

fn key() -> String {
    format!(r#"{{"{KEY}":{{"S":"{}"}}}}"#, name(0))
}

/// Builds the request head that a client library sends, without the headers that no server reads.
pub fn head(peer: &Peer, operation: &str, body_bytes: usize) -> String {
    let host = peer.connect.first().map_or("localhost", String::as_str);
    let scope = "bench/20260101/us-east-1/dynamodb/aws4_request";
    let signature = "0".repeat(64);
    [
        "POST / HTTP/1.1".to_owned(),
        format!("Host: {host}"),
        format!("X-Amz-Target: DynamoDB_20120810.{operation}"),
        "Content-Type: application/x-amz-json-1.0".to_owned(),
        "User-Agent: slipring-bench".to_owned(),
        "X-Amz-Date: 20260101T000000Z".to_owned(),
        format!(
            "Authorization: AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=content-type;host;x-amz-date;x-amz-target, Signature={signature}"
        ),
        "Accept-Encoding: identity".to_owned(),
        format!("Content-Length: {body_bytes}\r\n\r\n"),
    ]
    .join("\r\n")
}

/// Builds an item with the key, and the value split over `options.attributes` attributes.
fn item(options: &DynamoDb) -> String {
    // Pseudo-random letters and digits, which compress poorly.
    let mut state = 1_u64;
    let mut letter = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"[(state >> 58) as usize])
    };
    let count = options.attributes.max(1);
    let mut item = format!(r#"{{"{KEY}":{{"S":"{}"}}"#, name(0));
    for number in 0..count {
        let bytes = options.peer.value_bytes * (number + 1) / count - options.peer.value_bytes * number / count;
        let value: String = (0..bytes).map(|_| letter()).collect();
        item.push_str(&format!(r#","value{number}":{{"S":"{value}"}}"#));
    }
    item.push('}');
    item
}

/// Returns a step that visits each of `keys` keys before it repeats one.
pub fn stride(keys: usize) -> usize {
    if keys.is_multiple_of(STRIDE) { 1 } else { STRIDE }
}

/// Overwrites the first [`DIGITS`] bytes with a number.
fn write_digits(bytes: &mut [u8], mut number: usize) {
    for digit in bytes[..DIGITS].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

impl Dialect for Requests {
    fn ask(&mut self, out: &mut Vec<u8>) {
        for at in &self.digits_at {
            self.next = (self.next + stride(self.keys)) % self.keys;
            write_digits(&mut self.request[*at..], self.among.as_ref().map_or(self.next, |these| these[self.next]));
        }
        if let Some((at, serial)) = &mut self.serial {
            *serial += 1;
            write_digits(&mut self.request[*at..], *serial);
        }
        out.extend_from_slice(&self.request);
    }

    fn weight(&self) -> u64 {
        self.weight
    }

    fn answered(&mut self, bytes: &[u8]) -> Option<ParsedReply> {
        let response = Response::front_of(bytes)?;
        if self.kind == Kind::Put && response.status == 200 {
            self.returned.extend(keys_in(response.body));
        }
        let outcome = match response.status {
            200 if self.kind == Kind::Get && response.body.len() < self.body_bytes_min => Err("NotFound".to_owned()),
            200 => Ok(()),
            _ => Err(response.error_name()),
        };
        Some(ParsedReply { bytes: response.bytes, outcome, is_last: response.is_last })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Parser;

    use super::super::args::{Arguments, Command, DynamoDb};
    use super::super::tally::Kind;
    use super::{Dialect, ParsedReply, Requests};

    fn options_of(line: &str) -> DynamoDb {
        let line = format!("slipring-bench dynamodb --connect 127.0.0.1:8000 {line}");
        match Arguments::try_parse_from(line.split_whitespace()).unwrap().command {
            Some(Command::Dynamodb(options)) => options,
            other => panic!("{other:?}"),
        }
    }

    fn body_of(request: &[u8]) -> serde_json::Value {
        let mut headers = [httparse::EMPTY_HEADER; 16];
        let mut head = httparse::Request::new(&mut headers);
        let body = &request[head.parse(request).unwrap().unwrap()..];
        let length = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length")).unwrap();
        assert_eq!(length.value, body.len().to_string().as_bytes());
        serde_json::from_slice(body).unwrap()
    }

    #[test]
    fn puts_have_the_bytes_that_were_asked_for_and_a_key_each() {
        let mut puts = Requests::new(&options_of("--value-bytes 100 --attributes 3 --keys 10000"), Kind::Put);
        let (mut first, mut second) = (Vec::new(), Vec::new());
        puts.ask(&mut first);
        puts.ask(&mut second);
        let (first, second) = (body_of(&first), body_of(&second));
        assert_eq!((&first["TableName"], &first["Item"]["id"]["S"]), (&"bench".into(), &"bench-000000007919".into()));
        assert_eq!(second["Item"]["id"]["S"], "bench-000000005838");
        let bytes: usize = (0..3).map(|at| first["Item"][format!("value{at}")]["S"].as_str().unwrap().len()).sum();
        assert_eq!(bytes, 100);
    }

    #[test]
    fn batches_write_or_delete_each_key_once() {
        for (options, write) in [("--keys 30", "PutRequest"), ("--keys 30 --deletes", "DeleteRequest")] {
            let mut batches = Requests::in_batches(&options_of(options), None);
            // Thirty keys are two batches of fifteen.
            assert_eq!(batches.weight(), 15);
            let mut keys = BTreeSet::new();
            for _ in 0..2 {
                let mut request = Vec::new();
                batches.ask(&mut request);
                for asked in body_of(&request)["RequestItems"]["bench"].as_array().unwrap() {
                    let item = &asked[write];
                    let key = if write == "PutRequest" { &item["Item"]["id"] } else { &item["Key"]["id"] };
                    keys.insert(key["S"].as_str().unwrap().to_owned());
                }
            }
            assert_eq!(keys, (0..30).map(|at| format!("bench-{at:012}")).collect());
        }
    }

    #[test]
    fn only_unprocessed_items_are_resent() {
        let options = options_of("--keys 30");
        let mut batches = Requests::in_batches(&options, None);
        let left = r#"{"UnprocessedItems":{"bench":[{"PutRequest":{"Item":{"id":{"S":"bench-000000000007"}}}}]}}"#;
        for body in [r#"{"UnprocessedItems":{}}"#, left] {
            let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            assert_eq!(batches.answered(answer.as_bytes()).unwrap().outcome, Ok(()));
        }
        assert_eq!(batches.returned, [7]);
        let mut again = Requests::in_batches(&options, Some(batches.returned));
        let mut request = Vec::new();
        again.ask(&mut request);
        assert_eq!(again.weight(), 1);
        assert_eq!(
            body_of(&request)["RequestItems"]["bench"][0]["PutRequest"]["Item"]["id"]["S"],
            "bench-000000000007"
        );
    }

    #[test]
    fn a_get_that_finds_nothing_has_failed() {
        let mut gets = Requests::new(&options_of("--value-bytes 10"), Kind::Get);
        let mut request = Vec::new();
        gets.ask(&mut request);
        assert_eq!(body_of(&request)["Key"]["id"]["S"], "bench-000000007919");
        assert_eq!(
            gets.answered(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"),
            Some(ParsedReply::new(40, Err("NotFound".to_owned())))
        );
        let found = b"HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{\"Item\": 12}";
        assert_eq!(gets.answered(found), Some(ParsedReply::new(found.len(), Ok(()))));
        assert_eq!(
            gets.answered(b"HTTP/1.1 400 Bad\r\nContent-Length: 0\r\n\r\n"),
            Some(ParsedReply::new(39, Err("Status400".to_owned())))
        );
    }

    #[test]
    fn each_kind_of_request_has_its_parameters_and_counts_once() {
        let body = |line: &str, kind| {
            let (mut requests, mut request) = (Requests::new(&options_of(line), kind), Vec::new());
            requests.ask(&mut request);
            assert_eq!(requests.weight(), 1, "{line}");
            body_of(&request)
        };
        assert_eq!(body("--gets --consistent", Kind::Get)["ConsistentRead"], true);
        assert_eq!(body("--write update", Kind::Put)["UpdateExpression"], "ADD visits :one");
        assert!(body("--write conditional-put", Kind::Put)["ConditionExpression"].is_string());
        let puts = &body("--write transaction", Kind::Put)["TransactItems"];
        assert_ne!(puts[0]["Put"]["Item"]["id"], puts[1]["Put"]["Item"]["id"]);
    }

    #[test]
    fn no_two_transactions_have_the_same_token() {
        let mut tokens = BTreeSet::new();
        for _ in 0..2 {
            let mut transactions = Requests::new(&options_of("--write transaction"), Kind::Put);
            for _ in 0..2 {
                let mut request = Vec::new();
                transactions.ask(&mut request);
                tokens.insert(body_of(&request)["ClientRequestToken"].as_str().unwrap().to_owned());
            }
        }
        assert_eq!(tokens.len(), 4);
    }
}
