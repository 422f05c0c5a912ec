//! An item that no write could store today stays usable.

use serde_json::{Value, json};

use crate::streams::{BOTH, TABLE, call, create, error, key, records};
use crate::support::cluster::{Cluster, Node, ask};

/// None of them has a valid key for an index of the text `town`.
fn items() -> [Value; 4] {
    let item = |id: &str, town: Value| json!({"id": {"S": id}, "town": town});
    [
        item("a", json!({"S": ""})),
        item("b", json!({"N": "7"})),
        item("c", json!({"L": []})),
        item("d", json!({"S": "x".repeat(3_000)})),
    ]
}

fn scanned(node: &Node, table: &str) -> Vec<Value> {
    let page = call(node, "Scan", json!({"TableName": table, "ConsistentRead": true}));
    let mut items = page["Items"].as_array().expect("items").clone();
    items.sort_by_key(|item| item["id"].to_string());
    items
}

#[test]
fn items_with_invalid_index_keys_are_read_exported_restored_and_deleted() {
    let folder = tempfile::tempdir().expect("a folder");
    let backups = format!("{:?}", folder.path().join("backups"));
    let cluster = Cluster::start_with(1, &[("ring.partitions", "8"), ("backup.directory", &backups)]);
    let node = &cluster.nodes[0];
    let stream = create(node, TABLE, BOTH);
    for item in items() {
        call(node, "PutItem", json!({"TableName": TABLE, "Item": item}));
    }
    ask(node, &["index", "create", TABLE, "by-town", "--key", "town"]);
    for item in items() {
        assert_eq!(error(node, "PutItem", json!({"TableName": TABLE, "Item": item})), "ValidationException");
    }

    assert_eq!(scanned(node, TABLE), items());
    let export = folder.path().join("export.jsonl");
    ask(node, &["export", TABLE, export.to_str().expect("a path")]);
    assert_eq!(std::fs::read_to_string(export).expect("the export").lines().count(), items().len());
    ask(node, &["backup", "create", "older", "--table", TABLE]);
    ask(node, &["backup", "restore", "older", "--table", &format!("{TABLE}=copy")]);
    assert_eq!(scanned(node, "copy"), items());

    call(node, "DeleteItem", json!({"TableName": TABLE, "Key": key("a")}));
    call(node, "BatchWriteItem", json!({"RequestItems": {TABLE: [{"DeleteRequest": {"Key": key("b")}}]}}));
    call(node, "TransactWriteItems", json!({"TransactItems": [{"Delete": {"TableName": TABLE, "Key": key("c")}}]}));
    call(node, "ExecuteStatement", json!({"Statement": format!("DELETE FROM {TABLE} WHERE id = 'd'")}));
    assert_eq!(scanned(node, TABLE), Vec::<Value>::new());
    node.wait_until("shows all changes", || records(node, &stream).len() == 2 * items().len());
    let changes = records(node, &stream);
    let mut deleted = Vec::from_iter(changes.iter().filter_map(|change| change["dynamodb"].get("OldImage")).cloned());
    deleted.sort_by_key(|item| item["id"].to_string());
    assert_eq!(deleted, items());
}
