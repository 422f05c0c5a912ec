//! A node whose data is larger than its caches, on a disk that takes 5 ms for each read and then
//! hangs or fails. A preloaded library injects these faults.

use std::path::{Path, PathBuf};
use std::thread;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, PRODUCTION_PARTITIONS, PRODUCTION_TIMEOUT, ask, http_get};
use crate::support::dynamodb::{Connection, create_table, item};
use crate::support::preload::compiled;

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

/// Starts and fills a cluster whose first node has the slow disk. The disk has the fault while
/// the returned file exists.
fn filled(folder: &Path, fault: &str, nodes: usize, items: usize, settings: &[(&str, &str)]) -> (Cluster, PathBuf) {
    let (library, switch) = (compiled(folder, include_str!("slow_disk.c")), folder.join("fault"));
    let small = [
        PRODUCTION_PARTITIONS,
        ("node.workers", "1"),
        ("storage.cache_bytes", "1048576"),
        ("storage.engine_cache_bytes", "1048576"),
    ];
    let mut cluster = Cluster::prepare(nodes, &[&small, settings].concat());
    cluster.nodes[0].environment.extend([("LD_PRELOAD".to_owned(), library), (fault.to_owned(), switch.clone())]);
    cluster.start_all();
    let (node, text) = (&cluster.nodes[0], "x".repeat(ITEM_BYTES));
    create_table(&node.http, TABLE);
    for number in 0..items {
        call(node, "PutItem", json!({"Item": document(&number.to_string(), &text)}));
    }
    (cluster, switch)
}

fn add_index(node: &Node) {
    ask(node, &["index", "create", TABLE, "by-shelf", "--key", "shelf"]);
    node.wait_until("builds the index", || !ask(node, &["index", "list", TABLE]).to_string().contains("building"));
}

fn leads(node: &Node) -> bool {
    node.metric_sum("slipring_leader_partitions") > 0.0
}

fn health(node: &Node) -> u16 {
    http_get(&node.http, "/health").expect("an answer").0
}

#[test]
#[ignore = "slow"]
fn items_in_memory_are_served_while_other_requests_wait_for_the_disk() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let settings = [("limits.large_reads", "1")];
    let (cluster, stalled) = filled(folder.path(), "READS_HANG", 1, ITEMS, &settings);
    let (node, text) = (&cluster.nodes[0], "x".repeat(ITEM_BYTES));
    call(node, "PutItem", json!({"Item": document("hot", "old")}));
    // A node that has not finished any read admits only two pages at a time.
    assert_eq!(item(&node.http, TABLE, "hot"), document("hot", "old"));

    std::fs::write(&stalled, "").expect("a file");
    let reads_before = node.metric_sum("slipring_disk_reads_total");
    thread::scope(|scope| {
        let put = json!({"Item": document("21", "short"), "ReturnValues": "ALL_OLD"});
        let query = || json!({"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": "22"}}});
        let cold = [
            scope.spawn(|| item(&node.http, TABLE, "20")),
            scope.spawn(|| call(node, "PutItem", put)["Attributes"].take()),
            scope.spawn(move || call(node, "Query", query())["Items"][0].take()),
        ];
        node.wait_until("reads all three", || node.metric_sum("slipring_disk_reads_total") >= reads_before + 3.0);
        let batch = || ("BatchGetItem", json!({"RequestItems": {TABLE: {"Keys": [{"id": {"S": "23"}}]}}}));
        for (operation, body) in [("Query", query()), ("Scan", json!({})), ("Scan", json!({})), batch(), batch()] {
            scope.spawn(move || call(node, operation, body));
        }
        node.wait_until("queues one of each kind", || node.metric_sum("slipring_large_reads_queued_total") >= 3.0);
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

#[test]
#[ignore = "slow"]
fn a_cluster_goes_on_without_a_node_whose_disk_stalls() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    // A read counts as hung at the timeout, and the large writes before it must not reach that.
    let (cluster, stalled) =
        filled(folder.path(), "READS_HANG", 3, ITEMS / 2, &[("limits.request_timeout_ms", "8000")]);
    let (sick, healthy) = (&cluster.nodes[0], &cluster.nodes[1]);
    sick.wait_until("leads", || leads(sick));

    std::fs::write(&stalled, "").expect("a file");
    let query = json!({"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": "20"}}});
    assert_eq!(call(sick, "Query", query)["Count"], 1, "another replica answers");
    sick.wait_until("resigns", || !leads(sick));
    assert!(ask(sick, &["status"]).to_string().contains("the disk of this node has hung"));
    assert_eq!((health(sick), health(healthy)), (503, 200));
    assert_eq!(item(&sick.http, TABLE, "21")["id"]["S"], "21", "other replicas answer");
    assert_eq!(call(healthy, "Scan", json!({"Limit": 3}))["Count"], 3);
    for number in 0..20 {
        call(healthy, "PutItem", json!({"Item": document(&number.to_string(), "short")}));
    }
    call(healthy, "DeleteTable", json!({}));
    sick.wait_until("drops the table", || !call(sick, "ListTables", json!({})).to_string().contains(TABLE));
    create_table(&sick.http, TABLE);

    std::fs::remove_file(&stalled).expect("the file");
    sick.wait_until("leads again", || leads(sick));
    assert_eq!(health(sick), 200);
}

#[test]
#[ignore = "slow"]
fn a_cluster_goes_on_without_a_node_whose_syncs_hang() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (cluster, stalled) = filled(folder.path(), "SYNCS_HANG", 3, 0, &[PRODUCTION_TIMEOUT]);
    let (sick, healthy) = (&cluster.nodes[0], &cluster.nodes[1]);
    add_index(sick);
    sick.wait_until("leads", || leads(sick));

    std::fs::write(&stalled, "").expect("a file");
    let is_written = |number: usize| {
        let put = json!({"TableName": TABLE, "Item": document(&number.to_string(), "short")});
        let answer = Connection::open(&healthy.http).and_then(|mut connection| connection.ask("PutItem", &put));
        answer.expect("the node answers").is_done()
    };
    healthy.wait_until("takes writes of all partitions", || (0..50).all(is_written));
    sick.wait_until("reports its disk", || health(sick) == 503);
    assert_eq!(health(healthy), 200);

    std::fs::remove_file(&stalled).expect("the file");
    sick.wait_until("is healthy again", || health(sick) == 200);
    assert_eq!(item(&sick.http, TABLE, "49"), document("49", "short"));
}

#[test]
#[ignore = "slow"]
fn tables_are_created_while_the_disk_of_the_metadata_leader_hangs() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let library = compiled(folder.path(), include_str!("slow_disk.c"));
    let mut cluster = Cluster::prepare(3, &[PRODUCTION_TIMEOUT]);
    for node in &mut cluster.nodes {
        let switch = folder.path().join(&node.name);
        node.environment.extend([("LD_PRELOAD".to_owned(), library.clone()), ("SYNCS_HANG".to_owned(), switch)]);
    }
    cluster.start_all();
    create_table(&cluster.nodes[0].http, "before");
    let leader = ask(&cluster.nodes[0], &["metadata"])["leader"].clone();
    let sick = cluster.nodes.iter().find(|node| leader == node.name).expect("a leader");
    let healthy = cluster.nodes.iter().find(|node| leader != node.name).expect("a follower");

    std::fs::write(folder.path().join(&sick.name), "").expect("a file");
    ask(healthy, &["create", TABLE, "--key", "id"]);
    sick.wait_until("knows the table", || ask(sick, &["tables"]).to_string().contains(TABLE));
}

#[test]
#[ignore = "slow"]
fn a_query_by_index_omits_no_item_that_a_disk_fails_to_read() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (cluster, failing) = filled(folder.path(), "READS_FAIL", 3, 0, &[]);
    let (sick, text) = (&cluster.nodes[0], "x".repeat(ITEM_BYTES));
    for number in 0..ITEMS / 2 {
        let mut document = document(&number.to_string(), &text);
        document["shelf"] = json!({"S": (number / 3).to_string()});
        call(sick, "PutItem", json!({"Item": document}));
    }
    // The entries of a new index are in memory, so only the reads of the items fail.
    add_index(sick);
    sick.wait_until("leads", || leads(sick));

    std::fs::write(&failing, "").expect("a file");
    let query = json!({"IndexName": "by-shelf", "KeyConditionExpression": "shelf = :shelf", "Select": "COUNT",
        "ExpressionAttributeValues": {":shelf": {"S": "7"}}});
    sick.wait_until("resigns", || {
        assert_eq!(call(sick, "Query", query.clone())["Count"], 3);
        !leads(sick)
    });
    assert!(sick.metric_sum("slipring_disk_reads_failed_total") > 0.0);
    assert!(ask(sick, &["status"]).to_string().contains("the disk of this node has failed"));
}

#[test]
#[ignore = "slow"]
fn a_scan_that_waits_for_the_disk_does_not_go_on_in_a_new_table_of_that_name() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let settings = [("limits.large_reads", "1")];
    let (cluster, stalled) = filled(folder.path(), "READS_HANG", 1, ITEMS / 2, &settings);
    let node = &cluster.nodes[0];
    let scan = || Connection::open(&node.http)?.ask("Scan", &json!({"TableName": TABLE}));

    std::fs::write(&stalled, "").expect("a file");
    thread::scope(|scope| {
        let scans = [scope.spawn(scan), scope.spawn(scan)];
        node.wait_until("queues a scan", || node.metric_sum("slipring_large_reads_queued_total") > 0.0);
        call(node, "DeleteTable", json!({}));
        create_table(&node.http, TABLE);
        call(node, "PutItem", json!({"Item": document("newcomer", "short")}));
        std::fs::remove_file(&stalled).expect("the file");
        for answer in scans.map(|scan| scan.join().expect("a result").expect("an answer")) {
            assert!(!String::from_utf8_lossy(&answer.body).contains("newcomer"));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_leader_whose_syncs_outlast_its_requests_resigns() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (cluster, slow) = filled(folder.path(), "SYNCS_ARE_SLOW", 3, 0, &[PRODUCTION_TIMEOUT]);
    let healthy = &cluster.nodes[1];
    add_index(healthy);
    std::fs::write(&slow, "").expect("a file");
    let mut connection = Connection::open(&healthy.http).expect("a connection");
    healthy.wait_until("takes a write of every key", || {
        (0..30).all(|id| {
            let put = json!({"TableName": TABLE, "Item": document(&id.to_string(), "short")});
            connection.ask("PutItem", &put).expect("an answer").is_done()
        })
    });
}
