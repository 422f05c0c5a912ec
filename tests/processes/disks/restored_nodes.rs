//! Restored nodes decide nothing until they have heard every member, or an operator gives it up.

use std::path::PathBuf;

use serde_json::json;

use super::recovery::{
    assert_all_are, cluster_with_snapshots, give_up, roll_back, timeline, wait_for_voters, wait_for_warning,
    wait_until_refilled, write_all,
};
use crate::leader_tables::all_items;
use crate::streams::{call, key};
use crate::support::block_on;
use crate::support::cluster::{Cluster, Node, ask, http_get, refusal};
use crate::support::dynamodb::create_table;

/// Kills all nodes, and starts n1 and n2 from their snapshots. They then wait for n0.
fn restore_two_nodes(cluster: &mut Cluster, snapshots: &[PathBuf]) {
    cluster.kill(&[0, 1, 2]);
    for at in [1, 2] {
        roll_back(&mut cluster.nodes[at], &snapshots[at]);
        cluster.nodes[at].start_with(&["--restored"]);
    }
    cluster.nodes[1].wait_until_sees("n2", true);
    cluster.nodes[2].wait_until_sees("n1", true);
    for node in &cluster.nodes[1..] {
        wait_for_warning(node, "awaiting_recovery", "`cluster recover --lost n0`");
        let (status, body) = http_get(&node.http, "/health").expect("an answer");
        assert_eq!(status, 503, "{body}");
    }
}

fn assert_has_newer_writes(node: &Node) {
    assert_all_are(node, "new");
    assert!(all_items(node, "orders").contains_key("first"));
}

#[test]
fn two_restored_nodes_wait_for_the_intact_one_and_keep_its_newer_table() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    create_table(&cluster.nodes[0].http, "orders");
    call(&cluster.nodes[0], "PutItem", json!({"TableName": "orders", "Item": key("first")}));
    write_all(&cluster, "new");
    // The other two may have acknowledged a write without n0.
    block_on(cluster.wait_until_replicas_are_equal());
    assert_eq!(timeline(&cluster.nodes[0]), 0);

    restore_two_nodes(&mut cluster, &snapshots);
    cluster.start_all();
    cluster.nodes[1..].iter().for_each(wait_until_refilled);
    for node in &cluster.nodes {
        wait_for_voters(node, 3);
        assert_has_newer_writes(node);
    }
    wait_for_warning(&cluster.nodes[0], "writes_lost", "n1, n2");
    let begun = timeline(&cluster.nodes[1]);
    assert!(begun > 0);

    cluster.kill(&[0, 1, 2]);
    cluster.start_all();
    for node in &cluster.nodes {
        assert_has_newer_writes(node);
        assert_eq!(timeline(node), begun);
        node.assert_unharmed();
    }
}

#[test]
#[ignore = "slow"]
fn two_restored_nodes_serve_their_snapshots_once_the_third_is_given_up() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    write_all(&cluster, "new");
    restore_two_nodes(&mut cluster, &snapshots);

    give_up(&cluster.nodes[1], &["n0"]);
    for node in &cluster.nodes[1..] {
        node.wait_until_healthy();
        node.wait_until("counts two members", || ask(node, &["status"])["members"] == 2);
        assert_all_are(node, "old");
        assert!(timeline(node) > 0);
    }
    write_all(&cluster, "newer");
    assert_all_are(&cluster.nodes[1], "newer");
}

fn create_with_item(node: &Node, table: &str) {
    create_table(&node.http, table);
    call(node, "PutItem", json!({"TableName": table, "Item": key("first")}));
}

#[test]
#[ignore = "slow"]
fn after_a_forgotten_flag_an_operator_can_keep_the_tables_of_both_histories() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    create_with_item(&cluster.nodes[0], "orders");
    write_all(&cluster, "new");
    block_on(cluster.wait_until_replicas_are_equal());

    cluster.kill(&[0, 1, 2]);
    for at in [1, 2] {
        roll_back(&mut cluster.nodes[at], &snapshots[at]);
        cluster.nodes[at].start();
    }
    cluster.nodes[1..].iter().for_each(Node::wait_until_healthy);
    // With one more table, this history counts as the newer one.
    for table in ["carts", "users"] {
        create_with_item(&cluster.nodes[1], table);
    }

    cluster.kill(&[1, 2]);
    cluster.nodes[0].start();
    cluster.nodes[1..].iter_mut().for_each(|node| node.start_with(&["--restored"]));
    for node in &cluster.nodes[1..] {
        wait_for_warning(node, "awaiting_recovery", "Only n0 would keep orders.");
    }
    let (_, message) = refusal(&cluster.nodes[1], &["cluster", "recover", "--confirm", "n1"]);
    assert!(message.contains("n0 is reachable"), "{message}");

    cluster.nodes[0].kill();
    cluster.nodes[1].wait_until_sees("n0", false);
    give_up(&cluster.nodes[1], &["n0"]);
    cluster.nodes[1].wait_until_healthy();
    assert!(all_items(&cluster.nodes[1], "carts").contains_key("first"));

    restore_two_nodes(&mut cluster, &snapshots);
    cluster.start_all();
    cluster.nodes.iter().for_each(|node| wait_for_voters(node, 3));
    block_on(cluster.wait_until_replicas_are_equal());
    cluster.nodes.iter().for_each(assert_has_newer_writes);
}
