use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};
use slipring_config::{Start, TRIGGER_NAME_BYTES_MAX, Trigger};
use slipring_dynamo::triggers::backlog::Policy;
use slipring_dynamo::triggers::filter::Filter;
use slipring_item::TableName;

use super::triggers::Names;
use super::{SeedTriggers, SeedTriggersError};
use crate::seed::{Seed, yaml};

const SERVER: &str = "http://127.0.0.1:3001";
const EMULATOR: &str = "http://127.0.0.1:9000/2015-03-31/functions/function/invocations";
const ARN: &str = "arn:aws:dynamodb:eu-west-1:123456789012:table/orders/stream/2026-12-24T13:05:00.000";

const ORDERS: &str = "
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: orders
      AttributeDefinitions: [{AttributeName: id, AttributeType: S}]
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      StreamSpecification: {StreamViewType: NEW_IMAGE}
";

const SAM: &str = r#"
    Parameters: {Size: {Default: '5000'}, Unknown: {Type: String}}
    Conditions: {Never: !Equals [a, b], Always: !Equals [a, a]}
    Globals: {Function: {Timeout: 20}}
    Resources:
      Invoicer:
        Type: AWS::Serverless::Function
        Condition: Always
        Properties:
          FunctionName: invoices
          Events:
            Web: {Type: Api, Properties: {Path: !Ref Unknown}}
            Changes:
              Type: DynamoDB
              Properties:
                Stream: !GetAtt Orders.StreamArn
                StartingPosition: LATEST
                BatchSize: !Ref Size
                ParallelizationFactor: '4'
                MaximumRetryAttempts: 0
                MaximumRecordAgeInSeconds: -1
                MaximumBatchingWindowInSeconds: 0
                BisectBatchOnFunctionError: 'true'
                FunctionResponseTypes: [ReportBatchItemFailures]
                FilterCriteria: {Filters: [{Pattern: '{"eventName": ["INSERT"]}'}]}
"#;

const CDK: &str = "
    Parameters: {Unknown: {Type: String}}
    Conditions: {Never: !Equals [a, b]}
    Resources:
      Worker: {Type: 'AWS::Lambda::Function', Properties: {FunctionName: deployed-name}}
      Version: {Type: 'AWS::Lambda::Version', Properties: {FunctionName: !Ref Worker}}
      Live: {Type: 'AWS::Lambda::Alias', Properties: {FunctionName: !GetAtt Worker.Arn}}
      Circle: {Type: 'AWS::Lambda::Alias', Properties: {FunctionName: !Ref Circle}}
      Queue: {Type: 'AWS::SQS::Queue'}
      Clicks: {Type: 'AWS::Kinesis::Stream'}
      Source:
        Type: AWS::Lambda::EventSourceMapping
        Properties: {EventSourceArn: !GetAtt Orders.StreamArn, FunctionName: !Ref Worker, StartingPosition: LATEST}
";

const SERVERLESS: &str = r#"
    service: shop
    provider: {timeout: 10}
    custom: {circle: "a${self:custom.circle}", arn: !GetAtt Orders.StreamArn}
    functions:
      send-mail:
        environment: {SECRET: "${env:SECRET}", CIRCLE: "${self:custom.circle}"}
        events:
          - http: GET /
          - stream: {type: kinesis, arn: !ImportValue clicks}
          - stream:
              arn: ${self:custom.arn}
              maximumRetryAttempts: -1
              maximumRecordAgeInSeconds: 60
              functionResponseType: ReportBatchItemFailures
              filterPatterns: [{dynamodb: {NewImage: {Ref: {S: ["${sls:stage}"]}}}}]
"#;

const EVENT: &str = "/Resources/Invoicer/Properties/Events/Changes/Properties";
const MAPPING: &str = "/Resources/Source/Properties";
const FUNCTION: &str = "/functions/send-mail";
const STREAM: &str = "/functions/send-mail/events/2/stream";

fn parse(text: &str) -> Value {
    yaml::parse(text).unwrap()
}

/// Returns a template in which the members of the object at `pointer` are replaced or added.
fn changed(template: &str, pointer: &str, members: &str) -> Value {
    let mut template = parse(template);
    let object = template.pointer_mut(pointer).unwrap().as_object_mut().unwrap();
    object.extend(parse(members).as_object().unwrap().clone());
    template
}

/// Reads a folder with the template, to which the table `Orders` is added, and further files.
fn seed_with(mut template: Value, files: &[(&str, &str)], values: &[(&str, &str)]) -> Seed {
    let is_service = template.get("service").is_some();
    let section = if is_service { &mut template["resources"] } else { &mut template };
    section["Resources"]["Orders"] = parse(ORDERS);
    let folder = tempfile::tempdir().unwrap();
    let name = if is_service { "serverless.yml" } else { "template.yaml" };
    std::fs::write(folder.path().join(name), template.to_string()).unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let values: Vec<_> = values.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    Seed::read_with(folder.path(), &values).unwrap()
}

fn seed(template: Value) -> Seed {
    seed_with(template, &[], &[])
}

fn called(seed: &Seed, endpoint: &str) -> Result<SeedTriggers, SeedTriggersError> {
    seed.triggers(Some(&endpoint.parse().unwrap()), &[])
}

/// Returns the name and the function of each trigger.
fn calls(seed: &Seed) -> Vec<String> {
    let triggers = called(seed, SERVER).unwrap().triggers;
    triggers.into_iter().map(|trigger| format!("{} {}", trigger.name, trigger.function.unwrap())).collect()
}

fn refusal(template: Value) -> String {
    called(&seed(template), SERVER).unwrap_err().to_string()
}

fn trigger(name: &str, function: &str) -> Trigger {
    let url = format!("{SERVER}/2015-03-31/functions/{function}/invocations").parse().unwrap();
    Trigger { function: Some(function.to_owned()), ..Trigger::new(name, TableName::new("orders").unwrap(), url) }
}

#[test]
fn every_property_of_sam_has_its_effect() {
    let expected = Trigger {
        start: Start::AfterSeed,
        filters: vec![Filter::parse(r#"{"eventName": ["INSERT"]}"#).unwrap()],
        policy: Policy { batch_size: 1_000, parallel: 4, retries: Some(0), max_age_ms: None, bisects: true },
        has_partial_failures: true,
        timeout: Duration::from_secs(50),
        ..trigger("Invoicer-orders", "Invoicer")
    };
    let outcome = called(&seed(parse(SAM)), SERVER).unwrap();
    assert_eq!((outcome.triggers, outcome.warnings), (vec![expected], vec![]));
}

#[test]
fn every_property_of_serverless_has_its_effect() {
    let expected = Trigger {
        filters: vec![Filter::parse(r#"{"dynamodb": {"NewImage": {"Ref": {"S": ["dev"]}}}}"#).unwrap()],
        policy: Policy { batch_size: 10, max_age_ms: Some(60_000), ..Policy::default() },
        has_partial_failures: true,
        timeout: Duration::from_secs(40),
        ..trigger("send-mail-orders", "shop-dev-send-mail")
    };
    let outcome = called(&seed(parse(SERVERLESS)), SERVER).unwrap();
    assert_eq!((outcome.triggers, outcome.warnings), (vec![expected], vec![]));
}

#[test]
fn a_mapping_finds_its_function_by_any_reference() {
    for reference in [
        "!GetAtt [Worker, Arn]",
        "!Ref Version",
        "!GetAtt Live.AliasArn",
        "!Sub '${Worker.Arn}:live'",
        "!Join ['', [!Select [6, !Split [':', !Ref Live]], ':live']]",
        "deployed-name",
        "!Sub 'arn:aws:lambda:${AWS::Region}:${AWS::AccountId}:function:deployed-name:7'",
    ] {
        let template = changed(CDK, MAPPING, &format!("FunctionName: {reference}"));
        assert_eq!(calls(&seed(template)), ["Worker-orders Worker"], "{reference}");
    }
}

#[test]
fn a_mapping_finds_its_table_by_any_reference() {
    for reference in [
        "{'Fn::GetAtt': Orders.StreamArn}",
        "!Sub '${Orders.StreamArn}'",
        "!Sub '${Orders.Arn}/stream/*'",
        "!If [Never, !Ref Unknown, !GetAtt Orders.StreamArn]",
        ARN,
    ] {
        let template = changed(CDK, MAPPING, &format!("EventSourceArn: {reference}"));
        assert_eq!(calls(&seed(template)), ["Worker-orders Worker"], "{reference}");
    }
}

#[test]
fn a_value_that_only_a_handler_needs_is_named_and_counts_as_used() {
    let template = changed(CDK, MAPPING, "EventSourceArn: !ImportValue orders-stream");
    assert!(refusal(template.clone()).ends_with("--seed-var orders-stream=VALUE"));
    let seed = seed_with(template, &[], &[("orders-stream", ARN)]);
    assert_eq!(calls(&seed), ["Worker-orders Worker"]);
    assert!(seed.warnings().is_empty(), "{:?}", seed.warnings());
}

#[test]
fn other_sources_are_skipped_without_a_word() {
    for members in [
        "EventSourceArn: !GetAtt Queue.Arn",
        "EventSourceArn: !GetAtt Clicks.Arn",
        "EventSourceArn: arn:aws:kinesis:eu-west-1:123456789012:stream/clicks",
        "{EventSourceArn: !Ref Unknown, StartingPosition: null}",
        "{EventSourceArn: !Ref Unknown, Topics: [clicks]}",
    ] {
        assert_eq!(refusal(changed(CDK, MAPPING, members)), "the seed has no stream handler to call", "{members}");
    }
}

#[test]
fn a_handler_that_cannot_be_called_is_named_with_the_reason() {
    for (template, expected) in [
        (changed(CDK, MAPPING, "FunctionName: other"), "its function `other` is not in the template"),
        (changed(CDK, MAPPING, "FunctionName: !Ref Circle"), "its aliases lead to no function"),
        (changed(CDK, MAPPING, "EventSourceArn: orders"), "table/NAME/stream/LABEL"),
        (changed(CDK, "/Resources/Source", "Condition: Never"), "its condition is false"),
        (changed(CDK, "/Resources/Worker", "Condition: Missing"), "there is no condition Missing"),
        (changed(SAM, "/Resources/Invoicer", "Condition: Never"), "its condition is false"),
        (changed(SERVERLESS, FUNCTION, "name: ${env:NAME}"), "--seed-var env:NAME=VALUE"),
        (changed(SERVERLESS, STREAM, "arn: ${self:custom.circle}"), "refers to itself"),
        (changed(SERVERLESS, "", "functions: ${file(missing.yml)}"), "that file does not exist"),
        (changed(SERVERLESS, FUNCTION, "events: ['${file(event.js)}']"), "runs no code"),
    ] {
        let message = refusal(template);
        assert!(message.contains("not called") && message.contains(expected), "{message}");
    }
}

#[test]
fn what_is_not_applied_is_named() {
    let pipe = "Pipe: {Type: 'AWS::Pipes::Pipe', Properties: {Source: !GetAtt Orders.StreamArn}}";
    for (template, expected) in [
        (changed(SAM, EVENT, "MaximumBatchingWindowInSeconds: 5"), "MaximumBatchingWindowInSeconds of Invoicer"),
        (changed(SAM, EVENT, "DestinationConfig: {OnFailure: {Destination: a}}"), "DestinationConfig of Invoicer"),
        (changed(SAM, EVENT, "BatchSize: !Ref Unknown"), "BatchSize of Invoicer is not applied"),
        (changed(SAM, EVENT, "BatchSize: 0"), "BatchSize of Invoicer is not applied"),
        (changed(SAM, EVENT, "Enabled: false"), "it is disabled"),
        (changed(SAM, EVENT, &format!("Stream: {}", ARN.replace("orders", "carts"))), "the seed does not create"),
        (changed(SAM, "/Resources", pipe), "Pipe is not applied"),
        (changed(SERVERLESS, STREAM, "tumblingWindowInSeconds: 5"), "tumblingWindowInSeconds of send-mail"),
    ] {
        let SeedTriggers { triggers, warnings, .. } = called(&seed(template), SERVER).unwrap();
        assert_eq!(triggers.len(), 1);
        assert_matches!(&warnings[..], [warning] if warning.contains(expected), "{expected}: {warnings:?}");
    }
}

#[test]
fn a_bad_filter_is_refused_unless_the_file_replaces_its_trigger() {
    for template in [
        changed(SAM, EVENT, "FilterCriteria: {Filters: [{Pattern: !Ref Unknown}]}"),
        changed(SAM, EVENT, "FilterCriteria: {Filters: [{Pattern: '{\"eventName\": \"INSERT\"}'}]}"),
        changed(SAM, EVENT, "FilterCriteria: [{Pattern: '{}'}]"),
        changed(SERVERLESS, STREAM, "filterPatterns: [{eventName: ['${env:EVENT}']}]"),
    ] {
        let seed = seed(template);
        let Err(SeedTriggersError::Filter { trigger: name, .. }) = called(&seed, SERVER) else { panic!("no refusal") };
        let of_file = [trigger(&name, "other")];
        let outcome = seed.triggers(Some(&SERVER.parse().unwrap()), &of_file).unwrap();
        assert_eq!(outcome.merged_with(&of_file), of_file);
    }
}

#[test]
fn functions_may_be_listed_and_included_and_used_by_a_mapping() {
    let mut template = changed(SERVERLESS, "", "functions: ['${file(one.yml)}', {two: '${file(two.json)}'}]");
    let mapping = changed(CDK, MAPPING, "FunctionName: !GetAtt NoDashstreamLambdaFunction.Arn");
    template["resources"]["Resources"]["Source"] = mapping["Resources"]["Source"].clone();
    let one = "{one: {name: 'own-${sls:stage}', events: '${file(two.json):events}'}, no-stream: {}}";
    let two = json!({"events": [{"stream": ARN}]}).to_string();
    let seed = seed_with(template, &[("one.yml", one), ("two.json", &two)], &[("opt:stage", "prod")]);
    let expected = ["no-stream-orders shop-prod-no-stream", "one-orders own-prod", "two-orders shop-prod-two"];
    assert_eq!(calls(&seed), expected);
}

#[test]
fn a_file_that_a_function_includes_still_gives_its_tables_and_items() {
    let template = changed(SERVERLESS, FUNCTION, "{name: '${file(more.yml):name}', timeout: '${file(orders.json):n}'}");
    let more = "{name: mail, Resources: {Notes: {Type: 'AWS::Serverless::SimpleTable'}}}";
    let seed = seed_with(template, &[("more.yml", more), ("orders.json", r#"{"id": "a", "n": 1}"#)], &[]);
    let tables: Vec<_> = seed.tables.iter().map(|table| (table.name.as_str(), table.items.len())).collect();
    assert_eq!(tables, [("orders", 1), ("Notes", 0)]);
}

#[test]
fn functions_that_expand_without_end_do_not_fail_the_seed() {
    let mut template = changed(SERVERLESS, STREAM, "arn: ${self:v50}");
    template["v0"] = json!("long".repeat(1000));
    for level in 1..=50 {
        template[format!("v{level}")] = json!(format!("${{self:v{}}}", level - 1).repeat(2));
    }
    let warnings = seed(template).triggers(None, &[]).unwrap().warnings;
    assert_matches!(&warnings[..], [warning] if warning.contains("expands to more than"), "{warnings:?}");
}

#[test]
fn the_url_of_one_function_gets_one_call_at_a_time_and_no_second_function() {
    let only = called(&seed(parse(SAM)), EMULATOR).unwrap().triggers.remove(0);
    assert_eq!((only.url.as_str(), only.is_exclusive, only.policy.parallel), (EMULATOR, true, 1));

    let mut template = parse(SAM);
    template["Resources"]["Mailer"] = template["Resources"]["Invoicer"].clone();
    let (first, second) = ("Invoicer".to_owned(), "Mailer".to_owned());
    assert_eq!(called(&seed(template), EMULATOR).unwrap_err(), SeedTriggersError::SeveralFunctions { first, second });
}

#[test]
fn without_an_endpoint_a_handler_is_named_unless_its_table_has_a_trigger_or_it_is_off() {
    let sentence = "Invoicer handles the stream of orders, but is not called: pass --lambda-endpoint";
    let outcome = seed(parse(SAM)).triggers(None, &[]).unwrap();
    assert!(outcome.triggers.is_empty());
    assert_eq!((outcome.warnings, outcome.uncalled.as_deref()), (vec![sentence.to_owned()], Some(sentence)));
    assert!(seed(parse(SAM)).triggers(None, &[trigger("own", "own")]).unwrap().warnings.is_empty());

    for template in [changed(SAM, EVENT, "Enabled: false"), changed(SAM, "/Resources/Invoicer", "Condition: Never")] {
        let outcome = seed(template).triggers(None, &[]).unwrap();
        assert_eq!((outcome.warnings, outcome.uncalled), (vec![], None));
    }
}

/// Returns the pointers to all values within `value`, which is at `pointer`.
fn pointers(value: &Value, pointer: &str) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(members) => members.iter().map(|(name, child)| (format!("{pointer}/{name}"), child)).collect(),
        Value::Array(list) => list.iter().enumerate().map(|(at, child)| (format!("{pointer}/{at}"), child)).collect(),
        _ => Vec::new(),
    };
    let below = children.iter().flat_map(|(pointer, child)| pointers(child, pointer));
    below.chain([pointer.to_owned()]).collect()
}

fn odd_value() -> impl Strategy<Value = Value> {
    let texts = "[null, true, -1, 0, 99999999999, '', é, '${env:A}', '${Unknown}', '${file(none.yml)}', [], {}, [[]], \
                 !Ref Circle, !GetAtt [], !If [Never], !Ref 'AWS::NoValue', {stream: 1}, {Type: DynamoDB}]";
    prop::sample::select(parse(texts).as_array().unwrap().clone())
}

proptest! {
    #[test]
    fn no_shape_of_a_function_fails_the_seed_or_changes_its_tables(
        (template, part) in prop::sample::select(vec![
            (SAM, "/Resources/Invoicer"),
            (CDK, "/Resources/Source"),
            (CDK, "/Resources/Worker"),
            (SERVERLESS, "/functions"),
        ]),
        changes in prop::collection::vec((any::<prop::sample::Index>(), odd_value()), 1..4),
    ) {
        let mut template = parse(template);
        for (at, value) in changes {
            let places = pointers(template.pointer(part).unwrap(), part);
            *template.pointer_mut(at.get::<String>(&places)).unwrap() = value;
        }
        let seed = seed(template);
        prop_assert!(seed.tables.len() == 1 && seed.tables[0].name == "orders");
        prop_assert!(seed.triggers(None, &[]).unwrap().triggers.is_empty());
        for Trigger { policy, .. } in called(&seed, SERVER).unwrap_or_default().triggers {
            prop_assert!((1..=1_000).contains(&policy.batch_size) && (1..=10).contains(&policy.parallel));
        }
    }

    #[test]
    fn names_are_valid_and_unique(wanted in prop::collection::vec("(a{62})?[aé._](-[23])?", 0..30)) {
        let mut names = Names::default();
        let given: BTreeSet<String> = wanted.iter().map(|name| names.claim(name)).collect();
        prop_assert_eq!(given.len(), wanted.len());
        for name in given {
            let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
            prop_assert!(is_plain && (1..=TRIGGER_NAME_BYTES_MAX).contains(&name.len()));
        }
    }
}
