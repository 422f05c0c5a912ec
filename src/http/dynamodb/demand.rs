//! Estimates the memory of a request from its JSON tree, before any value is built. It goes by the
//! names of members and not by the operation, so it also covers an operation that is added later.

use std::collections::{BTreeMap, BTreeSet};

use slipring_item::expression::MAX_SUBSTITUTED_BYTES;
use slipring_item::footprint::{Footprint, NODE_BYTES, SLOT_BYTES};
use slipring_item::partiql::{CHARS_MAX, possible_tables, without_leading_comments};
use slipring_memory::{Extent, Work};

use super::Operation;
use super::json::Json;
use super::shapes::{table_of, whole_of};

/// An operand of an expression is copied this often on its way to the item. An item is shared.
const OPERAND_COPIES: usize = 3;

/// A write cannot be throttled once it is applied, so it reserves more if it returns its item.
const RETURNED_ITEM: Extent = Extent::Any(3);

/// No valid request has more items, and so more tables.
const TABLES_MAX: usize = 100;

const EXPRESSIONS: [&str; 7] = [
    "ConditionExpression",
    "FilterExpression",
    "KeyConditionExpression",
    "ProjectionExpression",
    "SearchConditionExpression",
    "UpdateExpression",
    "Statement",
];

/// Returns the memory of a request's own values.
pub(super) fn value_bytes(json: &Json<'_>) -> usize {
    footprint(json).in_flight() + OPERAND_COPIES * operand_bytes(json)
}

pub(super) fn extent(operation: Operation, json: &Json<'_>) -> Extent {
    match operation {
        Operation::Query | Operation::Scan | Operation::ExecuteStatement | Operation::GetRecords => {
            Extent::Page(number(json, "Limit").unwrap_or(usize::MAX))
        }
        Operation::SearchVectors => Extent::Distinct(number(json, "TopK").unwrap_or(1).clamp(1, 100)),
        _ => match items(json) {
            0 if json.get("ReturnValues").is_some() => RETURNED_ITEM,
            0 => Extent::Any(1),
            items if operation.runs_statements() => Extent::Any(items),
            items => Extent::Distinct(items),
        },
    }
}

/// Returns what a request of this size asks of the cluster, if it is for items.
pub(super) fn work(operation: Operation, json: &Json<'_>, bytes: usize, is_read: bool) -> Option<Work> {
    use Operation::{
        BatchExecuteStatement, BatchGetItem, BatchWriteItem, DeleteItem, ExecuteStatement, ExecuteTransaction, GetItem,
        PutItem, Query, Scan, SearchVectors, TransactGetItems, TransactWriteItems, UpdateItem,
    };
    let work = match operation {
        GetItem => Work::read(1),
        BatchGetItem | TransactGetItems => Work::read(items(json)),
        BatchExecuteStatement | ExecuteTransaction if is_read => Work::read(items(json)),
        Query | Scan | SearchVectors => Work::page(),
        ExecuteStatement if is_read => Work::page(),
        PutItem | UpdateItem | DeleteItem | ExecuteStatement => Work::write(1, bytes),
        BatchWriteItem | BatchExecuteStatement => Work::write(items(json), bytes),
        TransactWriteItems | ExecuteTransaction => Work::transaction(items(json), bytes),
        _ => return None,
    };
    Some(work)
}

/// Returns all tables whose items a request may read. It is empty if they cannot be told.
pub(super) fn tables(json: &Json<'_>) -> BTreeSet<String> {
    let mut tables = BTreeSet::new();
    add_tables(json, &mut tables);
    // The records of a stream have other sizes than the items of any table.
    if tables.len() > TABLES_MAX || json.get("ShardIterator").is_some() { BTreeSet::new() } else { tables }
}

fn add_tables(json: &Json<'_>, tables: &mut BTreeSet<String>) {
    let Json::Object(fields) = json else { return };
    for (name, value) in fields {
        match (name.as_ref(), value) {
            ("TableName", Json::Text(table)) => _ = tables.insert(table_of(table).to_owned()),
            ("RequestItems", Json::Object(asked)) => {
                tables.extend(asked.iter().map(|(table, _)| table_of(table).to_owned()));
            }
            ("Statement", Json::Text(statement)) => {
                tables.extend(possible_tables(statement).iter().map(|table| table_of(table).to_owned()));
            }
            ("TransactItems" | "TransactStatements" | "Statements", Json::Array(elements)) => {
                elements.iter().for_each(|element| add_tables(element, tables));
            }
            ("Get" | "Put" | "Update" | "Delete" | "ConditionCheck", _) => add_tables(value, tables),
            _ => {}
        }
    }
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

fn number(json: &Json<'_>, member: &str) -> Option<usize> {
    let Json::Number(number) = json.get(member)? else { return None };
    usize::try_from(whole_of(number)?).ok()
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

    fn parsed<T>(request: &Value, read: impl Fn(&Json<'_>) -> T) -> T {
        read(&Json::parse(request.to_string().as_bytes()).unwrap())
    }

    #[test]
    fn a_placeholder_counts_each_time_that_it_is_used() {
        let filter = format!("a IN ({})", [":v"; 50].join(","));
        let scan = json!({"FilterExpression": filter, "ExpressionAttributeValues": {":v": {"S": "x".repeat(10_000)}}});
        assert!(parsed(&scan, value_bytes) > 50 * 10_000);
    }

    #[test]
    fn a_batch_reserves_for_each_of_its_items() {
        let batch = json!({"RequestItems": {"a": {"Keys": [{}, {}]}, "b": {"Keys": [{}]}}});
        assert_eq!(parsed(&batch, |json| extent(Operation::BatchGetItem, json)), Extent::Distinct(3));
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

    #[test]
    fn no_table_of_a_request_is_overlooked() {
        let statements = ["SELECT \"x FROM c\" FROM/**/\"a\".\"by-day\"", "update b set v = ' from c '"];
        let requests = [
            json!({"RequestItems": {"a": [], "arn:aws:dynamodb:local:000000000000:table/b": []}}),
            json!({"TransactItems": [{"Put": {"TableName": "a"}}, {"ConditionCheck": {"TableName": "b"}}]}),
            json!({"Statements": statements.map(|statement| json!({"Statement": statement}))}),
        ];
        for request in requests {
            assert_eq!(Vec::from_iter(parsed(&request, tables)), ["a", "b"], "{request}");
        }
    }
}
