//! `cluster home` moves the leaders, and fails no request.

use serde_json::{Value, json};

use crate::support::cluster::{Node, ask, refusal, wait_until};
use crate::support::dynamodb::create_table;
use crate::support::dynamodb::writers::{Client, Outcome, Run, Running};
use crate::support::orders::TABLE;
use crate::support::zones;

const ZONES: [&str; 3] = ["east", "north", "west"];

fn wait_for_leaders(node: &Node, expected: &[&str]) {
    node.wait_until(&format!("has the leaders {expected:?}"), || {
        let rows = ask(node, &["leaders", TABLE]);
        let leading = rows.as_array().expect("a list").iter().filter(|row| row["partitions"] != 0);
        let leaders: Vec<&str> = leading.filter_map(|row| row["leader"].as_str()).collect();
        leaders == expected
    });
}

#[test]
fn the_home_is_set_shown_and_cleared_and_wrong_zones_are_refused() {
    let cluster = zones::start(&ZONES, &[]);
    let (node, other) = (&cluster.nodes[0], &cluster.nodes[1]);
    create_table(&node.http, TABLE);
    assert_eq!(ask(node, &["cluster", "home"])["home"], json!([]));

    assert_eq!(ask(node, &["cluster", "home", "west", "north"])["home"], json!(["west", "north"]));
    wait_for_leaders(node, &["n2"]);
    let west = json!({"zone": "west", "members": 1, "reachable": 1, "leads": 16});
    other.wait_until("shows the home", || ask(other, &["cluster", "home"])["zones"][0] == west);

    let mistakes = [("south", 3, "the zones are east, north, west"), ("east", 2, "twice"), ("--none", 2, "--none")];
    for (argument, expected, words) in mistakes {
        let (code, said) = refusal(node, &["cluster", "home", "east", argument]);
        assert!(code == expected && said.contains(words), "{argument}: {code}, {said}");
    }
    assert_eq!(ask(node, &["cluster", "home"])["home"], json!(["west", "north"]));

    assert_eq!(ask(node, &["cluster", "home", "--none"])["home"], json!([]));
    wait_for_leaders(node, &["n0", "n1", "n2"]);
}

fn call_once(client: &mut Client, operation: &str, parameters: &Value) -> Value {
    let Outcome::Answered(answer) = client.ask(operation, parameters) else { panic!("{operation} has failed") };
    assert!(answer.is_done(), "{operation}: {}", answer.json());
    answer.json()
}

/// Increments the client's own counter, and reads each value back through any node.
fn count_up(id: u64, mut client: Client, run: &Run) {
    let key = json!({"id": {"S": id.to_string()}});
    let get = json!({"TableName": TABLE, "Key": key, "ConsistentRead": true});
    let increment = json!({
        "TableName": TABLE,
        "Key": key,
        "UpdateExpression": "ADD n :one",
        "ExpressionAttributeValues": {":one": {"N": "1"}},
    });
    let mut count = 0_u64;
    while run.goes_on() {
        call_once(&mut client, "UpdateItem", &increment);
        count += 1;
        assert_eq!(call_once(&mut client, "GetItem", &get)["Item"]["n"]["N"], count.to_string());
        run.count();
    }
}

#[test]
#[ignore = "slow"]
fn changes_of_the_home_under_load_fail_no_request() {
    let cluster = zones::start(&ZONES, &[]);
    let node = &cluster.nodes[0];
    create_table(&node.http, TABLE);
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let clients = Running::start(8, &addresses, crate::inputs::seed(), count_up);
    let wait_for_writes = || {
        let enough = clients.done() + 100;
        wait_until("the clients write", || clients.done() >= enough);
    };
    wait_for_writes();
    for (zone, leader) in [("west", "n2"), ("east", "n0"), ("north", "n1"), ("west", "n2")] {
        ask(node, &["cluster", "home", zone]);
        wait_for_leaders(node, &[leader]);
        wait_for_writes();
    }
    ask(node, &["cluster", "home", "--none"]);
    wait_for_writes();
    clients.stop();
}
