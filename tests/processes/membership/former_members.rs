//! Nodes that the cluster has gone on without, and nodes that it cannot take.

use crate::support::cluster::{Cluster, admin, ask, refusal};

/// A machine that was repaired starts its node again by itself. If it did not end, it would say for
/// ever that it is ready, and acknowledge writes that no read finds.
#[test]
fn a_node_that_was_replaced_while_it_was_down_ends() {
    let mut cluster = Cluster::start(3);
    cluster.kill(&[2]);
    let heir = cluster.add_node();
    cluster.nodes[heir].start();
    cluster.nodes[heir].wait_until_waiting();
    let address = cluster.nodes[heir].bridge.clone();
    ask(&cluster.nodes[0], &["cluster", "replace", "n2", "--with", &address]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[0].wait_until("has no tasks", || ask(&cluster.nodes[0], &["tasks"]) == serde_json::json!([]));
    cluster.nodes[2].start();
    assert_eq!(cluster.nodes[2].wait_until_ended(), Some(0));
    let log = cluster.nodes[2].log_text();
    assert!(log.contains("this node is no longer a member"), "{log}");
}

/// They reach each other, so neither is alone.
#[test]
fn two_nodes_that_were_removed_while_they_were_down_end() {
    let mut cluster = Cluster::start(5);
    cluster.kill(&[3, 4]);
    for node in ["n3", "n4"] {
        let remove = || admin(&cluster.nodes[0], &["cluster", "remove", node]).status.success();
        cluster.nodes[0].wait_until("stages the removal", remove);
    }
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[0].wait_until("has no tasks", || ask(&cluster.nodes[0], &["tasks"]) == serde_json::json!([]));
    // Each would otherwise learn of its removal before the other is up.
    cluster.kill(&[0, 1, 2]);
    for node in [3, 4] {
        cluster.nodes[node].start();
    }
    cluster.nodes[3].wait_until_sees("n4", true);
    cluster.nodes[0].start();
    for node in [3, 4] {
        assert_eq!(cluster.nodes[node].wait_until_ended(), Some(0));
    }
}

/// They are a majority of the members that they know.
#[test]
fn two_removed_nodes_of_three_end_and_stay_ended_while_the_survivor_is_away() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    cluster.kill(&[1, 2]);
    let survivor = &cluster.nodes[0];
    let recover = ["cluster", "recover", "--lost", "n1,n2", "--confirm", "n0"];
    survivor.wait_until("recovers the metadata", || admin(survivor, &recover).status.success());
    for node in ["n1", "n2"] {
        survivor.wait_until("stages the removal", || admin(survivor, &["cluster", "remove", node]).status.success());
    }
    ask(survivor, &["cluster", "commit"]);
    survivor.wait_until("has no tasks", || ask(survivor, &["tasks"]) == serde_json::json!([]));

    for _ in 0..2 {
        for node in [1, 2] {
            cluster.nodes[node].start();
        }
        for node in [1, 2] {
            assert_eq!(cluster.nodes[node].wait_until_ended(), Some(0));
        }
        cluster.kill(&[0]);
    }
    let log = cluster.nodes[1].log_text();
    assert!(log.contains("this node is no longer a member") && log.contains("EXPELLED"), "{log}");
}

/// Returns a cluster of three that began as `n0` alone, whose configuration names no other node.
fn grown_from_one() -> Cluster {
    let mut cluster = Cluster::start(1);
    ask(&cluster.nodes[0], &["create", "orders", "--key", "id"]);
    for _ in 0..2 {
        let newcomer = cluster.add_node();
        cluster.nodes[newcomer].start();
        cluster.nodes[newcomer].wait_until_waiting();
        ask(&cluster.nodes[0], &["cluster", "join", &cluster.nodes[newcomer].bridge]);
    }
    let first = &cluster.nodes[0];
    ask(first, &["cluster", "commit"]);
    first.wait_until("has no tasks", || ask(first, &["tasks"]) == serde_json::json!([]));
    cluster
}

#[test]
fn a_first_node_that_has_founded_a_second_cluster_ends_and_rejoins_with_an_empty_disk() {
    let mut cluster = grown_from_one();
    cluster.kill(&[0, 1, 2]);
    cluster.nodes[0].lose_disk();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_until_ready();
    cluster.nodes[1].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));
    let log = cluster.nodes[0].log_text();
    assert!(log.contains(&format!("cluster.seeds = [\"{}\"]", cluster.nodes[1].bridge)), "{log}");

    cluster.kill(&[1]);
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));

    for node in [1, 2] {
        cluster.nodes[node].start();
        cluster.nodes[node].wait_until_ready();
    }
    cluster.nodes[0].lose_disk();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_until_ready();
    assert_eq!(ask(&cluster.nodes[0], &["describe", "orders"])["name"], "orders");
}

/// Its `CLUSTER` file names no other member, so it would serve as an empty cluster of one.
#[test]
fn a_first_node_whose_engine_is_gone_does_not_start() {
    let mut cluster = Cluster::start(1);
    cluster.kill(&[0]);
    let node = &mut cluster.nodes[0];
    std::fs::remove_dir_all(node.data_dir.join("engine")).expect("the folder is removed");
    node.start();
    assert_eq!(node.wait_until_ended(), Some(2));
    assert!(node.log_text().contains("move node.data_dir away"), "{}", node.log_text());
}

/// It would be joined, partitions would wait for it, and then it could not begin.
#[test]
fn a_node_with_another_number_of_replicas_says_so_before_it_is_joined() {
    let mut cluster = Cluster::start(1);
    let newcomer = cluster.add_node();
    cluster.nodes[newcomer].set("replication.n", "5");
    cluster.nodes[newcomer].start();
    assert_eq!(cluster.nodes[newcomer].wait_until_ended(), Some(2));
    let log = cluster.nodes[newcomer].log_text();
    assert!(log.contains("the cluster keeps 3 copies of each item, replication.n = 5"), "{log}");
    let address = cluster.nodes[newcomer].bridge.clone();
    let (_, said) = refusal(&cluster.nodes[0], &["cluster", "join", &address]);
    assert!(said.contains("cannot join the cluster"), "{said}");
}

#[test]
fn tasks_are_shown_until_the_next_change_is_taken() {
    let mut cluster = Cluster::start(3);
    let newcomer = cluster.add_node();
    cluster.nodes[newcomer].start();
    cluster.nodes[newcomer].wait_until_waiting();
    let address = cluster.nodes[newcomer].bridge.clone();
    ask(&cluster.nodes[0], &["cluster", "join", &address]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    let rest = |cluster: &Cluster| ask(&cluster.nodes[0], &["tasks"]) == serde_json::json!([]);
    cluster.nodes[0].wait_until("has no tasks", || rest(&cluster));
    ask(&cluster.nodes[0], &["cluster", "leave", "n3"]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[0].wait_until("has no tasks", || rest(&cluster));
    // The very next command finds nothing in its way.
    let staged = admin(&cluster.nodes[0], &["cluster", "weight", "n1", "2"]);
    let committed = admin(&cluster.nodes[0], &["cluster", "commit"]);
    assert!(staged.status.success() && committed.status.success(), "{staged:?} {committed:?}");
}
