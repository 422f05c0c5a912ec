//! A node keeps its disk and gets another address: from its provider, or because it began on
//! loopback and is now to be reached from elsewhere.

use crate::support::cluster::{self, Cluster, do_get, do_put, get, put, values};

fn move_node(cluster: &mut Cluster, at: usize) -> String {
    let address = cluster.lease_addresses(1).remove(0);
    cluster.nodes[at].kill();
    cluster.nodes[at].bridge.clone_from(&address);
    // They name the old address, and are of no use any more.
    cluster.nodes[at].unset("cluster.founders");
    cluster.nodes[at].start();
    address
}

fn address_of(cluster: &Cluster, asked: usize, at: usize) -> String {
    let rows = cluster::ask(&cluster.nodes[asked], &["nodes"]);
    rows[at]["address"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn the_others_reach_it_there_and_remember() {
    let mut cluster = Cluster::start(3);
    let client = cluster.nodes[0].client().await;
    do_put(&client, &put("before", "x", None)).await.expect("a put");
    let address = move_node(&mut cluster, 2);
    cluster.wait_until_connected();
    let mut everywhere = put("after", "y", None);
    everywhere.w = Some(3);
    do_put(&client, &everywhere).await.expect("three nodes have it");
    cluster.nodes[0].wait_until("shows the address", || address_of(&cluster, 0, 2) == address);
    // The metadata survives a stop of all nodes.
    cluster.nodes.iter_mut().for_each(cluster::Node::kill);
    cluster.start_all();
    cluster.wait_until_connected();
    assert_eq!(address_of(&cluster, 1, 2), address);
    let client = cluster.nodes[2].client().await;
    assert_eq!(values(&do_get(&client, &get("before")).await.expect("a get")), ["x"]);
}

/// Two nodes agree on nothing while one cannot be reached: it is found before that.
#[test]
fn two_nodes_find_each_other_again() {
    let mut cluster = Cluster::start(2);
    let address = move_node(&mut cluster, 1);
    cluster.wait_until_connected();
    cluster.nodes[0].wait_until("shows the address", || address_of(&cluster, 0, 1) == address);
}

/// A node that was tried out with the defaults gets company on other machines.
#[test]
fn a_cluster_of_one_grows_to_other_machines() {
    let mut cluster = Cluster::start(1);
    let address = move_node(&mut cluster, 0);
    cluster.nodes[0].wait_until_ready();
    cluster.nodes[0].wait_until("shows the address", || address_of(&cluster, 0, 0) == address);
    let second = cluster.add_node();
    cluster.nodes[second].start();
    cluster.nodes[second].wait_until_waiting();
    let newcomer = cluster.nodes[second].bridge.clone();
    cluster::ask(&cluster.nodes[0], &["cluster", "join", &newcomer]);
    cluster::ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[second].wait_until_ready();
}
