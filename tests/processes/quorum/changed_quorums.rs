//! The quorums of a table change while one of its replicas is behind.

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, admin, ask};
use crate::support::dynamodb::{Answer, Connection, create_lww_table};

fn call(node: &Node, operation: &str, parameters: &Value) -> Answer {
    Connection::open(&node.http).and_then(|mut open| open.ask(operation, parameters)).expect("an answer")
}

fn put(node: &Node, id: usize, n: u32) {
    let request = json!({"TableName": "orders", "Item": {"id": {"S": id.to_string()}, "n": {"N": n.to_string()}}});
    node.wait_until("takes a put", || call(node, "PutItem", &request).is_done());
}

#[test]
#[ignore = "slow"]
fn a_lower_read_quorum_misses_no_write_that_a_smaller_w_acknowledged() {
    const ITEMS: usize = 60;
    let slow_hints = [("hinted_handoff.rate_min", "1"), ("hinted_handoff.rate_max", "1")];
    let mut cluster = Cluster::start_with(3, &slow_hints);
    create_lww_table(&cluster.nodes[0], "orders");
    cluster.kill(&[2]);
    (0..ITEMS).for_each(|id| put(&cluster.nodes[0], id, 100));

    // The third node is down, so the copying cannot end.
    let altered = admin(&cluster.nodes[0], &["alter", "orders", "--r", "1", "--w", "3"]);
    assert!(String::from_utf8_lossy(&altered.stderr).contains("replicas copy"), "{altered:?}");
    cluster.start_all();
    let behind = &cluster.nodes[2];
    behind.wait_until("knows the new R", || ask(behind, &["describe", "orders"]).to_string().contains(r#""r":1"#));
    for id in 0..ITEMS {
        let read = json!({"TableName": "orders", "Key": {"id": {"S": id.to_string()}}, "ConsistentRead": true});
        behind.wait_until("answers a read", || {
            let answer = call(behind, "GetItem", &read);
            assert!(!answer.is_done() || answer.json()["Item"]["n"]["N"] == "100", "{id}: {}", answer.json());
            answer.is_done()
        });
    }
    behind.wait_until("has copied", || ask(behind, &["tasks"]) == json!([]));
}
