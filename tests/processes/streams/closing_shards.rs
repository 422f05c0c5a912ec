//! Shards that close after `streams.shard_lifetime_s`, and the numbers in their descriptions.

use serde_json::{Value, json};

use super::{briefly, call, describe, iterator, place, put, read_on, started};
use crate::support::cluster::{Node, ask};

const SHORT_LIVES: [(&str, &str); 2] = [("streams.shard_lifetime_s", "1"), ("streams.retention_s", "600")];

fn shards(node: &Node, arn: &str) -> Vec<Value> {
    describe(node, arn)["Shards"].as_array().expect("shards").clone()
}

/// Reads a shard from one of the numbers in its description on.
fn read_from(node: &Node, arn: &str, shard: &Value, kind: &str, number: &str) -> (Vec<Value>, Value) {
    let number = &shard["SequenceNumberRange"][number];
    let place =
        json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": kind, "SequenceNumber": number});
    read_on(node, iterator(node, place))
}

#[test]
fn each_change_is_in_one_shard_of_a_chain_although_all_nodes_are_killed() {
    let (mut cluster, arn) = started(3, &SHORT_LIVES);
    let early = iterator(&cluster.nodes[0], place(&cluster.nodes[0], &arn, "LATEST", None));
    for count in 1..=3 {
        let node = &cluster.nodes[count - 1];
        put(node, "a", count as u64);
        node.wait_until("closes the shard", || shards(node, &arn).len() == count + 1);
        if count == 2 {
            cluster.kill(&[0, 1, 2]);
            cluster.start_all();
        }
    }
    let (node, expected) = (&cluster.nodes[0], ["INSERT a - 1", "MODIFY a 1 2", "MODIFY a 2 3"]);
    let (found, next) = read_on(node, early);
    assert_eq!((briefly(&found), next), (vec![expected[0].to_owned()], Value::Null));
    for ([parent, child], change) in shards(node, &arn).array_windows().zip(expected) {
        let (found, next) = read_from(node, &arn, parent, "AT_SEQUENCE_NUMBER", "StartingSequenceNumber");
        assert_eq!((briefly(&found), next), (vec![change.to_owned()], Value::Null));
        assert_eq!(
            read_from(node, &arn, parent, "AFTER_SEQUENCE_NUMBER", "EndingSequenceNumber"),
            (vec![], Value::Null)
        );
        assert_eq!(child["ParentShardId"], parent["ShardId"]);
        let children = json!({"StreamArn": arn, "ShardFilter": {"Type": "CHILD_SHARDS", "ShardId": parent["ShardId"]}});
        assert_eq!(call(node, "DescribeStream", children)["StreamDescription"]["Shards"], json!([child]));
    }
}

#[test]
#[ignore = "slow"]
fn the_starting_number_is_valid_in_an_empty_shard_and_in_a_trimmed_one() {
    let (cluster, arn) = started(1, &[("streams.retention_s", "2")]);
    let node = &cluster.nodes[0];
    let shard = &shards(node, &arn)[0];
    let (_, after_start) = read_from(node, &arn, shard, "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber");
    put(node, "a", 1);
    node.wait_until("shows the first record", || read_on(node, after_start.clone()).0.len() == 1);
    node.wait_until("trims", || ask(node, &["streams"])[0]["records"] == 0);
    let (found, next) = read_from(node, &arn, shard, "AT_SEQUENCE_NUMBER", "StartingSequenceNumber");
    assert!(found.is_empty() && next.is_string());
}

mod needs_python {
    use super::SHORT_LIVES;
    use crate::support::cluster::Cluster;
    use crate::support::python::run_client;

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn tap_dynamodb_copies_every_change() {
        let cluster = Cluster::start_with(1, &SHORT_LIVES);
        run_client("tap/copy_changes.py", &cluster.nodes[0].http);
    }
}
