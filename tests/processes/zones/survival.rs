//! A cluster survives the loss of a zone, or says that it would not.

use crate::support::cluster::{Node, PRODUCTION_TIMEOUT, admin, ask};
use crate::support::dynamodb::create_table;
use crate::support::orders::{TABLE, put_all};
use crate::support::zones::{self, THREE_TWO_TWO, assert_survives_without, wait_until_any_zone_can_be_lost};

fn printed(node: &Node, arguments: &[&str]) -> String {
    String::from_utf8_lossy(&admin(node, arguments).stdout).into_owned()
}

/// The messages of the warnings with this code, one after the other.
fn warnings(node: &Node, code: &str) -> String {
    let status = ask(node, &["status"]);
    let problems = status["problems"].as_array().expect("a list");
    let with_code = problems.iter().filter(|problem| problem["code"] == code);
    with_code.filter_map(|problem| problem["message"].as_str()).collect()
}

fn wait_for_warning(node: &Node, code: &str, words: &str) {
    node.wait_until(&format!("warns with {code} of {words:?}"), || warnings(node, code).contains(words));
}

#[test]
#[ignore = "slow"]
fn seven_nodes_serve_every_key_without_their_first_zone() {
    let mut cluster = zones::start(&THREE_TWO_TWO, &[PRODUCTION_TIMEOUT]);
    create_table(&cluster.nodes[0].http, TABLE);
    put_all(&cluster.nodes[0], "before");
    assert_survives_without(&mut cluster, &[0, 1, 2], "before");
}

#[test]
fn a_plan_and_a_dead_node_lower_what_the_cluster_survives() {
    let mut cluster = zones::start(&["east", "north", "west", "east"], &[]);
    let node = &cluster.nodes[0];
    wait_until_any_zone_can_be_lost(node);
    node.wait_until("has the metric", || node.metric_sum("slipring_survives_zone") == 1.0);
    assert!(printed(node, &["status"]).contains("\nsurvives    the loss of any one zone\n"));
    assert_eq!(warnings(node, "zone_risk"), "");

    assert_eq!(ask(node, &["cluster", "leave", "n3"])["survives"]["lowered"], false);
    ask(node, &["cluster", "abort"]);
    assert_eq!(ask(node, &["cluster", "leave", "n2"])["survives"]["lowered"], true);
    let plan = printed(node, &["cluster", "plan"]);
    assert!(plan.contains("warning: the loss of zone east would leave"), "{plan}");

    cluster.kill(&[2]);
    let node = &cluster.nodes[0];
    wait_for_warning(node, "zone_risk", "the nodes that are down");
    assert_eq!(ask(node, &["status"])["survives"]["any_zone"], false);
}

#[test]
fn status_names_a_fatal_zone_a_missing_one_and_a_changed_one() {
    let mut cluster = zones::prepare(&["east"; 3], &[]);
    cluster.nodes[2].unset("node.zone");
    cluster.start_all();
    let node = &cluster.nodes[0];
    wait_for_warning(node, "zone_risk", "the loss of zone east");
    wait_for_warning(node, "zone_missing", "n2");
    assert_eq!(warnings(node, "zone_changed"), "");

    cluster.nodes[1].set("node.zone", "west");
    cluster.nodes[1].restart();
    cluster.wait_until_connected();
    wait_for_warning(&cluster.nodes[0], "zone_changed", "n1 is configured with zone west, but joined with zone east");
}
