//! What the tests of recoveries share: snapshots of disks, and the steps of an operator.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::leader_tables::wait_until_no_task_is_left;
use crate::streams::{call, key, text};
use crate::support::cluster::{Cluster, Node, admin, ask};
use crate::support::dynamodb::{Connection, create_table};

pub const TABLE: &str = "items";
const KEYS: usize = 40;

/// Returns three nodes whose items have the value "old", and a snapshot of each node's disk.
pub fn cluster_with_snapshots() -> (Cluster, Vec<PathBuf>) {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    create_table(&cluster.nodes[0].http, TABLE);
    write_all(&cluster, "old");
    cluster.kill(&[0, 1, 2]);
    let snapshots = cluster.nodes.iter().map(snapshot).collect();
    cluster.start_all();
    (cluster, snapshots)
}

/// Copies the disk of a node that does not write. The copy replaces the node's earlier one.
pub fn snapshot(node: &Node) -> PathBuf {
    let snapshot = node.data_dir.with_extension("snapshot");
    replace_with_copy(&snapshot, &node.data_dir);
    snapshot
}

pub fn roll_back(node: &mut Node, snapshot: &Path) {
    node.kill();
    replace_with_copy(&node.data_dir, snapshot);
}

fn replace_with_copy(folder: &Path, original: &Path) {
    if folder.exists() {
        std::fs::remove_dir_all(folder).expect("the folder can be removed");
    }
    assert!(Command::new("cp").arg("-a").args([original, folder]).status().expect("cp runs").success());
}

/// Writes every item, and waits until the last node has saved a newer watermark of a peer.
pub fn write_all(cluster: &Cluster, value: &str) {
    let node = &cluster.nodes[2];
    let mut connection = Connection::open(&node.http).expect("the node listens");
    let saved = || node.metric_sum("slipring_peer_watermarks_saved_total");
    // The first ones may stem from earlier writes.
    let enough = saved() + 4.0;
    node.wait_until("saves the watermarks of its peers", || {
        let is_written = (0..KEYS).all(|key| {
            let put = json!({"TableName": TABLE, "Item": {"id": {"S": key.to_string()}, "value": {"S": value}}});
            connection.ask("PutItem", &put).expect("the node answers").is_done()
        });
        is_written && saved() >= enough
    });
}

pub fn wait_until_refilled(node: &Node) {
    node.wait_until("is refilled", || node.log_text().contains("this node has been refilled"));
}

pub fn assert_all_are(node: &Node, value: &str) {
    for id in 0..KEYS {
        let get = json!({"TableName": TABLE, "Key": key(&id.to_string()), "ConsistentRead": true});
        assert_eq!(call(node, "GetItem", get)["Item"]["value"]["S"], value, "item {id}");
    }
}

/// Waits until `status` has a warning with this code, whose message contains these words.
pub fn wait_for_warning(node: &Node, code: &str, words: &str) {
    let is_wanted = |problem: &Value| problem["code"] == code && text(&problem["message"]).contains(words);
    node.wait_until(&format!("warns of {code} with `{words}`"), || {
        // A starting node may not answer yet.
        let output = admin(node, &["status", "--json"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        status["problems"].as_array().is_some_and(|problems| problems.iter().any(is_wanted))
    });
}

pub fn timeline(node: &Node) -> u64 {
    ask(node, &["metadata"])["timeline"].as_u64().expect("a number")
}

pub fn wait_for_voters(node: &Node, count: usize) {
    node.wait_until(&format!("knows {count} voters"), || {
        let metadata = ask(node, &["metadata"]);
        metadata["log_behind"] == 0 && metadata["voters"].as_array().is_some_and(|voters| voters.len() == count)
    });
}

/// Follows the manual's procedure for members that are gone for good, with most of the votes.
pub fn give_up(node: &Node, lost: &[&str]) {
    node.wait_until("knows of no leader", || ask(node, &["metadata"])["leader"].is_null());
    ask(node, &["cluster", "recover", "--lost", &lost.join(","), "--confirm", &node.name]);
    for &name in lost {
        ask(node, &["cluster", "remove", name]);
    }
    ask(node, &["cluster", "commit"]);
    wait_until_no_task_is_left(node);
}
