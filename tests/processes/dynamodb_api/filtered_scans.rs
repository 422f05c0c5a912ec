//! The replicas filter a scan, and it finds the same items while one of them is dead.

use std::collections::BTreeSet;

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::dynamodb::{Connection, create_table};

const ITEMS: u32 = 500;

fn scan_for_sevens(connection: &mut Connection, is_consistent: bool) -> BTreeSet<u32> {
    let scan = json!({
        "TableName": "items",
        "ConsistentRead": is_consistent,
        "FilterExpression": "digit = :d",
        "ProjectionExpression": "id",
        "ExpressionAttributeValues": {":d": {"N": "7"}},
    });
    let page = connection.ask("Scan", &scan).expect("an answer").json();
    assert_eq!(page["ScannedCount"], ITEMS, "{page}");
    let items = page["Items"].as_array().expect("items");
    assert!(items.iter().all(|item| item.get("digit").is_none()), "{page}");
    items.iter().map(|item| item["id"]["S"].as_str().expect("an id").parse().expect("a number")).collect()
}

#[test]
fn replicas_filter_a_scan_even_while_one_of_them_is_dead() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    create_table(&cluster.nodes[0].http, "items");
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("a connection");
    for numbers in Vec::from_iter(0..ITEMS).chunks(25) {
        let item = |number: &u32| json!({"id": {"S": number.to_string()}, "digit": {"N": (number % 10).to_string()}});
        let puts = Vec::from_iter(numbers.iter().map(|number| json!({"PutRequest": {"Item": item(number)}})));
        let reply = connection.ask("BatchWriteItem", &json!({"RequestItems": {"items": puts}})).expect("an answer");
        assert_eq!(reply.json()["UnprocessedItems"], json!({}));
    }
    let sevens = BTreeSet::from_iter((7..ITEMS).step_by(10));
    for is_consistent in [true, false] {
        assert_eq!(scan_for_sevens(&mut connection, is_consistent), sevens);
    }
    assert!(cluster.metric_sum("slipring_records_sifted_total") >= f64::from(ITEMS));

    cluster.kill(&[2]);
    assert_eq!(scan_for_sevens(&mut connection, true), sevens);
}
