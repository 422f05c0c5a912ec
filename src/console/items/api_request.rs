//! Translates a query of the console into the DynamoDB request that finds the same items.

use serde_json::{Value, json};
use slipring_admin::command::QueryArguments;
use slipring_item::expression::{
    Access, Condition, ExpressionKind, IndexCondition, Printed, SortTest, check_query_filter,
};
use slipring_item::{IndexKeys, KeyValue, Mode, TableSchema, value_to_dynamodb_json};

use super::query::keys_of;
use crate::console::code::ApiRequest;

/// The DynamoDB API has neither siblings nor names this short.
pub(crate) fn is_served(table: &TableSchema) -> bool {
    table.mode() != Mode::Siblings && table.name.as_str().len() >= 3
}

/// Returns a `Query` where DynamoDB allows one, and otherwise a `Scan`.
pub(crate) fn of_query(table: &TableSchema, arguments: &QueryArguments, access: &Access) -> ApiRequest {
    let (index, range) = match access {
        Access::Key(range) => (None, Some(range)),
        Access::Index(index, range) => (Some(index.as_str()), Some(range).filter(|range| !range.equal.is_empty())),
        Access::Scan => (None, None),
    };
    let mut parameters = json!({"TableName": table.name.as_str()});
    if let Some(index) = index {
        parameters["IndexName"] = index.into();
    }
    let condition = arguments.condition.as_deref().and_then(|text| Condition::from_plain_text(text).ok());
    let terms = condition.map(terms_of).unwrap_or_default();
    let Some((key, filter)) = range.and_then(|range| split(&terms, range, &keys_of(table, index))) else {
        add_filter(&mut parameters, terms);
        return ApiRequest { operation: "Scan", parameters };
    };
    add_expression(&mut parameters, "KeyConditionExpression", key);
    add_filter(&mut parameters, filter);
    if arguments.descending {
        parameters["ScanIndexForward"] = false.into();
    }
    ApiRequest { operation: "Query", parameters }
}

/// Returns the conditions that must all hold.
fn terms_of(condition: Condition) -> Vec<Condition> {
    match condition {
        Condition::All(conditions) => conditions.into_iter().flat_map(terms_of).collect(),
        other => vec![other],
    }
}

/// Separates the key condition from the other terms, unless one of those names a key attribute.
fn split(terms: &[Condition], range: &IndexCondition, keys: &IndexKeys) -> Option<(Printed, Vec<Condition>)> {
    let key = key_condition(range, keys);
    let covered = terms_of(Condition::parse(ExpressionKind::Filter, &key.text, &mut key.placeholders()).ok()?);
    let filter: Vec<Condition> = terms.iter().filter(|term| !covered.contains(term)).cloned().collect();
    let names = || keys.attributes().map(|attribute| attribute.name.as_str());
    filter.iter().all(|term| check_query_filter(term, names()).is_ok()).then_some((key, filter))
}

fn key_condition(range: &IndexCondition, keys: &IndexKeys) -> Printed {
    let tests = range.equal.iter().cloned().map(SortTest::Equal).chain(range.next.clone());
    let mut printed = Printed::default();
    let mut terms = Vec::new();
    for (attribute, test) in keys.attributes().zip(tests) {
        let name = format!("#key{}", printed.names.len());
        let mut placeholder = |value: KeyValue| {
            let placeholder = format!(":key{}", printed.values.len());
            printed.values.insert(placeholder.clone(), value.into());
            placeholder
        };
        terms.push(match test {
            SortTest::Equal(value) => format!("{name} = {}", placeholder(value)),
            SortTest::Less(value) => format!("{name} < {}", placeholder(value)),
            SortTest::LessOrEqual(value) => format!("{name} <= {}", placeholder(value)),
            SortTest::Greater(value) => format!("{name} > {}", placeholder(value)),
            SortTest::GreaterOrEqual(value) => format!("{name} >= {}", placeholder(value)),
            SortTest::Between(lower, upper) => {
                format!("{name} BETWEEN {} AND {}", placeholder(lower), placeholder(upper))
            }
            SortTest::BeginsWith(value) => format!("begins_with({name}, {})", placeholder(value)),
        });
        printed.names.insert(name, attribute.name.clone());
    }
    Printed { text: terms.join(" AND "), ..printed }
}

fn add_filter(parameters: &mut Value, terms: Vec<Condition>) {
    match &terms[..] {
        [] => {}
        [only] => add_expression(parameters, "FilterExpression", only.print()),
        _ => add_expression(parameters, "FilterExpression", Condition::All(terms).print()),
    }
}

fn add_expression(parameters: &mut Value, field: &str, Printed { text, names, values }: Printed) {
    parameters[field] = text.into();
    for (placeholder, name) in names {
        parameters["ExpressionAttributeNames"][placeholder] = name.into();
    }
    for (placeholder, value) in values {
        parameters["ExpressionAttributeValues"][placeholder] = value_to_dynamodb_json(&value);
    }
}
