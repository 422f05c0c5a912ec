//! A node behind slow links is named and shed, and serves again when the cluster needs it.

use std::time::Duration;

use serde_json::Value;

use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, admin, ask, holds_within, http_get};
use crate::support::dynamodb::create_table;
use crate::support::fault_proxy::FaultProxy;
use crate::support::orders::{KEYS, TABLE, assert_all_are, put_all, try_put};

/// The delay in each direction. It makes a link sick, but lets requests finish in time.
const DELAY: Duration = Duration::from_millis(200);

/// Shedding follows the diagnosis well within this time.
const SHEDDING_MAX: Duration = Duration::from_secs(5);

/// Three nodes that all lead, with slow links between `n2` and these peers.
fn with_slow_links(peers: &[&str], settings: &[(&str, &str)]) -> (FaultProxy, Cluster) {
    let (proxy, cluster) = FaultProxy::start_cluster(3, &[&[PRODUCTION_TIMEOUT], settings].concat());
    cluster.wait_for_feature_level();
    create_table(&cluster.nodes[0].http, TABLE);
    for node in &cluster.nodes {
        node.wait_until("leads and is ready", || is_in_service(node));
    }
    for peer in peers {
        proxy.delay(peer, "n2", DELAY);
        proxy.delay("n2", peer, DELAY);
    }
    (proxy, cluster)
}

fn leads(node: &Node) -> bool {
    node.metric_sum("slipring_leader_partitions") > 0.0
}

fn is_in_service(node: &Node) -> bool {
    leads(node) && matches!(http_get(&node.http, "/health"), Some((200, _)))
}

/// Waits until the first line of `status` has this text on every member. Its exit code stays 0.
fn wait_until_all_say(cluster: &Cluster, text: &str) {
    for node in &cluster.nodes {
        node.wait_until(&format!("says that {text}"), || {
            let output = admin(node, &["status"]);
            assert!(output.status.success(), "{output:?}");
            let printed = String::from_utf8_lossy(&output.stdout);
            printed.lines().next().is_some_and(|line| line.contains(text))
        });
    }
}

fn wait_until_shed(cluster: &Cluster) {
    wait_until_all_say(cluster, "node n2 is sick");
    for node in &cluster.nodes {
        node.wait_until("knows that n2 is shed", || ask(node, &["nodes"])[2]["sick"]["shed"] == true);
    }
    let sick = &cluster.nodes[2];
    let is_refusal = |(status, body): (u16, String)| status == 503 && body.contains(r#""status":"node_sick""#);
    sick.wait_until("fails its health check", || http_get(&sick.http, "/health").is_some_and(is_refusal));
    sick.wait_until("leads nothing", || !leads(sick));
}

fn assert_none_is_shed(cluster: &Cluster) {
    let is_any_shed = || !cluster.nodes.iter().all(is_in_service);
    assert!(!holds_within(SHEDDING_MAX, is_any_shed), "{}", ask(&cluster.nodes[0], &["status"]));
}

fn sick_links(node: &Node) -> Vec<[Value; 2]> {
    let links = ask(node, &["links"]);
    let sick = links.as_array().expect("a list").iter().filter(|link| link["sick"].is_object());
    sick.map(|link| [link["from"].clone(), link["to"].clone()]).collect()
}

#[test]
#[ignore = "slow"]
fn a_node_behind_slow_links_is_named_and_shed_until_it_recovers() {
    let (proxy, cluster) = with_slow_links(&["n0", "n1"], &[]);
    wait_until_shed(&cluster);
    let healthy = &cluster.nodes[0];
    let status = ask(healthy, &["status"]);
    assert_eq!(status["reachable"], 3);
    assert_eq!(status["sick"][0]["symptom"], "slow_network");
    assert_eq!(healthy.metric_sum("slipring_node_sick"), 1.0);
    for path in ["/console/", "/console/nodes"] {
        let (_, page) = http_get(&healthy.http, path).expect("a page");
        assert!(page.contains("n2 is sick and has been shed"), "{page}");
    }

    assert!(cluster.nodes[..2].iter().all(is_in_service));
    assert!((0..KEYS).all(|key| try_put(healthy, key, "beside a sick node")));
    assert_all_are(&cluster.nodes[1], "beside a sick node");

    proxy.heal("n0", "n2");
    proxy.heal("n1", "n2");
    wait_until_all_say(&cluster, "all 3 nodes are up");
    cluster.nodes[2].wait_until("leads and is ready again", || is_in_service(&cluster.nodes[2]));
}

#[test]
#[ignore = "slow"]
fn a_shed_node_serves_when_another_one_dies() {
    let (_proxy, mut cluster) = with_slow_links(&["n0", "n1"], &[]);
    wait_until_shed(&cluster);
    put_all(&cluster.nodes[0], "before");

    cluster.kill(&[1]);
    let (healthy, sick) = (&cluster.nodes[0], &cluster.nodes[2]);
    healthy.wait_until_healthy();
    sick.wait_until_healthy();
    assert_all_are(sick, "before");
    put_all(healthy, "after");
}

#[test]
#[ignore = "slow"]
fn without_shedding_a_sick_node_is_only_named() {
    let (_proxy, cluster) = with_slow_links(&["n0", "n1"], &[("failure_detection.shed_sick_nodes", "false")]);
    wait_until_all_say(&cluster, "node n2 is sick");
    assert_none_is_shed(&cluster);
    assert_eq!(ask(&cluster.nodes[0], &["nodes"])[2]["sick"]["shed"], false);
}

#[test]
#[ignore = "slow"]
fn one_slow_link_is_named_and_sheds_neither_end() {
    let (_proxy, cluster) = with_slow_links(&["n0"], &[]);
    wait_until_all_say(&cluster, "the link between n0 and n2 is sick");
    assert_eq!(sick_links(&cluster.nodes[1]), [["n0", "n2"], ["n2", "n0"]]);
    assert_none_is_shed(&cluster);
    assert!((0..KEYS).all(|key| try_put(&cluster.nodes[0], key, "beside a sick link")));
}
