//! Every acknowledged change arrives although nodes fail, and a gap is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{COPY, owner, row, started, wait_for_warning};
use crate::disks::recovery::{roll_back, snapshot};
use crate::streams::{TABLE, call, key, put};
use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask, wait_until};
use crate::support::dynamodb::writers::{Outcome, Running};
use crate::support::receiver::{Receiver, Response, id_of};

const WRITERS: u64 = 3;

/// Each writer raises its own counter.
pub fn count_up(cluster: &Cluster) -> Running<()> {
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    Running::start(WRITERS, &addresses, 0, |number, mut client, run| {
        let update = json!({
            "TableName": TABLE,
            "Key": key(&number.to_string()),
            "UpdateExpression": "ADD n :one",
            "ExpressionAttributeValues": {":one": {"N": "1"}},
        });
        while run.goes_on() {
            if matches!(client.ask("UpdateItem", &update), Outcome::Answered(answer) if answer.is_done()) {
                run.count();
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    })
}

pub fn wait_for_deliveries(receiver: &Receiver) {
    let before = receiver.accepted(COPY).len();
    wait_until("more records arrive", || receiver.accepted(COPY).len() > before + 30);
}

/// Checks that each counter has arrived with all its values in order. Returns the repeats.
pub fn expect_all_counts(node: &Node, receiver: &Receiver) -> usize {
    let count = |item: &Value| item["n"]["N"].as_str().and_then(|count| count.parse::<u64>().ok()).expect("a count");
    let items = call(node, "Scan", json!({"TableName": TABLE, "ConsistentRead": true}))["Items"].take();
    let total: u64 = items.as_array().expect("items").iter().map(count).sum();
    let distinct =
        |records: Vec<Value>| BTreeSet::from_iter(records.iter().map(|record| record["eventID"].to_string()));
    node.wait_until("delivers all changes", || distinct(receiver.accepted(COPY)).len() as u64 >= total);
    let (mut reached, mut repeats) = (BTreeMap::new(), 0);
    for record in receiver.accepted(COPY) {
        let (count, reached) = (count(&record["dynamodb"]["NewImage"]), reached.entry(id_of(&record)).or_insert(0));
        assert!(count <= *reached + 1, "{record} has come right after {reached}");
        repeats += usize::from(count <= *reached);
        *reached = count.max(*reached);
    }
    repeats
}

#[test]
#[ignore = "slow"]
fn every_change_arrives_in_order_through_a_kill_a_freeze_and_closing_shards() {
    let settings = [
        PRODUCTION_TIMEOUT,
        ("streams.shards", "3"),
        ("streams.shard_lifetime_s", "1"),
        ("streams.retention_s", "900"),
    ];
    let (mut cluster, receiver, _file) = started(3, "parallel = 3\nbatch_size = 5", &settings);
    let writers = count_up(&cluster);
    wait_for_deliveries(&receiver);

    let killed = cluster.at(&owner(&cluster.nodes[0]));
    cluster.kill(&[killed]);
    wait_for_deliveries(&receiver);
    cluster.start_all();

    let frozen = cluster.at(&owner(&cluster.nodes[0]));
    cluster.nodes[frozen].hang();
    let other = &cluster.nodes[(frozen + 1) % 3];
    other.wait_until("moves the trigger", || owner(other) != cluster.nodes[frozen].name);
    cluster.nodes[frozen].go_on();
    wait_for_deliveries(&receiver);

    writers.stop();
    expect_all_counts(&cluster.nodes[0], &receiver);
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_stopped_in_the_middle_of_a_call_repeats_nothing() {
    let (mut cluster, receiver, _file) = started(3, "", &[]);
    receiver.handle(|_| {
        std::thread::sleep(Duration::from_millis(200));
        Response::Accept
    });
    let writers = count_up(&cluster);
    wait_for_deliveries(&receiver);
    let stopped = cluster.at(&owner(&cluster.nodes[0]));
    cluster.nodes[stopped].tell(Signal::TERM);
    assert_eq!(cluster.nodes[stopped].wait_until_ended(), Some(0));
    wait_for_deliveries(&receiver);
    writers.stop();
    assert_eq!(expect_all_counts(&cluster.nodes[(stopped + 1) % 3], &receiver), 0);
}

#[test]
#[ignore = "slow"]
fn records_that_are_trimmed_before_their_delivery_are_reported() {
    let (cluster, receiver, _file) = started(1, "", &[("streams.retention_s", "3")]);
    let node = &cluster.nodes[0];
    receiver.respond(Response::With(503, String::new()));
    node.wait_until("runs the trigger", || node.log_text().contains("this node runs a trigger"));
    put(node, "trimmed", 1);
    node.wait_until("trims", || ask(node, &["streams"])[0]["shards"][0]["first"] == 2);
    wait_for_warning(node, "trigger_gap", "records 1 to 1 of shard 0 were trimmed");
    receiver.respond(Response::Accept);
    put(node, "later", 1);
    node.wait_until("goes on", || receiver.accepted_ids(COPY) == ["later"]);
    assert_eq!(node.metric_sum("slipring_trigger_gaps_total"), 1.0);
}

#[test]
fn a_rollback_is_reported_and_delivery_goes_on() {
    let (mut cluster, receiver, _file) = started(1, "", &[]);
    let node = &mut cluster.nodes[0];
    let deliver = |node: &Node, id: &str, delivered: u64| {
        put(node, id, 1);
        node.wait_until("delivers", || {
            receiver.accepted_ids(COPY).contains(&id.to_owned()) && row(node)["delivered"] == delivered
        });
    };
    deliver(node, "kept", 1);
    node.tell(Signal::TERM);
    node.wait_until_ended();
    let snapshot = snapshot(node);
    node.start();
    node.wait_until_ready();
    deliver(node, "undone", 2);

    roll_back(node, &snapshot);
    node.start_with(&["--restored"]);
    node.wait_until_ready();
    deliver(node, "later", 2);
    wait_for_warning(node, "trigger_gap", "a recovery may have lost changes");
    assert_eq!(receiver.accepted_ids(COPY), ["kept", "undone", "later"]);
}
