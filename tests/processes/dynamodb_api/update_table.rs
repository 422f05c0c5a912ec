//! A change of a table shows in its own answer, and in the next request to any node.

use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;
use crate::support::dynamodb::{Connection, create_table};
use serde_json::{Value, json};

const CHANGES: usize = 20;

/// A change waits no longer for a node whose disk stalls.
const SPREADING_MAX: Duration = Duration::from_millis(500);

/// On one node, which answers so soon that it could still know the table as it was.
#[test]
fn the_answer_shows_the_change() {
    let cluster = Cluster::start(1);
    create_table(&cluster.nodes[0].http, "orders");
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("the node takes connections");
    for protected in [true, false].repeat(CHANGES / 2) {
        let update = json!({"TableName": "orders", "DeletionProtectionEnabled": protected});
        let answer = connection.ask("UpdateTable", &update).expect("an answer");
        assert!(answer.is_done(), "{}", answer.error());
        assert_eq!(answer.json()["TableDescription"]["DeletionProtectionEnabled"], protected);
    }
}

#[test]
#[ignore = "slow"]
fn the_next_request_sees_the_change_on_every_worker() {
    for nodes in [1, 3] {
        let cluster = Cluster::start_with(nodes, &[("node.workers", "4")]);
        create_table(&cluster.nodes[0].http, "orders");
        let open = |at: usize| Connection::open(&cluster.nodes[at % nodes].http).expect("the node takes connections");
        let mut connections: Vec<Connection> = (0..12).map(open).collect();
        for (enabled, status) in [(true, "ENABLED"), (false, "DISABLED")].repeat(100) {
            let expiry = json!({"Enabled": enabled, "AttributeName": "until"});
            let update = json!({"TableName": "orders", "TimeToLiveSpecification": expiry});
            let begun = Instant::now();
            let answer = connections[0].ask("UpdateTimeToLive", &update).expect("an answer");
            assert!(answer.is_done(), "{}", answer.error());
            let gave_up = begun.elapsed() >= SPREADING_MAX;
            connections.rotate_left(1);
            for connection in &mut connections {
                if gave_up {
                    cluster.nodes[0].wait_until("spreads the change", || expiry_status(connection) == status);
                }
                assert_eq!(expiry_status(connection), status, "{nodes} nodes");
            }
        }
    }
}

fn expiry_status(connection: &mut Connection) -> Value {
    let answer = connection.ask("DescribeTimeToLive", &json!({"TableName": "orders"})).expect("an answer");
    answer.json()["TimeToLiveDescription"]["TimeToLiveStatus"].take()
}
