//! The table of the overload phase, and its requests. Each item is written once.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_item::{StreamSettings, StreamView, TableSettings};
use slipring_metadata::TableChange;

use super::variant::{Overload, Writes};
use crate::liveness::requests::schema;

pub(super) const TABLE: &str = "flooded";

const STREAM: StreamSettings = StreamSettings { view: StreamView::NewAndOldImages, shards: 4, created_ms: 1 };

pub(super) fn creation(overload: Overload) -> TableChange {
    let mut table = schema(TABLE);
    if overload.writes != Writes::Indexes {
        table.settings = TableSettings::default();
    }
    if overload.has_leaders {
        table = table.with_leader();
    }
    match overload.writes {
        Writes::Stream => TableChange::CreateWithStream(table, STREAM),
        _ => TableChange::Create(table),
    }
}

/// The keys of the items that the write with this number puts.
pub(super) fn keys_of(overload: Overload, write: usize) -> Vec<String> {
    let items = if overload.writes == Writes::Transactions { 2 } else { 1 };
    (0..items).map(|item| format!("w{write}.{item}")).collect()
}

/// Formats its JSON by hand, because escaping the padding would take most of a phase's real time.
pub(super) fn write(overload: Overload, number: usize) -> (Operation, Bytes) {
    let padding = "x".repeat(overload.item_bytes());
    let put = |key: &String| {
        let key = json!({ "S": key });
        let item = format!(r#"{{"shelf":{key},"key":{key},"tag":{key},"padding":{{"S":"{padding}"}}}}"#);
        format!(r#"{{"TableName":"{TABLE}","Item":{item}}}"#)
    };
    let keys = keys_of(overload, number);
    if overload.writes != Writes::Transactions {
        return (Operation::PutItem, put(&keys[0]).into());
    }
    let actions: Vec<String> = keys.iter().map(|key| format!(r#"{{"Put":{}}}"#, put(key))).collect();
    let body = format!(r#"{{"ClientRequestToken":"w{number}","TransactItems":[{}]}}"#, actions.join(","));
    (Operation::TransactWriteItems, body.into())
}

pub(super) fn get(key: &str, is_consistent: bool) -> (Operation, Bytes) {
    let key = json!({ "shelf": { "S": key }, "key": { "S": key } });
    let body = json!({ "TableName": TABLE, "Key": key, "ConsistentRead": is_consistent });
    (Operation::GetItem, body.to_string().into())
}

/// A page of the keys in the table or in one of its indexes.
pub(super) fn scan_keys(index: Option<&str>, after: &Json) -> String {
    let scan = json!({
        "TableName": TABLE,
        "IndexName": index,
        "ConsistentRead": index.is_none(),
        "ProjectionExpression": "shelf",
        "ExclusiveStartKey": after,
    });
    scan.to_string()
}
