//! The disks of most nodes that decide on metadata are lost at once. An operator has one that is
//! left go on, and nothing that it knew is gone.

use serde_json::json;

use crate::support::cluster::{Cluster, admin, ask, refusal};

/// The exit code for what stands against a command.
const CONFLICT: i32 = 4;

#[test]
fn the_node_that_kept_its_disk_goes_on_when_an_operator_says_so() {
    let mut cluster = Cluster::start(3);
    ask(&cluster.nodes[0], &["create", "orders", "--key", "id", "--conflict", "lww"]);
    let (code, said) = refusal(&cluster.nodes[0], &["cluster", "recover"]);
    assert_eq!(code, CONFLICT, "{said}");
    assert!(said.contains("there is nothing to recover"), "{said}");

    cluster.kill(&[1, 2]);
    let left = &cluster.nodes[0];
    left.wait_until("knows of no leader", || ask(left, &["metadata"])["leader"].is_null());
    let (code, said) = refusal(left, &["cluster", "recover", "--confirm", "n0"]);
    assert_eq!(code, CONFLICT, "{said}");
    assert!(said.contains("--lost n1,n2"), "it says what to type: {said}");
    cluster.nodes[1].lose_disk();
    cluster.nodes[2].lose_disk();

    let left = &cluster.nodes[0];
    let before = ask(left, &["metadata"])["epoch"].clone();
    let plan = ask(left, &["cluster", "recover", "--lost", "n1,n2"]);
    let voter = |node: &str, state: &str| json!({ "node": node, "state": state });
    let mut voters = plan["voters"].as_array().expect("voters").clone();
    voters.sort_by_key(ToString::to_string);
    assert_eq!(voters, [voter("n0", "here"), voter("n1", "given_up"), voter("n2", "given_up")]);
    assert_eq!((&plan["node"], &plan["done"], &plan["epoch"]), (&json!("n0"), &json!(false), &before));
    let (code, said) = refusal(left, &["cluster", "recover", "--lost", "n1,n2", "--confirm", "n1"]);
    assert_eq!(code, CONFLICT, "{said}");
    assert_eq!(ask(left, &["metadata"])["epoch"], before, "nothing has changed");

    let done = admin(left, &["cluster", "recover", "--lost", "n1,n2", "--confirm", "n0"]);
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    ask(left, &["create", "invoices", "--key", "id"]);
    let tables = ask(left, &["tables"]).to_string();
    assert!(tables.contains("orders") && tables.contains("invoices"), "{tables}");

    // With empty disks they are members as before, and vote again.
    cluster.start_all();
    for node in &cluster.nodes {
        node.wait_until("knows three voters", || {
            ask(node, &["metadata"])["voters"].as_array().is_some_and(|voters| voters.len() == 3)
        });
    }
    cluster.kill(&[0]);
    ask(&cluster.nodes[1], &["drop", "invoices", "--confirm", "invoices"]);
    cluster.start_all();
    cluster.nodes.iter().for_each(|node| node.assert_unharmed());
}
