//! A node that starts from a snapshot of its disk never makes a majority with a node that is
//! behind.

use super::recovery::{
    assert_all_are, cluster_with_snapshots, roll_back, snapshot, wait_for_warning, wait_until_refilled, write_all,
};

#[test]
fn a_rolled_back_node_is_refused_until_it_is_refilled() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    cluster.kill(&[1]);
    write_all(&cluster, "new");
    roll_back(&mut cluster.nodes[0], &snapshots[0]);

    // The only witness remembers across its own restart.
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_until_ready();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));
    assert!(cluster.nodes[0].log_text().contains("the data directory is an older copy: `n2` knows"));

    // The verdict holds without the witness.
    cluster.nodes[2].kill();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));

    cluster.nodes[0].start_with(&["--restored"]);
    cluster.start_all();
    wait_until_refilled(&cluster.nodes[0]);
    cluster.kill(&[2]);
    assert_all_are(&cluster.nodes[0], "new");
}

#[test]
#[ignore = "slow"]
fn all_nodes_can_be_restored_from_snapshots_together() {
    let (mut cluster, snapshots) = cluster_with_snapshots();
    write_all(&cluster, "new");
    for (node, snapshot) in cluster.nodes.iter_mut().zip(&snapshots) {
        roll_back(node, snapshot);
    }
    for node in &mut cluster.nodes {
        node.start_with(&["--restored"]);
    }
    cluster.wait_until_connected();
    cluster.nodes.iter().for_each(wait_until_refilled);
    assert_all_are(&cluster.nodes[0], "old");
    write_all(&cluster, "newer");
    assert_all_are(&cluster.nodes[0], "newer");
}

#[test]
#[ignore = "slow"]
fn an_old_disk_is_refused_after_its_node_has_run_on_an_empty_one() {
    let (mut cluster, _) = cluster_with_snapshots();
    cluster.kill(&[0]);
    // This copy lacks nothing that its own disk has acknowledged.
    let volume = snapshot(&cluster.nodes[0]);
    cluster.nodes[0].lose_disk();
    cluster.start_all();
    wait_until_refilled(&cluster.nodes[0]);
    write_all(&cluster, "new");

    roll_back(&mut cluster.nodes[0], &volume);
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].wait_until_ended(), Some(2));
    assert!(cluster.nodes[0].log_text().contains("the data directory is an older copy"));
    wait_for_warning(&cluster.nodes[2], "rolled_back", "n0 is refused");
    assert_all_are(&cluster.nodes[2], "new");
}
