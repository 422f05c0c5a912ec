//! Records in DynamoDB JSON, as AWS's tools write them. Each value is tagged with its type.
//!
//! ```text
//!   {"id": {"S": "a"}, "n": {"N": "1"}}                 items of `aws dynamodb scan` and `query`
//!   {"Item": {"id": {"S": "a"}, "n": {"N": "1"}}}       lines of an export to S3
//!   {"PutRequest": {"Item": {"id": {"S": "a"}, ...}}}   requests of `batch-write-item`
//! ```
//!
//! A key is a string, a number or bytes, but never an object. So a record is in DynamoDB JSON if
//! its key attribute is an object with one of these three types as its only member. No valid plain
//! record matches that.

use serde_json::{Map, Value, json};
use slipring_item::{AttributeValue, value_from_dynamodb_json};
use slipring_util::record_reader::has_too_many_values;

use crate::cli::json_text;

/// Reads a cell of the AWS console's CSV, which has no tag for the cell's own type: a list such as
/// `[{"S":"a"}]`, a map such as `{"n":{"N":"1"}}`, or a set such as `{"a","b"}`. An empty list or
/// map is left to plain JSON.
pub(super) fn console_cell(cell: &str) -> Option<AttributeValue> {
    let cell = cell.trim();
    if !cell.starts_with(['[', '{']) || has_too_many_values(cell.as_bytes()) {
        return None;
    }
    let tagged = match json_text::parse(cell) {
        Ok(Value::Array(elements)) if !elements.is_empty() => json!({"L": elements}),
        Ok(Value::Object(members)) if !members.is_empty() => json!({"M": members}),
        Ok(_) => return None,
        Err(_) => tagged_set(cell)?,
    };
    value_from_dynamodb_json(&tagged).ok()
}

fn tagged_set(cell: &str) -> Option<Value> {
    let listed = cell.strip_prefix('{')?.strip_suffix('}')?;
    let elements: Vec<Value> = serde_json::from_str(&format!("[{listed}]")).ok()?;
    if elements.iter().all(Value::is_number) {
        let numbers: Vec<String> = elements.iter().map(Value::to_string).collect();
        Some(json!({"NS": numbers}))
    } else {
        Some(json!({"SS": elements}))
    }
}

/// Returns the attributes of a record in DynamoDB JSON, or any other record unchanged as the error.
pub(crate) fn typed(mut record: Map<String, Value>, key: &str) -> Result<Map<String, Value>, Map<String, Value>> {
    if is_typed(&record, key) {
        return Ok(record);
    }
    if !enclosed(&record).is_some_and(|item| is_typed(item, key)) {
        return Err(record);
    }
    match record.remove("Item").or_else(|| record.get_mut("PutRequest")?.get_mut("Item").map(Value::take)) {
        Some(Value::Object(item)) => Ok(item),
        _ => Err(record),
    }
}

/// The item within a line of an export or a request.
fn enclosed(record: &Map<String, Value>) -> Option<&Map<String, Value>> {
    let in_request = || record.get("PutRequest")?.get("Item");
    record.get("Item").or_else(in_request)?.as_object()
}

/// Returns the record's attributes, unwrapping an `Item` or a `PutRequest`.
pub(super) fn attributes(record: &Map<String, Value>) -> &Map<String, Value> {
    enclosed(record).filter(|_| record.len() == 1).unwrap_or(record)
}

fn is_typed(record: &Map<String, Value>, key: &str) -> bool {
    let Some(Value::Object(value)) = record.get(key) else { return false };
    value.len() == 1 && ["S", "N", "B"].iter().any(|kind| matches!(value.get(*kind), Some(Value::String(_))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_attributes_of_a_request_are_those_of_its_item() {
        let names = |text: &str| {
            let record: Map<String, Value> = serde_json::from_str(text).unwrap();
            attributes(&record).keys().cloned().collect::<Vec<_>>()
        };
        assert_eq!(names(r#"{"PutRequest": {"Item": {"Id": {"N": "1"}, "Title": {"S": "a"}}}}"#), ["Id", "Title"]);
        assert_eq!(names(r#"{"Item": {"Id": {"N": "1"}}}"#), ["Id"]);
        assert_eq!(names(r#"{"Item": {"size": 3}, "order": 7}"#), ["Item", "order"], "a record with such a name");
    }
}
