//! A node whose data is larger than its caches, on a disk that takes 5 ms for each read and then
//! stalls. A preloaded library slows the reads.

use std::thread;

use serde_json::{Value, json};

use super::preload::compiled;
use crate::cluster::{Cluster, Node};
use crate::dynamodb::{Connection, create_table, item};

const TABLE: &str = "documents";

/// Together, these are more than the engine's write buffers can hold.
const ITEMS: usize = 400;
const ITEM_BYTES: usize = 300_000;

fn call(node: &Node, operation: &str, mut parameters: Value) -> Value {
    parameters["TableName"] = TABLE.into();
    let answer = Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, &parameters));
    let answer = answer.expect("the node answers");
    assert!(answer.is_done(), "{operation}: {}", String::from_utf8_lossy(&answer.body));
    answer.json()
}

fn document(id: &str, text: &str) -> Value {
    json!({"id": {"S": id}, "text": {"S": text}})
}

#[test]
fn items_in_memory_are_served_while_other_requests_wait_for_the_disk() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (library, stalled) = (compiled(folder.path(), include_str!("slow_disk.c")), folder.path().join("stalled"));
    let settings = [
        ("node.workers", "1"),
        ("storage.cache_bytes", "1048576"),
        ("storage.engine_cache_bytes", "1048576"),
        ("limits.request_timeout_ms", "30000"),
    ];
    let mut cluster = Cluster::prepare(1, &settings);
    cluster.nodes[0]
        .environment
        .extend([("LD_PRELOAD".to_owned(), library), ("DISK_STALLED".to_owned(), stalled.clone())]);
    cluster.start_all();
    let (node, text) = (&cluster.nodes[0], "x".repeat(ITEM_BYTES));
    create_table(&node.http, TABLE);
    for number in 0..ITEMS {
        call(node, "PutItem", json!({"Item": document(&number.to_string(), &text)}));
    }
    call(node, "PutItem", json!({"Item": document("hot", "old")}));

    std::fs::write(&stalled, "").expect("a file");
    let reads_before = node.metric_sum("slipring_disk_reads_total");
    thread::scope(|scope| {
        let put = json!({"Item": document("21", "short"), "ReturnValues": "ALL_OLD"});
        let query = json!({"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": "22"}}});
        let cold = [
            scope.spawn(|| item(&node.http, TABLE, "20")),
            scope.spawn(|| call(node, "PutItem", put)["Attributes"].take()),
            scope.spawn(|| call(node, "Query", query)["Items"][0].take()),
        ];
        node.wait_until("reads all three", || node.metric_sum("slipring_disk_reads_total") >= reads_before + 3.0);
        for round in 0..20 {
            let hot = document("hot", &round.to_string());
            call(node, "PutItem", json!({"Item": hot}));
            assert_eq!(item(&node.http, TABLE, "hot"), hot);
        }
        assert!(cold.iter().all(|request| !request.is_finished()), "a request did not need the disk");
        std::fs::remove_file(&stalled).expect("the file");
        let found = cold.map(|request| request.join().expect("an answer"));
        assert!(found == ["20", "21", "22"].map(|id| document(id, &text)), "an item from the disk is wrong");
    });
}
