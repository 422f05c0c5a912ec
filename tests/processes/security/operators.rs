//! `slipring-admin` acts with an access key. The node enforces its rights, and logs work on items.

use std::process::{Command, Output};

use serde_json::{Value, json};
use slipring_client::{CallError, Client, ConnectOptions, Secret, requests};
use slipring_item::{AttributeValue, Item, Key, KeyValue, SettingChange, Stream, TableBinding, TableName, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::admin::DescribeStatus;
use slipring_messages::backup::{BackupTask, StartBackupTask};
use slipring_messages::client::{DescribeTables, Scan};
use slipring_messages::console::{JobPart, ReadJob};
use slipring_messages::index::DescribeIndexes;
use slipring_messages::metadata::ChangeTables;
use slipring_messages::statement::RunStatement;
use slipring_messages::streams::{DescribeStreamSource, DescribeStreams, ReadStream, StreamStart};
use slipring_metadata::TableChange;
use slipring_wire::handshake::{KeyName, Role};
use slipring_wire::operation::BridgeRequest;

use super::roles::{SECRET, audit_record, call, key_file, manual_allows, signed, started, started_with, write_beside};
use crate::console::roles::{arguments, commands, sign_in};
use crate::console::{run, visit};
use crate::support::cluster::{Node, admin, ask, connect_options, eventually};

const BEGUN: &str = "items were requested";
const ENDED: &str = "the requests for items have ended";

/// Runs `slipring-admin` with this file of a key. The cluster secret is in its environment too.
pub(super) fn with_file(node: &Node, content: &str, words: &[&str]) -> Output {
    admin(node, &[&["--access-key-file", &write_beside(node, "operator", content)], words].concat())
}

fn as_key(node: &Node, key: &str, words: &[&str]) -> Output {
    with_file(node, &format!("{key} {SECRET}\n"), words)
}

pub(super) fn assert_ends(output: &Output, code: i32, words: &str) {
    let text = [&output.stdout[..], &output.stderr].map(String::from_utf8_lossy).concat();
    assert!(output.status.code() == Some(code) && text.contains(words), "{:?}: {text}", output.status);
}

async fn connect(node: &Node, role: Role, secret: Secret) -> Client {
    let options = ConnectOptions { role, secret: Some(secret), ..connect_options() };
    Client::connect(&node.bridge, options).await.expect("it is admitted")
}

async fn connect_as(node: &Node, key: &str) -> Client {
    connect(node, Role::Admin, Secret::of_key(KeyName { id: key.to_owned(), session_token: None }, SECRET.into())).await
}

async fn denial<M: BridgeRequest>(client: &Client, request: &M) -> Option<String> {
    client.request_if_allowed(request, None).await.err()
}

fn scan(table: &str) -> Scan {
    Scan { trace: TraceId(1), table: table.to_owned(), cursor: None, until: None, limit: 9, r: None, timeout_ms: None }
}

fn records(node: &Node, message: &str) -> Vec<Value> {
    let lines: Vec<Value> = node.log_text().lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let records = lines.into_iter().map(|line| line.get("fields").cloned().unwrap_or(line));
    records.filter(|record| record["message"] == message).collect()
}

/// With the arguments of this test, these find nothing to change, and so ask for no change.
const FIND_NOTHING: [&str; 5] = ["index drop", "drop-streams", "task cancel", "task retry", "cluster commit"];

#[test]
fn every_command_needs_what_it_needs_in_the_console() {
    let cluster = started();
    let node = &cluster.nodes[0];
    let file = write_beside(node, "items.jsonl", "{\"id\": \"a\"}\n");
    let mut wrong = Vec::new();
    for command in commands().iter().filter(|command| !["watch", "sync"].iter().any(|it| command.starts_with(it))) {
        let line = match command.as_str() {
            "import" => format!("import TABLE {file}"),
            "export" => "export TABLE".to_owned(),
            "cluster declare-lost" => "cluster declare-lost any --confirm".to_owned(),
            "update" => {
                ask(node, &["put", "mine", "matching", r#"{"n": 0}"#]);
                "update TABLE 'set m = 1' --where 'n = 0' --confirm TABLE".to_owned()
            }
            _ => format!("{command} {}", arguments(command)),
        };
        // The weakest role that may run it, and the strongest one that may not.
        let roles = ["read", "write", "admin"];
        let needed = roles.iter().position(|role| manual_allows(role, command)).unwrap();
        let mut cases = vec![(format!("{}-mine", roles[needed]), "other", command == "tables")];
        cases.extend(needed.checked_sub(1).map(|weaker| (roles[weaker].to_owned(), "mine", false)));
        cases.push((format!("{}{}", roles[needed], if line.contains("TABLE") { "-mine" } else { "" }), "mine", true));
        for (key, table, is_allowed) in cases {
            let words = slipring_admin::words::split(&line.replace("TABLE", table)).unwrap();
            let output = as_key(node, &key, &words.iter().map(String::as_str).collect::<Vec<_>>());
            let said = format!("{words:?} as {key}: {}", String::from_utf8_lossy(&output.stderr));
            let is_right = match output.status.code().unwrap() {
                7 => !is_allowed && said.contains("AccessDeniedException"),
                0 => is_allowed,
                _ => is_allowed || FIND_NOTHING.contains(&command.as_str()),
            };
            wrong.extend((!is_right).then_some(said));
        }
        if command == "drop" {
            assert_ends(&as_key(node, "admin-mine", &["create", "mine", "--key", "id"]), 0, "mine");
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_key_that_only_reads_previews_a_change_of_many_items_but_cannot_make_it() {
    let cluster = started();
    let node = &cluster.nodes[0];
    ask(node, &["put", "mine", "a", r#"{"n": 0}"#]);
    let commands: [&[&str]; 2] = [&["update", "mine", "set m = 1"], &["delete", "mine"]];
    for command in commands {
        let run = |key, last| as_key(node, key, &[command, &["--where", "n = 0", last]].concat());
        assert_ends(&run("read-mine", "--dry-run"), 0, "1 item would be");
        assert_ends(&run("read-mine", "--confirm=mine"), 7, "AccessDeniedException");
        assert_ends(&run("write-mine", "--confirm=mine"), 0, "1 item ");
    }
    assert_eq!(ask(node, &["count", "mine"])["items"], 0);
}

#[tokio::test]
async fn a_program_that_checks_nothing_reaches_no_other_table() {
    let cluster = started();
    let node = &cluster.nodes[0];
    ask(node, &["alter", "other", "--stream", "new-and-old-images"]);
    ask(node, &["index", "create", "other", "by-a", "--key", "a"]);
    let (all, limited) = (connect_as(node, "admin").await, connect_as(node, "admin-mine").await);
    let tables = all.request(&DescribeTables).await.unwrap();
    let [mine, other] = ["mine", "other"].map(|name| tables.iter().find(|it| it.name.as_str() == name).unwrap());
    let stream = all.request(&DescribeStreams::default()).await.unwrap().remove(0);

    assert_eq!(limited.request(&DescribeTables).await.unwrap(), std::slice::from_ref(mine));
    assert_eq!(limited.request(&DescribeStreams::default()).await.unwrap(), []);
    assert!(limited.request(&DescribeIndexes { table: None }).await.unwrap().is_empty());
    assert_eq!(limited.request(&DescribeStatus).await.unwrap().cluster, "");
    assert_eq!(denial(&limited, &scan(&TableBinding::of(mine).to_string())).await, None);

    let read = ReadStream { trace: TraceId(1), stream: stream.id, shard: 0, start: StreamStart::Oldest, limit: 1 };
    let select = RunStatement::new("SELECT * FROM other".to_owned(), 1, None);
    let hidden_drop = TableChange::bound(mine, vec![TableChange::Drop { table: other.name.clone() }]);
    for reason in [
        denial(&limited, &scan("other")).await,
        denial(&limited, &scan(&TableBinding::of(other).to_string())).await,
        denial(&limited, &select).await,
        denial(&limited, &ChangeTables { change: hidden_drop }).await,
    ] {
        assert!(reason.as_ref().is_some_and(|it| it.contains("`other` is not among its tables")), "{reason:?}");
    }

    // A key that tries ids learns no names.
    for reason in [
        denial(&limited, &read).await,
        denial(&limited, &DescribeStreamSource::new(stream.id)).await,
        denial(&limited, &ChangeTables { change: TableChange::DropClosedStream { stream: stream.id } }).await,
    ] {
        assert!(reason.as_ref().is_some_and(|it| !it.contains("other")), "{reason:?}");
    }

    // What only nodes may do is denied even to a key that manages the cluster.
    let mut false_stream = TableSchema { name: TableName::new("copy").unwrap(), ..mine.clone() };
    false_stream.settings.later.stream = Some(Stream { table: other.id.0, settings: stream.settings, is_open: true });
    let restored = TableChange::configure_bound(mine, vec![SettingChange::Restored]);
    for reason in [
        denial(&all, &scan(&format!("{}#{}", TableName::of_stream(stream.id.0), stream.id.0))).await,
        denial(&all, &scan(TableName::transactions().as_str())).await,
        denial(&all, &scan(&format!("{}#1", TableBinding::of(mine)))).await,
        denial(&all, &ChangeTables { change: TableChange::Create(false_stream) }).await,
        denial(&all, &ChangeTables { change: restored }).await,
        denial(&all, &StartBackupTask { number: 1, task: BackupTask::Resume { restore: 1 } }).await,
        denial(&all, &ReadJob { key_id: "read".to_owned(), id: String::new(), part: JobPart::FileName }).await,
    ] {
        assert!(reason.as_ref().is_some_and(|it| it.contains("needs the cluster's secret")), "{reason:?}");
    }
}

#[tokio::test]
async fn an_open_connection_follows_the_changes_of_its_key() {
    let cluster = started_with(&key_file(&[("ann", "read mine")]), &[], &[]);
    let node = &cluster.nodes[0];
    let client = connect_as(node, "ann").await;
    let reads = async |table| client.request(&scan(table)).await.is_ok();
    assert!(reads("mine").await && !reads("other").await);
    write_beside(node, "keys", &key_file(&[("ann", "read other")]));
    eventually("the rights change", async || reads("other").await).await;
    assert!(!reads("mine").await);
    write_beside(node, "keys", &format!("ann another-{SECRET} admin\n"));
    eventually("the key is revoked", async || !reads("other").await).await;
    assert!(client.request(&DescribeTables).await.is_err());
    assert_ends(&as_key(node, "ann", &["tables"]), 7, "the access key, its secret or its session token is wrong");
    audit_record(node, &json!({"message": "a request was not authenticated", "key": "ann"}));
}

#[tokio::test]
async fn a_key_keeps_its_policy_and_its_rate() {
    let statement = |effect, action, table| json!({"Effect": effect, "Action": action, "Resource": format!("arn:aws:dynamodb:*:*:table/{table}")});
    let policy =
        json!({"Statement": [statement("Allow", "dynamodb:*", "*"), statement("Deny", "dynamodb:Scan", "other")]});
    let keys = key_file(&[("ann", "policy=ann.json"), ("slow", "read * rate=1")]);
    let cluster = started_with(&keys, &[("ann.json".to_owned(), policy.to_string())], &[]);
    let node = &cluster.nodes[0];
    assert_ends(&as_key(node, "ann", &["count", "mine"]), 0, "0 items");
    assert_ends(&as_key(node, "ann", &["export", "other"]), 7, "dynamodb:Scan on resource: table/other");
    assert_ends(&as_key(node, "ann", &["status"]), 7, "no policy can grant");
    audit_record(node, &json!({"message": "a request was denied", "key": "ann", "action": "Scan", "table": "other"}));

    let client = connect_as(node, "slow").await;
    let replies = futures_util::future::join_all((0..5).map(|_| client.request(&scan("mine")))).await;
    let is_throttled = |error: &CallError<_>| error.to_string().contains("the rate of the access key slow");
    assert!(replies[0].is_ok() && replies.iter().any(|reply| reply.as_ref().is_err_and(is_throttled)), "{replies:?}");
}

#[test]
fn only_the_programs_own_options_say_who_the_operator_is() {
    let cluster = started();
    let node = &cluster.nodes[0];
    let program = || {
        let mut program = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
        program.envs([("AWS_ACCESS_KEY_ID", "admin"), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_SESSION_TOKEN", "x")]);
        program.args(["--connect", &node.bridge, "put", "mine", "a", "{}"]);
        program
    };
    assert_ends(&program().output().unwrap(), 7, "--access-key-file");
    let file = write_beside(node, "own", &format!("read {SECRET}"));
    let with_variable = || {
        let mut program = program();
        program.env("SLIPRING_ADMIN_ACCESS_KEY_FILE", &file);
        program
    };
    assert_ends(&with_variable().output().unwrap(), 7, "User: read is not authorized");
    assert_ends(&with_variable().args(["--secret-file", &file]).output().unwrap(), 2, "exclude each other");
    let mistaken = with_file(node, &key_file(&[("admin", "admin")]), &["tables"]);
    assert_ends(&mistaken, 7, "keep only the id and the secret");
    assert!(!String::from_utf8_lossy(&mistaken.stderr).contains(SECRET));
}

#[test]
fn work_on_many_items_leaves_two_records_for_each_action_and_no_item() {
    let cluster = started_with(&key_file(&[("ann", "admin")]), &[], &[]);
    let node = &cluster.nodes[0];
    ask(node, &["alter", "mine", "--stream", "new-and-old-images"]);
    let items: String = (0..60).map(|id| format!("{{\"id\": \"private-{id}\", \"v\": \"private\"}}\n")).collect();
    let file = write_beside(node, "items.jsonl", &items);
    let work: [(&[&str], &[_]); 7] = [
        (&["import", "mine", &file], &[("PutItem", 60)]),
        (&["export", "mine"], &[("Scan", 60)]),
        (&["count", "mine"], &[("Scan", 60)]),
        (&["query", "mine", "id = \"private-1\""], &[("Query", 1)]),
        (&["sql", "SELECT * FROM mine WHERE v = 'private'"], &[("PartiQLSelect", 60)]),
        (&["stream", "mine"], &[("GetRecords", 60)]),
        (&["truncate", "mine", "--confirm", "mine"], &[("DeleteItem", 60), ("Scan", 60)]),
    ];
    let mut earlier = 0;
    for (words, expected) in work {
        assert_ends(&as_key(node, "ann", words), 0, "");
        node.wait_until("logs the totals", || records(node, ENDED).len() >= earlier + expected.len());
        assert_eq!(records(node, BEGUN).len(), earlier + expected.len(), "{words:?}");
        let ended = &records(node, ENDED)[earlier..];
        for (action, items) in expected {
            let record = ended.iter().find(|record| record["action"] == *action);
            let record = record.unwrap_or_else(|| panic!("{words:?} has left {ended:?}"));
            assert_eq!(
                [&record["key"], &record["table"], &record["items"]],
                [&json!("ann"), &json!("mine"), &json!(items)]
            );
        }
        earlier += expected.len();
    }
    assert!(!node.log_text().contains("private"));
}

#[tokio::test]
async fn the_holder_of_the_cluster_secret_is_logged_by_its_address_in_any_role() {
    let cluster = started_with(&key_file(&[("ann", "admin")]), &[], &[]);
    let node = &cluster.nodes[0];
    assert_ends(&admin(node, &["export", "other"]), 0, "");
    let client = connect(node, Role::Client, Secret::new("the-secret-of-the-cluster".into())).await;
    let item = Item::from_iter([("id".to_owned(), AttributeValue::S("a".to_owned()))]);
    client.request(&requests::put("mine", &item)).await.unwrap();
    client.request(&requests::get("mine", &Key { partition: KeyValue::S("a".to_owned()), sort: None })).await.unwrap();
    for (action, table) in [("Scan", "other"), ("PutItem", "mine"), ("GetItem", "mine")] {
        let record = audit_record(node, &json!({"message": BEGUN, "action": action, "table": table, "key": null}));
        assert!(record["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{record}");
    }
}

#[test]
fn the_console_logs_its_visitors_work_on_items() {
    let cluster = started_with(&key_file(&[("ann", "write")]), &[], &[]);
    let (node, cookie) = (&cluster.nodes[0], sign_in(&cluster.nodes[0], "ann"));
    for _ in 0..3 {
        visit(node, ("GET", "items?table=mine&where=id+%3D+%22private%22"), &cookie, &[]);
    }
    visit(node, ("POST", "export?table=other"), &cookie, &[("command", "export"), ("argument", "other")]);
    visit(node, ("POST", "import?table=other&line=import+other+a.jsonl"), &cookie, &[]);
    run(node, &cookie, "DELETE FROM mine WHERE id = 'private'");
    node.wait_until("logs all", || records(node, BEGUN).len() >= 4);
    let words = |record: &Value| ["key", "action", "needed"].map(|name| record[name].as_str().unwrap()).join(": ");
    let expected = [
        "ann: query: dynamodb:Scan on table/mine",
        "ann: POST /console/export: dynamodb:Scan on table/other",
        "ann: POST /console/import: dynamodb:PutItem on table/other",
        "ann: slipring-admin sql: dynamodb:PartiQLDelete on table/mine",
    ];
    assert_eq!(records(node, BEGUN).iter().map(words).collect::<Vec<_>>(), expected);
    assert!(!node.log_text().contains("private"));
}

#[test]
fn a_read_in_bulk_over_http_is_logged_once_with_its_key() {
    let cluster = started_with(&key_file(&[("ann", "read")]), &[], &[]);
    let node = &cluster.nodes[0];
    let earlier = records(node, BEGUN).len();
    for table in ["mine", "mine", "missing"] {
        call(node, "ann", "GetItem", &json!({"TableName": table, "Key": {"id": {"S": "a"}}}));
        call(node, "ann", "Scan", &json!({"TableName": table}));
        call(node, "ann", "ExecuteStatement", &json!({"Statement": format!("SELECT * FROM \"{table}\"")}));
    }
    signed(&node.http, "ann", ("GET", "/kv/other"), "", "");
    audit_record(node, &json!({"key": "ann", "action": "GET /kv", "table": "other"}));
    let logged = Vec::from_iter(records(node, BEGUN)[earlier..].iter().map(|record| record["action"].clone()));
    assert_eq!(logged, ["Scan", "ExecuteStatement", "GET /kv"]);
}

#[test]
fn a_read_of_the_stream_of_a_dropped_table_is_logged() {
    let cluster = started_with(&key_file(&[("ann", "read")]), &[], &[]);
    let node = &cluster.nodes[0];
    cluster.wait_for_feature_level();
    ask(node, &["alter", "mine", "--stream", "old-image"]);
    let table = call(node, "ann", "DescribeTable", &json!({"TableName": "mine"})).json();
    ask(node, &["drop", "mine", "--confirm", "mine"]);

    let arn = &table["Table"]["LatestStreamArn"];
    let stream = call(node, "ann", "DescribeStream", &json!({"StreamArn": arn})).json();
    let shard = &stream["StreamDescription"]["Shards"][0]["ShardId"];
    let start = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
    let iterator = call(node, "ann", "GetShardIterator", &start).json();
    assert_eq!(call(node, "ann", "GetRecords", &iterator).status, 200);
    audit_record(node, &json!({"key": "ann", "action": "GetRecords", "table": "mine"}));
}
