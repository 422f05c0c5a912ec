//! Writes and checks the items of a table `orders` while nodes fail.

use serde_json::{Value, json};

use crate::support::cluster::Node;
use crate::support::dynamodb::{Answer, Connection};

pub const TABLE: &str = "orders";

/// Enough keys to reach most of the few partitions.
pub const KEYS: usize = 30;

pub fn call(node: &Node, operation: &str, mut parameters: Value) -> Answer {
    parameters["TableName"] = TABLE.into();
    Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, &parameters)).expect("an answer")
}

pub fn item(key: usize, value: &str) -> Value {
    json!({"id": {"S": key.to_string()}, "value": {"S": value}})
}

pub fn try_put(node: &Node, key: usize, value: &str) -> bool {
    call(node, "PutItem", json!({"Item": item(key, value)})).is_done()
}

pub fn put_all(node: &Node, value: &str) {
    for key in 0..KEYS {
        node.wait_until("takes a write", || try_put(node, key, value));
    }
}

pub fn assert_all_are(node: &Node, value: &str) {
    for key in 0..KEYS {
        let get = json!({"Key": {"id": {"S": key.to_string()}}, "ConsistentRead": true});
        node.wait_until("answers a read", || {
            let answer = call(node, "GetItem", get.clone());
            assert!(!answer.is_done() || answer.json()["Item"] == item(key, value), "item {key}: {}", answer.json());
            answer.is_done()
        });
    }
}
