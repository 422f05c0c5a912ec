//! Streams and archives never take a recovered history for the continuation of a lost one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use super::recovery::{give_up, roll_back, snapshot, timeline, wait_for_warning};
use crate::backups::archives::{now, wait_until_held};
use crate::leader_tables::all_items;
use crate::streams::{
    BOTH, TABLE, answer, briefly, call, create, error, iterator, key, place, put, read_on, records, text,
};
use crate::support::block_on;
use crate::support::cluster::{Cluster, Node, ask, wait_until};
use crate::support::dynamodb::create_table;

fn snapshot_and_restart(node: &mut Node) -> PathBuf {
    node.kill();
    let snapshot = snapshot(node);
    node.start();
    node.wait_until_ready();
    snapshot
}

fn restore_with_label(node: &mut Node, snapshot: &Path, label: &str) {
    roll_back(node, snapshot);
    node.set("cluster.restored", &format!(r#"["misspelt@{label}"]"#));
    let check = node.command().arg("--check").output().expect("the node starts");
    assert_eq!(check.status.code(), Some(2));
    node.start();
    assert_eq!(node.wait_until_ended(), Some(2));
    assert!(node.log_text().contains("Write one of n0"), "{}", node.log_text());

    node.set("cluster.restored", &format!(r#"["{}@{label}"]"#, node.name));
    node.start();
    node.wait_until_ready();
}

fn id_of(record: &Value) -> String {
    text(&record["dynamodb"]["Keys"]["id"]["S"])
}

/// Writes a new item, and returns its sequence number.
fn insert(node: &Node, arn: &str, id: &str) -> Value {
    put(node, id, 1);
    let mut found = None;
    node.wait_until("shows the write", || {
        found = records(node, arn).into_iter().find(|record| id_of(record) == id);
        found.is_some()
    });
    found.expect("a record")["dynamodb"]["SequenceNumber"].take()
}

/// Returns the ids of the items whose records follow at an iterator.
fn ids_from(node: &Node, iterator: Value) -> Vec<String> {
    let (records, _) = read_on(node, iterator);
    records.iter().map(id_of).collect()
}

fn ids_since(node: &Node, arn: &str, timestamp: f64) -> Vec<String> {
    let mut start = place(node, arn, "AT_TIMESTAMP", None);
    start["Timestamp"] = json!(timestamp);
    ids_from(node, iterator(node, start))
}

/// Returns a time in seconds that lies after all records so far, even if it is rounded down.
fn next_timestamp() -> f64 {
    let now_ms = || UNIX_EPOCH.elapsed().expect("a date").as_millis();
    let next_ms = now_ms() + 2;
    wait_until("the clock advances", || now_ms() > next_ms);
    next_ms as f64 / 1_000.0
}

fn assert_is_undone(node: &Node, arn: &str, number: &Value) {
    let start = place(node, arn, "AFTER_SEQUENCE_NUMBER", Some(number));
    assert_eq!(error(node, "GetShardIterator", start), "ValidationException", "{number}");
}

#[test]
fn a_restored_stream_refuses_undone_places_and_uses_no_number_twice() {
    let mut cluster = Cluster::start(1);
    let node = &mut cluster.nodes[0];
    let arn = create(node, TABLE, BOTH);
    let before_all = next_timestamp();
    let kept = insert(node, &arn, "kept");
    let kept_iterator = iterator(node, place(node, &arn, "LATEST", None));
    let snapshot = snapshot_and_restart(node);
    let before_undone = next_timestamp();
    let undone = insert(node, &arn, "undone");
    let undone_iterator = iterator(node, place(node, &arn, "LATEST", None));

    restore_with_label(node, &snapshot, "monday");
    let first = insert(node, &arn, "first");
    let before_second = next_timestamp();
    let second = insert(node, &arn, "second");
    assert_eq!(error(node, "GetRecords", json!({"ShardIterator": undone_iterator})), "ValidationException");
    assert_is_undone(node, &arn, &undone);
    assert_eq!(ids_from(node, kept_iterator), ["first", "second"]);
    let after_kept = iterator(node, place(node, &arn, "AFTER_SEQUENCE_NUMBER", Some(&kept)));
    assert_eq!(ids_from(node, after_kept), ["first", "second"]);
    assert_eq!(ids_since(node, &arn, before_all), ["kept", "first", "second"]);
    assert_eq!(ids_since(node, &arn, before_undone), ["first", "second"]);
    assert_eq!(ids_since(node, &arn, before_second), ["second"]);

    let begun = timeline(node);
    assert!(begun > 0);
    node.restart();
    node.wait_until_ready();
    let third = insert(node, &arn, "third");
    assert_eq!(timeline(node), begun, "a label counts once");

    restore_with_label(node, &snapshot, "tuesday");
    let again = insert(node, &arn, "again");
    assert!(timeline(node) > begun);
    assert_is_undone(node, &arn, &first);
    assert_eq!(briefly(&records(node, &arn)), ["INSERT kept - 1", "INSERT again - 1"]);
    let numbers = [kept, undone, first, second, third, again];
    let distinct: BTreeSet<String> = numbers.iter().map(text).collect();
    assert_eq!(distinct.len(), numbers.len(), "{numbers:?}");
}

/// Writes an item, and waits for the archive's own rounds. Returns a time after the write.
fn put_and_archive(node: &Node, id: &str, count: u64) -> String {
    put(node, id, count);
    let written = now();
    // The archive of an idle table advances rarely.
    put(node, id, count);
    wait_until_held(node, &written);
    written
}

fn assert_archive_keeps_histories_apart(start_arguments: &[&str]) {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = format!("{:?}", folder.path());
    let mut cluster = Cluster::start_with(1, &[("backup.directory", &directory), ("backup.archive_interval_s", "1")]);
    let node = &mut cluster.nodes[0];
    create_table(&node.http, TABLE);
    ask(node, &["archive", "on", TABLE]);
    put(node, "deleted", 1);
    put_and_archive(node, "changed", 1);
    let snapshot = snapshot_and_restart(node);

    call(node, "DeleteItem", json!({"TableName": TABLE, "Key": key("deleted")}));
    let earlier = put_and_archive(node, "changed", 2);
    let earlier_items = all_items(node, TABLE);
    // These rounds record the watermark that the writes above have raised.
    put_and_archive(node, "added", 2);

    roll_back(node, &snapshot);
    node.start_with(start_arguments);
    node.wait_until_ready();
    // This time may lie before the new base.
    put_and_archive(node, "later", 3);
    let later = put_and_archive(node, "later", 4);
    let later_items = all_items(node, TABLE);
    assert_eq!(Vec::from_iter(later_items.keys().cloned()), ["changed", "deleted", "later"]);

    ask(node, &["restore", TABLE, "--at", &later, "--as", "later"]);
    assert_eq!(all_items(node, "later"), later_items);
    ask(node, &["restore", TABLE, "--at", &earlier, "--as", "earlier"]);
    assert_eq!(all_items(node, "earlier"), earlier_items);
    assert_eq!(ask(node, &["archive", "verify", TABLE])[0]["problems"], json!([]));
}

#[test]
#[ignore = "slow"]
fn an_archive_restores_the_times_before_and_after_a_restored_disk() {
    assert_archive_keeps_histories_apart(&["--restored"]);
}

#[test]
#[ignore = "slow"]
fn an_archive_notices_a_rollback_that_nobody_has_declared() {
    assert_archive_keeps_histories_apart(&[]);
}

/// Reads from the oldest record up to that of an item. Returns the error that comes first, if any.
fn error_before(node: &Node, arn: &str, id: &str) -> Option<String> {
    let mut next = iterator(node, place(node, arn, "TRIM_HORIZON", None));
    let mut refusal = None;
    node.wait_until("shows the record or an error", || {
        let answer = answer(node, "GetRecords", &json!({"ShardIterator": next}));
        if !answer.is_done() {
            refusal = Some(answer.error());
            return true;
        }
        let mut page = answer.json();
        next = page["NextShardIterator"].take();
        page["Records"].as_array().expect("records").iter().any(|record| id_of(record) == id)
    });
    refusal
}

#[test]
#[ignore = "slow"]
fn a_reader_is_told_of_lost_records_and_a_new_one_begins_after_them() {
    // Repair is paused, and the hints would take minutes, so a node that is behind stays behind.
    let mut cluster = Cluster::start_with(3, &[("hinted_handoff.rate_min", "1"), ("hinted_handoff.rate_max", "1")]);
    cluster.wait_for_feature_level();
    let arn = create(&cluster.nodes[0], TABLE, BOTH);
    insert(&cluster.nodes[0], &arn, "first");
    block_on(cluster.wait_until_replicas_are_equal());
    for node in &cluster.nodes {
        ask(node, &["repair", "pause"]);
    }
    let leader = cluster.at(&text(&ask(&cluster.nodes[0], &["streams"])[0]["shards"][0]["leader"]));
    let behind = (leader + 1) % 3;
    let lost = [leader, (leader + 2) % 3];
    cluster.kill(&[behind]);
    for number in 0..200 {
        put(&cluster.nodes[leader], &format!("missed{number}"), 1);
    }
    cluster.start_all();
    // The shard stores its head after 64 blocks.
    for number in 0..70 {
        put(&cluster.nodes[leader], &format!("seen{number}"), 1);
    }
    cluster.kill(&lost);

    let node = &cluster.nodes[behind];
    ask(node, &["repair", "resume"]);
    give_up(node, &lost.map(|at| cluster.nodes[at].name.as_str()));
    put(node, "new", 1);
    assert_eq!(error_before(node, &arn, "new").as_deref(), Some("TrimmedDataAccessException"));
    wait_for_warning(node, "stream_gap", TABLE);
    // A hint may have split the gap, and each part stops one reader.
    node.wait_until("leads a new reader to the new record", || error_before(node, &arn, "new").is_none());
}
