//! Turns the definition of one table into the requests that set it up.

use serde_json::{Map, Value, json};
use slipring_http::dynamodb::{ApiError, Operation, Request};
use slipring_messages::index::IS_COPY;

use super::unknown::text_of;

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
    /// Takes the members of `CreateTable`, and the properties of CloudFormation where they differ.
    pub(super) fn of(mut members: Members) -> Result<Self, ApiError> {
        let expiry = members.remove("TimeToLiveSpecification");
        let mut ignored = drop_ineffective(&mut members);
        complete(&mut members);
        let mut create = Value::Object(members);
        ignored.extend(Operation::CreateTable.conform(&mut create));
        let mut requests = vec![Request::read(Operation::CreateTable, create.to_string().as_bytes())?];
        let name = create["TableName"].as_str().unwrap_or_default().to_owned();
        let mut update = json!({"TableName": name, "TimeToLiveSpecification": expiry});
        ignored.extend(Operation::UpdateTimeToLive.conform(&mut update));
        if expiry.is_some() && update["TimeToLiveSpecification"]["Enabled"] != false {
            requests.push(Request::read(Operation::UpdateTimeToLive, update.to_string().as_bytes())?);
        }
        Ok(Self { name, requests, ignored })
    }
}

/// Names a table after its logical id or its file, unless it has a name.
pub(super) fn name_after(id: &str, table: &mut Members) {
    // The name of a table has at least three characters.
    table.entry("TableName").or_insert_with(|| format!("{id:_<3}").into());
}

/// Removes what `CreateTable` would refuse although a test does not need it, and returns its names.
fn drop_ineffective(table: &mut Members) -> Vec<String> {
    let mut names = vec!["ResourcePolicy"];
    // That is CloudFormation's spelling.
    if table.get("SSESpecification").is_some_and(|encryption| encryption.get("SSEEnabled").is_some()) {
        names.push("SSESpecification");
    }
    names.retain(|name| table.remove(*name).is_some());
    names.into_iter().map(str::to_owned).collect()
}

/// Fills in what CloudFormation leaves implicit, and leaves out what it allows to be empty.
fn complete(table: &mut Members) {
    let is_empty = |value: &Value| *value == json!([]) || *value == json!({});
    table.retain(|_, value| !is_empty(value));
    remove_everywhere(table, &|name, value| name == "NonKeyAttributes" && is_empty(value));
    if let Some(Value::Object(stream)) = table.get_mut("StreamSpecification") {
        let has_view = stream.contains_key("StreamViewType");
        stream.entry("StreamEnabled").or_insert(has_view.into());
    }
    if let Some(Value::Object(tags)) = table.get("Tags") {
        let tags = tags.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect();
        table.insert("Tags".to_owned(), tags);
    }
    if !is_provisioned(table) {
        table.insert("BillingMode".to_owned(), "PAY_PER_REQUEST".into());
        remove_everywhere(table, &|name, _| name == "ProvisionedThroughput");
    }
}

/// A table that is billed per request may show zero units, and a template's units may be unknown.
fn is_provisioned(table: &Members) -> bool {
    let has_units = |units: Option<&Value>| {
        let is_positive = |name| units.is_some_and(|units| text_of(&units[name]).parse().is_ok_and(|n: u64| n > 0));
        is_positive("ReadCapacityUnits") && is_positive("WriteCapacityUnits")
    };
    let mut indexes = table.get("GlobalSecondaryIndexes").and_then(Value::as_array).into_iter().flatten();
    table.get("BillingMode").is_none_or(|mode| mode != "PAY_PER_REQUEST")
        && has_units(table.get("ProvisionedThroughput"))
        && indexes.all(|index| has_units(index.get("ProvisionedThroughput")))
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
    remove_everywhere(&mut table, &|name, _| STATES.contains(&name));
    // The table exists, so it is copied even if a request for a new one would be refused.
    let is_out_of_range = |units: &Value| units.as_i64().is_some_and(|units| units == 0 || units < -1);
    remove_everywhere(&mut table, &|name, value| name.ends_with("RequestUnits") && is_out_of_range(value));
    table.insert(IS_COPY.to_owned(), true.into());
    table
}

fn remove_everywhere(members: &mut Members, is_unwanted: &impl Fn(&str, &Value) -> bool) {
    members.retain(|name, value| !is_unwanted(name, value));
    for value in members.values_mut() {
        let nested = match value {
            Value::Array(elements) => elements.as_mut_slice(),
            value => std::slice::from_mut(value),
        };
        for members in nested.iter_mut().filter_map(Value::as_object_mut) {
            remove_everywhere(members, is_unwanted);
        }
    }
}
