//! Stands in for the ARNs that a deployment would give to a template's resources.
//!
//! A template may build a reference with `GetAtt`, `Sub`, `Join`, `Select` or `If`. With stand-ins,
//! all of these are evaluated as usual, and the resulting ARN names the table or the function.

use std::collections::BTreeMap;

use serde_json::Value;

const REGION: &str = "us-east-1";
const ACCOUNT: &str = "000000000000";

/// What `Ref` and `GetAtt` return, by names such as `Orders` and `Orders.StreamArn`.
pub(super) type StandIns = BTreeMap<String, String>;

/// `tables` has the name of each table by its logical id. A function's name is its logical id.
pub(super) fn stand_ins<'a>(
    template: &Value,
    tables: &BTreeMap<String, String>,
    functions: impl Iterator<Item = &'a str>,
) -> StandIns {
    let mut values = StandIns::new();
    values.insert("AWS::Region".to_owned(), REGION.to_owned());
    values.insert("AWS::AccountId".to_owned(), ACCOUNT.to_owned());
    for (id, name) in tables {
        values.insert(id.clone(), name.clone());
        values.insert(format!("{id}.Arn"), arn("dynamodb", &format!("table/{name}")));
        values.insert(format!("{id}.StreamArn"), arn("dynamodb", &format!("table/{name}/stream/seed")));
    }
    for id in functions {
        values.insert(id.to_owned(), id.to_owned());
        for attribute in ["Arn", "Alias", "Version"] {
            values.insert(format!("{id}.{attribute}"), function_arn(id));
        }
    }
    for (id, resource) in template["Resources"].as_object().into_iter().flatten() {
        let (value, attributes) = match resource["Type"].as_str() {
            _ if is_alias(resource) => (function_arn(id), ["AliasArn", "FunctionArn"].as_slice()),
            Some("AWS::SQS::Queue") => (arn("sqs", id), ["Arn"].as_slice()),
            Some("AWS::Kinesis::Stream") => (arn("kinesis", id), ["Arn"].as_slice()),
            Some("AWS::Kinesis::StreamConsumer") => (arn("kinesis", id), ["ConsumerARN"].as_slice()),
            _ => continue,
        };
        values.extend(attributes.iter().map(|attribute| (format!("{id}.{attribute}"), value.clone())));
        values.insert(id.clone(), value);
    }
    values
}

/// Whether a resource is an alias or a version, whose `FunctionName` leads on to its function.
pub(super) fn is_alias(resource: &Value) -> bool {
    resource["Type"] == "AWS::Lambda::Alias" || resource["Type"] == "AWS::Lambda::Version"
}

fn arn(service: &str, resource: &str) -> String {
    format!("arn:aws:{service}:{REGION}:{ACCOUNT}:{resource}")
}

fn function_arn(id: &str) -> String {
    arn("lambda", &format!("function:{id}"))
}

pub(super) fn service_in(arn: &str) -> Option<&str> {
    arn.strip_prefix("arn:")?.split(':').nth(1)
}

pub(super) fn table_in(arn: &str) -> Option<&str> {
    let (_, resource) = arn.split_once(":table/")?;
    resource.split('/').next()
}

/// Lambda takes a name or an ARN, each with or without an alias or a version.
pub(super) fn function_in(reference: &str) -> &str {
    let qualified = reference.split_once(":function:").map_or(reference, |(_, name)| name);
    qualified.split_once(':').map_or(qualified, |(name, _)| name)
}
