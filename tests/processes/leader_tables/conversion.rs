//! An `lww` table becomes a leader table while it serves.

use serde_json::json;

use super::{PARTITIONS, TABLE, load, mode, wait_for_writes, wait_until_no_task_is_left};
use crate::support::cluster::{Cluster, PRODUCTION_TIMEOUT, admin, ask};
use crate::support::dynamodb::create_lww_table;

#[test]
#[ignore = "slow"]
fn a_conversion_under_writes_outlasts_a_kill_and_loses_nothing() {
    let mut cluster = Cluster::start_with(3, &[PRODUCTION_TIMEOUT, PARTITIONS, ("storage.durability", "\"always\"")]);
    create_lww_table(&cluster.nodes[0], TABLE);
    let clients = load::start(0, &cluster.nodes);
    wait_for_writes(&clients);
    assert_eq!(cluster.metric_sum("slipring_leader_applied_writes_total"), 0.0);

    ask(&cluster.nodes[0], &["alter", TABLE, "--mode", "leader"]);
    cluster.kill(&[2]);
    wait_for_writes(&clients);
    let node = &cluster.nodes[0];
    assert_eq!(node.metric_sum("slipring_leader_conversions"), 1.0, "the conversion waits for every member");
    assert_ne!(ask(node, &["tasks"]), json!([]));

    cluster.start_all();
    cluster.nodes.iter().for_each(wait_until_no_task_is_left);
    wait_for_writes(&clients);
    let accounts = clients.stop();
    assert_eq!(cluster.metric_sum("slipring_leader_conversions"), 0.0);
    for node in &cluster.nodes {
        assert_eq!(mode(node, TABLE), "leader");
        assert!(node.metric_sum("slipring_leader_applied_writes_total") > 0.0, "{} follows no log", node.name);
        load::assert_nothing_is_lost(node, &accounts);
        node.assert_unharmed();
    }
}

#[test]
fn an_alter_that_is_refused_in_part_changes_nothing() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    create_lww_table(node, TABLE);
    let before = ask(node, &["describe", TABLE]);
    for options in [
        "--mode leader --stream keys-only",
        "--mode leader --expired hidden",
        "--mode leader --r 1",
        "--mode leader --w 3",
        "--r 1 --ttl-attribute until --stream keys-only",
    ] {
        let command: Vec<&str> = ["alter", TABLE].into_iter().chain(options.split(' ')).collect();
        assert!(!admin(node, &command).status.success(), "{options}");
        assert_eq!(ask(node, &["describe", TABLE]), before, "{options}");
    }

    ask(node, &["alter", TABLE, "--mode", "leader", "--r", "2", "--w", "1", "--ttl-attribute", "until"]);
    assert_eq!(mode(node, TABLE), "leader");
    assert_eq!(ask(node, &["describe", TABLE])["ttl_attribute"], "until");
}
