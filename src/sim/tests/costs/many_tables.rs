//! A change of one table costs the same among many. `tests/allocations.rs` counts its work in
//! memory.

use std::ops::Range;

use serde_json::json;
use slipring_http::dynamodb::Operation::{CreateTable, UpdateTable, UpdateTimeToLive};

use super::{Cost, TABLE, definition, key, measure, new_index, plan, rest, with};
use crate::Scene;

/// Each table gets an index with one entry.
async fn add_tables(scene: &Scene, numbers: Range<u32>) {
    for name in numbers.map(|number| format!("other-{number}")) {
        scene.create_table(&name, json!({})).await;
        scene.call(UpdateTable, new_index(&name)).await;
        scene.fill(&name, [with(key("a", 0), &json!({"g": {"S": "x"}}))].into_iter()).await;
    }
    rest().await;
    rest().await;
}

async fn cost_of_changes(scene: &Scene, name: &str) -> Cost {
    let expiry = json!({"TableName": name, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}});
    let changes = [
        (CreateTable, definition(name)),
        (UpdateTimeToLive, expiry),
        (UpdateTable, json!({"TableName": TABLE, "DeletionProtectionEnabled": true})),
        (UpdateTable, json!({"TableName": TABLE, "DeletionProtectionEnabled": false})),
    ];
    let change_all = async {
        for (operation, request) in changes {
            scene.call(operation, request).await;
            rest().await;
        }
    };
    scene.cost_of(change_all).await
}

#[test]
fn a_change_of_one_table_reads_and_writes_nothing_of_the_others() {
    measure(&plan(4), async |scene| {
        add_tables(scene, 0..2).await;
        let few = cost_of_changes(scene, "first").await;
        add_tables(scene, 2..22).await;
        let many = cost_of_changes(scene, "second").await;
        assert!(many.records_read <= few.records_read + 10, "{few:?}, {many:?}");
        assert!(many.writes <= few.writes + 10, "{few:?}, {many:?}");
        assert!(many.bytes_sent <= few.bytes_sent * 5 / 4, "{few:?}, {many:?}");
    });
}
