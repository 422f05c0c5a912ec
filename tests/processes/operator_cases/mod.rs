//! Operator commands that meet a replica that is behind, a damaged file, or another task.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{Cluster, Node, admin, ask, refusal};
use crate::dynamodb::{Answer, Connection, create_lww_table, create_table};

fn call(node: &Node, operation: &str, parameters: &Value) -> Answer {
    Connection::open(&node.http).and_then(|mut open| open.ask(operation, parameters)).expect("an answer")
}

fn put(node: &Node, id: usize, n: u32) {
    let request = json!({"TableName": "orders", "Item": {"id": {"S": id.to_string()}, "n": {"N": n.to_string()}}});
    node.wait_until("takes a put", || call(node, "PutItem", &request).is_done());
}

/// One node with a folder for backups, and the table `orders`.
fn with_backups() -> (Cluster, TempDir) {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start_with(1, &[("backup.directory", &format!("{:?}", folder.path()))]);
    create_table(&cluster.nodes[0].http, "orders");
    (cluster, folder)
}

#[test]
fn a_lower_read_quorum_misses_no_write_that_a_smaller_w_acknowledged() {
    const ITEMS: usize = 60;
    let slow_hints = [("hinted_handoff.rate_min", "1"), ("hinted_handoff.rate_max", "1"), ("ring.partitions", "16")];
    let mut cluster = Cluster::start_with(3, &slow_hints);
    create_lww_table(&cluster.nodes[0], "orders");
    cluster.kill(&[2]);
    (0..ITEMS).for_each(|id| put(&cluster.nodes[0], id, 100));

    // The third node is down, so the copying cannot end.
    let altered = admin(&cluster.nodes[0], &["alter", "orders", "--r", "1", "--w", "3"]);
    assert!(String::from_utf8_lossy(&altered.stderr).contains("replicas copy"), "{altered:?}");
    cluster.start_all();
    let behind = &cluster.nodes[2];
    behind.wait_until("knows the new R", || ask(behind, &["describe", "orders"]).to_string().contains(r#""r":1"#));
    for id in 0..ITEMS {
        let read = json!({"TableName": "orders", "Key": {"id": {"S": id.to_string()}}, "ConsistentRead": true});
        behind.wait_until("answers a read", || {
            let answer = call(behind, "GetItem", &read);
            assert!(!answer.is_done() || answer.json()["Item"]["n"]["N"] == "100", "{id}: {}", answer.json());
            answer.is_done()
        });
    }
    behind.wait_until("has copied", || ask(behind, &["tasks"]) == json!([]));
}

#[test]
fn nothing_of_a_damaged_gzip_file_is_imported() {
    let (cluster, folder) = with_backups();
    let mut packer = GzEncoder::new(Vec::new(), Compression::none());
    // Enough lines that the first ones are read long before the checksum.
    (0..20_000).for_each(|id| writeln!(packer, r#"{{"id": "{id}", "balance": 100}}"#).expect("packed"));
    let mut packed = packer.finish().expect("packed");
    let digit = packed.windows(4).position(|bytes| bytes == b"100}").expect("a balance");
    packed[digit] = b'9';
    let file = folder.path().join("orders.jsonl.gz");
    std::fs::write(&file, packed).expect("written");

    let (_, said) = refusal(&cluster.nodes[0], &["import", "orders", file.to_str().expect("a path")]);
    assert!(said.contains("gzip is damaged"), "{said}");
    assert_eq!(call(&cluster.nodes[0], "Scan", &json!({"TableName": "orders"})).json()["Count"], 0);
}

#[test]
fn the_latest_time_of_a_table_is_not_that_of_a_dropped_namesake() {
    let (cluster, _folder) = with_backups();
    let node = &cluster.nodes[0];
    put(node, 1, 1);
    ask(node, &["archive", "on", "orders"]);
    ask(node, &["drop", "orders", "--confirm", "orders"]);
    create_table(&node.http, "orders");
    let restore = json!({"SourceTableName": "orders", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let answer = call(node, "RestoreTableToPointInTime", &restore);
    assert!(answer.json().to_string().contains("PointInTimeRecoveryUnavailableException"), "{}", answer.json());
}

#[test]
fn turning_expiry_off_says_which_items_still_expire() {
    let (cluster, _folder) = with_backups();
    let notes = |arguments: &[&str]| {
        let output = admin(&cluster.nodes[0], &[&["alter", "orders"], arguments].concat());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert_eq!(notes(&["--ttl-attribute", "until", "--expired", "hidden"]), "");
    assert!(notes(&["--no-ttl-attribute"]).contains("still expire by `until`"));
}
