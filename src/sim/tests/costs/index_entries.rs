//! An index answers from its entries, as far as they can be believed.

use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;

use super::{TABLE, key, measure, plan, rest, spread, with};
use crate::{Plan, Scene};

const ITEMS: u32 = 40;

fn item(key: Json, group: &str, note: &str) -> Json {
    with(key, &json!({"g": {"S": group}, "note": {"S": note}}))
}

async fn add_index(scene: &Scene, name: &str, projection: &str) {
    let keys = json!([{"AttributeName": "g", "KeyType": "HASH"}]);
    let index = json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": projection}});
    let request = json!({
        "TableName": TABLE,
        "AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "S"}],
        "GlobalSecondaryIndexUpdates": [{"Create": index}],
    });
    scene.call(Operation::UpdateTable, request).await;
    rest().await;
}

async fn drop_index(scene: &Scene, name: &str) {
    let updates = json!([{"Delete": {"IndexName": name}}]);
    scene.call(Operation::UpdateTable, json!({"TableName": TABLE, "GlobalSecondaryIndexUpdates": updates})).await;
    rest().await;
}

async fn fill(scene: &Scene, group: &str, note: &str) {
    scene.fill(TABLE, spread(0..ITEMS).map(|key| item(key, group, note))).await;
    rest().await;
}

/// Returns the note of each item in a group, and how many records a repeated query reads for them.
async fn query(scene: &Scene, index: &str, group: &str) -> (Vec<Json>, u64) {
    let values = json!({":g": {"S": group}});
    let query = json!({
        "TableName": TABLE, "IndexName": index, "KeyConditionExpression": "g = :g", "ExpressionAttributeValues": values,
    });
    // One replica answers alone only once it is known to be current.
    for _ in 0..5 {
        scene.call(Operation::Query, query.clone()).await;
    }
    let records_read = || scene.total(|metrics| metrics.indexes.records_read.get());
    let before = records_read();
    let page = scene.call(Operation::Query, query).await;
    let notes = page["Items"].as_array().unwrap().iter().map(|item| item["note"]["S"].clone());
    (notes.collect(), records_read() - before)
}

fn all(note: impl Into<Json>) -> Vec<Json> {
    vec![note.into(); ITEMS as usize]
}

#[test]
fn a_query_reads_only_the_records_of_large_items() {
    measure(&Plan { workers: 2, ..plan(4) }, async |scene| {
        add_index(scene, "whole", "ALL").await;
        fill(scene, "x", "small").await;
        assert_eq!(query(scene, "whole", "x").await, (all("small"), 0));

        let large = "n".repeat(2_000);
        fill(scene, "x", &large).await;
        assert_eq!(query(scene, "whole", "x").await, (all(large), ITEMS.into()));

        add_index(scene, "keys", "KEYS_ONLY").await;
        drop_index(scene, "whole").await;
        assert_eq!(query(scene, "keys", "x").await, (all(Json::Null), 0));
    });
}

#[test]
fn a_projection_that_comes_back_shows_what_was_written_meanwhile() {
    measure(&plan(4), async |scene| {
        add_index(scene, "keys", "KEYS_ONLY").await;
        add_index(scene, "whole", "ALL").await;
        fill(scene, "x", "first").await;
        scene.restart_all().await;
        drop_index(scene, "whole").await;
        fill(scene, "x", "second").await;
        add_index(scene, "whole", "ALL").await;
        assert_eq!(query(scene, "whole", "x").await, (all("second"), 0));
    });
}

#[test]
fn the_entries_of_damaged_records_show_no_old_item_even_after_a_restart() {
    measure(&plan(4), async |scene| {
        add_index(scene, "whole", "ALL").await;
        fill(scene, "x", "old").await;
        scene.crash(0).await;
        scene.damage_records(0);
        scene.start(0);
        scene.settle().await;
        scene.fill(TABLE, (0..ITEMS).map(|number| item(key(number, 0), "y", "new"))).await;
        scene.repair_all().await;
        assert_eq!(query(scene, "whole", "x").await.0, Vec::<Json>::new());
        assert_eq!(query(scene, "whole", "y").await.0, all("new"));
    });
}
