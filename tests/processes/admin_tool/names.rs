//! No attribute and no index gets a name by mistake that clients would not use.

use serde_json::json;

use crate::support::cluster::{Cluster, ask, refusal};
use crate::support::dynamodb::Connection;

#[test]
fn lists_may_have_spaces_and_other_names_need_backquotes_for_them() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    ask(node, &["create", "people", "--key", "id", "--mode", "leader"]);
    let slips: [&[&str]; 7] = [
        &["create", "other", "--key", "id "],
        &["create", "other", "--key", "id", "--sort", "at :N"],
        &["alter", "people", "--ttl-attribute", " until"],
        &["index", "create", "people", "by-city", "--key", "city,age :N"],
        &["index", "create-vector", "people", "near", "--dimensions", "2", "--attribute", "v\u{a0}"],
        &["index", "create-vector", "people", "near", "--dimensions", "2", "--attribute", "v", "--key", " city"],
        &["export", "people", "--key", "id\t"],
    ];
    for slip in slips {
        let (exit, said) = refusal(node, slip);
        assert!(exit == 2 && said.contains("begins or ends with a space: type"), "{slip:?}: {said}");
    }
    assert_eq!(refusal(node, &["index", "create", "people", "by-city", "--key", "city", "--project", "age,"]).0, 2);

    ask(node, &["index", "create", "people", "by-city", "--key", "land, city", "--project", "first name , age, ` x`"]);
    let mut connection = Connection::open(&node.http).expect("a connection");
    let described = connection.ask("DescribeTable", &json!({"TableName": "people"})).expect("an answer").json();
    let index = &described["Table"]["GlobalSecondaryIndexes"][0];
    assert_eq!(index["Projection"]["NonKeyAttributes"], json!(["first name", "age", " x"]));
    assert_eq!(index["KeySchema"][1]["AttributeName"], "city");
}

#[test]
fn an_index_of_a_dynamodb_table_needs_a_name_that_the_api_takes() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    ask(node, &["create", "people", "--key", "id"]);
    for name in ["ix", "by city", "größe"] {
        let vector = ["index", "create-vector", "people", name, "--dimensions", "2", "--attribute", "v"];
        for command in [&["index", "create", "people", name, "--key", "city"][..], &vector] {
            let (exit, said) = refusal(node, command);
            assert!(exit == 2 && said.contains("choose 3 to 255"), "{command:?}: {said}");
        }
    }
    ask(node, &["index", "create", "kv", "ix", "--key", "city"]);
}
