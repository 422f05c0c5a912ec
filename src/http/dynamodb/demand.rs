//! Estimates the memory of a request from its JSON tree, before any value is built. It goes by the
//! names of members and not by the operation, so it also covers an operation that is added later.

use std::collections::BTreeMap;

use super::Operation;
use super::json::Json;
use super::shapes::{table_of, whole_of};
use crate::item::expression::MAX_SUBSTITUTED_BYTES;
use crate::item::footprint::{Footprint, NODE_BYTES, SLOT_BYTES};
use crate::item::partiql::{CHARS_MAX, without_leading_comments};
use crate::memory::{Demand, ITEM_RESERVE, PAGE_RESERVE};

/// An operand of an expression is copied this often on its way to the item. An item is shared.
const OPERAND_COPIES: usize = 3;

/// A write cannot be throttled once it is applied, so it reserves more if it returns its item.
const RETURNED_ITEM_RESERVE: usize = 3 * ITEM_RESERVE;

const EXPRESSIONS: [&str; 7] = [
    "ConditionExpression",
    "FilterExpression",
    "KeyConditionExpression",
    "ProjectionExpression",
    "SearchConditionExpression",
    "UpdateExpression",
    "Statement",
];

pub(super) fn demand(operation: Operation, json: &Json<'_>) -> Demand {
    let values = footprint(json).in_flight() + OPERAND_COPIES * operand_bytes(json);
    let reply = match operation {
        Operation::Query | Operation::Scan | Operation::ExecuteStatement | Operation::GetRecords => PAGE_RESERVE,
        Operation::SearchVectors => results(json) * ITEM_RESERVE,
        _ if json.get("ReturnValues").is_some() => RETURNED_ITEM_RESERVE,
        _ => items(json).max(1) * ITEM_RESERVE,
    };
    Demand { values, reply }
}

/// Returns the first table that a request names.
pub(super) fn first_table<'a>(json: &'a Json<'_>) -> Option<&'a str> {
    match json {
        Json::Array(elements) => first_table(elements.first()?),
        Json::Object(fields) => fields.iter().find_map(|(name, value)| match (name.as_ref(), value) {
            ("TableName" | "TargetTableName", Json::Text(table)) => Some(table_of(table)),
            ("RequestItems", Json::Object(tables)) => Some(table_of(&tables.first()?.0)),
            ("Statement", Json::Text(statement)) => table_of_statement(statement),
            (_, Json::Text(arn)) if name.ends_with("Arn") || name == "ShardIterator" => arn.split('/').nth(1),
            ("TransactItems" | "TransactStatements" | "Statements" | "TableCreationParameters", _)
            | ("Get" | "Put" | "Update" | "Delete" | "ConditionCheck", _) => first_table(value),
            _ => None,
        }),
        _ => None,
    }
}

/// A guess is enough for fairness and for metrics. Rights are checked on the parsed statement.
fn table_of_statement(statement: &str) -> Option<&str> {
    let precedes_table = |word: &str| ["FROM", "INTO", "UPDATE"].iter().any(|known| known.eq_ignore_ascii_case(word));
    let name =
        without_leading_comments(statement).split_whitespace().skip_while(|word| !precedes_table(word)).nth(1)?;
    name.split('"').find(|part| !part.is_empty()).map(table_of)
}

/// Returns how many items a search asks for, within the range that it may ask for.
fn results(json: &Json<'_>) -> usize {
    let asked = if let Some(Json::Number(number)) = json.get("TopK") { whole_of(number) } else { None };
    asked.unwrap_or(1).clamp(1, 100) as usize
}

/// Counts the items of a batch or a transaction.
fn items(json: &Json<'_>) -> usize {
    let length = |list: Option<&Json<'_>>| if let Some(Json::Array(elements)) = list { elements.len() } else { 0 };
    match json.get("RequestItems") {
        Some(Json::Object(tables)) => tables.iter().map(|(_, asked)| length(asked.get("Keys").or(Some(asked)))).sum(),
        _ => ["TransactItems", "TransactStatements", "Statements"].iter().map(|name| length(json.get(name))).sum(),
    }
}

fn footprint(json: &Json<'_>) -> Footprint {
    let mut total = Footprint::default();
    match json {
        Json::Text(text) => total.text = text.len(),
        Json::Array(elements) => {
            for element in elements {
                total.structure += SLOT_BYTES / 2;
                total += footprint(element);
            }
        }
        Json::Object(fields) => {
            for (name, value) in fields {
                let is_tree = matches!(name.as_ref(), "M" | "SS" | "NS" | "BS");
                total += Footprint { structure: if is_tree { NODE_BYTES } else { SLOT_BYTES }, text: name.len() };
                total += footprint(value);
            }
        }
        Json::Null | Json::Boolean(_) | Json::Number(_) => {}
    }
    total
}

/// Returns the memory of one copy of all expressions, with their placeholders filled in.
fn operand_bytes(json: &Json<'_>) -> usize {
    let of_field = |name: &str, value: &Json<'_>| match (name, value) {
        ("Item" | "Key" | "Keys" | "ExpressionAttributeNames" | "ExpressionAttributeValues", _) => 0,
        ("Parameters" | "AttributeUpdates" | "Expected" | "AttributeValueList", _) => footprint(value).decoded(),
        (_, Json::Text(text)) if EXPRESSIONS.contains(&name) => expression_bytes(text, json),
        _ => operand_bytes(value),
    };
    match json {
        Json::Array(elements) => elements.iter().map(operand_bytes).sum(),
        Json::Object(fields) => fields.iter().map(|(name, value)| of_field(name, value)).sum(),
        _ => 0,
    }
}

fn expression_bytes(text: &str, request: &Json<'_>) -> usize {
    // A longer text is refused before it is parsed.
    if text.len() > 4 * CHARS_MAX {
        return 0;
    }
    let mut uses: BTreeMap<&str, usize> = BTreeMap::new();
    let mut bytes = 0;
    for (at, sign) in text.match_indices(|sign: char| sign.is_ascii_punctuation()) {
        bytes += if matches!(sign, "{" | "<") { NODE_BYTES } else { SLOT_BYTES };
        if matches!(sign, "#" | ":") {
            let word = text[at + 1..].bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
            *uses.entry(&text[at..=at + word.count()]).or_default() += 1;
        }
    }
    let mut substituted = Footprint::default();
    for member in ["ExpressionAttributeNames", "ExpressionAttributeValues"] {
        let Some(Json::Object(placeholders)) = request.get(member) else { continue };
        for (name, value) in placeholders {
            if let Some(count) = uses.get(name.as_ref()) {
                let Footprint { structure, text } = footprint(value);
                substituted += Footprint { structure: count * structure, text: count * text };
            }
        }
    }
    bytes + substituted.structure + substituted.text.min(MAX_SUBSTITUTED_BYTES)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn demand_of(operation: Operation, request: &Value) -> Demand {
        demand(operation, &Json::parse(request.to_string().as_bytes()).unwrap())
    }

    #[test]
    fn a_placeholder_counts_each_time_that_it_is_used() {
        let filter = format!("a IN ({})", [":v"; 50].join(","));
        let scan = json!({"FilterExpression": filter, "ExpressionAttributeValues": {":v": {"S": "x".repeat(10_000)}}});
        assert!(demand_of(Operation::Scan, &scan).values > 50 * 10_000);
    }

    #[test]
    fn a_batch_reserves_for_each_of_its_items() {
        let batch = json!({"RequestItems": {"a": {"Keys": [{}, {}]}, "b": {"Keys": [{}]}}});
        assert_eq!(demand_of(Operation::BatchGetItem, &batch).reply, 3 * ITEM_RESERVE);
    }

    #[test]
    fn the_table_is_found_in_every_form_of_request() {
        let requests = [
            json!({"Key": {}, "TableName": "orders"}),
            json!({"RequestItems": {"orders": []}}),
            json!({"TransactItems": [{"Put": {"TableName": "orders"}}]}),
            json!({"Statements": [{"Statement": "select * from \"orders\".\"by-day\""}]}),
            json!({"BackupArn": "arn:aws:dynamodb:local:0:table/orders/backup/1"}),
        ];
        for request in requests.map(|request| request.to_string()) {
            assert_eq!(first_table(&Json::parse(request.as_bytes()).unwrap()), Some("orders"), "{request}");
        }
    }
}
