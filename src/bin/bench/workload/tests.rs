use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use clap::Parser;
use serde::Deserialize;
use serde_json::{Value, json};

use super::clients::Script;
use super::mix::Mix;
use super::table::{Operation, Table};
use super::{Loading, clients, run};
use crate::args::{Arguments, Command, Workload, WorkloadName};
use crate::http::Response;
use crate::pacer::{Pacer, Schedule};
use crate::run::NEVER;
use crate::tally::Kind;

const LOADED: u64 = 2000;

fn parse(line: &str) -> Option<Workload> {
    let line = format!("slipring-bench workload {line}");
    match Arguments::try_parse_from(line.split_whitespace()).ok()?.command {
        Some(Command::Workload(options)) => options.check().is_ok().then_some(options),
        _ => None,
    }
}

fn offline(line: &str) -> Option<Workload> {
    parse(&format!("{line} --connect unused"))
}

fn draw(mix: &mut Mix, count: usize) -> Vec<Operation> {
    std::iter::from_fn(|| mix.next()).take(count).collect()
}

fn body_of(table: &mut Table<'_>, operation: &Operation) -> Value {
    serde_json::from_str(table.request(operation).split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn items(numbers: impl IntoIterator<Item = u64>) -> Vec<Value> {
    let options = offline("put").unwrap();
    let mut table = Table::new(&options, 1);
    numbers.into_iter().map(|item| body_of(&mut table, &Operation::Put(item))["Item"].take()).collect()
}

/// Starts a server that gives these replies, and `{}` after them. Returns the options of one
/// connection to it, and the bodies that it receives.
fn serve(line: &str, replies: Vec<Value>) -> (Workload, Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let options = parse(&format!("{line} --outstanding 1 --connect {}", listener.local_addr().unwrap())).unwrap();
    let ((bodies, received), mut replies) = (channel(), replies.into_iter());
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(&stream);
            while (&mut reader).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                bodies.send(Value::deserialize(&mut serde_json::Deserializer::from_reader(&mut reader)).unwrap()).ok();
                let body = replies.next().unwrap_or(json!({})).to_string();
                let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                (&stream).write_all(response.as_bytes()).unwrap();
            }
        }
    });
    (options, received)
}

#[test]
fn arguments_that_do_not_fit_the_table_are_refused() {
    for line in ["--load", "a --rate 100", "index-query --keys 4000"] {
        assert!(offline(line).is_some(), "{line}");
    }
    for line in ["", "a --load", "a --keys 2001", "a --attributes 0", "a --value-bytes 9000", "a --rate 0", "a --gets"]
    {
        assert!(offline(line).is_none(), "{line}");
    }
}

#[test]
fn each_ycsb_workload_has_its_shares_of_operations() {
    let table = [
        (WorkloadName::A, [("Get", 50), ("Update", 50)]),
        (WorkloadName::B, [("Get", 95), ("Update", 5)]),
        (WorkloadName::C, [("Get", 100), ("Update", 0)]),
        (WorkloadName::D, [("Get", 95), ("Put", 5)]),
        (WorkloadName::E, [("Query", 95), ("Put", 5)]),
        (WorkloadName::F, [("Get", 50), ("ReadModifyWrite", 50)]),
    ];
    for (name, shares) in table {
        let drawn = draw(&mut Mix::new(name, LOADED, 1), 10_000);
        for (variant, percent) in shares {
            let count = drawn.iter().filter(|operation| format!("{operation:?}").starts_with(variant)).count();
            assert!(count.abs_diff(percent * 100) < 150, "{name:?} has {count} of {variant}");
        }
    }
}

#[test]
fn an_insert_is_read_often_but_only_after_it_is_acknowledged() {
    let mut mix = Mix::new(WorkloadName::D, LOADED, 1);
    let drawn = draw(&mut mix, 1000);
    assert!(drawn.iter().all(|operation| matches!(operation, Operation::Get(..LOADED) | Operation::Put(LOADED..))));
    mix.succeeded(Operation::Put(LOADED + 7));
    let reads = draw(&mut mix, 1000).into_iter().filter(|operation| *operation == Operation::Get(LOADED + 7));
    assert!(reads.count() > 50);
}

#[test]
fn a_query_stays_within_one_collection() {
    for operation in draw(&mut Mix::new(WorkloadName::E, LOADED, 1), 1000) {
        if let Operation::Query { first, items } = operation {
            assert!(first < LOADED && first % 100 + items <= 100, "{operation:?}");
        }
    }
}

#[test]
fn batches_repeat_no_item_until_all_are_written() {
    let mut written = BTreeSet::new();
    for operation in draw(&mut Mix::new(WorkloadName::BatchWrite, LOADED, 1), 80) {
        let Operation::Batch(items) = operation else { panic!("{operation:?}") };
        written.extend(items);
    }
    assert!(written.into_iter().eq(0..LOADED));
}

#[test]
fn a_group_has_items_of_twenty_collections() {
    let mut groups: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for item in items(0..4000) {
        groups.entry(item["tag"].to_string()).or_default().insert(item["id"].to_string());
    }
    assert_eq!(groups.values().map(BTreeSet::len).collect::<Vec<_>>(), [20; 200]);
}

#[test]
fn items_have_values_of_their_own_and_of_the_given_size() {
    let values = |item: &Value| (0..10).map(|at| item[format!("value{at}")]["S"].as_str().unwrap()).collect();
    let different: BTreeSet<String> = items(0..2).iter().map(values).collect();
    assert_eq!(different.iter().map(String::len).collect::<Vec<_>>(), [1024; 2]);
}

#[test]
fn requests_name_their_items() {
    let options = offline("get --consistent").unwrap();
    let mut table = Table::new(&options, 1);
    for (operation, path, expected) in [
        (Operation::Get(307), "/Key", json!({"id": {"S": "bench-000000000003"}, "slot": {"N": "7"}})),
        (Operation::Get(307), "/ConsistentRead", json!(true)),
        (Operation::Update(307), "/Key/slot/N", json!("7")),
        (Operation::Query { first: 307, items: 20 }, "/ExpressionAttributeValues/:slot/N", json!("7")),
        (Operation::IndexQuery(307), "/ExpressionAttributeValues/:tag/S", json!("group-000000000007")),
        (Operation::Scan { after: 307 }, "/ExclusiveStartKey/slot/N", json!("7")),
        (Operation::Batch(vec![1, 307]), "/RequestItems/workloads/1/PutRequest/Item/slot/N", json!("7")),
        (Operation::Transaction([1, 307]), "/TransactItems/1/Put/Item/slot/N", json!("7")),
    ] {
        assert_eq!(body_of(&mut table, &operation).pointer(path), Some(&expected), "{operation:?}");
    }
}

#[test]
fn a_reply_without_the_expected_items_is_a_failure() {
    let options = offline("get").unwrap();
    let (table, all) = (Table::new(&options, 1), items(0..200));
    let check = |operation: &Operation, status, body: &Value| {
        table.check(operation, &Response { bytes: 0, status, body: body.to_string().as_bytes(), is_last: false })
    };
    let (item, page) = (|item: &Value| json!({"Item": item}), |items: &[Value]| json!({"Items": items}));
    let group = items((0..LOADED).step_by(100));
    for (operation, right, wrong) in [
        (Operation::Get(0), item(&all[0]), json!({})),
        (Operation::Get(0), item(&all[0]), item(&all[100])),
        (Operation::Get(0), item(&all[0]), item(&json!({"id": all[0]["id"], "value0": all[0]["value0"]}))),
        (Operation::Query { first: 0, items: 20 }, page(&all[..20]), page(&all[..19])),
        (Operation::IndexQuery(0), page(&group), page(&group[1..])),
        (Operation::Scan { after: 49 }, page(&all[50..150]), json!({"Items": all[50..149], "LastEvaluatedKey": {}})),
        (Operation::Scan { after: 49 }, page(&all[50..100]), page(&all[50..99])),
    ] {
        assert_eq!(check(&operation, 200, &right), Ok(()), "{operation:?}");
        assert_eq!(check(&operation, 200, &wrong), Err("MissingItems".to_owned()), "{operation:?}");
        assert_eq!(check(&operation, 503, &right), Err("Status503".to_owned()), "{operation:?}");
    }
}

#[test]
fn a_read_modify_write_counts_once_and_writes_only_what_it_has_found() {
    let (options, received) = serve("f", vec![json!({"Item": items([7])[0]})]);
    let mut script = Loading { waiting: vec![Operation::ReadModifyWrite(7); 2], failed: Vec::new() };
    let now = Instant::now();
    let tally = clients(&options, 1).unwrap().run(&mut script, Pacer::Closed, now..now + NEVER).unwrap();
    let updates: Vec<bool> = received.try_iter().map(|body| body["UpdateExpression"].is_string()).collect();
    assert_eq!(updates, [false, true, false]);
    let counts: Vec<_> = tally.rows().map(|(kind, row)| (kind, row.latency_ns.len(), row.failed())).collect();
    assert_eq!(counts, [(Kind::Put, 1, 1)]);
}

#[test]
fn at_a_fixed_rate_latency_counts_from_when_an_operation_was_due() {
    let (options, received) = serve("put", Vec::new());
    let clients = clients(&options, 1).unwrap();
    // The schedule is a second behind, and its first two operations are the warm-up.
    let start = Instant::now() - Duration::from_secs(1);
    let counted = start + Duration::from_millis(150)..start + Duration::from_millis(1150);
    let pacer = Pacer::Open(Schedule::new(start, 10.0));
    let tally = clients.run(&mut Mix::new(WorkloadName::Put, LOADED, 1), pacer, counted).unwrap();
    let (_, puts) = tally.rows().next().unwrap();
    assert_eq!((received.try_iter().count(), puts.latency_ns.len()), (12, 10));
    assert!(puts.latency_ns.max() >= 800_000_000);
}

fn active_table() -> Value {
    json!({"Table": {"TableStatus": "ACTIVE", "GlobalSecondaryIndexes": [{"IndexStatus": "ACTIVE"}]}})
}

fn missing_table() -> Value {
    json!({"__type": "com.amazonaws.dynamodb.v20120810#ResourceNotFoundException"})
}

#[test]
fn loading_creates_a_missing_table_and_waits_for_its_index() {
    let building = json!({"Table": {"TableStatus": "ACTIVE", "GlobalSecondaryIndexes": [{"IndexStatus": "CREATING"}]}});
    let replies = vec![missing_table(), json!({}), building, active_table()];
    let (options, received) = serve("--load --keys 2000 --value-bytes 10", replies);
    assert_eq!(run(&options).unwrap(), 0);
    let bodies: Vec<Value> = received.try_iter().collect();
    assert_eq!(bodies[1]["GlobalSecondaryIndexes"][0]["IndexName"], "by-tag");
    assert_eq!(bodies.iter().position(|body| body["RequestItems"].is_object()), Some(4));
}

#[test]
fn a_run_ends_at_once_if_its_table_is_missing_or_cannot_be_created() {
    let denied = json!({"__type": "com.amazon.coral.service#AccessDeniedException", "message": "not for you"});
    for (line, said) in [("get", "workload --load"), ("--load", "could not be created: not for you")] {
        let (options, _received) = serve(line, vec![missing_table(), denied.clone()]);
        let error = run(&options).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn a_run_ends_at_once_if_its_table_has_an_invalid_name_or_another_definition() {
    let keyed_by = |names: &[&str]| {
        let keys: Vec<Value> = names.iter().map(|name| json!({"AttributeName": name})).collect();
        json!({"Table": {"KeySchema": keys}})
    };
    let invalid = json!({"__type": "com.amazon.coral.validate#ValidationException", "message": "too short"});
    let cases = [
        ("--load", invalid, "cannot be used: too short"),
        ("--load", keyed_by(&["id"]), "the sort key `slot`"),
        ("index-query", keyed_by(&["id", "slot"]), "the global index `by-tag`"),
    ];
    for (line, described, said) in cases {
        let (options, _received) = serve(line, vec![described]);
        let error = run(&options).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn loading_writes_every_item_and_repeats_an_unprocessed_batch() {
    let unprocessed = json!({"UnprocessedItems": {"workloads": [{"PutRequest": {"Item": items([1999])[0]}}]}});
    let (options, received) = serve("--load --keys 2000 --value-bytes 10", vec![active_table(), unprocessed]);
    assert_eq!(run(&options).unwrap(), 0);
    let puts =
        received.try_iter().skip(2).flat_map(|body| body["RequestItems"]["workloads"].as_array().unwrap().clone());
    let key = |item: &Value| format!("{} {}", item["id"], item["slot"]);
    assert_eq!(puts.map(|put| key(&put["PutRequest"]["Item"])).collect::<BTreeSet<_>>().len(), 2000);
}
