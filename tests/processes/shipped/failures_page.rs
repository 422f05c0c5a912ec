//! The procedures of `docs/operate/failures.md`, and of the pages to which it leads, work as they
//! are printed.

use std::time::Duration;

use serde_json::Value;

use crate::support::cluster::{Cluster, FEW_PARTITIONS, PRODUCTION_TIMEOUT, admin, ask, refusal};
use crate::support::dynamodb::{create_table, item};
use crate::support::orders::{KEYS, TABLE, assert_all_are, put_all, try_put};
use crate::support::pages::{Terminal, read, steps};

/// The nodes `a`, `b` and `c`, each with all items.
fn started(settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::prepare(3, &[&[PRODUCTION_TIMEOUT], settings].concat());
    for (node, name) in cluster.nodes.iter_mut().zip(["a", "b", "c"]) {
        node.name = name.to_owned();
        node.set("node.name", name);
    }
    cluster.start_all();
    create_table(&cluster.nodes[0].http, TABLE);
    put_all(&cluster.nodes[0], "before");
    for node in &cluster.nodes {
        node.wait_until("has every write", || node.metric_sum("slipring_leader_applied_writes_total") >= KEYS as f64);
    }
    cluster
}

fn add_waiting_node(cluster: &mut Cluster) -> usize {
    let at = cluster.add_node();
    cluster.nodes[at].start();
    cluster.nodes[at].wait_until_waiting();
    at
}

/// Runs the commands of a section. The nodes that they start end with the terminal.
fn follow(cluster: &Cluster, heading: &str) -> Terminal {
    let page = read("docs/operate/failures.md");
    follow_text(cluster, page.split("\n## ").find(|section| section.starts_with(heading)).expect("the section"))
}

/// Runs the commands above the first heading of a page.
fn follow_opening(cluster: &Cluster, name: &str) -> Terminal {
    let page = read(&format!("docs/operate/{name}"));
    follow_text(cluster, page.split("\n## ").next().unwrap_or_default())
}

fn follow_text(cluster: &Cluster, text: &str) -> Terminal {
    let steps = steps(text);
    assert!(!steps.is_empty(), "the text has lost its commands");
    let mut terminal = Terminal::open(cluster.nodes.iter().map(|node| (node.bridge.clone(), node.http.clone())));
    if let [a, _, c, ..] = &cluster.nodes[..] {
        let settings = [
            "node.name = 'c'".to_owned(),
            format!("node.data_dir = '{}'", c.data_dir.display()),
            format!("bridge.listen = '{}'", c.bridge),
            format!("http.listen = '{}'", c.http),
            format!("cluster.seeds = ['{}']", a.bridge),
            format!("ring.partitions = {}", FEW_PARTITIONS.1),
        ];
        let file = c.log.with_extension("toml");
        std::fs::write(&file, settings.join("\n")).expect("a file");
        terminal.redirect("c.toml", &file.to_string_lossy());
        terminal.redirect("/var/lib/slipring", &c.data_dir.to_string_lossy());
    }
    terminal.follow(&steps).unwrap_or_else(|failure| panic!("{failure}"));
    terminal
}

#[test]
#[ignore = "slow"]
fn a_table_is_dropped_and_swept_on_full_disks() {
    let mut cluster = started(&[]);
    create_table(&cluster.nodes[0].http, "old-logs");
    ask(&cluster.nodes[0], &["put", "old-logs", "line", "{}"]);
    item(&cluster.nodes[0].http, "old-logs", "line");
    for node in &mut cluster.nodes {
        node.restart_with_full_disk();
    }
    cluster.wait_until_connected();
    assert_all_are(&cluster.nodes[0], "before");
    assert!(!try_put(&cluster.nodes[0], KEYS, "refused"));
    follow(&cluster, "The disk is full");
    let a = &cluster.nodes[0];
    a.wait_until("deletes the table's items", || a.metric_sum("slipring_dropped_records_total") > 0.0);
}

/// Checks that `c` holds the items, by reading them while `b` is down.
fn assert_c_is_refilled(cluster: &mut Cluster, value: &str) {
    let c = &cluster.nodes[2];
    c.wait_until_ready();
    c.wait_until("is refilled", || !ask(c, &["status"]).to_string().contains("lost its disk"));
    cluster.nodes[1].kill();
    assert_all_are(&cluster.nodes[2], value);
}

#[test]
#[ignore = "slow"]
fn a_lost_disk_is_refilled() {
    let mut cluster = started(&[]);
    cluster.kill(&[2]);
    let _terminal = follow(&cluster, "A disk is lost");
    assert_c_is_refilled(&mut cluster, "before");
}

#[test]
#[ignore = "slow"]
fn a_disk_from_a_snapshot_is_refilled() {
    let mut cluster = started(&[]);
    cluster.kill(&[2]);
    let snapshot = cluster.copy_machine(2);
    let snapshot = cluster.nodes.remove(snapshot).data_dir.clone();
    cluster.start_all();
    put_all(&cluster.nodes[0], "after");
    cluster.kill(&[2]);
    cluster.nodes[2].data_dir = snapshot;
    let _terminal = follow_opening(&cluster, "snapshots.md");
    assert_c_is_refilled(&mut cluster, "after");
}

#[test]
#[ignore = "slow"]
fn a_dead_node_is_noticed_and_replaced() {
    let mut cluster = started(&[]);
    cluster.kill(&[2]);
    follow_opening(&cluster, "failures.md");
    let new = cluster.add_node();
    cluster.nodes[new].set("node.name", "d");
    cluster.nodes[new].start();
    cluster.nodes[new].wait_until_waiting();
    follow_opening(&cluster, "replacing-a-node.md");
    cluster.nodes[1].kill();
    assert_all_are(&cluster.nodes[new], "before");
}

#[test]
#[ignore = "slow"]
fn a_request_that_waits_for_a_paused_node_is_traced_to_it() {
    let cluster = started(&[]);
    let [a, _, c] = &cluster.nodes[..] else { unreachable!() };
    c.hang();
    std::thread::scope(|scope| {
        scope.spawn(|| put_all(a, "after"));
        // The length of the pause is the subject here.
        std::thread::sleep(Duration::from_millis(800));
        c.go_on();
    });
    follow_opening(&cluster, "slow-request.md");
    assert_ne!(ask(a, &["slow", "--node", "c"])["requests"][0], Value::Null);
}

#[test]
#[ignore = "slow"]
fn a_move_ends_without_a_dead_node() {
    let mut cluster = started(&[]);
    assert!(refusal(&cluster.nodes[0], &["cluster", "remove", "c"]).1.contains("c is running"));
    cluster.kill(&[2]);
    // Every replica has to copy the table, so this move waits for `c`.
    ask(&cluster.nodes[0], &["alter", TABLE, "--n", "4"]);
    assert_eq!(ask(&cluster.nodes[0], &["cluster", "declare-lost", "c"])["done"], false);
    follow(&cluster, "A node dies during a move");
    assert_eq!(ask(&cluster.nodes[0], &["status"])["members"], 2);
    assert_all_are(&cluster.nodes[1], "before");
    put_all(&cluster.nodes[1], "after");
}

#[test]
#[ignore = "slow"]
fn two_lost_nodes_of_three_are_replaced() {
    let mut cluster = started(&[]);
    cluster.kill(&[1, 2]);
    let new = [add_waiting_node(&mut cluster), add_waiting_node(&mut cluster)];
    let a = &cluster.nodes[0];
    a.wait_until("has no metadata leader", || ask(a, &["metadata"])["leader"].is_null());
    follow(&cluster, "Several nodes are lost");
    assert_all_are(&cluster.nodes[new[0]], "before");
    put_all(&cluster.nodes[new[1]], "after");
}

#[test]
#[ignore = "slow"]
fn a_cancelled_replacement_leaves_although_no_other_node_can_take_its_vote() {
    let mut cluster = started(&[]);
    cluster.kill(&[1, 2]);
    let new = add_waiting_node(&mut cluster);
    let a = &cluster.nodes[0];
    a.wait_until("has no metadata leader", || ask(a, &["metadata"])["leader"].is_null());
    ask(a, &["cluster", "recover", "--lost", "b,c", "--confirm", "a"]);
    let staged = admin(a, &["cluster", "replace", "b", "--with", &cluster.nodes[new].bridge]);
    ask(a, &["cluster", "commit"]);
    a.wait_until("has a second voter", || ask(a, &["metadata"])["voters"][1].is_string());
    ask(a, &["task", "cancel", ask(a, &["tasks"])[0]["id"].as_str().expect("a task")]);
    assert_eq!(cluster.nodes[new].wait_until_ended(), Some(0));
    assert!(String::from_utf8_lossy(&staged.stderr).contains("c is down too"));
}

#[test]
#[ignore = "slow"]
fn a_new_cluster_restores_the_backup_and_then_the_archive_of_a_lost_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = format!("{:?}", folder.path());
    let settings = [("backup.directory", directory.as_str())];
    let lost = started(&settings);
    ask(&lost.nodes[0], &["archive", "on", TABLE]);
    ask(&lost.nodes[0], &["backup", "create", "nightly"]);
    put_all(&lost.nodes[0], "after");
    // A restore brings the archive up to date.
    ask(&lost.nodes[0], &["restore", TABLE, "--as", "copy"]);
    drop(lost);

    let successor = Cluster::start_with(1, &settings);
    follow(&successor, "The cluster is lost");
    assert_all_are(&successor.nodes[0], "before");
    assert_eq!(item(&successor.nodes[0].http, "orders-latest", "0")["value"]["S"], "after");
}
