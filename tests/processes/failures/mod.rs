//! What an operator meets on a bad day, on real nodes.

mod page;
mod replicas;

use serde_json::{Value, json};

use crate::cluster::Node;
use crate::dynamodb::{Answer, Connection};

const TABLE: &str = "orders";

/// Enough keys to reach most of the few partitions.
const KEYS: usize = 30;
const FEW_PARTITIONS: (&str, &str) = ("ring.partitions", "16");

fn call(node: &Node, operation: &str, mut parameters: Value) -> Answer {
    parameters["TableName"] = TABLE.into();
    Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, &parameters)).expect("an answer")
}

fn item(key: usize, value: &str) -> Value {
    json!({"id": {"S": key.to_string()}, "value": {"S": value}})
}

fn try_put(node: &Node, key: usize, value: &str) -> bool {
    call(node, "PutItem", json!({"Item": item(key, value)})).is_done()
}

fn put_all(node: &Node, value: &str) {
    for key in 0..KEYS {
        node.wait_until("takes a write", || try_put(node, key, value));
    }
}

fn assert_all_are(node: &Node, value: &str) {
    for key in 0..KEYS {
        let get = json!({"Key": {"id": {"S": key.to_string()}}, "ConsistentRead": true});
        node.wait_until("answers a read", || {
            let answer = call(node, "GetItem", get.clone());
            assert!(!answer.is_done() || answer.json()["Item"] == item(key, value), "item {key}: {}", answer.json());
            answer.is_done()
        });
    }
}
