//! An acknowledged write of the DynamoDB API takes effect once and is never undone: not by a
//! conditional write beside it, not by stand-ins, and not by a replica that has lost its disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask, http_get};
use crate::support::dynamodb::{Answer, Connection, create_lww_table, create_table, item};
use crate::support::fault_proxy::FaultProxy;

const TABLE: &str = "items";

fn create_leader_table(node: &Node, name: &str) {
    create_table(&node.http, name);
}

/// These clusters lose their quorums, and some requests then fail only at their timeout.
fn started(nodes: usize, create: fn(&Node, &str)) -> Cluster {
    let cluster = Cluster::start_with(nodes, &[PRODUCTION_TIMEOUT]);
    create(&cluster.nodes[0], TABLE);
    cluster
}

fn call(node: &Node, operation: &str, parameters: &Value) -> Answer {
    Connection::open(&node.http).and_then(|mut open| open.ask(operation, parameters)).expect("an answer")
}

/// Asks again until the request succeeds. It must not matter how often it takes effect.
fn insist(node: &Node, operation: &str, parameters: &Value) -> Value {
    let mut answer = Value::Null;
    node.wait_until(operation, || {
        let asked = call(node, operation, parameters);
        answer = asked.json();
        asked.is_done()
    });
    answer
}

fn of_item(id: &str) -> Value {
    json!({"TableName": TABLE, "Key": {"id": {"S": id}}})
}

fn read(id: &str, is_consistent: bool) -> Value {
    json!({"TableName": TABLE, "Key": {"id": {"S": id}}, "ConsistentRead": is_consistent})
}

fn put(id: &str, n: usize) -> Value {
    json!({"TableName": TABLE, "Item": {"id": {"S": id}, "n": {"N": n.to_string()}, "city": {"S": "Oslo"}}})
}

/// Only on an `lww` table does a plain put bypass the sequencer.
#[test]
fn an_update_does_not_undo_a_plain_put() {
    let cluster = Cluster::start(3);
    create_lww_table(&cluster.nodes[0], TABLE);
    let mut touch = of_item("a");
    touch["UpdateExpression"] = "REMOVE unused".into();
    let is_over = AtomicBool::new(false);
    let undone = thread::scope(|scope| {
        for node in &cluster.nodes {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    call(node, "UpdateItem", &touch);
                }
            });
        }
        let is_undone = |n: &usize| {
            let node = &cluster.nodes[n % 3];
            let batch = json!({"RequestItems": {TABLE: [{"PutRequest": {"Item": put("a", *n)["Item"]}}]}});
            let is_written = match n.is_multiple_of(2) {
                true => call(node, "PutItem", &put("a", *n)).is_done(),
                false => call(node, "BatchWriteItem", &batch).json()["UnprocessedItems"] == json!({}),
            };
            let found = call(node, "GetItem", &read("a", true));
            is_written && found.is_done() && found.json()["Item"]["n"]["N"] != json!(n.to_string())
        };
        let undone = (0..150).find(is_undone);
        is_over.store(true, Ordering::Relaxed);
        undone
    });
    assert_eq!(undone, None);
}

/// Terraform releases its lock with a plain delete. If that took effect a second time, it would
/// release the lock of the next holder. The coordinator repeats it only on an `lww` table.
#[test]
#[ignore = "slow"]
fn a_delete_through_a_slow_node_takes_effect_once() {
    let (proxy, cluster) = FaultProxy::start_cluster(3, &[]);
    let [slow, fast, third] = [&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[2]];
    create_lww_table(fast, TABLE);
    insist(fast, "PutItem", &put("lock", 1));
    let own_copy = || http_get(&slow.http, &format!("/kv/{TABLE}/lock?r=1")).map(|(status, _)| status);
    slow.wait_until("holds the lock", || own_copy() == Some(200));
    [fast, third].iter().for_each(|other| proxy.delay(&slow.name, &other.name, Duration::from_millis(300)));
    thread::scope(|scope| {
        scope.spawn(|| assert!(call(slow, "DeleteItem", &of_item("lock")).is_done()));
        slow.wait_until("shows the delete", || own_copy() == Some(404));
        insist(fast, "PutItem", &put("lock", 2));
    });
    assert_eq!(item(&fast.http, TABLE, "lock")["n"]["N"], "2");
}

#[test]
fn stand_ins_neither_acknowledge_nor_answer() {
    serves_nothing_with_one_replica(started(5, create_lww_table));
}

#[test]
#[ignore = "slow"]
fn stand_ins_neither_acknowledge_nor_answer_for_a_leader_table() {
    serves_nothing_with_one_replica(started(5, create_leader_table));
}

fn serves_nothing_with_one_replica(mut cluster: Cluster) {
    insist(&cluster.nodes[0], "PutItem", &put("a", 1));
    let place = ask(&cluster.nodes[0], &["where", TABLE, "a"]);
    let replicas = place["replicas"].as_array().expect("replicas");
    let primaries: Vec<usize> = replicas.iter().map(|row| cluster.at(row["node"].as_str().expect("a name"))).collect();
    let other = (0..5).find(|at| !primaries.contains(at)).expect("a node that is no replica");
    cluster.kill(&primaries[1..]);
    let asked = &cluster.nodes[other];
    primaries[1..].iter().for_each(|dead| asked.wait_until_sees(&cluster.nodes[*dead].name, false));
    let requests = [
        ("PutItem", put("a", 2)),
        ("DeleteItem", of_item("a")),
        ("GetItem", read("a", true)),
        ("GetItem", read("a", false)),
    ];
    for (operation, parameters) in requests {
        let answer = call(asked, operation, &parameters);
        assert!(!answer.is_done(), "{operation} {parameters}: {}", answer.json());
    }
}

#[test]
#[ignore = "slow"]
fn a_replica_without_its_disk_has_no_vote_until_it_is_refilled() {
    has_no_vote_until_it_is_refilled(create_lww_table, Node::lose_disk);
}

#[test]
#[ignore = "slow"]
fn a_follower_without_its_disk_has_no_vote_until_it_is_refilled() {
    has_no_vote_until_it_is_refilled(create_leader_table, Node::lose_disk);
}

#[test]
#[ignore = "slow"]
fn a_replica_without_its_engine_has_no_vote_until_it_is_refilled() {
    has_no_vote_until_it_is_refilled(create_leader_table, |node| {
        std::fs::remove_dir_all(node.data_dir.join("engine")).expect("it is gone")
    });
}

/// The first node holds the write, the second one misses it, and the third one loses it.
fn has_no_vote_until_it_is_refilled(create: fn(&Node, &str), lose: fn(&Node)) {
    let mut cluster = started(3, create);
    cluster.kill(&[1]);
    insist(&cluster.nodes[0], "PutItem", &put("a", 100));
    cluster.kill(&[0, 2]);
    lose(&cluster.nodes[2]);
    cluster.nodes[1].start();
    for _life in 0..2 {
        cluster.nodes[2].start();
        cluster.nodes[1..].iter().for_each(Node::wait_until_ready);
        cluster.nodes[2].wait_until_sees(&cluster.nodes[1].name, true);
        cluster.nodes[1].wait_until_sees(&cluster.nodes[2].name, true);
        for (operation, parameters) in [("GetItem", read("a", true)), ("Scan", json!({"TableName": TABLE}))] {
            let answer = call(&cluster.nodes[1], operation, &parameters);
            assert!(!answer.is_done(), "{operation}: {}", answer.json());
        }
        let refill = &ask(&cluster.nodes[2], &["repair", "status"])["refill"];
        assert_eq!(*refill, json!({"partitions_left": 16, "waits_for": [cluster.nodes[0].name]}));
        let warnings = ask(&cluster.nodes[1], &["status"])["warnings"].to_string();
        assert!(warnings.contains(&format!("{} has lost its disk", cluster.nodes[2].name)), "{warnings}");
        cluster.kill(&[2]);
    }
    cluster.start_all();
    let refilled = &cluster.nodes[2];
    refilled.wait_until("it is refilled", || ask(refilled, &["repair", "status"])["refill"].is_null());
    cluster.kill(&[0]);
    assert_eq!(insist(&cluster.nodes[2], "GetItem", &read("a", true))["Item"]["n"]["N"], "100");
}

#[test]
#[ignore = "slow"]
fn an_index_is_not_read_from_a_replica_that_has_lost_its_disk() {
    // At one record a second the refill outlasts the test.
    let mut cluster = Cluster::start_with(3, &[("anti_entropy.records_per_s", "1")]);
    create_table(&cluster.nodes[0].http, TABLE);
    ask(&cluster.nodes[0], &["index", "create", TABLE, "by-city", "--key", "city"]);
    (0..40).for_each(|n| drop(insist(&cluster.nodes[0], "PutItem", &put(&n.to_string(), n))));
    let query = json!({
        "TableName": TABLE, "IndexName": "by-city", "Select": "COUNT",
        "KeyConditionExpression": "city = :city", "ExpressionAttributeValues": {":city": {"S": "Oslo"}},
    });
    for node in &cluster.nodes {
        node.wait_until("it holds all items", || insist(node, "Query", &query)["Count"] == 40);
    }
    cluster.kill(&[2]);
    cluster.nodes[2].lose_disk();
    cluster.start_all();
    let empty = &cluster.nodes[2];
    empty.wait_until("has built its index", || ask(empty, &["index", "list"])[0]["state"] == "active");
    assert_eq!(insist(empty, "Query", &query)["Count"], 40);
    assert!(empty.metric_sum("slipring_aae_partitions_unfilled") > 0.0);
}
