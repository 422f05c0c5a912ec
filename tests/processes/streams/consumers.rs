//! Real consumers get every change once and in order, while leaders are killed and a node joins.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use rand::RngExt as _;
use serde_json::json;

use super::{TABLE, call, key, put, started, text};
use crate::inputs;
use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask, exit_status_within, wait_until};
use crate::support::dynamodb::writers::{Outcome, Running};
use crate::support::python::clients_folder;

const COUNTERS: usize = 8;

fn folder() -> PathBuf {
    clients_folder().join("streams")
}

/// Runs a program of `tests/clients/streams`, whose last argument is the endpoint.
fn gets_every_change_once(mut consumer: Command) {
    let (mut cluster, _) = started(3, &[PRODUCTION_TIMEOUT]);
    let shard_leader = |cluster: &Cluster, asked: usize| {
        cluster.at(&text(&ask(&cluster.nodes[asked], &["streams"])[0]["shards"][0]["leader"]))
    };
    let first = shard_leader(&cluster, 0);
    let (stays, second) = ((first + 1) % 3, (first + 2) % 3);
    let printed = tempfile::NamedTempFile::new().expect("a file");
    consumer.arg(format!("http://{}", cluster.nodes[stays].http)).env("AWS_EC2_METADATA_DISABLED", "true");
    let mut consumer = consumer.stdout(printed.reopen().expect("the file")).spawn().expect("the consumer starts");
    let output = || std::fs::read_to_string(printed.path()).expect("the output");
    let writers = add_to_counters(&cluster);
    let wait_for_records = || {
        let enough = output().lines().count() + 100;
        wait_until("the consumer prints more records", || output().lines().count() >= enough);
    };

    for victim in [first, second] {
        wait_for_records();
        cluster.kill(&[victim]);
        wait_for_records();
        cluster.start_all();
    }
    join(&mut cluster, stays);
    wait_for_records();
    writers.stop();
    let node = &cluster.nodes[stays];
    let table: BTreeMap<String, u64> = (0..COUNTERS).map(|counter| last_addition(node, counter)).collect();
    node.wait_until("shows all additions", || replay(&output()) == table);
    put(node, "end", 1);
    assert!(exit_status_within(&mut consumer, Duration::from_secs(60)).is_some_and(|status| status.success()));
    cluster.nodes.iter().for_each(Node::assert_unharmed);
}

fn addition(counter: usize) -> serde_json::Value {
    json!({
        "TableName": TABLE, "Key": key(&format!("counter{counter}")), "ReturnValues": "ALL_NEW",
        "UpdateExpression": "ADD #count :one",
        "ExpressionAttributeNames": {"#count": "count"}, "ExpressionAttributeValues": {":one": {"N": "1"}},
    })
}

fn add_to_counters(cluster: &Cluster) -> Running<()> {
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    Running::start(4, &nodes, inputs::seed(), |_, mut client, run| {
        while run.goes_on() {
            let addition = addition(client.rng.random_range(0..COUNTERS));
            if let Outcome::Answered(answer) = client.ask("UpdateItem", &addition) {
                assert!(answer.is_done(), "{}", answer.json());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    })
}

fn last_addition(node: &Node, counter: usize) -> (String, u64) {
    let item = &call(node, "UpdateItem", addition(counter))["Attributes"];
    (text(&item["id"]["S"]), text(&item["count"]["N"]).parse().expect("a count"))
}

fn join(cluster: &mut Cluster, asked: usize) {
    let new = cluster.add_node();
    cluster.nodes[new].start();
    cluster.nodes[new].wait_until_waiting();
    ask(&cluster.nodes[asked], &["cluster", "join", &cluster.nodes[new].bridge]);
    ask(&cluster.nodes[asked], &["cluster", "commit"]);
    cluster.nodes[new].wait_until_ready();
    cluster.nodes[asked].wait_until("finishes the move", || ask(&cluster.nodes[asked], &["tasks"]) == json!([]));
}

/// Returns the counters after the whole lines so far, each of which must add 1 to its counter.
fn replay(output: &str) -> BTreeMap<String, u64> {
    let mut counters = BTreeMap::new();
    for line in output.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        let id = line.split(' ').next().expect("an id");
        let count: &mut u64 = counters.entry(id.to_owned()).or_default();
        assert_eq!(line, format!("{id} {count} {}", *count + 1));
        *count += 1;
    }
    counters
}

mod needs_python {
    use std::process::Command;

    use super::{folder, gets_every_change_once};
    use crate::support::python::Environment;

    fn consumer(name: &str) -> Command {
        let mut python = Command::new(Environment::of(&folder()).python());
        python.arg(folder().join("consume.py")).arg(name);
        python
    }

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn a_loop_with_boto3() {
        gets_every_change_once(consumer("boto3"));
    }

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn bloop() {
        gets_every_change_once(consumer("bloop"));
    }
}

mod needs_node {
    use std::process::Command;

    use super::{folder, gets_every_change_once};

    #[test]
    #[ignore = "needs Node.js 26 and packages from npm"]
    fn dynamodb_streams_readable() {
        let mut npm = Command::new("npm");
        let installed = npm.args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]).current_dir(folder()).output();
        let installed = installed.expect("npm, which comes with Node.js");
        assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
        let mut node = Command::new("node");
        node.arg(folder().join("consume.js"));
        gets_every_change_once(node);
    }
}
