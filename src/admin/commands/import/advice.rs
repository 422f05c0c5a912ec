//! Suggests what to type when the records of a file do not fit the table.

use serde_json::{Map, Value};
use slipring_item::{AttributeValue, Item, KeyAttribute};

/// The most attributes that a suggestion lists.
const NAMED_MAX: usize = 5;

/// Returns advice for a record that lacks the key attribute.
pub(super) fn for_names(record: &Map<String, Value>) -> Option<String> {
    if let Some(advice) = for_requests(record) {
        return Some(advice);
    }
    let may_be_key = |value: &Value| !matches!(value, Value::Null | Value::Bool(_) | Value::Array(_));
    let names = record.iter().filter(|(_, value)| may_be_key(value)).map(|(name, _)| format!("{name:?}"));
    let names: Vec<String> = names.take(NAMED_MAX).collect();
    (!names.is_empty()).then(|| format!("`--key ATTRIBUTE` says which is the key: the record has {}", names.join(", ")))
}

/// Returns advice for requests of the `aws` CLI that do more than put items into one table.
fn for_requests(record: &Map<String, Value>) -> Option<String> {
    if record.contains_key("DeleteRequest") {
        return Some("an import deletes nothing: send the file with `aws dynamodb batch-write-item`".to_owned());
    }
    if record.len() == 1 && record.values().any(|action| action.get("TableName").is_some()) {
        return Some("this is a transaction: send the file with `aws dynamodb transact-write-items`".to_owned());
    }
    let is_batch = record.values().any(|requests| requests[0].get("PutRequest").is_some());
    let path = match ["RequestItems", "Responses"].into_iter().find(|name| record.contains_key(*name)) {
        Some(name) => name,
        None if is_batch => "",
        None => return None,
    };
    Some(format!("the batch is for several tables: `jq '.{path}[\"TABLE\"]' FILE` extracts the items of one"))
}

/// Returns advice for an item whose `key` has the wrong type. `name` is the key's name in the file.
pub(super) fn for_type(item: &Item, key: &KeyAttribute, name: &str) -> Option<String> {
    match item.get(&key.name)? {
        value @ (AttributeValue::S(_) | AttributeValue::N(_) | AttributeValue::B(_)) => {
            let kind = value.type_name();
            (kind != key.kind.type_name())
                .then(|| format!("`create TABLE --key {name}:{kind}` makes a table for such keys"))
        }
        AttributeValue::M(fields) if fields.len() == 1 && fields.contains_key("$oid") => {
            Some(format!("`jq -c '.{name} |= .\"$oid\"' FILE` makes texts of such keys"))
        }
        AttributeValue::M(rows) => {
            let is_column =
                |value: &AttributeValue| matches!(value, AttributeValue::M(other) if other.keys().eq(rows.keys()));
            item.iter().all(|(_, value)| is_column(value)).then(|| {
                "the file holds columns instead of records: pandas writes records with `to_json(FILE, orient=\"records\")`"
                    .to_owned()
            })
        }
        _ => None,
    }
}
