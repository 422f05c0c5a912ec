//! Finds the tables of a CloudFormation template, including those of SAM, the CDK and Serverless.

use serde_json::{Value, json};

use super::definition::{Members, bill_per_request};
use super::intrinsics::{Resolver, Unresolved};

/// An application would behave differently without these properties, so they must be resolved.
const ESSENTIAL: [&str; 8] = [
    "AttributeDefinitions",
    "GlobalSecondaryIndexes",
    "KeySchema",
    "LocalSecondaryIndexes",
    "PrimaryKey",
    "StreamSpecification",
    "TimeToLiveSpecification",
    "VectorIndexes",
];

/// `CreateTable` has these under the same names, but in another form, and a test needs neither.
const SKIPPED: [&str; 2] = ["ResourcePolicy", "SSESpecification"];

#[derive(Debug, Default)]
pub(super) struct Template {
    /// Each with its logical id.
    pub(super) tables: Vec<(String, Members)>,
    pub(super) warnings: Vec<String>,
}

impl Template {
    /// Returns `None` if the document is not a template, and an error that names the property if a
    /// table cannot be resolved.
    pub(super) fn read(document: &Value) -> Result<Option<Self>, String> {
        // `serverless.yml` has one or more templates under this key.
        let parts = match document.get("resources") {
            Some(Value::Array(parts)) => parts.as_slice(),
            Some(part) => std::slice::from_ref(part),
            None if document["Resources"].is_object() => std::slice::from_ref(document),
            None => return Ok(None),
        };
        let mut template = Self::default();
        for part in parts {
            template.add_resources(part)?;
        }
        Ok(Some(template))
    }

    fn add_resources(&mut self, part: &Value) -> Result<(), String> {
        if let Some(included) = part.as_str() {
            self.warnings.push(format!("{included} is not expanded: put that file into the seed folder"));
        }
        for (id, resource) in part["Resources"].as_object().into_iter().flatten() {
            match resource["Type"].as_str() {
                Some("AWS::DynamoDB::Table" | "AWS::DynamoDB::GlobalTable" | "AWS::Serverless::SimpleTable") => {
                    self.add_table(id, resource, Resolver::new(part))?;
                }
                Some("AWS::CloudFormation::Stack" | "AWS::Serverless::Application") | None => {
                    self.warnings.push(format!("{id} is not expanded, so any tables in it are not created"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn add_table(&mut self, id: &str, resource: &Value, resolver: Resolver<'_>) -> Result<(), String> {
        let is_wanted = resource.get("Condition").map_or(Ok(true), |name| resolver.condition(name));
        if !is_wanted.map_err(|Unresolved(what)| format!("{id}.Condition cannot be resolved: {what}"))? {
            self.warnings.push(format!("{id} is not created, because its condition is false"));
            return Ok(());
        }
        let mut table = self.properties(id, resource, resolver)?;
        // The name of a table has at least three characters.
        table.entry("TableName").or_insert_with(|| format!("{id:_<3}").into());
        if resource["Type"] == "AWS::Serverless::SimpleTable" {
            expand_simple_table(&mut table);
        }
        if let Some(Value::Object(stream)) = table.get_mut("StreamSpecification") {
            stream.entry("StreamEnabled").or_insert(true.into());
        }
        // Global tables and simple tables may name no units.
        if !table.contains_key("ProvisionedThroughput") {
            bill_per_request(&mut table);
        }
        self.tables.push((id.to_owned(), table));
        Ok(())
    }

    fn properties(&mut self, id: &str, resource: &Value, resolver: Resolver<'_>) -> Result<Members, String> {
        let mut table = Members::new();
        for (name, value) in resource["Properties"].as_object().into_iter().flatten() {
            match resolver.resolve(value) {
                _ if SKIPPED.contains(&name.as_str()) => self.warnings.push(format!("{id}.{name} is not applied")),
                Ok(Value::Null) => {}
                Ok(value) => drop(table.insert(name.clone(), value)),
                Err(Unresolved(what)) if ESSENTIAL.contains(&name.as_str()) => {
                    return Err(format!("{id}.{name} cannot be resolved: {what}"));
                }
                Err(Unresolved(what)) if name == "TableName" => {
                    self.warnings
                        .push(format!("the table is called {id}, because its name cannot be resolved: {what}"));
                }
                Err(Unresolved(what)) => self.warnings.push(format!("{id}.{name} is not applied: {what}")),
            }
        }
        Ok(table)
    }
}

fn expand_simple_table(table: &mut Members) {
    let key = table.remove("PrimaryKey").unwrap_or_else(|| json!({"Name": "id", "Type": "String"}));
    let kind = match key["Type"].as_str().unwrap_or_default() {
        "String" => "S",
        "Number" => "N",
        "Binary" => "B",
        other => other,
    };
    table.insert("KeySchema".to_owned(), json!([{"AttributeName": key["Name"], "KeyType": "HASH"}]));
    table.insert("AttributeDefinitions".to_owned(), json!([{"AttributeName": key["Name"], "AttributeType": kind}]));
    if let Some(Value::Object(tags)) = table.get("Tags") {
        let tags = tags.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect();
        table.insert("Tags".to_owned(), tags);
    }
}
