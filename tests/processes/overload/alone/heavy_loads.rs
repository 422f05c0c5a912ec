//! Three nodes stay within their memory under heavy writes, large reads and a restore.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::overload::single_faults::{assert_below, filled, key, put, transact_get};
use crate::overload::{MEMORY_MIB, SMALL_NODE, call, insist, maps, text, together};
use crate::support::cluster::{Cluster, ask};
use crate::support::dynamodb;
use crate::support::http_client;

fn open_stream(cluster: &Cluster) {
    let stream = json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"});
    insist(&cluster.nodes[0], "UpdateTable", &json!({"TableName": "items", "StreamSpecification": stream}));
}

#[test]
#[ignore = "slow"]
fn writers_that_outrun_their_stream_are_slowed_down() {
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
#[ignore = "slow"]
fn an_update_of_a_busy_item_is_applied_or_throttled() {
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
#[ignore = "slow"]
fn read_transactions_count_as_large_reads() {
    let cluster = filled(3, &[("limits.large_reads", "1")], 100, &text(380_000));
    together(32, |_| vec![call(&cluster.nodes[0], "TransactGetItems", &transact_get(100)).error()]);
    assert_below(&cluster, 600);
}

#[test]
#[ignore = "slow"]
fn a_restore_of_wide_items_and_many_siblings_stays_within_the_budget() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let directory = format!("{:?}", folder.path());
    let settings = [SMALL_NODE[0], SMALL_NODE[1], ("ring.partitions", "8"), ("backup.directory", &directory)];
    let cluster = filled(3, &settings, 16, &maps(300_000));
    let node = &cluster.nodes[0];
    ask(node, &["create", "forks", "--key", "id", "--mode", "siblings"]);
    for _ in 0..60 {
        let put = http_client::ask(&node.http, "PUT /kv/forks/one", "", &text(100_000).to_string());
        assert_eq!(put.status, 200);
    }
    ask(node, &["backup", "create", "all"]);
    ask(node, &["backup", "restore", "all", "--table", "items=items-again", "--table", "forks=forks-again"]);
    assert_below(&cluster, MEMORY_MIB);
}
