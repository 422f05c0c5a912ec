//! The cluster remembers what all its members understand.

use crate::support::cluster::{Cluster, ask};
use crate::support::dynamodb::create_table;

#[test]
fn create_table_makes_a_leader_table_although_a_member_has_been_down_since_the_start() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    cluster.kill(&[2]);
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_until_ready();
    create_table(&cluster.nodes[0].http, "orders");
    assert_eq!(ask(&cluster.nodes[0], &["describe", "orders"])["mode"], "leader");
}
