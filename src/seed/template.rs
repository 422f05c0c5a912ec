//! Finds the tables of a CloudFormation template, including those of SAM and the CDK.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::allowance::{Allowance, Unbounded};
use super::definition::{Members, name_after};
use super::intrinsics::Resolver;
use super::unknown::{Supplied, Unresolved, reason_of, reasons_within};

/// An application would behave differently without these members of a table, an index or a stream,
/// so they must be resolved. All others are left out if they cannot be.
const ESSENTIAL: [&str; 11] = [
    "AttributeDefinitions",
    "GlobalSecondaryIndexes",
    "IndexName",
    "KeySchema",
    "LocalSecondaryIndexes",
    "PrimaryKey",
    "Projection",
    "StreamSpecification",
    "StreamViewType",
    "TimeToLiveSpecification",
    "VectorIndexes",
];

/// The essential properties that also have members which are not.
const MIXED: [&str; 3] = ["GlobalSecondaryIndexes", "LocalSecondaryIndexes", "StreamSpecification"];

/// The largest edit distance at which an unknown member is taken for an essential one.
const TYPOS_MAX: usize = 2;

const TABLE_TYPES: [&str; 3] = ["AWS::DynamoDB::Table", "AWS::DynamoDB::GlobalTable", "AWS::Serverless::SimpleTable"];

#[derive(Debug, Default)]
pub(super) struct Template {
    /// Each with its logical id.
    pub(super) tables: Vec<(String, Members)>,
    pub(super) warnings: Vec<String>,
    /// What a table needs and cannot get. All are collected, so that one more run is enough.
    pub(super) errors: Vec<String>,
}

impl Template {
    pub(super) fn read(template: &Value, supplied: &Supplied) -> Result<Self, Unbounded> {
        let resolver = Resolver { template, supplied, stand_ins: &BTreeMap::new(), allowance: &Allowance::default() };
        let mut found = Self::default();
        for (id, resource) in template["Resources"].as_object().into_iter().flatten() {
            match resource["Type"].as_str() {
                Some(kind) if TABLE_TYPES.contains(&kind) => {
                    found.add_table(id, resource, resolver).map_err(|unbounded| unbounded.blame(id))?;
                }
                Some("AWS::CloudFormation::Stack" | "AWS::Serverless::Application") | None => {
                    let reason = reason_of(resource).map(|reason| format!(": {reason}")).unwrap_or_default();
                    found.warnings.push(format!("{id} is not expanded, so any tables in it are not created{reason}"));
                }
                Some(kind) if TABLE_TYPES.iter().any(|known| known.eq_ignore_ascii_case(kind)) => {
                    found.errors.push(format!("{id} has a misspelt Type: write one of {}", TABLE_TYPES.join(", ")));
                }
                Some(_) => {}
            }
        }
        for (id, misplaced) in template.as_object().into_iter().flatten() {
            if TABLE_TYPES.iter().any(|kind| misplaced["Type"] == *kind) {
                found.errors.push(format!("{id} is misplaced: move it into Resources"));
            }
        }
        found.errors.dedup();
        Ok(found)
    }

    fn add_table(&mut self, id: &str, resource: &Value, resolver: Resolver<'_>) -> Result<(), Unbounded> {
        match resource.get("Condition").map_or(Ok(true), |name| resolver.condition(name)) {
            Ok(true) => {}
            Ok(false) => {
                self.warnings.push(format!("{id} is not created, because its condition is false"));
                return Ok(());
            }
            Err(Unresolved::Unknown(why)) => self.errors.push(format!("{id}.Condition cannot be resolved: {why}")),
            Err(Unresolved::Unbounded(unbounded)) => return Err(unbounded),
        }
        for name in ESSENTIAL.iter().chain(&["TableName"]).filter(|name| resource.get(name).is_some()) {
            self.errors.push(format!("{id}.{name} is misplaced: move it into Properties"));
        }
        let properties = resolver.resolve(&resource["Properties"])?;
        if let Some(why) = reason_of(&properties) {
            self.errors.push(format!("{id}.Properties cannot be resolved: {why}"));
            return Ok(());
        }
        let mut table = if let Value::Object(members) = properties { members } else { Members::new() };
        if let Some(why) = table.get("TableName").and_then(reason_of) {
            self.warnings.push(format!("the table is named after {id}, because its name cannot be resolved: {why}"));
            table.remove("TableName");
        }
        self.drop_unknown(id, &mut table);
        name_after(id, &mut table);
        if resource["Type"] == "AWS::Serverless::SimpleTable" {
            expand_simple_table(&mut table);
        }
        self.tables.push((id.to_owned(), table));
        Ok(())
    }

    /// Removes the members that contain an unknown value, each with a warning or an error.
    fn drop_unknown(&mut self, path: &str, members: &mut Members) {
        members.retain(|name, value| {
            let path = format!("{path}.{name}");
            if MIXED.contains(&name.as_str()) {
                let parts = match &mut *value {
                    Value::Array(indexes) => indexes.as_mut_slice(),
                    stream => std::slice::from_mut(stream),
                };
                let known_parts = parts.iter_mut().filter(|part| reason_of(part).is_none());
                known_parts.filter_map(Value::as_object_mut).for_each(|part| self.drop_unknown(&path, part));
            }
            let reasons = reasons_within(value);
            if ESSENTIAL.contains(&name.as_str()) {
                self.errors.extend(reasons.iter().map(|why| format!("{path} cannot be resolved: {why}")));
            } else if let Some(why) = reasons.first() {
                self.warnings.push(format!("{path} is not applied: {why}"));
            }
            reasons.is_empty()
        });
    }
}

/// Returns the essential member for which the last name of this path is a typo.
pub(super) fn misspelt_essential(path: &str) -> Option<&'static str> {
    let name = path.rsplit('.').next()?;
    let edits = |known: &str| strsim::damerau_levenshtein(&known.to_lowercase(), &name.to_lowercase());
    ESSENTIAL.into_iter().find(|known| *known != name && edits(known) <= TYPOS_MAX)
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
}

#[cfg(test)]
mod tests {
    use super::{Supplied, Template, misspelt_essential};
    use crate::seed::yaml;

    #[test]
    fn only_a_typo_counts_as_a_misspelt_member() {
        assert_eq!(misspelt_essential("TimeToLiveSpecificaton"), Some("TimeToLiveSpecification"));
        assert_eq!(misspelt_essential("GlobalSecondaryIndex"), Some("GlobalSecondaryIndexes"));
        for other in ["KinesisStreamSpecification", "SSESpecification", "ImportSourceSpecification", "Replicas"] {
            assert_eq!(misspelt_essential(other), None, "{other}");
        }
    }

    #[test]
    fn what_is_misplaced_or_misspelt_is_an_error() {
        let text = "
            Resources:
              Carts: {Type: 'AWS::DynamoDb::Table'}
              Notes: {Type: 'AWS::Serverless::SimpleTable', TableName: notes}
            Orders: {Type: 'AWS::DynamoDB::Table'}
        ";
        let template = Template::read(&yaml::parse(text).unwrap(), &Supplied::default()).unwrap();
        let named: Vec<_> = template.errors.iter().filter_map(|error| error.split(' ').next()).collect();
        assert_eq!(named, ["Carts", "Notes.TableName", "Orders"]);
    }
}
