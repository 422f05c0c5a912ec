//! The requests for a table that changes, and what their responses say about that table.
//!
//! A function that reads a response returns `None` for a failure that clients retry.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};
use slipring_client::CallError;
use slipring_http::dynamodb::{ApiError, Operation, Reply};
use slipring_item::{AttributeValue, Distance, Item, SettingChange, TableName, VectorIndex};
use slipring_messages::client::{GetError, GetReply, PutError, PutReply};
use slipring_metadata::TableChange;

use super::index_changes::addition;
use crate::checkers::table_history::{Answer, Scope};

pub(crate) const TTL_ATTRIBUTE: &str = "expiry";

const GLOBAL_INDEX: &str = "by-shelf";
const VECTOR_INDEX: &str = "by-point";

/// All items have this key in the global index.
const SHELF: &str = "top";

/// The most items that a vector search returns.
const NEAREST_MAX: usize = 100;

/// A read of the DynamoDB API. A number names an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    ConsistentGet(usize),
    ConsistentScan,
    Get(usize),
    Query(usize),
    Scan,
    IndexQuery,
    IndexScan,
    VectorSearch,
    DescribeTable,
    DescribeTimeToLive,
    ListTables,
}

impl Read {
    pub(crate) const OF_INDEXES: [Self; 3] = [Self::IndexQuery, Self::IndexScan, Self::VectorSearch];
    pub(crate) const OF_METADATA: [Self; 3] = [Self::DescribeTable, Self::DescribeTimeToLive, Self::ListTables];

    pub(crate) fn of_table(item: usize) -> [Self; 5] {
        [Self::ConsistentGet(item), Self::ConsistentScan, Self::Get(item), Self::Query(item), Self::Scan]
    }

    pub(crate) fn is_eventually_consistent(self) -> bool {
        matches!(self, Self::Get(_) | Self::Query(_) | Self::Scan) || Self::OF_INDEXES.contains(&self)
    }

    pub(crate) fn request(self, table: &str) -> (Operation, Json) {
        let (operation, mut body) = match self {
            Self::ConsistentGet(item) => (Operation::GetItem, json!({ "Key": api_key(item), "ConsistentRead": true })),
            Self::ConsistentScan => (Operation::Scan, json!({ "ConsistentRead": true })),
            Self::Get(item) => (Operation::GetItem, json!({ "Key": api_key(item) })),
            Self::Query(item) => (Operation::Query, key_condition("key", &item.to_string())),
            Self::Scan => (Operation::Scan, json!({})),
            Self::IndexQuery => {
                let mut body = key_condition("shelf", SHELF);
                body["IndexName"] = json!(GLOBAL_INDEX);
                (Operation::Query, body)
            }
            Self::IndexScan => (Operation::Scan, json!({ "IndexName": GLOBAL_INDEX })),
            Self::VectorSearch => {
                let body = json!({ "IndexName": VECTOR_INDEX, "SearchVector": [{ "N": "1" }], "TopK": NEAREST_MAX });
                (Operation::SearchVectors, body)
            }
            Self::DescribeTable => (Operation::DescribeTable, json!({})),
            Self::DescribeTimeToLive => (Operation::DescribeTimeToLive, json!({})),
            Self::ListTables => return (Operation::ListTables, json!({})),
        };
        body["TableName"] = json!(table);
        (operation, body)
    }

    pub(crate) fn answer(self, table: &str, response: Result<Reply, ApiError>) -> Option<Answer> {
        let reply = match response {
            Ok(reply) => reply,
            Err(error) => return of_api_error(&error),
        };
        let body: Json = serde_json::from_slice(reply.as_bytes()).unwrap_or_default();
        let understood = self.of_body(table, &body);
        Some(understood.unwrap_or_else(|| Answer::Unexpected(body.to_string())))
    }

    /// Returns `None` if the body is malformed.
    fn of_body(self, table: &str, body: &Json) -> Option<Answer> {
        match self {
            Self::ConsistentGet(item) | Self::Get(item) => of_items(Scope::One(item), body.get("Item")),
            Self::Query(item) => of_page(Scope::One(item), body),
            Self::ConsistentScan | Self::Scan | Self::IndexQuery | Self::IndexScan => of_page(Scope::All, body),
            Self::VectorSearch => {
                let results = body["SearchResults"].as_array()?;
                let scope = if results.len() < NEAREST_MAX { Scope::All } else { Scope::Partial };
                of_items(scope, results.iter().map(|result| &result["Item"]))
            }
            Self::DescribeTable => {
                let incarnation = body["Table"]["CreationDateTime"].as_f64()? as u32;
                let has_indexes = body["Table"]["GlobalSecondaryIndexes"].is_array();
                Some(Answer::Described { incarnation, has_indexes })
            }
            Self::DescribeTimeToLive => {
                let status = body["TimeToLiveDescription"]["TimeToLiveStatus"].as_str()?;
                Some(Answer::Expires(status == "ENABLED"))
            }
            Self::ListTables => {
                let is_listed = body["TableNames"].as_array()?.contains(&json!(table));
                Some(if is_listed { Answer::TableExists } else { Answer::NoTable })
            }
        }
    }
}

/// Returns the creation time by which `DescribeTable` tells an incarnation.
pub(crate) fn created_ms(incarnation: u32) -> u64 {
    u64::from(incarnation) * 1_000
}

pub(crate) fn index_additions(table: &TableName) -> Vec<TableChange> {
    let index = VectorIndex::new(VECTOR_INDEX.to_owned(), "point".to_owned(), 1, Distance::Euclidean);
    vec![
        TableChange::Configure { table: table.clone(), changes: vec![addition(GLOBAL_INDEX, "shelf")] },
        TableChange::AddVectorIndex { table: table.clone(), index },
    ]
}

pub(crate) fn index_drops(table: &TableName) -> Vec<TableChange> {
    let changes = vec![SettingChange::DropIndex(GLOBAL_INDEX.to_owned())];
    vec![
        TableChange::Configure { table: table.clone(), changes },
        TableChange::DropVectorIndex { table: table.clone(), index: VECTOR_INDEX.to_owned() },
    ]
}

pub(crate) fn api_key(item: usize) -> Json {
    json!({ "key": { "S": item.to_string() } })
}

pub(crate) fn api_item(item: usize, expiry_s: Option<u64>) -> Json {
    let mut attributes = api_key(item);
    attributes["shelf"] = json!({ "S": SHELF });
    attributes["point"] = json!({ "L": [{ "N": "1" }] });
    if let Some(expiry_s) = expiry_s {
        attributes[TTL_ATTRIBUTE] = json!({ "N": expiry_s.to_string() });
    }
    attributes
}

pub(crate) fn native_item(item: usize) -> Item {
    Item::from_iter([
        ("key", AttributeValue::S(item.to_string())),
        ("shelf", AttributeValue::S(SHELF.to_owned())),
        ("point", AttributeValue::L(vec![AttributeValue::N(1_i64.into())])),
    ])
}

pub(crate) fn number_of(item: &Item) -> Option<usize> {
    match item.get("key")? {
        AttributeValue::S(key) => key.parse().ok(),
        _ => None,
    }
}

fn key_condition(attribute: &str, value: &str) -> Json {
    json!({
        "KeyConditionExpression": "#name = :value",
        "ExpressionAttributeNames": { "#name": attribute },
        "ExpressionAttributeValues": { ":value": { "S": value } },
    })
}

fn of_page(scope: Scope, body: &Json) -> Option<Answer> {
    let scope = if body["LastEvaluatedKey"].is_null() { scope } else { Scope::Partial };
    of_items(scope, body["Items"].as_array()?)
}

fn of_items<'a>(scope: Scope, items: impl IntoIterator<Item = &'a Json>) -> Option<Answer> {
    let mut found = BTreeSet::new();
    for item in items {
        let key = item["key"]["S"].as_str()?;
        found.insert(key.parse().ok()?);
    }
    Some(Answer::Items { scope, found })
}

fn of_api_error(error: &ApiError) -> Option<Answer> {
    match error {
        ApiError::ServiceUnavailable { .. } | ApiError::InternalServerError { .. } | ApiError::Throttling { .. } => {
            None
        }
        ApiError::Validation { message } if message.contains("backfilling") => None,
        ApiError::Validation { message } if message.contains("the specified index") => Some(Answer::NoIndex),
        ApiError::ResourceNotFound { .. } => Some(Answer::NoTable),
        _ => Some(Answer::Unexpected(error.to_string())),
    }
}

pub(crate) fn of_api_write(response: Result<Reply, ApiError>) -> Option<Answer> {
    match response {
        Ok(_) => Some(Answer::TableExists),
        Err(error) => of_api_error(&error),
    }
}

pub(crate) fn of_native_put(response: Result<PutReply, CallError<PutError>>) -> Option<Answer> {
    match response {
        Ok(_) => Some(Answer::TableExists),
        Err(CallError::Refused(PutError::NoSuchTable { .. })) => Some(Answer::NoTable),
        Err(CallError::Refused(
            error @ (PutError::InvalidItem { .. } | PutError::InvalidKey { .. } | PutError::InvalidQuorum(_)),
        )) => Some(Answer::Unexpected(error.to_string())),
        Err(_) => None,
    }
}

pub(crate) fn of_native_get(item: usize, response: Result<GetReply, CallError<GetError>>) -> Option<Answer> {
    match response {
        Ok(reply) => {
            let is_found = reply.versions.iter().any(|version| version.value.is_some());
            let found = BTreeSet::from_iter(is_found.then_some(item));
            Some(Answer::Items { scope: Scope::One(item), found })
        }
        Err(CallError::Refused(GetError::NoSuchTable { .. })) => Some(Answer::NoTable),
        Err(CallError::Refused(error @ (GetError::InvalidKey { .. } | GetError::InvalidQuorum(_)))) => {
            Some(Answer::Unexpected(error.to_string()))
        }
        Err(_) => None,
    }
}
