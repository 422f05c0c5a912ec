//! Backups and archives go on when a node or a file is lost, and say so when they cannot.

use std::path::Path;

use serde_json::{Value, json};

use super::archives::segments;
use crate::support::cluster::{Cluster, Node, PRODUCTION_PARTITIONS, admin, ask, refusal};
use crate::support::dynamodb::{Answer, Connection, create_table};

fn quoted(path: &Path) -> String {
    format!("{path:?}")
}

fn put(node: &Node, key: &str) {
    ask(node, &["put", "orders", key, "{}"]);
}

fn call(node: &Node, operation: &str, parameters: &Value) -> Answer {
    Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, parameters)).expect("an answer")
}

fn create_backup(node: &Node) -> Answer {
    call(node, "CreateBackup", &json!({"TableName": "orders", "BackupName": "nightly"}))
}

fn warns_of(node: &Node, part: &str) -> bool {
    ask(node, &["status"])["warnings"].to_string().contains(part)
}

/// Three nodes with a table `orders`. Each has a folder of its own below `folder`.
fn with_separate_folders(folder: &Path) -> Cluster {
    let mut cluster = Cluster::prepare(3, &[("backup.archive_interval_s", "1")]);
    for node in &mut cluster.nodes {
        node.set("backup.directory", &quoted(&folder.join(&node.name)));
    }
    cluster.start_all();
    create_table(&cluster.nodes[0].http, "orders");
    cluster
}

#[test]
#[ignore = "slow"]
fn a_backup_and_an_archive_do_without_one_node_of_three_and_not_without_two() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = with_separate_folders(folder.path());
    put(&cluster.nodes[0], "before");
    cluster.kill(&[2]);
    let node = &cluster.nodes[0];
    node.wait_until_sees(&cluster.nodes[2].name, false);
    node.wait_until("takes writes", || admin(node, &["put", "orders", "after", "{}"]).status.success());
    assert_eq!(ask(node, &["backup", "create", "now", "--table", "orders"])["tables"][0]["items"], 2);
    ask(node, &["archive", "on", "orders"]);
    assert_eq!(ask(node, &["restore", "orders", "--as", "back"])["items"], 2);

    cluster.kill(&[1]);
    let node = &cluster.nodes[0];
    node.wait_until_sees(&cluster.nodes[1].name, false);
    let refused = create_backup(node);
    assert!(refused.status == 503 && refused.json().to_string().contains("cannot be reached"), "{}", refused.json());
}

#[test]
#[ignore = "slow"]
fn a_backup_that_was_promised_is_finished_by_another_node() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::prepare(3, &[PRODUCTION_PARTITIONS, ("backup.directory", &quoted(folder.path()))]);
    // At this rate the backup takes longer than `CreateBackup` waits.
    cluster.nodes[0].set("backup.records_per_s", "100");
    cluster.start_all();
    create_table(&cluster.nodes[0].http, "orders");
    let file = tempfile::NamedTempFile::with_suffix(".jsonl").expect("a file");
    std::fs::write(&file, (0..1_500).map(|at| format!("{{\"id\": \"{at}\"}}\n")).collect::<String>()).expect("written");
    ask(&cluster.nodes[0], &["import", "orders", file.path().to_str().expect("a path in UTF-8")]);
    let arn = json!({"BackupArn": create_backup(&cluster.nodes[0]).json()["BackupDetails"]["BackupArn"]});
    cluster.kill(&[0]);
    let node = &cluster.nodes[1];
    assert_eq!(ask(node, &["backup", "list"]), json!([]), "the backup was over too soon");
    node.wait_until("finishes the backup", || {
        let described = call(node, "DescribeBackup", &arn);
        assert_eq!(described.status, 200, "{}", described.json());
        described.json()["BackupDescription"]["SourceTableDetails"]["ItemCount"] == 1_500
    });
}

#[test]
#[ignore = "slow"]
fn the_status_of_any_node_shows_failing_backups_and_archives_until_they_work_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = with_separate_folders(folder.path());
    let [writer, other] = [&cluster.nodes[0], &cluster.nodes[1]];
    ask(writer, &["archive", "on", "orders"]);
    let (mount, disk) = (folder.path().join(&writer.name), folder.path().join("disk"));
    std::fs::rename(&mount, &disk).expect("it goes");
    refusal(writer, &["backup", "create", "nightly"]);
    assert!(warns_of(other, "the last backup failed"));
    other.wait_until("warns of the archive", || warns_of(other, "`orders` cannot be archived"));
    assert_eq!(["slipring_backups_failing", "slipring_archives_failing"].map(|name| writer.metric_sum(name)), [1.0; 2]);
    other.wait_until("shows that no node archives", || other.metric_sum("slipring_archive_lag_seconds") > 0.0);

    std::fs::rename(&disk, &mount).expect("it comes back");
    ask(writer, &["backup", "create", "nightly"]);
    other.wait_until("warns no more", || !warns_of(other, "backups on"));
}

#[test]
#[ignore = "slow"]
fn an_archive_that_is_lost_with_its_node_begins_anew() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = with_separate_folders(folder.path());
    put(&cluster.nodes[2], "before");
    ask(&cluster.nodes[2], &["archive", "on", "orders"]);
    cluster.kill(&[2]);
    cluster.nodes[2].lose_disk();
    std::fs::remove_dir_all(folder.path().join(&cluster.nodes[2].name)).expect("the folder goes");
    cluster.nodes[2].unset("backup.directory");
    cluster.start_all();
    let node = &cluster.nodes[0];
    node.wait_until("has an archive", || ask(node, &["archive", "list"])[0]["spans"] != json!([]));
    // The item's leader may be the node that is still copying the logs.
    node.wait_until("takes writes", || admin(node, &["put", "orders", "after", "{}"]).status.success());
    assert_eq!(ask(node, &["restore", "orders", "--as", "back"])["items"], 2);
    assert_eq!(cluster.metric_sum("slipring_archive_gaps_total"), 1.0);
    node.wait_until("mentions the gap", || warns_of(node, "has a gap"));
}

#[test]
fn an_archive_does_not_build_on_a_segment_that_was_found_damaged() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster =
        Cluster::start_with(1, &[("backup.directory", &quoted(folder.path())), ("backup.archive_interval_s", "1")]);
    let node = &cluster.nodes[0];
    create_table(&node.http, "orders");
    put(node, "first");
    ask(node, &["archive", "on", "orders"]);
    put(node, "second");
    ask(node, &["restore", "orders", "--as", "two"]);
    let damaged = segments(folder.path()).pop().expect("a segment");
    put(node, "third");
    ask(node, &["restore", "orders", "--as", "three"]);
    std::fs::write(damaged, "something else").expect("a file");

    let (_, said) = refusal(node, &["restore", "orders", "--as", "broken"]);
    let sound = said.split("as it was at ").nth(1).and_then(|rest| rest.split('Z').next());
    let sound = format!("{}Z", sound.unwrap_or_else(|| panic!("{said}")));
    ask(node, &["restore", "orders", "--at", &sound, "--as", "early"]);
    node.wait_until("copies the table anew", || ask(node, &["archive", "list"])[0]["spans"][1].is_object());
    put(node, "fourth");
    assert_eq!(ask(node, &["restore", "orders", "--as", "latest"])["items"], 4);
    assert!(ask(node, &["archive", "list"])[0]["problems"].to_string().contains("was found damaged"));
}
