//! Loads that a node has to withstand however much memory it may use, and the fairness of a small
//! one.

use std::time::Duration;

use serde_json::{Value, json};

use super::{SMALL_NODE, call, insist, maps, peak_mib, text, together};
use crate::security::roles;
use crate::support::cluster::{
    Cluster, LONG_TIMEOUT, PRODUCTION_PARTITIONS, PRODUCTION_TIMEOUT, ask, http_get_within, wait_until,
};
use crate::support::dynamodb::{self, create_table};
use crate::support::fault_proxy::FaultProxy;
use crate::support::http_client::Connection;

pub(super) fn key(id: usize) -> Value {
    json!({"id": {"S": id.to_string()}})
}

pub(super) fn put(table: &str, id: usize, value: &Value) -> Value {
    json!({"TableName": table, "Item": {"id": {"S": id.to_string()}, "v": value}})
}

pub(super) fn filled(nodes: usize, settings: &[(&str, &str)], items: usize, value: &Value) -> Cluster {
    let cluster = Cluster::start_with(nodes, &[&[PRODUCTION_TIMEOUT, PRODUCTION_PARTITIONS], settings].concat());
    create_table(&cluster.nodes[0].http, "items");
    for id in 0..items {
        insist(&cluster.nodes[0], "PutItem", &put("items", id, value));
    }
    cluster
}

pub(super) fn transact_get(items: usize) -> Value {
    let gets: Value = (0..items).map(|id| json!({"Get": {"TableName": "items", "Key": key(id)}})).collect();
    json!({"TransactItems": gets})
}

pub(super) fn assert_below(cluster: &Cluster, mib: u64) {
    let peaks: Vec<u64> = cluster.nodes.iter().map(peak_mib).collect();
    assert!(peaks.iter().all(|peak| *peak < mib), "{peaks:?} MiB");
}

#[test]
fn a_column_that_is_selected_many_times_is_refused_before_it_is_copied() {
    let cluster = filled(1, &[LONG_TIMEOUT], 1, &text(390_000));
    let select = json!({"Statement": format!("SELECT {} FROM items", ["v"; 4_000].join(","))});
    assert_eq!(call(&cluster.nodes[0], "ExecuteStatement", &select).error(), "ValidationException");
    assert_below(&cluster, 200);
}

#[test]
#[ignore = "slow"]
fn a_parameter_far_larger_than_an_item_is_refused_before_it_is_built() {
    let cluster = filled(1, &[LONG_TIMEOUT], 0, &Value::Null);
    let select = json!({"Statement": "SELECT * FROM items WHERE a = ?", "Parameters": [maps(2_000_000)]});
    assert_eq!(call(&cluster.nodes[0], "ExecuteStatement", &select).error(), "ValidationException");
    assert_below(&cluster, 200);
}

#[test]
#[ignore = "slow"]
fn an_oversized_read_transaction_is_refused_before_its_items_are_decoded() {
    let cluster = filled(1, &[LONG_TIMEOUT], 50, &maps(100_000));
    assert_eq!(call(&cluster.nodes[0], "TransactGetItems", &transact_get(50)).error(), "ValidationException");
    assert_below(&cluster, 300);
}

#[test]
#[ignore = "slow"]
fn uploads_without_a_key_are_discarded() {
    let cluster = roles::started();
    let request = dynamodb::request("BatchWriteItem", &vec![b' '; 16_000_000]);
    let (most, rest) = request.split_at(15_000_000);
    let mut uploads: Vec<_> = (0..30).map(|_| Connection::open(&cluster.nodes[0].http).unwrap()).collect();
    for upload in &mut uploads {
        upload.send_bytes(most).unwrap();
    }
    assert_below(&cluster, 200);
    uploads[29].send_bytes(rest).unwrap();
    assert!(uploads[29].read().unwrap().body.contains("MissingAuthenticationToken"));
}

#[test]
#[ignore = "slow"]
fn idle_connections_lock_out_neither_probes_nor_clients() {
    let cluster = filled(1, &[("limits.connections", "20")], 1, &text(32));
    let node = &cluster.nodes[0];
    let _idle: Vec<_> = (0..100).map(|_| Connection::open(&node.http).unwrap()).collect();
    for path in ["/health", "/health/live", "/metrics"] {
        assert_eq!(
            http_get_within(Duration::from_secs(5), &node.http, path).map(|(status, _)| status),
            Some(200),
            "{path}"
        );
    }
    // A connection has a second for its first request.
    std::thread::sleep(Duration::from_secs(1));
    assert!(call(node, "PutItem", &put("items", 0, &text(32))).is_done());
    assert!(ask(node, &["status"])["problems"].to_string().contains(r#""code":"connection_limit""#));
}

#[test]
#[ignore = "slow"]
fn a_client_that_does_not_read_blocks_neither_other_tables_nor_its_own_for_long() {
    let cluster = filled(1, &SMALL_NODE, 40, &text(390_000));
    let node = &cluster.nodes[0];
    create_table(&node.http, "quiet");
    let batch = json!({"RequestItems": {"items": {"Keys": (0..40).map(key).collect::<Value>()}}});
    let mut stalled: Vec<_> = (0..20).map(|_| Connection::open(&node.http).unwrap()).collect();
    for connection in &mut stalled {
        connection.send_bytes(&dynamodb::request("BatchGetItem", batch.to_string().as_bytes())).unwrap();
    }
    let throttled = r#"slipring_table_requests_total{table="items",operation="BatchGetItem",outcome="throttled"}"#;
    node.wait_until("throttles the busy table", || {
        assert!(call(node, "PutItem", &put("quiet", 0, &text(32))).is_done());
        node.metric_sum(throttled) > 0.0
    });
    assert_eq!(insist(node, "BatchGetItem", &batch)["UnprocessedKeys"], json!({}));
    let status = ask(node, &["status"]);
    assert_eq!(status["memory"]["budget_bytes"], 512 << 20);
    node.wait_until("warns", || node.metric_sum(r#"slipring_warnings{code="throttling"}"#) > 0.0);
}

/// By their worst case, at most three would run at once, and the others would wait too long.
#[test]
#[ignore = "slow"]
fn small_requests_run_side_by_side_although_their_table_has_a_large_item() {
    let (proxy, cluster) = FaultProxy::start_cluster(3, &[SMALL_NODE[0], ("limits.request_timeout_ms", "4000")]);
    let node = &cluster.nodes[0];
    create_table(&node.http, "items");
    insist(node, "PutItem", &put("items", 1_000, &text(390_000)));
    for peer in &cluster.nodes[1..] {
        proxy.delay(&node.name, &peer.name, Duration::from_millis(400));
    }
    let deletes: Value = (0..25).map(|id| json!({"DeleteRequest": {"Key": key(id)}})).collect();
    let keys: Value = (0..100).map(key).collect();
    let requests = [
        ("BatchWriteItem", json!({"RequestItems": {"items": deletes}})),
        ("BatchGetItem", json!({"RequestItems": {"items": {"Keys": keys, "ConsistentRead": true}}})),
        ("TransactGetItems", transact_get(25)),
        ("Scan", json!({"TableName": "items", "Limit": 10, "ConsistentRead": true})),
    ];
    for (operation, request) in requests {
        // A busy machine may need longer for the sizes than requests wait for them.
        wait_until(&format!("16 of {operation} run at once"), || {
            together(16, |_| vec![call(node, operation, &request).status.to_string()]).get("200") == Some(&16)
        });
    }
}
