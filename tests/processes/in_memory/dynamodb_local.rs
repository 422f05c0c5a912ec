//! The command lines of DynamoDB Local work, and so does its database for each key and region.

use std::process::Command;

use serde_json::{Value, json};

use super::{InMemory, command, definition, folder, refusal};
use crate::support::cluster::wait_until;
use crate::support::{dynamodb, http_client};

fn local(flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
    command.args(["-jar", "DynamoDBLocal.jar", "-port", "0"]).args(flags.split(' '));
    command
}

/// Sends a request that claims an access key and a region.
fn ask(node: &InMemory, (key, region): (&str, &str), operation: &str, parameters: &Value) -> Value {
    let credential = format!("{key}/20260101/{region}/dynamodb/aws4_request");
    let authorization = format!("AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders=host, Signature=0");
    let headers = format!("{}Authorization: {authorization}\r\n", dynamodb::headers(operation));
    let answer = http_client::ask(&node.http, "POST /", &headers, &parameters.to_string());
    assert_eq!(answer.status, 200, "{operation}: {}", answer.body);
    answer.json()
}

const CALLERS: [(&str, &str); 3] = [("ann", "us-east-1"), ("bob", "us-east-1"), ("ann", "eu-west-1")];

#[test]
fn the_flags_decide_whether_keys_and_regions_share_their_tables() {
    for (command, expected) in [
        (&mut command(), [1, 1, 1]),
        (command().arg("--separate-databases"), [1, 0, 0]),
        (&mut local("-sharedDb -inMemory -cors * -disableTelemetry"), [1, 1, 1]),
        (&mut local("-inMemory"), [1, 0, 0]),
    ] {
        let node = InMemory::start(command);
        ask(&node, CALLERS[0], "CreateTable", &definition("notes"));
        let listed = CALLERS.map(|caller| ask(&node, caller, "ListTables", &json!({})));
        assert_eq!(listed.map(|list| list["TableNames"].as_array().unwrap().len()), expected, "{command:?}");
        assert!(node.admin(&["scan", "notes"]).status.success(), "the first key has the main database");
        for words in [&["scan", "missing"][..], &["tables"]] {
            let said = String::from_utf8(node.admin(words).stderr).unwrap();
            assert_eq!(said.contains("3 databases"), expected == [1, 0, 0], "{command:?}: {said}");
        }
    }
}

#[test]
fn each_database_has_its_own_seed_tokens_and_reset() {
    let table = definition("notes").to_string();
    let seed = folder(&[("notes.table.json", table.as_bytes()), ("notes.jsonl", br#"{"id": "seeded"}"#)]);
    let node = InMemory::start(local("-inMemory --seed").arg(seed.path()));
    let write_all = || {
        for caller in CALLERS {
            let put = json!({"Put": {"TableName": "notes", "Item": {"id": {"S": format!("{caller:?}")}}}});
            ask(&node, caller, "TransactWriteItems", &json!({"ClientRequestToken": "same", "TransactItems": [put]}));
        }
    };
    let counts = || CALLERS.map(|caller| ask(&node, caller, "Scan", &json!({"TableName": "notes"}))["Count"].take());

    for (selection, expected) in
        [(json!({"access_key": "ann"}), [1, 2, 1]), (json!({"access_key": "bob"}), [2, 1, 2]), (json!({}), [1, 1, 1])]
    {
        write_all();
        assert_eq!(counts(), [2, 2, 2]);
        let answer = node.post("reset", &selection);
        assert_eq!(answer.status, 200, "{}", answer.body);
        assert_eq!(counts(), expected, "{selection}");
    }
}

#[test]
fn each_database_has_its_own_backups() {
    let backups = folder(&[]);
    let node = InMemory::start(local("-inMemory").env("SLIPRING__BACKUP__DIRECTORY", backups.path()));
    let list = |caller| ask(&node, caller, "ListBackups", &json!({}))["BackupSummaries"].take();
    assert_eq!(list(CALLERS[0]), json!([]));
    for caller in CALLERS.into_iter().rev() {
        assert_eq!(list(caller), json!([]));
        ask(&node, caller, "CreateTable", &definition("notes"));
        ask(&node, caller, "CreateBackup", &json!({"TableName": "notes", "BackupName": "own"}));
        wait_until("the backup is finished", || list(caller)[0]["BackupStatus"] == "AVAILABLE");
    }
}

#[test]
fn a_db_path_keeps_the_data_when_the_node_is_killed() {
    let data = folder(&[("shared-local-instance.db", b"DynamoDB Local's")]);
    let start = || InMemory::start(local("-sharedDb -dbPath").arg(data.path()));
    let item = json!({"id": {"S": "a"}});
    let node = start();
    node.ask("CreateTable", &definition("notes"));
    node.ask("PutItem", &json!({"TableName": "notes", "Item": item}));
    assert_eq!(node.post("reset", &json!({})).status, 403);
    assert_eq!(node.post("faults", &json!({"kind": "throttle"})).status, 403);
    drop(node);

    let node = start();
    assert_eq!(dynamodb::item(&node.http, "notes", "a"), item);
    assert!(data.path().join("slipring-data").is_dir());
    assert_eq!(std::fs::read(data.path().join("shared-local-instance.db")).unwrap(), b"DynamoDB Local's");
    assert!(refusal(local("-inMemory -dbPath").arg(data.path())).contains("choose one of them"));
}
