//! What an operator sees of the leaders, and of a table with asynchronous followers.

use serde_json::json;

use super::{PARTITIONS, TABLE, mode, number, partitions_by_leader, started, wait_until_leads};
use crate::support::cluster::{Cluster, Node, admin, ask};
use crate::support::dynamodb::{Connection, item};

fn wait_until_evenly_spread(node: &Node) {
    node.wait_until("sees the leaders spread evenly", || {
        let mut shares: Vec<u32> = partitions_by_leader(node).into_values().collect();
        shares.sort_unstable();
        shares == [21, 21, 22]
    });
}

/// The standard output of a command that succeeds.
fn printed(node: &Node, arguments: &[&str]) -> String {
    let output = admin(node, arguments);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn leaders_are_spread_evenly_and_a_killed_node_leads_nothing_until_it_is_back() {
    let mut cluster = started(&[]);
    cluster.nodes.iter().for_each(wait_until_evenly_spread);
    let shown = printed(&cluster.nodes[0], &["leaders", TABLE]);
    assert!(cluster.nodes.iter().all(|node| shown.contains(&node.name)), "{shown}");

    cluster.kill(&[2]);
    for node in &cluster.nodes[..2] {
        wait_until_leads(node, &cluster.nodes[2], false);
        assert_eq!(partitions_by_leader(node).values().sum::<u32>(), 64, "every partition has a leader");
    }
    let gauge = || cluster.metric_sum("slipring_leader_partitions");
    cluster.nodes[0].wait_until("shows the failover in the metrics", || gauge() == 64.0);

    cluster.start_all();
    cluster.nodes.iter().for_each(wait_until_evenly_spread);
}

#[test]
fn a_table_with_asynchronous_followers_says_so_and_serves_through_all_nodes() {
    let cluster = Cluster::start_with(3, &[PARTITIONS]);
    let first = &cluster.nodes[0];
    ask(first, &["create", TABLE, "--key", "id", "--mode", "leader", "--w", "1"]);
    ask(first, &["create", "safe", "--key", "id", "--mode", "leader"]);
    assert_eq!(mode(first, TABLE), "leader");
    assert_eq!(ask(first, &["describe", TABLE])["followers"], "asynchronous");
    assert_eq!(ask(first, &["describe", "safe"])["followers"], "synchronous");

    for (n, at) in (1..=30_u64).zip((0..3_usize).cycle()) {
        let id = (n % 4).to_string();
        let put = json!({"TableName": TABLE, "Item": {"id": {"S": id}, "n": {"N": n.to_string()}}});
        let answer = Connection::open(&cluster.nodes[at].http).and_then(|mut open| open.ask("PutItem", &put));
        let answer = answer.expect("an answer");
        assert!(answer.is_done(), "{}", answer.json());
        let found = item(&cluster.nodes[(at + 1) % 3].http, TABLE, &id);
        assert_eq!(number(&found, "n"), n, "a consistent read shows what only the leader has acknowledged");
    }
}
