//! Loads that a node has to withstand however much memory it may use, and the fairness of a small
//! one.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{MEMORY_MIB, SMALL_NODE, call, insist, maps, peak_mib, text, together};
use crate::cluster::{Cluster, ask, http_get};
use crate::dynamodb::{self, create_table};
use crate::http_client::{self, Connection};
use crate::machine;
use crate::security::roles;

fn key(id: usize) -> Value {
    json!({"id": {"S": id.to_string()}})
}

fn put(table: &str, id: usize, value: &Value) -> Value {
    json!({"TableName": table, "Item": {"id": {"S": id.to_string()}, "v": value}})
}

fn filled(nodes: usize, settings: &[(&str, &str)], items: usize, value: &Value) -> Cluster {
    let cluster = Cluster::start_with(nodes, settings);
    create_table(&cluster.nodes[0].http, "items");
    for id in 0..items {
        insist(&cluster.nodes[0], "PutItem", &put("items", id, value));
    }
    cluster
}

fn open_stream(cluster: &Cluster) {
    let stream = json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"});
    insist(&cluster.nodes[0], "UpdateTable", &json!({"TableName": "items", "StreamSpecification": stream}));
}

fn transact_get(items: usize) -> Value {
    let gets: Value = (0..items).map(|id| json!({"Get": {"TableName": "items", "Key": key(id)}})).collect();
    json!({"TransactItems": gets})
}

fn assert_below(cluster: &Cluster, mib: u64) {
    let peaks: Vec<u64> = cluster.nodes.iter().map(peak_mib).collect();
    assert!(peaks.iter().all(|peak| *peak < mib), "{peaks:?} MiB");
}

#[test]
fn writers_that_outrun_their_stream_are_slowed_down() {
    let _alone = machine::alone();
    let cluster = filled(3, &[("storage.engine_cache_bytes", "33554432")], 0, &Value::Null);
    open_stream(&cluster);
    let end = Instant::now() + Duration::from_secs(20);
    let outcomes = together(48, |client| {
        let value = text(100_000);
        let ids = (client * 7..).take_while(|_| Instant::now() < end);
        ids.map(|id| call(&cluster.nodes[client % 3], "PutItem", &put("items", id % 300, &value)).error()).collect()
    });
    assert!(outcomes[""] > 100, "{outcomes:?}");
    assert_below(&cluster, 600);
}

#[test]
fn an_update_of_a_busy_item_is_applied_or_throttled() {
    let _alone = machine::alone();
    let cluster = filled(3, &[], 1, &text(380_000));
    open_stream(&cluster);
    let node = &cluster.nodes[0];
    let add =
        json!({"TableName": "items", "Key": key(0), "AttributeUpdates": {"n": {"Action": "ADD", "Value": {"N": "1"}}}});
    let outcomes = together(192, |_| vec![call(node, "UpdateItem", &add).error()]);
    assert!(outcomes.keys().all(|error| error.is_empty() || error == "ThrottlingException"), "{outcomes:?}");
    assert_eq!(dynamodb::item(&node.http, "items", "0")["n"]["N"], outcomes[""].to_string());
}

#[test]
fn a_column_that_is_selected_many_times_is_refused_before_it_is_copied() {
    let cluster = filled(1, &[], 1, &text(390_000));
    let select = json!({"Statement": format!("SELECT {} FROM items", ["v"; 4_000].join(","))});
    assert_eq!(call(&cluster.nodes[0], "ExecuteStatement", &select).error(), "ValidationException");
    assert_below(&cluster, 200);
}

#[test]
fn a_parameter_far_larger_than_an_item_is_refused_before_it_is_built() {
    let cluster = filled(1, &[], 0, &Value::Null);
    let select = json!({"Statement": "SELECT * FROM items WHERE a = ?", "Parameters": [maps(2_000_000)]});
    assert_eq!(call(&cluster.nodes[0], "ExecuteStatement", &select).error(), "ValidationException");
    assert_below(&cluster, 200);
}

#[test]
fn an_oversized_read_transaction_is_refused_before_its_items_are_decoded() {
    let cluster = filled(1, &[], 50, &maps(100_000));
    assert_eq!(call(&cluster.nodes[0], "TransactGetItems", &transact_get(50)).error(), "ValidationException");
    assert_below(&cluster, 300);
}

#[test]
fn read_transactions_count_as_large_reads() {
    let _alone = machine::alone();
    let cluster = filled(3, &[("limits.large_reads", "1")], 100, &text(380_000));
    together(32, |_| vec![call(&cluster.nodes[0], "TransactGetItems", &transact_get(100)).error()]);
    assert_below(&cluster, 600);
}

#[test]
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
fn idle_connections_lock_out_neither_probes_nor_clients() {
    let cluster = filled(1, &[("limits.connections", "20")], 1, &text(32));
    let node = &cluster.nodes[0];
    let _idle: Vec<_> = (0..100).map(|_| Connection::open(&node.http).unwrap()).collect();
    for path in ["/health", "/health/live", "/metrics"] {
        assert_eq!(http_get(&node.http, path).map(|(status, _)| status), Some(200), "{path}");
    }
    // A connection has a second for its first request.
    std::thread::sleep(Duration::from_secs(1));
    assert!(call(node, "PutItem", &put("items", 0, &text(32))).is_done());
    assert!(ask(node, &["status"])["problems"].to_string().contains(r#""code":"connection_limit""#));
}

#[test]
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

#[test]
fn a_restore_of_wide_items_and_many_siblings_stays_within_the_budget() {
    let _alone = machine::alone();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let directory = format!("{:?}", folder.path());
    let settings = [SMALL_NODE[0], SMALL_NODE[1], ("ring.partitions", "8"), ("backup.directory", &directory)];
    let cluster = filled(3, &settings, 16, &maps(300_000));
    let node = &cluster.nodes[0];
    ask(node, &["create", "forks", "--key", "id"]);
    for _ in 0..60 {
        let put = http_client::ask(&node.http, "PUT /kv/forks/one", "", &text(100_000).to_string());
        assert_eq!(put.status, 200);
    }
    ask(node, &["backup", "create", "all"]);
    ask(node, &["backup", "restore", "all", "--table", "items=items-again", "--table", "forks=forks-again"]);
    assert_below(&cluster, MEMORY_MIB);
}
