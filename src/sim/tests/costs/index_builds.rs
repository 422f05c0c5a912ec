//! What the build of an index leaves on the disks, and how the index is described meanwhile.

use std::time::Duration;

use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_storage::{ScanRange, Space, Storage as _};
use tokio::time::sleep;

use super::{TABLE, measure, new_index, plan, rest, spread, vector_index, with};
use crate::{Delay, Plan, Scene};

fn indexed(key: Json) -> Json {
    with(key, &json!({"g": {"S": "x"}, "v": {"L": [{"N": "1"}]}}))
}

async fn create_indexes(scene: &Scene) {
    scene.call(Operation::UpdateTable, new_index(TABLE)).await;
    let request = json!({"TableName": TABLE, "VectorIndexUpdates": [{"Create": vector_index()}]});
    scene.call(Operation::UpdateTable, request).await;
}

/// Indexes 200 items in two indexes.
async fn fill_indexes(scene: &Scene) {
    create_indexes(scene).await;
    scene.fill(TABLE, spread(0..200).map(indexed)).await;
    rest().await;
    assert_entries(scene, 2 * 200);
}

/// Drops both indexes, deletes 150 items, and creates the indexes again.
async fn recreate_indexes(scene: &Scene) {
    for (updates, name) in [("GlobalSecondaryIndexUpdates", "by-g"), ("VectorIndexUpdates", "nearest")] {
        let request = json!({"TableName": TABLE, updates: [{"Delete": {"IndexName": name}}]});
        scene.call(Operation::UpdateTable, request).await;
    }
    scene.fill_and_delete(TABLE, spread(0..150)).await;
    create_indexes(scene).await;
}

fn assert_entries(scene: &Scene, expected: usize) {
    for node in 0..3 {
        let page = scene.cluster.disk(node).storage.scan(Space::Indexes, ScanRange::all(), usize::MAX).unwrap();
        assert_eq!(page.entries.len(), expected, "on n{node}");
    }
}

#[test]
fn a_recreated_index_has_entries_only_for_the_present_items() {
    measure(&Plan { workers: 2, ..plan(4) }, async |scene| {
        fill_indexes(scene).await;
        // A restart puts off the periodic sweep of dropped indexes.
        scene.restart_all().await;
        recreate_indexes(scene).await;
        scene.fill(TABLE, spread(200..250).map(indexed)).await;
        scene.settle().await;
        rest().await;
        assert_entries(scene, 2 * 100);
    });
}

async fn status_at(scene: &Scene, node: usize) -> Json {
    let mut reply = scene.call_at(node, Operation::DescribeTable, &json!({"TableName": TABLE})).await;
    reply["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"].take()
}

#[test]
fn an_active_index_stays_active_while_a_returning_node_builds_it() {
    measure(&Plan { read_latency: Some(Delay { min_ms: 100, max_ms: 100 }), ..plan(4) }, async |scene| {
        scene.fill(TABLE, spread(0..200).map(indexed)).await;
        rest().await;
        scene.crash(2).await;
        scene.settle().await;
        scene.call(Operation::UpdateTable, new_index(TABLE)).await;
        assert_eq!(status_at(scene, 0).await, "CREATING");
        sleep(Duration::from_secs(10)).await;

        scene.start(2);
        for _ in 0..100 {
            assert_eq!(status_at(scene, 0).await, "ACTIVE");
            sleep(Duration::from_millis(50)).await;
        }
        assert_entries(scene, 200);
    });
}
