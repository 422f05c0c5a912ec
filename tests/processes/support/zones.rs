//! Clusters whose nodes have zones.

use crate::support::cluster::{Cluster, Node, ask};
use crate::support::dynamodb::create_table;
use crate::support::orders::{assert_all_are, put_all};

/// The first five founders vote, so the first zone begins with a majority of the votes.
pub const THREE_TWO_TWO: [&str; 7] = ["east", "east", "east", "north", "north", "west", "west"];

/// One node for each entry of `zones`. They have not been started.
pub fn prepare(zones: &[&str], settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::prepare(zones.len(), settings);
    for (node, zone) in cluster.nodes.iter_mut().zip(zones) {
        node.set("node.zone", zone);
    }
    cluster
}

/// Like [`prepare`], with all nodes serving at the newest feature level.
pub fn start(zones: &[&str], settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = prepare(zones, settings);
    cluster.start_all();
    cluster.wait_for_feature_level();
    cluster
}

pub fn wait_until_any_zone_can_be_lost(node: &Node) {
    node.wait_until("survives the loss of any zone", || ask(node, &["status"])["survives"]["any_zone"] == true);
}

/// Kills the nodes of a zone as soon as the last node calls that safe. That node must then read
/// `value` from every order, write them all, and change the metadata.
pub fn assert_survives_without(cluster: &mut Cluster, zone: &[usize], value: &str) {
    let last = cluster.nodes.len() - 1;
    wait_until_any_zone_can_be_lost(&cluster.nodes[last]);
    for at in zone {
        cluster.nodes[*at].kill();
    }
    let survivor = &cluster.nodes[last];
    assert_all_are(survivor, value);
    put_all(survivor, "without a zone");
    create_table(&survivor.http, "later");
}
