//! The commands of `slipring-admin` behind the console's history and its work on many items.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, TIME_LIMIT, admin, ask, holds_within_polling, http_get, refusal};
use crate::support::dynamodb::{Connection, create_table};

fn call(node: &Node, operation: &str, parameters: &Value) {
    Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, parameters)).expect("an answer");
}

fn rows(list: &Value, fields: &[&str]) -> Vec<Value> {
    let cells = |row: &Value| Value::from_iter(fields.iter().map(|field| row[field].clone()));
    list.as_array().expect("a list").iter().map(cells).collect()
}

#[test]
fn the_history_adds_up_all_nodes_and_all_three_protocols() {
    let cluster = Cluster::start(3);
    create_table(&cluster.nodes[0].http, "notes");
    for node in &cluster.nodes {
        call(node, "PutItem", &json!({"TableName": "notes", "Item": {"other": {"S": "no key"}}}));
        ask(node, &["put", "notes", "a", "{}"]);
        assert_eq!(http_get(&node.http, "/kv/notes/absent").expect("an answer").0, 404);
    }
    let history = || ask(&cluster.nodes[1], &["history", "notes", "--last", "24h"]);
    cluster.nodes[1].wait_until("has counted them", || {
        let counted = rows(&history()["operations"], &["operation", "requests", "errors"]);
        [json!(["PutItem", 3, 3]), json!(["put", 3, 0]), json!(["get", 3, 0])].iter().all(|row| counted.contains(row))
    });
    assert_eq!(rows(&history()["errors"], &["error", "outcome"]), [json!(["ValidationException", "rejected"])]);
}

#[test]
fn a_restarted_node_lists_each_event_once() {
    let mut cluster = Cluster::start(3);
    cluster.kill(&[2]);
    cluster.nodes[0].wait_until("misses n2", || cluster.nodes[0].sees("n2") == Some(false));
    create_table(&cluster.nodes[0].http, "meanwhile");
    assert_eq!(ask(&cluster.nodes[0], &["history"])["silent"], json!(["n2"]));
    cluster.nodes[2].start();
    let node = &cluster.nodes[2];
    node.wait_until_ready();
    let events = || ask(node, &["events"]).to_string();
    node.wait_until("catches up", || ask(node, &["tables"]).to_string().contains("meanwhile"));
    node.wait_until("is back", || events().contains("node `n2` is reachable again"));
    for event in ["node `n2` became unreachable", "table `meanwhile` was created"] {
        assert_eq!(events().matches(event).count(), 1, "{event}: {}", events());
    }
}

#[test]
#[ignore = "slow"]
fn a_table_that_is_created_as_soon_as_the_node_serves_is_an_event() {
    let mut clusters = [(); 4].map(|()| Cluster::prepare(1, &[]));
    for node in clusters.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
        node.start();
        let is_healthy = || http_get(&node.http, "/health").is_some_and(|(status, _)| status == 200);
        assert!(holds_within_polling(TIME_LIMIT, Duration::from_millis(1), is_healthy));
        create_table(&node.http, "first");
        let events = ask(node, &["events"]).to_string();
        assert!(events.contains("table `first` was created"), "{events}");
    }
}

#[test]
fn truncate_empties_each_kind_of_table_and_no_other() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let file = node.log.with_file_name("items.jsonl");
    std::fs::write(&file, String::from_iter((0..1_200).map(|id| format!("{}\n", json!({"id": id}))))).expect("a file");
    let modes = ["leader", "lww", "siblings"];
    for mode in modes {
        ask(node, &["create", mode, "--key", "id:N", "--mode", mode]);
        ask(node, &["import", mode, file.to_str().expect("a path")]);
    }
    ask(node, &["put", "siblings", "7", r#"{"second": true}"#]);
    let protect =
        |is_on: bool| call(node, "UpdateTable", &json!({"TableName": "leader", "DeletionProtectionEnabled": is_on}));
    protect(true);
    assert!(refusal(node, &["truncate", "leader", "--confirm", "leader"]).1.contains("deletion protection"));
    protect(false);
    for table in modes {
        assert!(refusal(node, &["truncate", table, "--confirm", "other"]).1.contains("nothing was deleted"));
        assert_eq!(ask(node, &["count", table, "id < 10"])["items"], 10);
        assert_eq!(admin(node, &["export", table, "--where", "id > 1198"]).stdout, b"{\"id\":1199}\n");
        assert_eq!(ask(node, &["truncate", table, "--confirm", table]), json!({"deleted": 1_200}));
        assert_eq!(ask(node, &["count", table]), json!({"items": 0, "bytes": 0}));
    }
}

#[test]
#[ignore = "slow"]
fn a_rolling_restart_keeps_the_events_and_repeats_none() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    create_table(&cluster.nodes[0].http, "earlier");
    let creations = |cluster: &Cluster| {
        let events = rows(&ask(&cluster.nodes[0], &["events"]), &["event", "time"]);
        Vec::from_iter(events.into_iter().filter(|event| event[0] == "table `earlier` was created"))
    };
    // The keepers get a node's events with its next reading.
    let readings = |cluster: &Cluster| rows(&ask(&cluster.nodes[0], &["history", "--last", "5m"])["points"], &[]).len();
    let until_then = readings(&cluster);
    cluster.nodes[0].wait_until("has further readings", || readings(&cluster) > until_then + 1);
    assert_eq!(creations(&cluster).len(), 1);

    for node in 0..3 {
        cluster.kill(&[node]);
        cluster.nodes[node].start();
        cluster.wait_until_connected();
        ask(&cluster.nodes[node], &["tables"]);
    }
    assert_eq!(creations(&cluster).len(), 1);
    assert_eq!(cluster.nodes[0].metric_sum(r#"slipring_events_total{kind="table"}"#), 0.0);
}
