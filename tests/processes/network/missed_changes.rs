//! A node that has missed a change of a table never answers from its old metadata, on any surface.

use serde_json::json;

use crate::support::cluster::{Cluster, Node, admin, ask, refusal};
use crate::support::dynamodb::{Connection, create_lww_table};
use crate::support::http_client;

fn kv_status(node: &Node, what: &str, body: &str) -> u16 {
    http_client::ask(&node.http, what, "", body).status
}

#[test]
fn a_node_that_starts_alone_denies_no_table_and_is_current_once_it_is_healthy() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    create_lww_table(&cluster.nodes[0], "cache");
    assert_eq!(kv_status(&cluster.nodes[0], "PUT /kv/cache/old?w=3", "{}"), 200);
    cluster.kill(&[2]);
    ask(&cluster.nodes[0], &["drop", "cache", "--confirm", "cache"]);
    create_lww_table(&cluster.nodes[0], "cache");
    create_lww_table(&cluster.nodes[0], "novelties");
    cluster.kill(&[0, 1]);

    cluster.nodes[2].start();
    let alone = &cluster.nodes[2];
    alone.wait_until_ready();
    let mut api = Connection::open(&alone.http).expect("the node listens");
    for (operation, request) in [
        ("ListTables", json!({})),
        ("DescribeTable", json!({"TableName": "cache"})),
        ("GetItem", json!({"TableName": "novelties", "Key": {"id": {"S": "a"}}})),
        ("GetItem", json!({"TableName": "cache", "Key": {"another": {"S": "a"}}})),
        ("TransactWriteItems", json!({"TransactItems": [{"Put": {"TableName": "cache", "Item": {"a": {"S": "a"}}}}]})),
        ("BatchExecuteStatement", json!({"Statements": [{"Statement": "INSERT INTO cache VALUE {'another': 'a'}"}]})),
    ] {
        let answer = api.ask(operation, &request).expect("it answers");
        assert_eq!((answer.status, answer.header("connection")), (503, Some("close")), "{operation} {request}");
    }
    assert_eq!(kv_status(alone, "GET /kv/novelties/a", ""), 503);
    assert_eq!(kv_status(alone, "GET /kv/cache/a/sort-key", ""), 503);
    for command in [&["get", "novelties", "a"][..], &["get", "cache", "a", "--sort", "b"], &["export", "cache"]] {
        let (code, message) = refusal(alone, command);
        assert!(code == 5 && message.contains("cannot tell"), "{command:?}: {code} {message}");
    }
    let listed = admin(alone, &["tables"]);
    assert!(listed.status.success() && String::from_utf8_lossy(&listed.stderr).contains("cannot tell"));
    assert!(alone.metric_sum("slipring_metadata_unconfirmed_total") > 0.0);

    cluster.kill(&[2]);
    for node in &mut cluster.nodes[..2] {
        node.start();
    }
    for node in &cluster.nodes[..2] {
        node.wait_until("knows its tables", || admin(node, &["export", "novelties"]).status.success());
    }
    cluster.nodes[2].start();
    cluster.nodes[2].wait_until_healthy();
    assert_eq!(kv_status(&cluster.nodes[2], "GET /kv/cache/old?r=1", ""), 404);
    assert_eq!(kv_status(&cluster.nodes[2], "PUT /kv/cache/new?w=1", "{}"), 200);
    assert_eq!(kv_status(&cluster.nodes[2], "GET /kv/cache/new?r=3", ""), 200);
}
