//! Streams that are turned on and off, trimmed, backed up, and cut off from their table.

use std::assert_matches;

use serde_json::{Value, json};

use super::{
    BOTH, TABLE, answer, briefly, call, describe, error, item, iterator, listed, place, put, read_on, records, started,
    switch, text,
};
use crate::support::cluster::{Node, PRODUCTION_TIMEOUT, admin, ask, refusal};
use crate::support::dynamodb::{Connection, create_lww_table};

#[test]
fn a_closed_stream_ends_after_its_last_record_and_a_new_one_begins_empty() {
    let (cluster, first) = started(3, &[]);
    let [one, two, three] = [0, 1, 2].map(|at| &cluster.nodes[at]);
    let specification = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    let again = json!({"TableName": TABLE, "StreamSpecification": specification});
    assert_eq!(error(one, "UpdateTable", again), "ValidationException");
    put(one, "a", 1);
    let closed = switch(two, TABLE, None);
    assert_eq!((&closed["StreamSpecification"], &closed["LatestStreamArn"]), (&Value::Null, &json!(first)));
    put(three, "a", 2);
    let second = text(&switch(one, TABLE, Some(BOTH))["LatestStreamArn"]);
    put(three, "a", 3);

    three.wait_until("ends the shard", || describe(three, &first)["StreamStatus"] == "DISABLED");
    let (found, next) = read_on(two, iterator(two, place(two, &first, "TRIM_HORIZON", None)));
    assert_eq!((briefly(&found), next), (vec!["INSERT a - 1".to_owned()], Value::Null));
    let range = &describe(one, &first)["Shards"][0]["SequenceNumberRange"];
    assert_eq!(range["EndingSequenceNumber"], found[0]["dynamodb"]["SequenceNumber"]);
    two.wait_until("shows the write", || briefly(&records(two, &second)) == ["MODIFY a 2 3"]);
    assert_eq!(listed(two), [second.clone(), first.clone()]);
    let page = call(one, "ListStreams", json!({"Limit": 1}));
    let rest = call(one, "ListStreams", json!({"ExclusiveStartStreamArn": page["LastEvaluatedStreamArn"]}));
    assert_eq!([&page["Streams"][0]["StreamArn"], &rest["Streams"][0]["StreamArn"]], [&second, &first]);
}

#[test]
#[ignore = "slow"]
fn old_records_are_trimmed_and_a_closed_stream_is_deleted_in_the_end() {
    let (mut cluster, arn) = started(1, &[("streams.retention_s", "2")]);
    let node = &cluster.nodes[0];
    let latest = iterator(node, place(node, &arn, "LATEST", None));
    (1..=3).for_each(|count| put(node, "a", count));
    node.wait_until("trims", || ask(node, &["streams"])[0]["records"] == 0);
    assert_eq!(error(node, "GetRecords", json!({"ShardIterator": latest})), "TrimmedDataAccessException");
    assert_eq!(node.metric_sum("slipring_stream_trimmed_records_total"), 3.0);

    cluster.nodes[0].set("streams.retention_s", "10");
    cluster.kill(&[0]);
    cluster.start_all();
    let node = &cluster.nodes[0];
    put(node, "a", 4);
    node.wait_until("shows the write", || !records(node, &arn).is_empty());
    assert_eq!(records(node, &arn)[0]["dynamodb"]["SequenceNumber"], "100000000000000000004");
    switch(node, TABLE, None);
    node.wait_until("deletes the stream", || listed(node).is_empty());
    assert_eq!(error(node, "DescribeStream", json!({"StreamArn": arn})), "ResourceNotFoundException");
}

/// Puts an item 60 times with these texts of 30 KB, and returns how many records fit into 1 MiB.
fn records_that_fit(letter: impl Fn(u8) -> u8) -> usize {
    let (cluster, arn) = started(1, &[("streams.max_bytes", "1048576")]);
    let node = &cluster.nodes[0];
    for count in 0..60 {
        let mut large = item("a", count.into());
        large["text"] = json!({"S": char::from(letter(count)).to_string().repeat(30_000)});
        call(node, "PutItem", json!({"TableName": TABLE, "Item": large}));
    }
    let bytes = || ask(node, &["streams"])[0]["bytes"].as_f64().expect("a size");
    node.wait_until("trims", || bytes() <= 1_048_576.0 && node.metric_sum("slipring_stream_bytes") == bytes());
    let kept = briefly(&records(node, &arn));
    assert_eq!(kept.last().map(String::as_str), Some("MODIFY a 58 59"));
    assert!(node.metric_sum("slipring_stream_early_trims_total") > 0.0);
    kept.len()
}

#[test]
fn a_stream_stays_within_its_bytes() {
    assert_matches!(records_that_fit(|count| b'x' + count % 2), 15..=17);
}

#[test]
fn an_old_image_takes_no_room_for_what_the_new_one_has_too() {
    assert_matches!(records_that_fit(|_| b'x'), 31..=34);
}

#[test]
fn backups_and_clients_do_not_see_the_table_that_stores_a_stream() {
    let folder = tempfile::tempdir().expect("a folder");
    let (cluster, arn) = started(1, &[("backup.directory", &format!("{:?}", folder.path()))]);
    let node = &cluster.nodes[0];
    put(node, "a", 1);
    ask(node, &["backup", "create", "nightly"]);
    let shown = String::from_utf8_lossy(&admin(node, &["backup", "show", "nightly"]).stdout).into_owned();
    assert!(shown.contains(TABLE) && !shown.contains("slipring.stream"), "{shown}");
    ask(node, &["backup", "restore", "nightly", "--table", &format!("{TABLE}=restored")]);
    assert_eq!(call(node, "DescribeTable", json!({"TableName": "restored"}))["Table"]["LatestStreamArn"], Value::Null);
    assert_eq!((listed(node), records(node, &arn).len()), (vec![arn], 1));

    let hidden = "slipring.stream.2";
    assert_eq!(call(node, "ListTables", json!({}))["TableNames"], json!([TABLE, "restored"]));
    assert_eq!(error(node, "Scan", json!({"TableName": hidden})), "ResourceNotFoundException");
    assert_eq!(refusal(node, &["drop", hidden, "--confirm", hidden]).0, 3);
    assert_eq!(ask(node, &["tables"]).as_array().map(Vec::len), Some(3));
}

#[test]
fn an_lww_table_says_how_it_gets_a_stream() {
    let (cluster, _) = started(1, &[PRODUCTION_TIMEOUT]);
    let node = &cluster.nodes[0];
    create_lww_table(node, "older");
    let specification = json!({"StreamEnabled": true, "StreamViewType": BOTH});
    let update = json!({"TableName": "older", "StreamSpecification": specification});
    let message = text(&answer(node, "UpdateTable", &update).json()["message"]);
    assert!(message.contains("alter older --mode leader"), "{message}");
    ask(node, &["alter", "older", "--mode", "leader"]);
    node.wait_until("takes the stream", || answer(node, "UpdateTable", &update).is_done());
}

#[test]
#[ignore = "slow"]
fn writes_go_on_while_their_shard_is_down_and_status_says_so() {
    let (mut cluster, arn) = started(3, &[PRODUCTION_TIMEOUT]);
    ask(&cluster.nodes[0], &["alter", TABLE, "--n", "1"]);
    cluster.nodes[0].wait_until("moves", || ask(&cluster.nodes[0], &["tasks"]) == json!([]));
    let down = cluster.at(&text(&ask(&cluster.nodes[0], &["streams"])[0]["shards"][0]["leader"]));
    let up = (down + 1) % 3;
    let is_here =
        |id: &String| ask(&cluster.nodes[up], &["where", TABLE, id])["leadership"]["leader"] == cluster.nodes[up].name;
    let id = (0..100).map(|number| format!("item{number}")).find(is_here).expect("a key");
    cluster.kill(&[down]);
    let node = &cluster.nodes[up];
    (1..=3).for_each(|count| put(node, &id, count));
    let mut connection = Connection::open(&node.http).expect("a connection");
    let latest = place(node, &arn, "LATEST", None);
    assert_eq!(connection.ask("GetShardIterator", &latest).expect("an answer").status, 503);
    let warns =
        |node: &Node| String::from_utf8_lossy(&admin(node, &["status"]).stdout).contains("cannot reach their stream");
    node.wait_until("warns", || warns(node));

    cluster.kill(&[up]);
    cluster.start_all();
    let (node, expected) = (&cluster.nodes[up], ["INSERT # - 1", "MODIFY # 1 2", "MODIFY # 2 3"]);
    node.wait_until("feeds the stream", || briefly(&records(node, &arn)) == expected.map(|it| it.replace('#', &id)));
    assert!(!warns(node));
}
