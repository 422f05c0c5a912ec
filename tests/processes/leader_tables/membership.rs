//! Leaders hand their partitions over when nodes stop, join and leave under writes.

use rustix::process::Signal;

use super::{load, partitions_by_leader, started, wait_for_writes, wait_until_leads, wait_until_no_task_is_left};
use crate::support::cluster::{PRODUCTION_TIMEOUT, admin, ask};

#[test]
#[ignore = "slow"]
fn clients_of_the_other_nodes_see_no_error_during_a_rolling_restart() {
    let mut cluster = started(&[PRODUCTION_TIMEOUT]);
    let mut accounts = Vec::new();
    for at in 0..3 {
        let others = [(at + 1) % 3, (at + 2) % 3];
        wait_until_leads(&cluster.nodes[at], &cluster.nodes[at], true);
        let clients = load::start(at, others.map(|other| &cluster.nodes[other]));
        wait_for_writes(&clients);
        cluster.nodes[at].tell(Signal::TERM);
        assert_eq!(cluster.nodes[at].wait_until_ended(), Some(0));
        wait_for_writes(&clients);
        cluster.start_all();
        wait_for_writes(&clients);
        accounts.extend(clients.stop());
        let failures: Vec<&String> = accounts.iter().flat_map(|account| &account.failures).collect();
        assert!(failures.is_empty(), "while {} restarted: {failures:#?}", cluster.nodes[at].name);
    }
    for node in &cluster.nodes {
        load::assert_nothing_is_lost(node, &accounts);
        node.assert_unharmed();
    }
}

#[test]
#[ignore = "slow"]
fn a_node_joins_and_another_leaves_under_writes() {
    let mut cluster = started(&[PRODUCTION_TIMEOUT]);
    let clients = load::start(0, [&cluster.nodes[0], &cluster.nodes[2]]);
    wait_for_writes(&clients);

    let new = cluster.add_node();
    cluster.nodes[new].start();
    cluster.nodes[new].wait_until_waiting();
    ask(&cluster.nodes[0], &["cluster", "join", &cluster.nodes[new].bridge]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    cluster.nodes[new].wait_until_ready();
    wait_until_leads(&cluster.nodes[0], &cluster.nodes[new], true);
    cluster.nodes.iter().for_each(wait_until_no_task_is_left);
    wait_for_writes(&clients);

    ask(&cluster.nodes[0], &["cluster", "leave", &cluster.nodes[1].name]);
    ask(&cluster.nodes[0], &["cluster", "commit"]);
    assert_eq!(cluster.nodes[1].wait_until_ended(), Some(0));
    wait_for_writes(&clients);

    let accounts = clients.stop();
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        node.wait_until("sees the three members lead", || {
            partitions_by_leader(node).into_keys().eq(["n0", "n2", "n3"])
        });
        load::assert_nothing_is_lost(node, &accounts);
        node.assert_unharmed();
    }
}

#[test]
fn replacing_a_node_warns_of_the_tables_without_a_second_replica() {
    let mut cluster = started(&[]);
    ask(&cluster.nodes[0], &["create", "scratch", "--key", "id", "--mode", "leader", "--n", "1"]);
    let new = cluster.add_node();
    cluster.nodes[new].start();
    cluster.nodes[new].wait_until_waiting();
    cluster.nodes[2].kill();
    wait_until_leads(&cluster.nodes[0], &cluster.nodes[2], false);
    let staged = admin(&cluster.nodes[0], &["cluster", "replace", "n2", "--with", &cluster.nodes[new].bridge]);
    let notes = String::from_utf8_lossy(&staged.stderr);
    assert!(notes.contains("tables with N = 1 (scratch) have no other replica of the items on n2"), "{notes}");
}
