//! What `ExportTableToPointInTime` and `ImportTable` refuse.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, ask};
use crate::support::dynamodb::{Connection, create_table};

fn call(node: &Node, operation: &str, body: &Value) -> Value {
    Connection::open(&node.http).expect("a connection").ask(operation, body).expect("an answer").json()
}

fn error_type(answer: &Value) -> &str {
    answer["__type"].as_str().and_then(|name| name.rsplit('#').next()).unwrap_or_default()
}

#[test]
fn an_export_reads_only_the_archive_that_the_table_has_now() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(1, &[("backup.directory", &format!("{:?}", folder.path()))]);
    let node = &cluster.nodes[0];
    let mut export = json!({"TableArn": "orders", "S3Bucket": "moving"});
    let refusal = |export: &Value| error_type(&call(node, "ExportTableToPointInTime", export)).to_owned();
    create_table(&node.http, "orders");
    ask(node, &["archive", "on", "orders"]);
    let old_time = call(node, "ExportTableToPointInTime", &export)["ExportDescription"]["ExportTime"].clone();
    assert!(old_time.is_number());

    ask(node, &["archive", "off", "orders"]);
    assert_eq!(refusal(&export), "PointInTimeRecoveryUnavailableException");
    ask(node, &["drop", "orders", "--confirm", "orders"]);
    assert_eq!(refusal(&export), "TableNotFoundException");
    create_table(&node.http, "orders");
    assert_eq!(refusal(&export), "PointInTimeRecoveryUnavailableException");
    ask(node, &["archive", "on", "orders"]);
    export["ExportTime"] = old_time;
    assert_eq!(refusal(&export), "InvalidExportTimeException");
}

#[test]
fn a_node_takes_fifty_transfers_and_works_on_two() {
    // This server accepts connections and never answers, so no import ends.
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, "dummy dummy-secret-0123456789\n").unwrap();
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o600)).unwrap();
    let settings = [
        ("backup.directory", &*format!("{:?}", folder.path().join("backups"))),
        ("backup.s3_endpoint", &*format!("\"http://{}\"", server.local_addr().unwrap())),
        ("backup.s3_key_file", &*format!("{key:?}")),
        ("backup.s3_timeout_ms", "600000"),
    ];
    let cluster = Cluster::start_with(1, &settings);
    let import = |number: usize| {
        let table = json!({
            "TableName": format!("table-{number}"),
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        });
        let body =
            json!({"S3BucketSource": {"S3Bucket": "moving"}, "InputFormat": "CSV", "TableCreationParameters": table});
        call(&cluster.nodes[0], "ImportTable", &body)
    };
    for number in 0..50 {
        assert_eq!(import(number)["ImportTableDescription"]["ImportStatus"], "IN_PROGRESS");
    }
    assert_eq!(error_type(&import(50)), "LimitExceededException");
    let _working = [server.accept().unwrap(), server.accept().unwrap()];
    server.set_nonblocking(true).unwrap();
    assert!(server.accept().is_err(), "a third import reads the bucket");
}
