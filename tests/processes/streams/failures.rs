//! A stream never blocks its table or its disk for good.

use serde_json::{Value, json};

use super::{TABLE, item, key, put, records, started, text};
use crate::support::cluster::{Node, PRODUCTION_TIMEOUT, ask, refusal};
use crate::support::dynamodb::Connection;

fn try_put(node: &Node, item: &Value) -> bool {
    let mut connection = Connection::open(&node.http).expect("a connection");
    connection.ask("PutItem", &json!({"TableName": TABLE, "Item": item})).expect("an answer").is_done()
}

#[test]
#[ignore = "slow"]
fn an_entry_larger_than_the_configured_frame_is_replicated() {
    let (cluster, arn) = started(3, &[("bridge.frame_max_bytes", "1048576")]);
    let node = &cluster.nodes[0];
    for count in [1, 2] {
        // Short numbers take far more bytes than they count for.
        let mut large = item("a", count);
        large["samples"] = json!({"L": vec![json!({"N": "7"}); 135_000]});
        node.wait_until("takes the item", || try_put(node, &large));
    }
    node.wait_until("shows both writes", || records(node, &arn).len() == 2);
}

#[test]
#[ignore = "slow"]
fn a_full_disk_still_trims_expired_records() {
    let (mut cluster, _) = started(1, &[PRODUCTION_TIMEOUT]);
    let node = &mut cluster.nodes[0];
    put(node, "a", 1);
    let kept = |node: &Node| ask(node, &["streams"])[0]["records"].take();
    node.wait_until("has the record", || kept(node) == 1);
    node.set("streams.retention_s", "1");
    node.restart_with_full_disk();
    assert!(!try_put(node, &item("a", 2)));
    node.wait_until("trims the record", || kept(node) == 0);
}

#[test]
#[ignore = "slow"]
fn deleting_a_stream_whose_shard_is_down_unblocks_its_table() {
    let (mut cluster, _) = started(
        3,
        &[
            PRODUCTION_TIMEOUT,
            ("bridge.frame_max_bytes", "1048576"),
            ("replication.n", "1"),
            ("replication.r", "1"),
            ("replication.w", "1"),
        ],
    );
    let shard = cluster.at(&text(&ask(&cluster.nodes[0], &["streams"])[0]["shards"][0]["leader"]));
    cluster.kill(&[shard]);
    let node = &cluster.nodes[(shard + 1) % 3];
    let mut large = (0..40).map(|id| key(&id.to_string())).find(|item| try_put(node, item)).expect("a live partition");
    large["text"] = json!({"S": "x".repeat(300_000)});
    assert!(!try_put(node, &large), "the log is full");
    let (code, message) = refusal(node, &["alter", TABLE, "--no-stream"]);
    assert!(code == 4 && message.contains("drop-streams counters --all"), "{code}: {message}");
    ask(node, &["drop-streams", TABLE, "--all", "--confirm", TABLE]);
    node.wait_until("takes writes again", || try_put(node, &large));
    assert_eq!(cluster.metric_sum("slipring_stream_abandoned_writes_total"), 1.0);
}

/// An admin of 0.3.0 would time out if the node first spent ten seconds on the transactions.
#[test]
#[ignore = "slow"]
fn without_a_majority_a_stream_stays_on_and_no_transaction_is_waited_for() {
    let (mut cluster, _) = started(3, &[PRODUCTION_TIMEOUT]);
    cluster.kill(&[1, 2]);
    let node = &cluster.nodes[0];
    let (code, message) = refusal(node, &["alter", TABLE, "--no-stream"]);
    assert!(!node.log_text().contains("could be settled in time"));
    assert!(code == 5 && message.contains("nothing was changed"), "{code}: {message}");
}
