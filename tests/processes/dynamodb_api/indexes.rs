//! Secondary indexes of real nodes: a query by index finds what a scan with the same filter finds,
//! an index is built while nodes die, and entries that are wrong are found and put right.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::cluster::{Cluster, Node, PRODUCTION_PARTITIONS, PRODUCTION_TIMEOUT, admin, ask};
use crate::support::dynamodb::{Connection, create_table};
use bytes::Bytes;
use serde_json::{Value, json};
use slipring_storage::{Batch, EngineOptions, FjallStorage, Persist, ScanRange, Space, Storage as _};

const CITIES: [&str; 4] = ["Oslo", "Rome", "Bern", "Lima"];

fn done(connection: &mut Connection, operation: &str, parameters: &Value) -> Value {
    let answer = connection.ask(operation, parameters).expect("an answer");
    assert!(answer.is_done(), "{operation}: {}", String::from_utf8_lossy(&answer.body));
    answer.json()
}

fn person(at: usize) -> Value {
    let city = CITIES[at % CITIES.len()];
    json!({"id": {"S": format!("p{at}")}, "city": {"S": city}, "age": {"N": (at % 50).to_string()}, "note": {"S": "x"}})
}

fn put(connection: &mut Connection, item: &Value) {
    done(connection, "PutItem", &json!({"TableName": "people", "Item": item}));
}

fn by_city(projection: &Value) -> Value {
    json!({
        "IndexName": "by-city",
        "KeySchema": [{"AttributeName": "city", "KeyType": "HASH"}, {"AttributeName": "age", "KeyType": "RANGE"}],
        "Projection": projection,
    })
}

fn add_index(connection: &mut Connection) {
    let update = json!({
        "TableName": "people",
        "AttributeDefinitions": [
            {"AttributeName": "city", "AttributeType": "S"}, {"AttributeName": "age", "AttributeType": "N"},
        ],
        "GlobalSecondaryIndexUpdates": [{"Create": by_city(&json!({"ProjectionType": "ALL"}))}],
    });
    let description = done(connection, "UpdateTable", &update);
    assert_eq!(description["TableDescription"]["TableStatus"], "UPDATING");
}

fn index_status(connection: &mut Connection) -> String {
    let described = done(connection, "DescribeTable", &json!({"TableName": "people"}));
    described["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"].as_str().unwrap_or_default().to_owned()
}

/// All pages of a query or scan.
fn all(connections: &mut [Connection], operation: &str, parameters: &Value) -> Vec<Value> {
    let (mut parameters, mut found) = (parameters.clone(), Vec::new());
    for turn in 0.. {
        let count = connections.len();
        let page = done(&mut connections[turn % count], operation, &parameters);
        found.extend(page["Items"].as_array().expect("items").iter().cloned());
        match page.get("LastEvaluatedKey") {
            Some(last) => parameters["ExclusiveStartKey"] = last.clone(),
            None => break,
        }
    }
    found
}

fn ids(items: &[Value]) -> Vec<String> {
    let mut ids: Vec<String> = items.iter().map(|item| item["id"]["S"].as_str().expect("an id").to_owned()).collect();
    ids.sort();
    ids
}

/// A query by index reads one replica, which may lag behind the leader.
fn wait_until_every_index_is_current(cluster: &Cluster, connections: &mut [Connection]) {
    let sorted = |mut items: Vec<Value>| {
        items.sort_by_key(|item| item["id"].to_string());
        items
    };
    let with_age = json!({"TableName": "people", "FilterExpression": "attribute_exists(age)", "ConsistentRead": true});
    let expected = sorted(all(connections, "Scan", &with_age));
    let of_index = json!({"TableName": "people", "IndexName": "by-city"});
    for (node, connection) in cluster.nodes.iter().zip(connections.chunks_mut(1)) {
        node.wait_until("has all writes in its index", || sorted(all(connection, "Scan", &of_index)) == expected);
    }
}

#[test]
fn an_index_finds_what_a_scan_finds() {
    let cluster = Cluster::start(3);
    let mut connections: Vec<Connection> =
        cluster.nodes.iter().map(|node| Connection::open(&node.http).expect("the node takes connections")).collect();
    create_table(&cluster.nodes[0].http, "people");
    (0..120).for_each(|at| put(&mut connections[at % 3], &person(at)));
    add_index(&mut connections[0]);
    cluster.nodes[0].wait_until("the index is built", || index_status(&mut connections[1]) == "ACTIVE");
    for at in 0..60 {
        let key = json!({"id": {"S": format!("p{at}")}});
        match at % 4 {
            0 => drop(done(&mut connections[0], "DeleteItem", &json!({"TableName": "people", "Key": key}))),
            1 => put(&mut connections[1], &json!({"id": {"S": format!("p{at}")}, "city": {"S": "Oslo"}})),
            2 => {
                let update = json!({"TableName": "people", "Key": key, "UpdateExpression": "SET city = :c, age = :a",
                    "ExpressionAttributeValues": {":c": {"S": CITIES[at % 3]}, ":a": {"N": "7"}}});
                done(&mut connections[2], "UpdateItem", &update);
            }
            _ => {}
        }
    }
    wait_until_every_index_is_current(&cluster, &mut connections);
    // Those without an age are in no index that is sorted by it.
    for city in CITIES {
        let values = json!({":c": {"S": city}, ":a": {"N": "6"}});
        let scan = json!({"TableName": "people", "FilterExpression": "city = :c AND age > :a", "ExpressionAttributeValues": values});
        let query = json!({"TableName": "people", "IndexName": "by-city", "Limit": 7, "KeyConditionExpression": "city = :c AND age > :a", "ExpressionAttributeValues": values});
        let found = all(&mut connections, "Query", &query);
        assert_eq!(ids(&found), ids(&all(&mut connections, "Scan", &scan)), "{city}");
        let ages: Vec<u32> =
            found.iter().map(|item| item["age"]["N"].as_str().expect("an age").parse().expect("a number")).collect();
        assert!(ages.is_sorted(), "{ages:?}");
        let mut backwards = query;
        backwards["ScanIndexForward"] = json!(false);
        let mut reversed = all(&mut connections, "Query", &backwards);
        reversed.reverse();
        assert_eq!(reversed, found, "{city}");
    }
    let scan = json!({"TableName": "people", "IndexName": "by-city", "Limit": 11});
    let with_age = json!({"TableName": "people", "FilterExpression": "attribute_exists(age)"});
    assert_eq!(ids(&all(&mut connections, "Scan", &scan)), ids(&all(&mut connections, "Scan", &with_age)));
    // The same from the command line.
    let found = ask(&cluster.nodes[2], &["query", "people", "city = 'Oslo' and age > 6", "--limit", "1000"]);
    assert_eq!((found["by"].as_str(), found["index"].as_str()), (Some("index"), Some("by-city")));
    let explained = ask(&cluster.nodes[2], &["explain", "people", "age > 6", "--limit", "1000"]);
    assert_eq!((explained["by"].as_str(), explained["considered"][1]["lacks"].as_str()), (Some("scan"), Some("city")));
}

/// What `index verify` says.
fn verified(node: &Node) -> Value {
    let output = admin(node, &["--json", "index", "verify", "people", "by-city"]);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
}

#[test]
#[ignore = "slow"]
fn an_index_is_built_while_nodes_die() {
    let mut cluster = Cluster::start_with(3, &[PRODUCTION_TIMEOUT, PRODUCTION_PARTITIONS]);
    create_table(&cluster.nodes[0].http, "people");
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("the node takes connections");
    for first in (0..6_000).step_by(25) {
        let requests: Vec<Value> = (first..first + 25).map(|at| json!({"PutRequest": {"Item": person(at)}})).collect();
        done(&mut connection, "BatchWriteItem", &json!({"RequestItems": {"people": requests}}));
    }
    let (is_over, addresses) = (Arc::new(AtomicBool::new(false)), cluster.nodes.iter().map(|node| node.http.clone()));
    let (over, addresses) = (Arc::clone(&is_over), addresses.collect::<Vec<_>>());
    let writer = std::thread::spawn(move || {
        for at in 0.. {
            if over.load(Ordering::Relaxed) {
                return;
            }
            let put = json!({"TableName": "people", "Item": person(at * 7 % 6_100)});
            // Nodes die: another one is asked next time.
            let _ = Connection::open(&addresses[at % 3]).and_then(|mut connection| connection.ask("PutItem", &put));
        }
    });
    add_index(&mut connection);
    for at in [1, 2, 0] {
        cluster.kill(&[at]);
        cluster.nodes[at].start();
        cluster.nodes[at].wait_until_ready();
    }
    // A description needs the metadata leader, which so many restarts may have kept from being
    // elected.
    cluster.nodes[1]
        .wait_until("knows a metadata leader", || ask(&cluster.nodes[1], &["metadata"])["leader"].is_string());
    let mut connection = Connection::open(&cluster.nodes[1].http).expect("the node takes connections");
    cluster.nodes[1].wait_until("the index is built", || index_status(&mut connection) == "ACTIVE");
    is_over.store(true, Ordering::Relaxed);
    writer.join().expect("the writer ends");
    cluster.wait_until_connected();
    let found = verified(&cluster.nodes[0]);
    assert_eq!((&found["wrong"], &found["silent"]), (&json!(0), &json!([])), "{found}");
    assert!(found["records"].as_u64() >= Some(3 * 5_900), "{found}");
}

#[test]
#[ignore = "slow"]
fn it_is_shown_how_far_an_index_is_behind() {
    const LAG: &str = "slipring_index_lag_seconds";
    let mut cluster = Cluster::start(3);
    create_table(&cluster.nodes[0].http, "people");
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("the node takes connections");
    add_index(&mut connection);
    cluster.nodes[0].wait_until("the index is built", || index_status(&mut connection) == "ACTIVE");
    let lag = |node: &Node| ask(node, &["index", "list", "people"])[0]["lag_s"].as_u64().expect("a number");
    assert_eq!((lag(&cluster.nodes[0]), cluster.metric_sum(LAG)), (0, 0.0));
    cluster.kill(&[2]);
    for at in 0..40 {
        // A put fails until another node has become the sequencer in place of the dead one.
        let request = json!({"TableName": "people", "Item": person(at)});
        cluster.nodes[0]
            .wait_until("takes the put", || connection.ask("PutItem", &request).is_ok_and(|it| it.is_done()));
    }
    // A node that holds none of the hints reports the lag, too.
    for node in &cluster.nodes[..2] {
        node.wait_until("shows the lag", || lag(node) > 0);
        let described = ask(node, &["describe", "people"]);
        assert!(described["index_lag_s"]["by-city"].as_u64() > Some(0), "{described}");
    }
    assert!(cluster.metric_sum(LAG) > 0.0);
    cluster.nodes[2].start();
    cluster.nodes[2].wait_until_ready();
    let node = &cluster.nodes[2];
    node.wait_until("says that nothing is behind", || lag(node) == 0 && cluster.metric_sum(LAG) == 0.0);
    assert_eq!(ask(node, &["describe", "people"])["index_lag_s"]["by-city"], 0);
}

#[test]
fn an_index_answers_from_its_entries_after_kills_and_with_another_number_of_workers() {
    let mut cluster = Cluster::start_with(1, &[("node.workers", "4")]);
    let connect = |cluster: &Cluster| [Connection::open(&cluster.nodes[0].http).expect("the node takes connections")];
    create_table(&cluster.nodes[0].http, "people");
    add_index(&mut connect(&cluster)[0]);
    cluster.nodes[0].wait_until("the index is built", || index_status(&mut connect(&cluster)[0]) == "ACTIVE");
    for (round, workers) in ["4", "2", "4"].into_iter().enumerate() {
        let [mut connection] = connect(&cluster);
        for at in 0..40 {
            let mut item = person(at + round);
            item["id"] = person(at)["id"].take();
            put(&mut connection, &item);
        }
        cluster.kill(&[0]);
        cluster.nodes[0].set("node.workers", workers);
        cluster.nodes[0].start();
        cluster.nodes[0].wait_until_ready();
        let mut connections = connect(&cluster);
        wait_until_every_index_is_current(&cluster, &mut connections);
        assert_eq!(cluster.metric_sum("slipring_index_records_read_total"), 0.0);
        assert_eq!(cluster.metric_sum("slipring_index_records_built_total"), 0.0, "the index stays built");
        assert_eq!(verified(&cluster.nodes[0])["wrong"], 0);
    }
}

#[test]
fn wrong_entries_are_found_and_repaired() {
    let mut cluster = Cluster::start(1);
    create_table(&cluster.nodes[0].http, "people");
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("the node takes connections");
    (0..40).for_each(|at| put(&mut connection, &person(at)));
    add_index(&mut connection);
    cluster.nodes[0].wait_until("the index is built", || index_status(&mut connection) == "ACTIVE");
    assert_eq!(verified(&cluster.nodes[0])["wrong"], 0);
    cluster.kill(&[0]);
    plant(&cluster.nodes[0]);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_until_ready();
    let node = &cluster.nodes[0];
    let found = verified(node);
    let counts = ["missing", "stale", "left_over", "repaired"].map(|name| found[name].as_u64().expect("a number"));
    assert_eq!(counts, [3, 2, 1, 0], "{found}");
    assert_eq!(admin(node, &["index", "verify", "people", "by-city"]).status.code(), Some(9));
    // What is wrong shows no item that does not belong there.
    let oslo = ask(node, &["query", "people", "city = 'Oslo'", "--index", "by-city", "--limit", "100"]);
    assert!(oslo["items"].as_array().expect("items").iter().all(|item| item["city"] == "Oslo"), "{oslo}");
    let repaired = ask(node, &["index", "repair", "people", "by-city"]);
    assert_eq!((&repaired["wrong"], &repaired["repaired"]), (&json!(6), &json!(6)));
    assert_eq!(verified(node)["wrong"], 0);
    let (dropped, none) = (admin(node, &["index", "drop", "people", "by-city"]), json!([]));
    assert!(dropped.status.success());
    assert_eq!(ask(node, &["index", "list", "people"]), none);
    assert_eq!(admin(node, &["index", "verify", "people", "by-city"]).status.code(), Some(3));
}

/// On the disk of a node that does not run: three entries go, two name another city, and one an
/// item that is not there.
fn plant(node: &Node) {
    let engine = FjallStorage::open(&node.data_dir.join("engine"), EngineOptions::default()).expect("it opens");
    let entries = engine.scan(Space::Indexes, ScanRange::all(), usize::MAX).expect("it can be read").entries;
    let entries: Vec<Bytes> = entries.into_iter().map(|(key, _)| key).collect();
    assert_eq!(entries.len(), 40);
    let renamed = |entry: &Bytes, from: &[u8], to: &[u8]| {
        let at = entry.windows(from.len()).position(|part| part == from).expect("it is there");
        Bytes::from([&entry[..at], to, &entry[at + from.len()..]].concat())
    };
    let mut batch = Batch::default();
    entries[..3].iter().for_each(|entry| batch.delete(Space::Indexes, entry.clone()));
    let of_bern: Vec<&Bytes> = entries.iter().filter(|entry| entry.windows(4).any(|part| part == b"Bern")).collect();
    for entry in &of_bern[4..6] {
        batch.put(Space::Indexes, renamed(entry, b"Bern", b"Oslo"), Bytes::new());
    }
    batch.put(Space::Indexes, renamed(of_bern[7], b"\x01p", b"\x01q"), Bytes::new());
    engine.commit(&batch, Persist::Sync).expect("it is written");
}

#[test]
#[ignore = "slow"]
fn a_consistent_query_of_a_local_index_finds_an_item_whose_index_key_keeps_changing() {
    let key_schema =
        |sort| json!([{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]);
    let attributes = ["id", "name", "city"].map(|name| json!({"AttributeName": name, "AttributeType": "S"}));
    let index =
        json!({"IndexName": "by-city", "KeySchema": key_schema("city"), "Projection": {"ProjectionType": "ALL"}});
    let table = json!({
        "TableName": "people",
        "AttributeDefinitions": attributes,
        "KeySchema": key_schema("name"),
        "LocalSecondaryIndexes": [index],
        "BillingMode": "PAY_PER_REQUEST",
    });
    let query = json!({
        "TableName": "people",
        "IndexName": "by-city",
        "ConsistentRead": true,
        "KeyConditionExpression": "id = :id",
        "ExpressionAttributeValues": {":id": {"S": "p"}},
    });
    let living_in = |city: u32| json!({"id": {"S": "p"}, "name": {"S": "n"}, "city": {"S": city.to_string()}});
    for nodes in [1, 3] {
        let cluster = Cluster::start(nodes);
        let connect = || Connection::open(&cluster.nodes[0].http).expect("a connection");
        let mut writing = connect();
        done(&mut writing, "CreateTable", &table);
        put(&mut writing, &living_in(0));
        let writer = std::thread::spawn(move || (1..1_000).for_each(|city| put(&mut writing, &living_in(city))));
        let mut reading = connect();
        while !writer.is_finished() {
            assert_eq!(done(&mut reading, "Query", &query)["Count"], 1, "on {nodes} nodes");
        }
        writer.join().expect("all puts succeed");
    }
}
