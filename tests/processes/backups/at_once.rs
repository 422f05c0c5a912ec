//! Nodes that begin backups at the same moment all finish them.

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::dynamodb::{Connection, create_table, request};

/// The requests of a single round may miss each other.
const ROUNDS: usize = 5;

#[test]
#[ignore = "slow"]
fn each_node_finishes_its_own() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start_with(3, &[("backup.directory", &format!("{:?}", folder.path()))]);
    create_table(&cluster.nodes[0].http, "orders");
    let open = |address: &str| Connection::open(address).expect("the node takes connections");
    let mut connections: Vec<Connection> = cluster.nodes.iter().map(|node| open(&node.http)).collect();
    let create = request("CreateBackup", br#"{"TableName": "orders", "BackupName": "together"}"#);
    for _ in 0..ROUNDS {
        connections.iter_mut().for_each(|connection| connection.send(&create).expect("it is sent"));
        for (node, connection) in cluster.nodes.iter().zip(&mut connections) {
            let created = connection.receive().expect("it is read").expect("an answer").json();
            let arn = created["BackupDetails"]["BackupArn"].as_str().unwrap_or_else(|| panic!("{created}"));
            node.wait_until("finishes the backup", || {
                let described = open(&node.http).ask("DescribeBackup", &json!({"BackupArn": arn})).expect("an answer");
                described.json()["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE"
            });
        }
    }
}
