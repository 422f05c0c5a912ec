//! A seed is served whole or not at all, and a bad file is named with its line.

use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use super::{InMemory, definition, folder, refusal, seeded};
use crate::support::cluster::{Cluster, admin, http_get, wait_until};
use crate::support::dynamodb::{self, Connection};

fn pretty(name: &str) -> String {
    format!("{:#}\n", definition(name))
}

/// As PowerShell's `>` writes a text.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn the_example_is_served_with_its_index_at_once() {
    let seed = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/seed");
    // The seed must not depend on the console's connection, or on one worker.
    let node =
        InMemory::start(seeded(&seed).env("SLIPRING__CONSOLE__ENABLED", "false").env("SLIPRING__NODE__WORKERS", "3"));
    let query = json!({
        "TableName": "orders",
        "IndexName": "by-customer",
        "KeyConditionExpression": "customer = :name",
        "ExpressionAttributeValues": {":name": {"S": "ada"}},
    });
    assert_eq!(node.ask("Query", &query)["Count"], 2);
    assert_eq!(dynamodb::item(&node.http, "orders", "o-1")["total"], json!({"N": "12.5"}));
}

#[test]
fn files_of_windows_and_of_every_format_load_in_the_order_of_their_names() {
    let marked = format!("\u{feff}{}", pretty("Notes.v2").replace('\n', "\r\n"));
    let seed = folder(&[
        ("people.table.json", &utf16(&pretty("people"))),
        ("people.csv", &utf16("id;name\na;Zoë\n")),
        ("notes.table.json", marked.as_bytes()),
        ("notes.1.jsonl", "\u{feff}{\"id\": \"a\", \"n\": 1}\r\n{\"id\": \"b\", \"n\": 1}\r\n".as_bytes()),
        ("notes.2.json", br#"{"Items": [{"id": {"S": "b"}, "n": {"NS": ["2"]}}], "ScannedCount": 1}"#),
        ("empty.table.json", pretty("empty").as_bytes()),
        ("empty.jsonl", b""),
        ("README.md", b"Test data."),
    ]);
    let node = InMemory::start(&mut seeded(seed.path()));
    assert_eq!(node.ask("ListTables", &json!({}))["TableNames"], json!(["Notes.v2", "empty", "people"]));
    assert_eq!(dynamodb::item(&node.http, "people", "a")["name"], json!({"S": "Zoë"}));
    assert_eq!(dynamodb::item(&node.http, "Notes.v2", "a")["n"], json!({"N": "1"}));
    assert_eq!(dynamodb::item(&node.http, "Notes.v2", "b")["n"], json!({"NS": ["2"]}));
}

#[test]
fn no_surface_shows_a_part_of_the_seed() {
    const ITEMS: usize = 10_000;
    let lines: String = (1..=ITEMS).map(|id| format!("{{\"id\": \"{id}\"}}\n")).collect();
    let seed = folder(&[("notes.table.json", pretty("notes").as_bytes()), ("notes.jsonl", lines.as_bytes())]);
    let mut cluster = Cluster::prepare(1, &[]);
    let mut command = cluster.nodes[0].command();
    command.args(["--in-memory", "--seed"]).arg(seed.path()).stdout(Stdio::null()).stderr(Stdio::null());
    cluster.nodes[0].adopt(command.spawn().unwrap());
    let node = &cluster.nodes[0];
    let count = || {
        let scan = json!({"TableName": "notes", "Select": "COUNT", "ConsistentRead": true});
        let answer = Connection::open(&node.http).unwrap().ask("Scan", &scan).unwrap();
        (answer.status != 503).then(|| answer.json()["Count"].take())
    };

    wait_until("/health says that the seed loads", || {
        let Some((status, text)) = http_get(&node.http, "/health") else { return false };
        assert_eq!(status, 503, "{text}");
        text.contains("loading the seed of `notes`")
    });
    std::thread::scope(|threads| {
        threads.spawn(|| wait_until("a scan is answered", || count().inspect(|n| assert_eq!(*n, ITEMS)).is_some()));
        threads.spawn(|| {
            // This is the container's health check.
            wait_until("`status` is answered", || admin(node, &["status"]).status.success());
            assert!(admin(node, &["get", "notes", &ITEMS.to_string()]).status.success());
        });
        node.wait_until_ready();
        assert_eq!(count(), Some(Value::from(ITEMS)));
    });
}

#[test]
fn a_bad_file_ends_the_node_and_is_named() {
    let (table, keyless) = (pretty("notes"), pretty("other").replace("\"HASH\"", "\"RANGE\""));
    let cases: [(&str, &[u8], &str); 11] = [
        ("notes.jsonl", b"{\"id\": \"a\"}\n{\"id\": }\n", "notes.jsonl: line 2: malformed JSON"),
        ("notes.jsonl", b"{\"id\": \"a\"}\n{\"id\": \"b\"}\n{\"id\": 3}\n", "notes.jsonl: line 3: "),
        ("notes.json", b"[{\"id\": \"a\"},\n{\"id\" \"b\"}]\n", "line 2"),
        ("notes.csv", b"id,text\na,b\nc,\"d\n", "line 3"),
        ("notes.csv", b"id,text\na,f\xfcr\n", "for a seed, change the file"),
        ("other.table.json", b"{\n\"TableName\": \"other\",\n}", "line 3"),
        ("other.table.json", b"{\n\"TableName\": \"f\xfcr\"}", "line 2 is not UTF-8"),
        ("other.table.json", keyless.as_bytes(), "CreateTable refuses it: ValidationException"),
        ("other.table.json", table.as_bytes(), "CreateTable refuses it: ResourceInUseException"),
        ("note.jsonl", b"{\"id\": \"a\"}\n", "belongs to no table"),
        ("notes.yaml", b"id: a\n", "is neither"),
    ];
    for (name, bytes, expected) in cases {
        let seed = folder(&[("notes.table.json", table.as_bytes()), (name, bytes)]);
        let said = refusal(&mut seeded(seed.path()));
        assert!(said.contains(name) && said.contains(expected), "{name}, {expected}: {said}");
    }
    let empty = folder(&[]);
    assert!(refusal(&mut seeded(empty.path())).contains("no table to create"));
    assert!(refusal(&mut seeded(&empty.path().join("missing"))).contains("missing cannot be read"));
}

#[test]
fn a_durable_node_takes_no_seed() {
    let (cluster, seed) = (Cluster::prepare(1, &[]), folder(&[("notes.table.json", pretty("notes").as_bytes())]));
    let said = refusal(cluster.nodes[0].command().arg("--seed").arg(seed.path()));
    assert!(said.contains("--seed needs --in-memory"), "{said}");
    assert!(!cluster.nodes[0].data_dir.exists());
}
