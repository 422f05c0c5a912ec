//! The files that people have from AWS's tools are read as those tools mean them.

use std::path::Path;

use serde_json::{Value, json};

use super::{InMemory, command, definition, folder, refusal, seeded};
use crate::support::dynamodb;

const TEMPLATE: &str = "
Parameters:
  Stage: {Type: String, Default: dev}
Resources:
  Queue: {Type: AWS::SQS::Queue}
  Carts:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: !Sub ${Stage}-carts
      AttributeDefinitions: [{AttributeName: id, AttributeType: N}]
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      ProvisionedThroughput: {ReadCapacityUnits: '5', WriteCapacityUnits: 5}
      StreamSpecification: {StreamViewType: NEW_IMAGE}
      TimeToLiveSpecification: {AttributeName: until, Enabled: true}
      PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true}
  Sessions:
    Type: AWS::Serverless::SimpleTable
    Properties:
      TableName: !Sub ${AWS::StackName}-sessions
";

fn describe(node: &InMemory, table: &str) -> Value {
    node.ask("DescribeTable", &json!({"TableName": table}))
}

#[test]
fn each_property_of_a_template_is_applied_or_named() {
    let from_windows = format!("\u{feff}{}", TEMPLATE.replace('\n', "\r\n"));
    let seed = folder(&[
        ("template.yaml", from_windows.as_bytes()),
        ("Carts.jsonl", br#"{"id": 1}"#),
        ("dev-carts.jsonl", br#"{"id": 2}"#),
    ]);
    let node = InMemory::start(&mut seeded(seed.path()));
    let carts = json!({"TableName": "dev-carts"});
    assert_eq!(node.ask("ListTables", &json!({}))["TableNames"], json!(["Sessions", "dev-carts"]));
    assert_eq!(node.ask("Scan", &carts)["Count"], 2);
    assert_eq!(node.ask("DescribeTimeToLive", &carts)["TimeToLiveDescription"]["AttributeName"], "until");
    let table = &describe(&node, "dev-carts")["Table"];
    assert_eq!(table["StreamSpecification"]["StreamViewType"], "NEW_IMAGE");
    assert_eq!(table["ProvisionedThroughput"]["ReadCapacityUnits"], 5);
    for named in ["PointInTimeRecoverySpecification", "AWS::StackName"] {
        assert!(node.log_text().contains(named), "{}", node.log_text());
    }
}

#[test]
fn serverless_may_list_its_resources() {
    let text = "resources:\n- ${file(more.yml)}\n- Resources: {DB: {Type: AWS::Serverless::SimpleTable}}";
    let seed = folder(&[("serverless.yml", text.as_bytes())]);
    let node = InMemory::start(&mut seeded(seed.path()));
    assert_eq!(node.ask("ListTables", &json!({}))["TableNames"], json!(["DB_"]));
    assert!(node.log_text().contains("more.yml"), "{}", node.log_text());
}

#[test]
fn a_property_that_matters_must_be_resolved() {
    let seed = folder(&[("stack.yml", TEMPLATE.replace("until", "!Ref Expiry").as_bytes())]);
    let said = refusal(&mut seeded(&seed.path().join("stack.yml")));
    assert!(said.contains("stack.yml: Carts.TimeToLiveSpecification") && said.contains("Expiry"), "{said}");
}

#[test]
fn the_description_of_a_table_defines_an_equal_one() {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/seed");
    let original = describe(&InMemory::start(&mut seeded(&example)), "orders");
    let items = std::fs::read(example.join("orders.jsonl")).expect("the example's items");
    let seed = folder(&[("orders.table.json", original.to_string().as_bytes()), ("orders.jsonl", &items)]);
    let node = InMemory::start(&mut seeded(seed.path()));
    let copy = describe(&node, "orders");
    for member in ["KeySchema", "AttributeDefinitions", "GlobalSecondaryIndexes", "ProvisionedThroughput"] {
        assert_eq!(copy["Table"][member], original["Table"][member]);
    }
    assert!(!node.log_text().contains("is not applied"), "{}", node.log_text());
}

#[test]
fn batches_for_one_table_load_and_others_are_explained() {
    let puts = json!([{"PutRequest": {"Item": {"id": {"S": "a"}}}}]);
    let request = json!({"RequestItems": {"notes": puts}, "ReturnConsumedCapacity": "TOTAL"});
    let reply = json!({"Responses": {"notes": [{"id": {"S": "b"}}]}, "UnprocessedKeys": {}});
    let seed = folder(&[
        ("notes.table.json", definition("notes").to_string().as_bytes()),
        ("notes.1.json", format!("{request:#}").as_bytes()),
        ("notes.2.json", reply.to_string().as_bytes()),
    ]);
    let node = InMemory::start(&mut seeded(seed.path()));
    assert_eq!(node.ask("Scan", &json!({"TableName": "notes"}))["Count"], 2);

    let several = json!({"RequestItems": {"notes": puts, "other": puts}});
    std::fs::write(seed.path().join("notes.3.json"), several.to_string()).unwrap();
    let said = refusal(&mut seeded(seed.path()));
    assert!(said.contains("several tables"), "{said}");
}

#[test]
fn the_advised_type_reads_the_csv_of_the_aws_console() {
    let cells = [
        ("[]", json!({"L": []})),
        (r#"[{"S":"red"},{"N":"2"}]"#, json!({"L": [{"S": "red"}, {"N": "2"}]})),
        (r#"{"S":{"BOOL":true}}"#, json!({"M": {"S": {"BOOL": true}}})),
        (r#"{"a","b"}"#, json!({"SS": ["a", "b"]})),
        ("{1,2.5}", json!({"NS": ["1", "2.5"]})),
        ("null", json!({"NULL": true})),
    ];
    let mut csv = "\"id\",\"value\"\n".to_owned();
    for (id, (cell, _)) in cells.iter().enumerate() {
        csv += &format!("\"{id}\",\"{}\"\n", cell.replace('"', "\"\""));
    }
    let files = folder(&[("results.csv", csv.as_bytes())]);
    let path = files.path().join("results.csv").display().to_string();
    let node = InMemory::start(&mut command());
    node.ask("CreateTable", &definition("notes"));

    let untyped = node.admin(&["import", "notes", &path]);
    assert!(String::from_utf8_lossy(&untyped.stderr).contains("`--type value:DYNAMODB`"), "{untyped:?}");
    assert!(node.admin(&["import", "notes", &path, "--type", "value:DYNAMODB", "--replace"]).status.success());
    for (id, (_, expected)) in cells.iter().enumerate() {
        assert_eq!(&dynamodb::item(&node.http, "notes", &id.to_string())["value"], expected);
    }
}
