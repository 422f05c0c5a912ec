//! A request that exceeds a limit of DynamoDB is refused, and one that reaches it is not.

use serde_json::{Value, json};

use super::{InMemory, command, definition, folder, refusal, seeded};
use crate::support::cluster::wait_until;
use crate::support::dynamodb::{Connection, restore};

const ARN: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/docs";
const TOO_LARGE: &str = "Transaction payload size cannot exceed 4MB";
const TOO_WIDE: &str = "Number of projected attributes in all indexes exceeds limit of 100";

fn node_with(table: &Value) -> InMemory {
    let node = InMemory::start(&mut command());
    node.ask("CreateTable", table);
    node
}

#[track_caller]
fn assert_refused(node: &InMemory, operation: &str, request: &Value, error: &str, words: &str) {
    let answer = Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, request));
    let answer = answer.expect("the node answers");
    let said = answer.json().to_string();
    assert!(answer.error() == error && said.contains(words), "{operation} should say {words:?}: {said}");
}

#[track_caller]
fn assert_invalid(node: &InMemory, operation: &str, request: &Value, words: &str) {
    assert_refused(node, operation, request, "ValidationException", words);
}

fn index(number: usize, attributes: usize) -> Value {
    let names: Vec<String> = (0..attributes).map(|at| format!("a{at}")).collect();
    let projection = match attributes {
        0 => json!({"ProjectionType": "ALL"}),
        _ => json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": names}),
    };
    let keys = json!([{"AttributeName": "id", "KeyType": "HASH"}]);
    json!({"IndexName": format!("index-{number}"), "KeySchema": keys, "Projection": projection})
}

/// Defines a table whose indexes project these numbers of attributes.
fn projecting(name: &str, counts: &[usize]) -> Value {
    let mut table = definition(name);
    table["GlobalSecondaryIndexes"] = counts.iter().enumerate().map(|(number, count)| index(number, *count)).collect();
    table
}

fn index_update(actions: &[Value]) -> Value {
    let defined = json!([{"AttributeName": "id", "AttributeType": "S"}]);
    json!({"TableName": "docs", "AttributeDefinitions": defined, "GlobalSecondaryIndexUpdates": actions})
}

fn add_index(number: usize, attributes: usize) -> Value {
    index_update(&[json!({"Create": index(number, attributes)})])
}

fn import_of(table: &Value) -> Value {
    json!({"S3BucketSource": {"S3Bucket": "moving"}, "InputFormat": "CSV", "TableCreationParameters": table})
}

#[test]
fn each_value_of_a_transaction_counts_once_and_stored_items_do_not() {
    let node = node_with(&definition("docs"));
    let transaction = |kind: &str, member: &str, expression: &str, bytes: usize| {
        let place = if kind == "Put" { "Item" } else { "Key" };
        let values = json!({":v": {"S": "x".repeat(bytes)}});
        let action = |id: usize| {
            let key = json!({"id": {"S": id.to_string()}});
            json!({kind: {"TableName": "docs", place: key, member: expression, "ExpressionAttributeValues": values}})
        };
        json!({"TransactItems": Vec::from_iter((0..12).map(action))})
    };
    for kind in ["Put", "Delete", "ConditionCheck"] {
        let request = transaction(kind, "ConditionExpression", "a <> :v", 350_000);
        assert_invalid(&node, "TransactWriteItems", &request, TOO_LARGE);
    }
    let update = |expression: &str, bytes: usize| transaction("Update", "UpdateExpression", expression, bytes);
    assert_invalid(&node, "TransactWriteItems", &update("SET a = :v", 350_000), TOO_LARGE);
    node.ask("TransactWriteItems", &update("SET a = :v, b = :v", 190_000));
    node.ask("TransactWriteItems", &transaction("Delete", "ConditionExpression", "a <> :v", 349_000));
}

#[test]
fn the_parameters_and_literals_of_statements_count() {
    let node = node_with(&definition("docs"));
    let transaction = |text: &str, bytes: usize| {
        let statement =
            |id: usize| json!({"Statement": text, "Parameters": [{"S": "x".repeat(bytes)}, {"S": id.to_string()}]});
        json!({"TransactStatements": Vec::from_iter((0..12).map(statement))})
    };
    let insert = "INSERT INTO docs VALUE {'a': ?, 'id': ?}";
    let update = "UPDATE docs SET a = ? WHERE id = ?";
    for text in [insert, update] {
        assert_invalid(&node, "ExecuteTransaction", &transaction(text, 350_000), TOO_LARGE);
        node.ask("ExecuteTransaction", &transaction(text, 349_000));
    }
    let with_literal = format!("{update} AND a <> '{}'", "x".repeat(1_000));
    assert_invalid(&node, "ExecuteTransaction", &transaction(&with_literal, 349_000), TOO_LARGE);
}

#[test]
fn the_indexes_of_a_table_project_a_hundred_attributes() {
    let node = node_with(&projecting("docs", &[19; 5]));
    assert_invalid(&node, "UpdateTable", &add_index(5, 6), TOO_WIDE);
    node.ask("UpdateTable", &add_index(5, 5));
    node.ask("CreateTable", &projecting("full", &[20, 20, 20, 20, 20, 0]));

    let wide = projecting("wide", &[20, 20, 20, 20, 20, 1]);
    assert_invalid(&node, "CreateTable", &wide, TOO_WIDE);
    assert_invalid(&node, "ImportTable", &import_of(&wide), TOO_WIDE);
    let seed = folder(&[("wide.table.json", wide.to_string().as_bytes())]);
    assert!(refusal(&mut seeded(seed.path())).contains(TOO_WIDE));
}

#[test]
fn a_stored_table_that_projects_more_is_seeded_restored_and_changed() {
    let mut description = projecting("docs", &[19; 7]);
    description["OnDemandThroughput"] = json!({"MaxReadRequestUnits": 0});
    let seed = folder(&[("docs.table.json", json!({"Table": description}).to_string().as_bytes())]);
    let node = InMemory::start(&mut seeded(seed.path()));

    let backup = node.ask("CreateBackup", &json!({"TableName": "docs", "BackupName": "nightly"}));
    let mut request = json!({"BackupArn": backup["BackupDetails"]["BackupArn"]});
    wait_until("the backup is made", || node.ask("DescribeBackup", &request).to_string().contains("AVAILABLE"));
    request["TargetTableName"] = json!("again");
    let (status, restored) = restore(&node.http, "RestoreTableFromBackup", &request);
    assert!(status == 200 && restored.to_string().contains("index-6"), "{restored}");
    request["TargetTableName"] = json!("wider");
    request["GlobalSecondaryIndexOverride"] = (0..7).map(|number| index(number, 20)).collect();
    assert_invalid(&node, "RestoreTableFromBackup", &request, TOO_WIDE);

    node.ask("UpdateTable", &json!({"TableName": "docs", "DeletionProtectionEnabled": true}));
    node.ask("UpdateTable", &index_update(&[json!({"Delete": {"IndexName": "index-0"}})]));
    node.ask("UpdateTable", &add_index(7, 0));
    assert_invalid(&node, "UpdateTable", &add_index(8, 1), TOO_WIDE);
}

#[test]
fn an_update_creates_or_deletes_one_of_at_most_twenty_indexes() {
    let node = node_with(&projecting("docs", &[0; 19]));
    let beside_create = |other: Value| index_update(&[other, json!({"Create": index(19, 0)})]);
    let delete = json!({"Delete": {"IndexName": "index-0"}});
    assert_refused(&node, "UpdateTable", &beside_create(delete), "LimitExceededException", "Only 1 online index");
    let update = json!({"Update": {"IndexName": "index-0", "OnDemandThroughput": {"MaxReadRequestUnits": 1}}});
    node.ask("UpdateTable", &beside_create(update));
    assert_refused(&node, "UpdateTable", &add_index(20, 0), "LimitExceededException", "at most 20");
}

#[test]
fn parameters_keep_to_the_service_model() {
    let node = node_with(&definition("docs"));
    let tags = |keys: [&str; 2]| keys.map(|key| json!({"Key": key, "Value": ""}));
    let units = |units: i64| json!({"TableName": "docs", "OnDemandThroughput": {"MaxWriteRequestUnits": units}});
    let filter =
        |chars: usize| json!({"TableName": "docs", "ScanFilter": {"a".repeat(chars): {"ComparisonOperator": "NULL"}}});
    let import = |member: &str, value: Value| {
        let mut request = import_of(&definition("imported"));
        request[member] = value;
        request
    };
    let mut tagged = definition("tagged");
    tagged["Tags"] = json!(tags(["a", "a"]));
    let cases = [
        ("CreateTable", tagged, "Duplicate Tag Keys"),
        ("TagResource", json!({"ResourceArn": ARN, "Tags": tags(["a", "aws:a"])}), "prefixed with aws:"),
        ("UntagResource", json!({"ResourceArn": ARN, "TagKeys": ["a".repeat(129)]}), "equal to 128"),
        ("ListTagsOfResource", json!({"ResourceArn": format!("{ARN:a<1284}")}), "equal to 1283"),
        ("UpdateTable", units(0), "outside of valid range"),
        ("UpdateTable", units(-2), "outside of valid range"),
        ("Scan", filter(65_536), "Map keys must satisfy"),
        ("ExportTableToPointInTime", json!({"TableArn": ARN, "S3Bucket": "moving-"}), "s3Bucket"),
        ("ImportTable", import("S3BucketSource", json!({"S3Bucket": "ab", "S3BucketOwner": "1"})), "s3BucketOwner"),
        ("ImportTable", import("ClientToken", json!("a$")), "clientToken"),
        ("ImportTable", import("InputFormatOptions", json!({"Csv": {"HeaderList": ["a,b"]}})), "headerList"),
        ("ImportTable", import_of(&definition("ab")), "equal to 3"),
        ("ListImports", json!({"NextToken": "f".repeat(113)}), "nextToken"),
        ("ListGlobalTables", json!({"Limit": 0}), "equal to 1"),
        ("ListContributorInsights", json!({"MaxResults": 101}), "equal to 100"),
        ("DeleteResourcePolicy", json!({"ResourceArn": ARN, "ExpectedRevisionId": ""}), "expectedRevisionId"),
    ];
    for (operation, request, words) in cases {
        assert_invalid(&node, operation, &request, words);
    }
    node.ask("TagResource", &json!({"ResourceArn": ARN, "Tags": tags(["aws-cdk:a", "aws-cdk:A"])}));
    node.ask("UntagResource", &json!({"ResourceArn": ARN, "TagKeys": ["a".repeat(128)]}));
    node.ask("UpdateTable", &units(-1));
    node.ask("Scan", &filter(65_535));
}
