//! A node that starts from a snapshot of its disk never makes a majority with a node that is
//! behind.

use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::support::cluster::{Cluster, Node};
use crate::support::dynamodb::{Connection, create_table, item};

const TABLE: &str = "items";
const KEYS: usize = 40;

/// Returns three nodes whose items have the value "old", and a snapshot of each node's disk.
fn cluster_with_snapshots() -> (Cluster, Vec<PathBuf>) {
    let mut cluster = Cluster::start(3);
    create_table(&cluster.nodes[0].http, TABLE);
    write_all(&cluster, "old");
    cluster.kill(&[0, 1, 2]);
    let snapshots = cluster.nodes.iter().map(snapshot).collect();
    cluster.start_all();
    (cluster, snapshots)
}

fn snapshot(node: &Node) -> PathBuf {
    let copy = node.data_dir.with_extension("snapshot");
    assert!(Command::new("cp").arg("-a").args([&node.data_dir, &copy]).status().expect("cp runs").success());
    copy
}

fn roll_back(node: &mut Node, snapshot: &PathBuf) {
    node.kill();
    node.lose_disk();
    std::fs::rename(snapshot, &node.data_dir).expect("the snapshot can be moved");
}

/// Writes every item, and waits until the last node has saved a newer watermark of a peer.
fn write_all(cluster: &Cluster, value: &str) {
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

fn wait_until_refilled(node: &Node) {
    node.wait_until("is refilled", || node.log_text().contains("this node has been refilled"));
}

fn assert_all_are(node: &Node, value: &str) {
    for key in 0..KEYS {
        assert_eq!(item(&node.http, TABLE, &key.to_string())["value"]["S"], value, "item {key}");
    }
}

#[test]
fn a_rolled_back_node_is_refused_until_it_is_refilled() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    cluster.kill(&[1]);
    write_all(&cluster, "new");
    roll_back(&mut cluster.nodes[0], &snapshots[0]);

    // The only witness remembers across its own restart.
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_until_ready();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));
    assert!(cluster.nodes[0].log_text().contains("the data directory is an older copy: `n2` knows"));

    // The verdict holds without the witness.
    cluster.nodes[2].kill();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));

    cluster.nodes[0].start_with(&["--restored"]);
    cluster.start_all();
    wait_until_refilled(&cluster.nodes[0]);
    cluster.kill(&[2]);
    assert_all_are(&cluster.nodes[0], "new");
}

#[test]
#[ignore = "slow"]
fn all_nodes_can_be_restored_from_snapshots_together() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    write_all(&cluster, "new");
    for (node, snapshot) in cluster.nodes.iter_mut().zip(&snapshots) {
        roll_back(node, snapshot);
    }
    for node in &mut cluster.nodes {
        node.start_with(&["--restored"]);
    }
    cluster.wait_until_connected();
    cluster.nodes.iter().for_each(wait_until_refilled);
    assert_all_are(&cluster.nodes[0], "old");
    write_all(&cluster, "newer");
    assert_all_are(&cluster.nodes[0], "newer");
}
