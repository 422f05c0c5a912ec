//! Nodes start with the addresses, names and volumes that their platform gives them.

use crate::support::cluster::{Cluster, Node, ask};

#[test]
fn a_further_node_with_the_configuration_of_the_founders_waits_to_be_joined() {
    let mut cluster = Cluster::start(2);
    let founders = format!("{:?}", cluster.addresses());
    let third = cluster.add_node();
    cluster.nodes[third].unset("cluster.seeds");
    cluster.nodes[third].set("cluster.founders", &founders);
    cluster.nodes[third].start();
    cluster.nodes[third].wait_until_waiting();
    ask(&cluster.nodes[0], &["cluster", "join", &cluster.nodes[third].bridge]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[third].wait_until_healthy();
}

#[test]
fn members_that_all_have_new_addresses_meet_through_their_seeds() {
    let mut cluster = Cluster::start(3);
    cluster.nodes.iter_mut().for_each(Node::kill);
    let addresses = cluster.lease_addresses(3);
    for (node, address) in cluster.nodes.iter_mut().zip(&addresses) {
        node.bridge.clone_from(address);
        node.unset("cluster.founders");
        node.set("cluster.seeds", &format!("{addresses:?}"));
    }
    cluster.start_all();
    ask(&cluster.nodes[0], &["put", "kv", "everywhere", "{}", "--w", "3"]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn a_slow_name_server_only_delays_the_links() {
    let mut cluster = Cluster::prepare(2, &[]);
    let folder = tempfile::tempdir().unwrap();
    let library = crate::support::preload::compiled(folder.path(), include_str!("slow_lookup.c"));
    let names: Vec<String> =
        cluster.addresses().iter().map(|address| address.replace("127.0.0.1", "localhost")).collect();
    for (node, name) in cluster.nodes.iter_mut().zip(&names) {
        node.set("bridge.advertise", name);
        node.set("cluster.founders", &format!("{names:?}"));
        node.environment.insert("LD_PRELOAD".to_owned(), library.clone());
    }
    cluster.start_all();
    assert!(cluster.nodes[0].log_text().contains("a DNS lookup was slow"));
}

#[test]
#[ignore = "slow"]
fn an_address_that_the_machine_lacks_is_retried_and_then_left_to_the_service_manager() {
    let mut cluster = Cluster::prepare(1, &[("cluster.insecure", "true")]);
    let node = &mut cluster.nodes[0];
    node.http = "192.0.2.1:8000".to_owned();
    node.start();
    assert_eq!(node.wait_until_ended(), Some(1));
    assert!(node.log_text().contains("retrying"));
}

#[test]
fn a_volume_with_a_snapshot_folder_counts_as_empty() {
    let mut cluster = Cluster::prepare(1, &[]);
    std::fs::create_dir_all(cluster.nodes[0].data_dir.join(".snapshot")).unwrap();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_until_healthy();
}
