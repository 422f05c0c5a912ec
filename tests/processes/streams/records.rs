//! Which writes make which records, and how iterators find them.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{
    BOTH, TABLE, briefly, call, create, describe, error, item, iterator, key, place, put, read_on, records, started,
    text,
};
use crate::support::cluster::ask;
use crate::support::dynamodb::create_table;

#[test]
fn every_way_of_writing_makes_one_record_that_every_node_shows_at_once() {
    let (cluster, arn) = started(3, &[]);
    let [one, two, three] = [0, 1, 2].map(|at| &cluster.nodes[at]);
    create_table(&one.http, "plain");
    put(one, "a", 1);
    let add = json!({"TableName": TABLE, "Key": key("a"), "UpdateExpression": "ADD #c :one",
        "ExpressionAttributeNames": {"#c": "count"}, "ExpressionAttributeValues": {":one": {"N": "1"}}});
    call(two, "UpdateItem", add.clone());
    call(three, "BatchWriteItem", json!({"RequestItems": {TABLE: [{"PutRequest": {"Item": item("b", 1)}}]}}));
    call(one, "ExecuteStatement", json!({"Statement": format!("DELETE FROM {TABLE} WHERE id = 'b'")}));
    ask(two, &["put", TABLE, "c", r#"{"count": 7}"#]);
    let mut expected = vec!["INSERT a - 1", "MODIFY a 1 2", "INSERT b - 1", "REMOVE b 1 -", "INSERT c - 7"];
    assert_eq!(briefly(&records(three, &arn)), expected);

    let actions = json!([
        {"Update": add},
        {"ConditionCheck": {"TableName": TABLE, "Key": key("c"), "ConditionExpression": "attribute_exists(id)"}},
        {"Put": {"TableName": "plain", "Item": item("z", 1)}},
    ]);
    call(one, "TransactWriteItems", json!({"TransactItems": actions}));
    expected.push("MODIFY a 2 3");
    one.wait_until("shows the transaction", || briefly(&records(one, &arn)) == expected);
    assert_eq!(records(two, &arn), records(three, &arn));
}

#[test]
fn writes_that_change_nothing_make_no_record() {
    let (cluster, arn) = started(1, &[]);
    let node = &cluster.nodes[0];
    let spelled = |number: &str, set: [&str; 2]| json!({"id": {"S": "a"}, "count": {"N": number}, "set": {"SS": set}});
    call(node, "PutItem", json!({"TableName": TABLE, "Item": spelled("10", ["x", "y"])}));
    call(node, "PutItem", json!({"TableName": TABLE, "Item": spelled("1.0e1", ["y", "x"])}));
    call(node, "DeleteItem", json!({"TableName": TABLE, "Key": key("missing")}));
    let refused = json!({"TableName": TABLE, "Item": item("a", 5), "ConditionExpression": "attribute_not_exists(id)"});
    assert_eq!(error(node, "PutItem", refused.clone()), "ConditionalCheckFailedException");
    let actions = json!([{"Put": {"TableName": TABLE, "Item": item("b", 1)}}, {"Put": refused}]);
    assert_eq!(error(node, "TransactWriteItems", json!({"TransactItems": actions})), "TransactionCanceledException");
    put(node, "b", 2);
    assert_eq!(briefly(&records(node, &arn)), ["INSERT a - 10", "INSERT b - 2"]);
}

#[test]
fn a_record_has_the_fields_of_the_service_and_the_images_of_its_view() {
    let (cluster, _) = started(1, &[]);
    let node = &cluster.nodes[0];
    let now_s = || UNIX_EPOCH.elapsed().expect("a date").as_secs();
    let views = [("KEYS_ONLY", "- -", 3), ("NEW_IMAGE", "- 2", 13), ("OLD_IMAGE", "1 -", 13), (BOTH, "1 2", 23)];
    for (view, images, bytes) in views {
        let (arn, began_s) = (create(node, view, view), now_s());
        for count in [1, 2] {
            call(node, "PutItem", json!({"TableName": view, "Item": item("a", count)}));
        }
        let found = records(node, &arn);
        assert_eq!(briefly(&found)[1], format!("MODIFY a {images}"));
        let (record, change) = (&found[1], &found[1]["dynamodb"]);
        assert_eq!([&record["eventVersion"], &record["eventSource"]], ["1.1", "aws:dynamodb"]);
        assert_eq!([&change["StreamViewType"], &change["SequenceNumber"]], [view, "100000000000000000002"]);
        assert_eq!((&change["SizeBytes"], &record["userIdentity"]), (&json!(bytes), &Value::Null));
        assert!((began_s..=now_s()).contains(&change["ApproximateCreationDateTime"].as_u64().expect("seconds")));
        assert_ne!(record["eventID"], found[0]["eventID"]);
    }
}

#[test]
fn expiry_makes_a_removal_by_the_service() {
    let (cluster, arn) = started(3, &[("garbage.walk_interval_s", "1"), ("garbage.expired_min_age_s", "0")]);
    let node = &cluster.nodes[0];
    ask(node, &["alter", TABLE, "--ttl-attribute", "until"]);
    let past = UNIX_EPOCH.elapsed().expect("a date").as_secs() - 5;
    ask(node, &["put", TABLE, "shown", &json!({"count": 1, "until": past}).to_string()]);
    ask(node, &["alter", TABLE, "--expired", "hidden"]);
    ask(node, &["put", TABLE, "hidden", &json!({"count": 2, "until": past}).to_string()]);
    ask(node, &["put", TABLE, "own", r#"{"count": 3}"#, "--ttl", "1"]);
    node.wait_until("removes all three", || records(node, &arn).len() == 6);
    let service = json!({"PrincipalId": "dynamodb.amazonaws.com", "Type": "Service"});
    let expired: Vec<Value> = records(node, &arn).into_iter().filter(|it| it["userIdentity"] == service).collect();
    let mut expired = briefly(&expired);
    expired.sort();
    assert_eq!(expired, ["REMOVE hidden 2 -", "REMOVE own 3 -", "REMOVE shown 1 -"]);
}

#[test]
fn iterators_begin_where_they_are_asked_to_and_survive_a_restart() {
    let (mut cluster, arn) = started(1, &[]);
    (1..=3).for_each(|count| put(&cluster.nodes[0], "a", count));
    let latest = iterator(&cluster.nodes[0], place(&cluster.nodes[0], &arn, "LATEST", None));
    cluster.kill(&[0]);
    cluster.start_all();
    let node = &cluster.nodes[0];
    put(node, "a", 4);
    assert_eq!(briefly(&read_on(node, latest).0), ["MODIFY a 3 4"]);

    let all = records(node, &arn);
    let number = |at: usize| Some(&all[at]["dynamodb"]["SequenceNumber"]);
    let from = |kind, at| read_on(node, iterator(node, place(node, &arn, kind, number(at)))).0;
    assert_eq!(from("AT_SEQUENCE_NUMBER", 1), all[1..]);
    assert_eq!(from("AFTER_SEQUENCE_NUMBER", 1), all[2..]);
    assert_eq!(from("AFTER_SEQUENCE_NUMBER", 3), all[4..]);
    let oldest = iterator(node, place(node, &arn, "TRIM_HORIZON", None));
    let page = call(node, "GetRecords", json!({"ShardIterator": oldest, "Limit": 3}));
    assert_eq!(page["Records"], json!(all[..3]));
    assert_eq!(read_on(node, page["NextShardIterator"].clone()).0, all[3..]);

    for (kind, number) in [
        ("AT_SEQUENCE_NUMBER", json!("100000000000000000006")),
        ("LATEST", all[0]["dynamodb"]["SequenceNumber"].clone()),
    ] {
        assert_eq!(error(node, "GetShardIterator", place(node, &arn, kind, Some(&number))), "ValidationException");
    }
    let issued_long_ago = format!("{}|1", text(&oldest).rsplit_once('|').expect("a time").0);
    assert_eq!(error(node, "GetRecords", json!({"ShardIterator": issued_long_ago})), "ExpiredIteratorException");
}

#[test]
fn an_iterator_begins_at_a_time() {
    let (cluster, arn) = started(1, &[]);
    let node = &cluster.nodes[0];
    let write_after_now = |count| {
        // Records of one millisecond cannot be told apart by their time.
        std::thread::sleep(Duration::from_millis(3));
        let before = UNIX_EPOCH.elapsed().expect("a date").as_millis() as f64 / 1_000.0;
        put(node, "a", count);
        node.wait_until("shows the write", || records(node, &arn).len() as u64 == count);
        before
    };
    let times: Vec<f64> = (1..=5).map(write_after_now).collect();
    let at = |time: f64| {
        let mut place = place(node, &arn, "AT_TIMESTAMP", None);
        place["Timestamp"] = json!(time);
        place
    };
    let all = records(node, &arn);
    for (earlier, time) in times.iter().enumerate() {
        assert_eq!(read_on(node, iterator(node, at(*time))).0, all[earlier..]);
    }
    assert_eq!(error(node, "GetShardIterator", at(times[0] + 3_600.0)), "ValidationException");
}

#[test]
fn the_largest_items_pass_the_smallest_frames_in_pages_of_one_megabyte() {
    let (cluster, arn) = started(3, &[("bridge.frame_max_bytes", "1048576")]);
    let write = |count: u64| {
        let mut large = item("a", count);
        large["text"] = json!({"S": "x".repeat(409_000)});
        call(&cluster.nodes[count as usize % 3], "PutItem", json!({"TableName": TABLE, "Item": large}));
    };
    std::thread::scope(|scope| (0..12).for_each(|count| drop(scope.spawn(move || write(count)))));
    let node = &cluster.nodes[1];
    node.wait_until("shows all writes", || records(node, &arn).len() >= 12);
    let all = records(node, &arn);
    assert!(all.windows(2).all(|pair| pair[0]["dynamodb"]["NewImage"] == pair[1]["dynamodb"]["OldImage"]));
    let second = place(node, &arn, "AT_SEQUENCE_NUMBER", Some(&all[1]["dynamodb"]["SequenceNumber"]));
    let page = call(node, "GetRecords", json!({"ShardIterator": iterator(node, second)}));
    assert_eq!(page["Records"].as_array().map(Vec::len), Some(1));
}

#[test]
fn each_item_stays_in_one_of_several_shards() {
    let (cluster, arn) = started(3, &[("streams.shards", "4")]);
    let node = &cluster.nodes[0];
    for count in [1, 2] {
        (0..40).for_each(|id| put(node, &format!("item{id}"), count));
    }
    let shards = describe(node, &arn)["Shards"].take();
    let read = |shard: &Value| {
        let place = json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
        briefly(&read_on(node, iterator(node, place)).0)
    };
    let all = || shards.as_array().expect("shards").iter().map(read).collect::<Vec<_>>();
    node.wait_until("shows all writes", || all().concat().len() == 80);
    for of_shard in all() {
        let (inserts, changes) = of_shard.split_at(of_shard.len() / 2);
        assert!(!inserts.is_empty());
        assert!(inserts.iter().all(|it| changes.contains(&it.replace("INSERT", "MODIFY").replace("- 1", "1 2"))));
    }
    let rest = json!({"StreamArn": arn, "ExclusiveStartShardId": shards[0]["ShardId"], "Limit": 2});
    let page = call(node, "DescribeStream", rest)["StreamDescription"].take();
    assert_eq!(
        (&page["Shards"], &page["LastEvaluatedShardId"]),
        (&json!([shards[1], shards[2]]), &shards[2]["ShardId"])
    );
}
