//! A test injects faults into an in-memory node, and resets it to its seed.

use std::time::{Duration, Instant};

use serde_json::json;

use super::{InMemory, command, definition, folder, seeded};
use crate::support::cluster::wait_until;
use crate::support::dynamodb::Connection;
use crate::support::http_client;

#[test]
fn a_reset_leaves_only_the_seed() {
    let table = definition("notes").to_string();
    let seed = folder(&[("notes.table.json", table.as_bytes()), ("notes.jsonl", br#"{"id": "seeded"}"#)]);
    let node = InMemory::start(seeded(seed.path()).env("SLIPRING__NODE__WORKERS", "2"));
    let mut protected = definition("protected");
    protected["DeletionProtectionEnabled"] = true.into();
    protected["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    node.ask("CreateTable", &protected);
    let mut dropped = definition("dropped");
    dropped["StreamSpecification"] = protected["StreamSpecification"].clone();
    node.ask("CreateTable", &dropped);
    node.ask("DeleteTable", &json!({"TableName": "dropped"}));
    node.ask("DeleteItem", &json!({"TableName": "notes", "Key": {"id": {"S": "seeded"}}}));
    node.ask("PutItem", &json!({"TableName": "notes", "Item": {"id": {"S": "later"}}}));
    assert!(node.admin(&["put", "kv", "a", r#"{"n": 1}"#]).status.success());
    assert_eq!(node.post("faults", &json!({"kind": "throttle"})).status, 200);

    assert_eq!(node.post("reset", &json!({})).json(), json!({"pending": []}));
    assert_eq!(node.ask("ListTables", &json!({}))["TableNames"], json!(["notes"]));
    assert_eq!(node.ask("ListStreams", &json!({}))["Streams"], json!([]));
    assert_eq!(node.ask("Scan", &json!({"TableName": "notes"}))["Items"], json!([{"id": {"S": "seeded"}}]));
    assert_eq!(node.admin(&["get", "kv", "a"]).status.code(), Some(3));
}

#[test]
fn no_request_sees_a_reset_half_done() {
    let lines: String = (0..200).map(|id| format!("{{\"id\": \"{id}\"}}\n")).collect();
    let table = definition("notes").to_string();
    let seed = folder(&[("notes.table.json", table.as_bytes()), ("notes.jsonl", lines.as_bytes())]);
    let node = InMemory::start(&mut seeded(seed.path()));
    std::thread::scope(|threads| {
        let resets = threads.spawn(|| (0..10).all(|_| node.post("reset", &json!({})).status == 200));
        while !resets.is_finished() {
            assert_eq!(node.ask("Scan", &json!({"TableName": "notes", "Select": "COUNT"}))["Count"], 200);
        }
        assert!(resets.join().unwrap());
    });
}

#[test]
fn a_seed_that_has_gone_bad_is_not_served_in_part() {
    let seed = folder(&[("notes.table.json", definition("notes").to_string().as_bytes()), ("notes.jsonl", b"")]);
    let node = InMemory::start(&mut seeded(seed.path()));
    for (lines, statuses) in [("{\"id\": \"a\"}\n{bad\n", (500, 400)), ("{\"id\": \"a\"}\n", (200, 200))] {
        std::fs::write(seed.path().join("notes.jsonl"), lines).unwrap();
        let reset = node.post("reset", &json!({}));
        let scan = Connection::open(&node.http).unwrap().ask("Scan", &json!({"TableName": "notes"})).unwrap();
        assert_eq!((reset.status, scan.status), statuses);
    }
}

#[test]
fn a_server_error_has_no_effect_and_a_delayed_write_has_one_at_once() {
    let node = InMemory::start(&mut command());
    node.ask("CreateTable", &definition("notes"));
    let put = json!({"TableName": "notes", "Item": {"id": {"S": "a"}}});
    let count = || node.ask("Scan", &json!({"TableName": "notes"}))["Count"].take();
    node.post("faults", &json!({"kind": "server-error"}));
    assert_eq!(Connection::open(&node.http).unwrap().ask("PutItem", &put).unwrap().status, 500);
    assert_eq!(count(), 0);

    node.post("faults", &json!({"kind": "delay", "delay_ms": 300}));
    let began = Instant::now();
    assert_eq!(count(), 0);
    assert!(began.elapsed() >= Duration::from_millis(300));

    node.post("faults", &json!({"kind": "delay", "delay_ms": 600_000, "operation": "PutItem"}));
    let http = node.http.clone();
    let waiting = std::thread::spawn(move || Connection::open(&http).unwrap().ask("PutItem", &put).is_ok());
    wait_until("the write is applied", || count() == 1);
    assert_eq!(node.post("reset", &json!({})).status, 200);
    drop(node);
    assert!(!waiting.join().unwrap());
}

#[test]
fn only_the_items_of_the_named_table_stay_unprocessed() {
    let node = InMemory::start(&mut command());
    node.ask("CreateTable", &definition("notes"));
    node.ask("CreateTable", &definition("other"));
    node.post("faults", &json!({"kind": "unprocessed", "table": "notes"}));
    let puts = ["a", "b"].map(|id| json!({"PutRequest": {"Item": {"id": {"S": id}}}}));
    let reply = node.ask("BatchWriteItem", &json!({"RequestItems": {"notes": puts, "other": puts}}));
    assert_eq!(reply["UnprocessedItems"], json!({"notes": [puts[1]]}));
}

#[test]
fn mistakes_and_foreign_pages_change_nothing() {
    let node = InMemory::start(&mut command());
    node.ask("CreateTable", &definition("notes"));
    for (route, body, expected) in [
        ("faults", json!({"kind": "slow"}), "drop-reply"),
        ("faults", json!({"kind": "throttle", "tables": "notes"}), "unknown field `tables`"),
        ("reset", json!({"table": "other"}), "unknown field `table`"),
        ("reset", json!({"access_key": "ann"}), "share one database"),
    ] {
        let answer = node.post(route, &body);
        assert!(answer.status == 400 && answer.body.contains(expected), "{answer:?}");
    }
    assert_eq!(http_client::ask(&node.http, "GET /testing/reset", "", "").status, 404);
    assert_eq!(http_client::ask(&node.http, "POST /testing/reset", "Origin: https://example.com\r\n", "").status, 403);
    node.ask("Scan", &json!({"TableName": "notes"}));
}

mod needs_python {
    use std::io::Write as _;
    use std::process::Command;

    use super::{InMemory, command};
    use crate::support::python::{Environment, clients_folder};

    #[test]
    #[ignore = "needs Python, and a network to install boto3"]
    fn boto3_recovers_from_each_fault_and_only_an_admin_injects_them() {
        let python = Environment::with_requirements();
        let mut keys = tempfile::NamedTempFile::new().unwrap();
        writeln!(keys, "admin 0123456789abcdef0123 admin\nwriter 0123456789abcdef0123 write").unwrap();
        let mut command = command();
        command.env("SLIPRING__HTTP__ACCESS_KEYS_FILE", keys.path()).env("SLIPRING__CLUSTER__INSECURE", "true");
        let node = InMemory::start(&mut command);
        let mut script = Command::new(python.python());
        script.arg(clients_folder().join("injected_faults.py")).arg(format!("http://{}", node.http));
        let ran = script.output().unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    }
}
