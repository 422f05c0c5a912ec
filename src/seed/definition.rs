//! Turns the definition of one table into the requests that set it up.

use serde_json::{Map, Value, json};

use crate::http::dynamodb::{ApiError, Operation, Request};

/// Members of `describe-table`'s output that report a state, and so are dropped without a warning.
const STATES: [&str; 18] = [
    "Backfilling",
    "CreationDateTime",
    "IndexArn",
    "IndexSizeBytes",
    "IndexStatus",
    "ItemCount",
    "LastDecreaseDateTime",
    "LastIncreaseDateTime",
    "LatestStreamArn",
    "LatestStreamLabel",
    "NumberOfDecreasesToday",
    "RestoreSummary",
    "Status",
    "TableArn",
    "TableId",
    "TableSizeBytes",
    "TableStatus",
    "WarmThroughput",
];

/// The members of a `CreateTable` request, and perhaps others.
pub(super) type Members = Map<String, Value>;

pub(super) struct Definition {
    pub(super) name: String,
    /// `CreateTable`, and then the requests for settings that it does not take.
    pub(super) requests: Vec<Request>,
    /// The members that no request applies.
    pub(super) ignored: Vec<String>,
}

impl Definition {
    pub(super) fn of(mut members: Members) -> Result<Self, ApiError> {
        let expiry = members.remove("TimeToLiveSpecification");
        let mut create = Value::Object(members);
        let ignored = Operation::CreateTable.conform(&mut create);
        let mut requests = vec![Request::read(Operation::CreateTable, create.to_string().as_bytes())?];
        let name = create["TableName"].as_str().unwrap_or_default().to_owned();
        if let Some(expiry) = expiry.filter(|expiry| expiry["Enabled"] != false && expiry["Enabled"] != "false") {
            let update = json!({"TableName": name, "TimeToLiveSpecification": expiry});
            requests.push(Request::read(Operation::UpdateTimeToLive, update.to_string().as_bytes())?);
        }
        Ok(Self { name, requests, ignored })
    }
}

/// Converts the description of a table to a request, and returns a request as it is.
pub(super) fn as_request(mut members: Members) -> Members {
    match members.remove("Table").or_else(|| members.remove("TableDescription")) {
        Some(Value::Object(description)) => of_description(description),
        _ if members.contains_key("TableStatus") => of_description(members),
        _ => members,
    }
}

fn of_description(mut table: Members) -> Members {
    for (summary, member) in [("BillingModeSummary", "BillingMode"), ("TableClassSummary", "TableClass")] {
        if let Some(summary) = table.remove(summary) {
            table.insert(member.to_owned(), summary[member].clone());
        }
    }
    for state in STATES {
        remove_everywhere(&mut table, state);
    }
    // DynamoDB Local has no billing summary. A table that is billed per request shows zero units.
    let has_units = table.get("ProvisionedThroughput").is_some_and(|units| units["ReadCapacityUnits"] != 0);
    if !has_units || table.get("BillingMode").is_some_and(|mode| mode == "PAY_PER_REQUEST") {
        bill_per_request(&mut table);
    }
    table
}

pub(super) fn bill_per_request(table: &mut Members) {
    table.insert("BillingMode".to_owned(), "PAY_PER_REQUEST".into());
    remove_everywhere(table, "ProvisionedThroughput");
}

fn remove_everywhere(members: &mut Members, name: &str) {
    members.remove(name);
    for value in members.values_mut() {
        let nested = match value {
            Value::Array(elements) => elements.as_mut_slice(),
            value => std::slice::from_mut(value),
        };
        for members in nested.iter_mut().filter_map(Value::as_object_mut) {
            remove_everywhere(members, name);
        }
    }
}
