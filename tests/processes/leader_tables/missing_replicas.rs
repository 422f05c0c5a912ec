//! Requests go on, and stay right, while some replicas are down, full or cut off.

use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask};
use crate::support::dynamodb::create_table;
use crate::support::fault_proxy::FaultProxy;
use crate::support::orders::{KEYS, TABLE, assert_all_are, call, item, put_all, try_put};

/// The manual's bound for reads without `ConsistentRead`.
const STALENESS_MAX: Duration = Duration::from_secs(5);

#[test]
#[ignore = "slow"]
fn transactions_survive_as_many_failures_as_their_table() {
    let single = [PRODUCTION_TIMEOUT, ("replication.n", "1"), ("replication.r", "1"), ("replication.w", "1")];
    let mut cluster = Cluster::start_with(3, &single);
    create_table(&cluster.nodes[0].http, "narrow");
    ask(&cluster.nodes[0], &["create", TABLE, "--key", "id", "--mode", "leader", "--n", "3"]);
    cluster.kill(&[2]);
    let node = &cluster.nodes[0];
    for key in 0..KEYS {
        let put = json!({"Put": {"TableName": TABLE, "Item": item(key, "written")}});
        let transaction = json!({"TransactItems": [put], "ClientRequestToken": key.to_string()});
        node.wait_until("commits", || call(node, "TransactWriteItems", transaction.clone()).is_done());
    }
    assert_all_are(node, "written");
}

#[test]
#[ignore = "slow"]
fn writes_that_full_followers_refuse_block_no_read() {
    let mut cluster = Cluster::start_with(5, &[PRODUCTION_TIMEOUT]);
    ask(&cluster.nodes[0], &["create", TABLE, "--key", "id", "--mode", "leader", "--n", "5"]);
    put_all(&cluster.nodes[0], "before");
    cluster.nodes[2].restart_with_full_disk();
    cluster.kill(&[3, 4]);
    let node = &cluster.nodes[0];
    assert_all_are(node, "before");
    // A write that waits too long for a new leader is refused before it enters the log.
    node.wait_until("leaves a write undecided", || {
        thread::scope(|scope| {
            for key in 0..KEYS {
                scope.spawn(move || try_put(node, key, "refused"));
            }
        });
        cluster.metric_sum("slipring_leader_undecided_writes_total") > 0.0
    });
    node.wait_until("answers a scan", || call(node, "Scan", json!({"ConsistentRead": true})).json()["Count"] == KEYS);
}

/// Counts the eventually consistent gets and queries that return another value.
fn count_stale_reads(node: &Node, value: &str) -> usize {
    let mut stale = 0;
    for key in 0..KEYS {
        let id = json!({"S": key.to_string()});
        let got = call(node, "GetItem", json!({"Key": {"id": id}})).json();
        let query = json!({"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": id}});
        let queried = call(node, "Query", query).json();
        stale += [&got["Item"], &queried["Items"][0]]
            .iter()
            .filter(|item| item.is_object() && item["value"]["S"] != value)
            .count();
    }
    stale
}

#[test]
#[ignore = "slow"]
fn a_follower_that_is_cut_off_from_its_leader_answers_no_read_alone() {
    let (proxy, cluster) = FaultProxy::start_cluster(5, &[PRODUCTION_TIMEOUT, ("routing.reads", "\"random\"")]);
    create_table(&cluster.nodes[0].http, TABLE);
    put_all(&cluster.nodes[0], "old");
    // The metadata leader would sideline a node that it cannot reach itself.
    let chair = &cluster.nodes[cluster.at(ask(&cluster.nodes[0], &["metadata"])["leader"].as_str().expect("a name"))];
    let others: Vec<&Node> = cluster.nodes.iter().filter(|node| node.name != chair.name).collect();
    count_stale_reads(chair, "old");
    for pair in others.chunks(2) {
        proxy.cut(&pair[0].name, &pair[1].name);
    }
    put_all(chair, "new");
    thread::sleep(STALENESS_MAX);
    assert_eq!((0..10).map(|_| count_stale_reads(chair, "new")).sum::<usize>(), 0);

    for pair in others.chunks(2) {
        proxy.heal(&pair[0].name, &pair[1].name);
    }
    let single = || chair.metric_sum("slipring_leader_single_replica_reads_total");
    chair.wait_until("reads every item from one replica again", || {
        let before = single();
        assert_eq!(count_stale_reads(chair, "new"), 0);
        single() >= before + 2.0 * KEYS as f64
    });
}

#[test]
#[ignore = "slow"]
fn a_move_ends_although_the_only_replica_of_a_log_is_lost() {
    let mut cluster = Cluster::start_with(3, &[PRODUCTION_TIMEOUT]);
    cluster.wait_for_feature_level();
    ask(&cluster.nodes[0], &["create", TABLE, "--key", "id", "--mode", "leader", "--n", "1"]);
    let put_many = |node: &crate::support::cluster::Node| {
        for key in 0..300 {
            node.wait_until("takes a write", || try_put(node, key, "any"));
        }
    };
    put_many(&cluster.nodes[0]);
    let joiner = cluster.add_node();
    cluster.nodes[joiner].set("anti_entropy.records_per_s", "1");
    cluster.nodes[joiner].start();
    cluster.nodes[joiner].wait_until_waiting();
    ask(&cluster.nodes[0], &["cluster", "join", &cluster.nodes[joiner].bridge]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    // The joiner follows the logs while it copies.
    put_many(&cluster.nodes[0]);

    cluster.kill(&[2]);
    let declare = ["cluster", "declare-lost", "n2", "--confirm"];
    cluster.nodes[0].wait_until("declares n2 lost", || {
        crate::support::cluster::admin(&cluster.nodes[0], &declare).status.success()
    });
    cluster.nodes[joiner].unset("anti_entropy.records_per_s");
    cluster.nodes[joiner].restart();
    cluster.nodes[0].wait_until("ends the move", || ask(&cluster.nodes[0], &["tasks"]) == serde_json::json!([]));
}

#[test]
fn writes_that_are_only_in_the_logs_survive_a_crash_and_another_number_of_workers() {
    let mut cluster = Cluster::start_with(3, &[("node.workers", "1")]);
    create_table(&cluster.nodes[0].http, TABLE);
    for workers in ["3", "2", "2"] {
        let node = &cluster.nodes[0];
        put_all(node, "before");
        thread::scope(|scope| {
            for key in 0..KEYS {
                scope.spawn(move || node.wait_until("takes a write", || try_put(node, key, "after")));
            }
        });
        cluster.kill(&[0, 1, 2]);
        for node in &mut cluster.nodes {
            node.set("node.workers", workers);
        }
        cluster.start_all();
        assert_all_are(&cluster.nodes[0], "after");
    }
}
