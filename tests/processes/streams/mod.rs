//! Streams on real nodes: their records, their life, their consumers, and the other interfaces.

mod closing_shards;
mod consumers;
mod dropped_tables;
mod failures;
mod interfaces;
mod lifecycle;
mod records;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node};
use crate::support::dynamodb::{Answer, Connection};

pub const TABLE: &str = "counters";
pub const BOTH: &str = "NEW_AND_OLD_IMAGES";

/// Starts nodes, and creates [`TABLE`] with both images in its stream.
fn started(nodes: usize, settings: &[(&str, &str)]) -> (Cluster, String) {
    let cluster = Cluster::start_with(nodes, &[&[("ring.partitions", "64")], settings].concat());
    let arn = create(&cluster.nodes[0], TABLE, BOTH);
    (cluster, arn)
}

/// Creates a table with a stream, and returns the stream's ARN.
pub fn create(node: &Node, table: &str, view: &str) -> String {
    let definition = json!({
        "TableName": table,
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "BillingMode": "PAY_PER_REQUEST",
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": view},
    });
    text(&call(node, "CreateTable", definition)["TableDescription"]["LatestStreamArn"])
}

/// Repeats a request while the cluster is unavailable.
pub fn answer(node: &Node, operation: &str, parameters: &Value) -> Answer {
    let mut last = None;
    node.wait_until(&format!("serves {operation}"), || {
        let answer = Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, parameters));
        last.insert(answer.expect("an answer")).status != 503
    });
    last.expect("an answer")
}

pub fn call(node: &Node, operation: &str, parameters: Value) -> Value {
    let answer = answer(node, operation, &parameters);
    assert!(answer.is_done(), "{operation}: {}", String::from_utf8_lossy(&answer.body));
    answer.json()
}

pub fn error(node: &Node, operation: &str, parameters: Value) -> String {
    answer(node, operation, &parameters).error()
}

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("not a text: {value}")).to_owned()
}

pub fn key(id: &str) -> Value {
    json!({"id": {"S": id}})
}

fn item(id: &str, count: u64) -> Value {
    json!({"id": {"S": id}, "count": {"N": count.to_string()}})
}

pub fn put(node: &Node, id: &str, count: u64) {
    call(node, "PutItem", json!({"TableName": TABLE, "Item": item(id, count)}));
}

fn listed(node: &Node) -> Vec<String> {
    let streams = call(node, "ListStreams", json!({}))["Streams"].take();
    streams.as_array().expect("streams").iter().map(|stream| text(&stream["StreamArn"])).collect()
}

fn describe(node: &Node, arn: &str) -> Value {
    call(node, "DescribeStream", json!({"StreamArn": arn}))["StreamDescription"].take()
}

/// Returns the parameters of `GetShardIterator` for the first shard.
pub fn place(node: &Node, arn: &str, kind: &str, number: Option<&Value>) -> Value {
    let shard = describe(node, arn)["Shards"][0]["ShardId"].take();
    json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": kind, "SequenceNumber": number})
}

pub fn iterator(node: &Node, place: Value) -> Value {
    call(node, "GetShardIterator", place)["ShardIterator"].take()
}

/// Reads up to the first empty page. Returns the records and that page's next iterator.
pub fn read_on(node: &Node, mut iterator: Value) -> (Vec<Value>, Value) {
    let mut records = Vec::new();
    loop {
        let mut page = call(node, "GetRecords", json!({"ShardIterator": iterator}));
        iterator = page["NextShardIterator"].take();
        match page["Records"].take() {
            Value::Array(more) if !more.is_empty() => records.extend(more),
            _ => return (records, iterator),
        }
    }
}

/// Returns all records of the first shard.
pub fn records(node: &Node, arn: &str) -> Vec<Value> {
    read_on(node, iterator(node, place(node, arn, "TRIM_HORIZON", None))).0
}

/// Describes each record like `MODIFY a 1 2`, with `-` for an image that it lacks.
pub fn briefly(records: &[Value]) -> Vec<String> {
    let brief = |record: &Value| {
        let change = &record["dynamodb"];
        let [old, new] = ["OldImage", "NewImage"].map(|image| change[image]["count"]["N"].as_str().unwrap_or("-"));
        format!("{} {} {old} {new}", text(&record["eventName"]), text(&change["Keys"]["id"]["S"]))
    };
    records.iter().map(brief).collect()
}

fn switch(node: &Node, table: &str, view: Option<&str>) -> Value {
    let specification = json!({"StreamEnabled": view.is_some(), "StreamViewType": view});
    call(node, "UpdateTable", json!({"TableName": table, "StreamSpecification": specification}))["TableDescription"]
        .take()
}
