//! An `lww` table becomes a leader table while it serves.

use serde_json::json;

use super::{FEW_PARTITIONS, TABLE, load, mode, wait_for_writes, wait_until_no_task_is_left};
use crate::cluster::{Cluster, ask};
use crate::dynamodb::create_lww_table;

#[test]
fn a_conversion_under_writes_outlasts_a_kill_and_loses_nothing() {
    let mut cluster = Cluster::start_with(3, &[FEW_PARTITIONS, ("storage.durability", "\"always\"")]);
    create_lww_table(&cluster.nodes[0], TABLE);
    let clients = load::start(&cluster.nodes);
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
