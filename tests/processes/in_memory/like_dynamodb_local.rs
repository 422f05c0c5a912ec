//! `--like-dynamodb-local` gives DynamoDB Local's answers. Its command line alone gives AWS's.

use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{InMemory, definition, folder, refusal};
use crate::support::cluster::holds_within;
use crate::support::{dynamodb, http_client};

fn command(flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
    command.args(flags.split(' '));
    command
}

/// Starts one node with the flag, and one without it.
fn local_and_aws() -> [InMemory; 2] {
    let lines = ["-inMemory -port 0 --like-dynamodb-local", "-inMemory -port 0"];
    lines.map(|flags| InMemory::start(&mut command(flags)))
}

fn message(node: &InMemory, operation: &str, parameters: &Value) -> Value {
    let answer = http_client::ask(&node.http, "POST /", &dynamodb::headers(operation), &parameters.to_string());
    assert_eq!(answer.status, 400, "{operation}: {}", answer.body);
    answer.json()["message"].take()
}

#[test]
fn probes_get_400_and_only_browsers_get_the_console() {
    let nodes = local_and_aws();
    for (what, headers, expected) in [
        ("GET /", "", [400, 200]),
        ("HEAD /", "", [400, 200]),
        ("GET /", "Accept: text/html, image/gif, image/jpeg\r\nUser-Agent: Java/17.0.9\r\n", [400, 303]),
        ("GET /", "Accept: text/html\r\nUser-Agent: Mozilla/5.0\r\n", [303, 303]),
        ("GET /health", "", [200, 200]),
    ] {
        let statuses = nodes.each_ref().map(|node| http_client::ask(&node.http, what, headers, "").status);
        assert_eq!(statuses, expected, "{what} {headers}");
    }
    let refused = http_client::ask(&nodes[0].http, "GET /", "", "").json();
    assert_eq!(refused["__type"], "com.amazonaws.dynamodb.v20120810#MissingAuthenticationToken");
}

#[test]
fn errors_about_tables_have_the_words_of_each_server() {
    let [local, aws] = local_and_aws();
    let table = json!({"TableName": "notes"});
    let put = json!({"TableName": "notes", "Item": {"id": {"S": "a"}}});
    for (operation, parameters) in [
        ("Scan", &table),
        ("DescribeTable", &table),
        ("DeleteTable", &table),
        ("PutItem", &put),
        ("TransactWriteItems", &json!({"TransactItems": [{"Put": put}]})),
        ("ExecuteStatement", &json!({"Statement": "SELECT * FROM notes"})),
    ] {
        assert_eq!(message(&local, operation, parameters), "Cannot do operations on a non-existent table");
        assert!(message(&aws, operation, parameters).to_string().contains("Requested resource not found"));
    }
    for (node, expected) in [(local, "Cannot create preexisting table"), (aws, "Table already exists: notes")] {
        node.ask("CreateTable", &definition("notes"));
        assert_eq!(message(&node, "CreateTable", &definition("notes")), expected);
    }
}

#[test]
fn a_deleted_table_is_described_as_it_was() {
    let [local, aws] = local_and_aws();
    let table = json!({"TableName": "notes"});
    local.ask("CreateTable", &definition("notes"));
    local.ask("PutItem", &json!({"TableName": "notes", "Item": {"id": {"S": "a"}}}));
    let described = local.ask("DescribeTable", &table);
    assert_eq!(local.ask("DeleteTable", &table)["TableDescription"], described["Table"]);
    assert_eq!(local.ask("ListTables", &json!({}))["TableNames"], json!([]));

    aws.ask("CreateTable", &definition("notes"));
    let summary = aws.ask("DeleteTable", &table)["TableDescription"].take();
    assert_eq!(summary["TableStatus"], "DELETING");
    assert!(summary["KeySchema"].is_null());
}

#[test]
fn an_expired_item_goes_long_before_a_minute_has_passed() {
    let data = folder(&[]);
    for flags in ["--like-dynamodb-local -port 0 -inMemory", "--like-dynamodb-local -port 0 -dbPath ."] {
        let node = InMemory::start(command(flags).current_dir(data.path()));
        node.ask("CreateTable", &definition("notes"));
        let expiry = json!({"Enabled": true, "AttributeName": "until"});
        node.ask("UpdateTimeToLive", &json!({"TableName": "notes", "TimeToLiveSpecification": expiry}));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let item = json!({"id": {"S": "a"}, "until": {"N": now.as_secs().to_string()}});
        node.ask("PutItem", &json!({"TableName": "notes", "Item": item}));
        let is_gone = || dynamodb::item(&node.http, "notes", "a").is_null();
        assert!(holds_within(Duration::from_secs(30), is_gone), "{flags}");
    }
}

#[test]
fn a_playground_refuses_the_flag() {
    let refused = refusal(&mut command("--like-dynamodb-local playground"));
    assert!(refused.contains("--like-dynamodb-local") && refused.contains("playground"), "{refused}");
}
