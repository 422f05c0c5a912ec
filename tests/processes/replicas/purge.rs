//! After `purge`, a search of every member's data directory finds no deleted key or value.
//!
//! The keys and values are random, so that neither compression nor shared prefixes hide them.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask, holds_within, refusal};
use crate::support::dynamodb::Connection;

const ITEMS: usize = 12;

/// A search looks for the middle of a word. Its ends may be compressed together with the bytes
/// around them, which are the same for all items.
const TRACE: Range<usize> = 8..24;

/// LZ4 replaces any four characters that a block has twice. So a word has many different ones, and
/// none of the hexadecimal digits of the fillers.
fn word() -> String {
    let letters = Vec::from_iter(('g'..='z').chain('A'..='Z'));
    let random = [(); 2].map(|()| uuid::Uuid::new_v4().into_bytes());
    random.as_flattened().iter().map(|byte| letters[usize::from(*byte) % letters.len()]).collect()
}

/// Returns the words that `grep` finds below a folder.
fn found(folder: &Path, words: &[String]) -> BTreeSet<String> {
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C").args(["-r", "-o", "-h", "-a", "-F"]);
    words.iter().for_each(|word| _ = grep.args(["-e", &word[TRACE]]));
    let output = grep.arg(folder).output().expect("grep runs");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

/// Repeats the request while the cluster is finding its leaders.
fn call(node: &Node, operation: &str, parameters: &Value) -> Value {
    let mut reply = Value::Null;
    node.wait_until(operation, || {
        let answer =
            Connection::open(&node.http).and_then(|mut link| link.ask(operation, parameters)).expect("an answer");
        reply = answer.json();
        assert!(answer.is_done() || answer.status >= 500, "{operation}: {reply}");
        answer.is_done()
    });
    reply
}

/// Every other item is so large that the engine keeps it apart from its key.
fn put(node: &Node, table: &str, at: usize, id: &str, mail: &str) {
    let filler: String = (0..at % 2 * 60).map(|_| uuid::Uuid::new_v4().simple().to_string()).collect();
    let item = json!({"id": {"S": id}, "mail": {"S": mail}, "filler": {"S": filler}});
    call(node, "PutItem", &json!({"TableName": table, "Item": item}));
}

#[test]
#[ignore = "slow"]
fn a_purge_waits_for_every_member_and_leaves_nothing_in_their_files() {
    let backups = tempfile::tempdir().expect("a folder");
    let folder = backups.path().to_str().expect("a plain path");
    let settings = [PRODUCTION_TIMEOUT, ("backup.directory", folder), ("backup.archive_interval_s", "2")];
    let mut cluster = Cluster::start_with(3, &settings);
    cluster.wait_for_feature_level();
    let first = &cluster.nodes[0];
    ask(first, &["create", "app", "--key", "id:S"]);
    ask(first, &["create", "tenant", "--key", "id:S"]);
    ask(first, &["create", "feed", "--key", "id:S"]);
    ask(first, &["alter", "feed", "--stream", "old-image"]);
    ask(first, &["index", "create", "app", "mails", "--key", "mail:S"]);
    ask(first, &["archive", "on", "app", "--days", "7"]);

    let [deleted, kept, mails, replaced, dropped] = [(); 5].map(|()| Vec::from_iter((0..ITEMS).map(|_| word())));
    for at in 0..ITEMS {
        put(first, "app", at, &deleted[at], &mails[at]);
        put(first, "app", at, &kept[at], &replaced[at]);
        put(first, "tenant", at, &dropped[at], "someone");
    }
    ask(first, &["backup", "create", "before", "--table", "app"]);
    let gone = [deleted.clone(), mails, replaced, dropped].concat();
    for node in &cluster.nodes {
        node.wait_until("has all words in its files", || found(&node.data_dir, &gone).len() == gone.len());
    }

    cluster.kill(&[2]);
    let first = &cluster.nodes[0];
    for at in 0..ITEMS {
        call(first, "DeleteItem", &json!({"TableName": "app", "Key": {"id": {"S": deleted[at]}}}));
        put(first, "app", at, &kept[at], "new");
    }
    call(first, "DeleteTable", &json!({"TableName": "tenant"}));

    let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    command.args(["--connect", &first.bridge, "purge", "--json"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut purge = command.spawn().expect("slipring-admin starts");
    let mut remarks = BufReader::new(purge.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    let absence = format!("{} does not answer", cluster.nodes[2].name);
    assert!(remarks.any(|line| line.contains(&absence)), "the command names the member");
    let tasks = ask(first, &["tasks"]);
    let task = tasks.as_array().expect("tasks").iter().find(|task| task["state"] == "draining").expect("the purge");
    assert!(task["held_up"].as_str().is_some_and(|why| why.contains(&absence)), "{task}");
    assert_eq!(first.metric_sum("slipring_purge_stage"), 1.0);
    let is_request = |line: &str| line.contains("slipring::audit") && line.contains("ControlPurge");
    assert!(first.log_text().lines().any(is_request), "the audit log has the request");

    // The node that the command talks to dies as well, while the members rewrite their files.
    cluster.nodes[2].start();
    let erases = || ask(&cluster.nodes[1], &["purge", "status"])["running"]["stage"] == "erasing";
    assert!(holds_within(Duration::from_mins(4), erases));
    cluster.nodes[0].restart();
    let remarks: Vec<String> = remarks.collect();
    let output = purge.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{remarks:?}");

    for node in &cluster.nodes {
        assert_eq!(found(&node.data_dir, &gone), BTreeSet::new(), "on {}", node.name);
        assert_eq!(found(&node.data_dir, &kept).len(), ITEMS, "the search still finds what must stay");
        let scanned = call(node, "Scan", &json!({"TableName": "app", "ConsistentRead": true}));
        let mails = Vec::from_iter(scanned["Items"].as_array().expect("items").iter().map(|item| &item["mail"]["S"]));
        assert_eq!(mails, ["new"; ITEMS]);
    }
    let purged: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let copies = purged["copies"].as_array().expect("copies").iter();
    let copies = Vec::from_iter(copies.map(|copy| json!([copy["kind"], copy["tables"], copy["until"].is_string()])));
    let expected = json!([["stream", ["feed"], true], ["archive", ["app"], true], ["backup", ["app"], false]]);
    assert_eq!(json!(copies), expected);
}

#[test]
fn a_purge_that_is_cancelled_fails_the_command_that_waits_for_it() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    cluster.kill(&[2]);
    let [first, second, _] = &cluster.nodes[..] else { unreachable!() };
    second.wait_until("has a leader", || refusal(second, &["purge", "cancel"]).0 == 0);
    let (code, said) = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| refusal(first, &["purge"]));
        second.wait_until("knows of the purge", || ask(second, &["purge", "status"])["running"].is_object());
        assert_eq!(ask(second, &["purge", "cancel"]), json!({"purged_before": null, "running": null}));
        waiting.join().expect("the command ends")
    });
    assert!(code == 1 && said.contains("was cancelled"), "{code}: {said}");
}

#[test]
#[ignore = "slow"]
fn a_purge_is_incomplete_if_only_another_member_can_list_the_backups() {
    let backups = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::prepare(2, &[PRODUCTION_TIMEOUT]);
    cluster.nodes[1].set("backup.directory", backups.path().to_str().expect("a plain path"));
    cluster.start_all();
    cluster.wait_for_feature_level();
    let mut purge = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    let output = purge.args(["--connect", &cluster.nodes[0].bridge, "purge"]).output().expect("slipring-admin runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(10), "{printed}");
    assert!(printed.contains(&format!("no backup.directory, and {} has one", cluster.nodes[1].name)), "{printed}");
}
