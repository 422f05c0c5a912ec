//! Creates the table of the workloads, or checks that it exists and fits.

use std::io::{self, Write as _};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::args::{Workload, WorkloadName};
use crate::connections::{BUFFER_BYTES, read_available};
use crate::failure::Failure;
use crate::http::Response;
use crate::item_requests::head;
use crate::peers::connect;

/// How long a new table may take to become active, and how often it is described meanwhile.
const CREATION_TIMEOUT: Duration = Duration::from_secs(120);
const CREATION_POLL: Duration = Duration::from_millis(200);

/// Creates the table unless it exists, and then waits until it and its index are active.
pub fn create_if_missing(options: &Workload) -> Result<(), Failure> {
    if !is_missing(options)? {
        return Ok(());
    }
    let created = call(options, "CreateTable", &definition(&options.table))?;
    if let Some(error) = error_of(&created).filter(|error| *error != "ResourceInUseException") {
        let message = message_of(&created).unwrap_or(error);
        return Err(unusable(options, &format!("could not be created: {message}")));
    }
    let began = Instant::now();
    while !is_active(&describe(options)?["Table"]) {
        if began.elapsed() > CREATION_TIMEOUT {
            return Err(unusable(options, "has not become active in time"));
        }
        thread::sleep(CREATION_POLL);
    }
    Ok(())
}

/// Fails if the server says that the table is missing, because every request of a run would fail.
pub fn check_exists(options: &Workload) -> Result<(), Failure> {
    if is_missing(options)? {
        return Err(unusable(options, "does not exist: create it with `slipring-bench workload --load`"));
    }
    Ok(())
}

/// Fails if the table's name or definition would make every request fail. Other errors are left to
/// the requests, which report them.
fn is_missing(options: &Workload) -> Result<bool, Failure> {
    let described = describe(options)?;
    match error_of(&described) {
        Some("ResourceNotFoundException") => Ok(true),
        Some(error @ "ValidationException") => {
            let message = message_of(&described).unwrap_or(error);
            Err(unusable(options, &format!("cannot be used: {message}")))
        }
        _ => check_definition(options, &described["Table"]).map(|()| false),
    }
}

fn check_definition(options: &Workload, table: &Json) -> Result<(), Failure> {
    let Some(keys) = table["KeySchema"].as_array() else { return Ok(()) };
    if !keys.iter().map(|key| &key["AttributeName"]).eq(["id", "slot"]) {
        return Err(unusable(options, "must have the partition key `id` and the sort key `slot`"));
    }
    let mut indexes = table["GlobalSecondaryIndexes"].as_array().into_iter().flatten();
    if options.name == Some(WorkloadName::IndexQuery) && !indexes.any(|index| index["IndexName"] == "by-tag") {
        return Err(unusable(options, "lacks the global index `by-tag`"));
    }
    Ok(())
}

fn describe(options: &Workload) -> Result<Json, Failure> {
    call(options, "DescribeTable", &json!({"TableName": options.table}))
}

fn is_active(table: &Json) -> bool {
    let mut indexes = table["GlobalSecondaryIndexes"].as_array().into_iter().flatten();
    table["TableStatus"] == "ACTIVE" && indexes.all(|index| index["IndexStatus"] == "ACTIVE")
}

fn definition(table: &str) -> Json {
    json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "slot", "KeyType": "RANGE"}],
        "AttributeDefinitions": [
            {"AttributeName": "id", "AttributeType": "S"},
            {"AttributeName": "slot", "AttributeType": "N"},
            {"AttributeName": "tag", "AttributeType": "S"},
        ],
        "GlobalSecondaryIndexes": [{
            "IndexName": "by-tag",
            "KeySchema": [{"AttributeName": "tag", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }],
    })
}

/// Returns the name of the error in a reply, without its namespace.
fn error_of(reply: &Json) -> Option<&str> {
    reply["__type"].as_str()?.rsplit('#').next()
}

fn message_of(reply: &Json) -> Option<&str> {
    reply["message"].as_str().or(reply["Message"].as_str())
}

fn unusable(options: &Workload, reason: &str) -> Failure {
    Failure::Table { table: options.table.clone(), reason: reason.to_owned() }
}

/// Sends one request to the first address. Returns the JSON of its reply, or null for other text.
fn call(options: &Workload, operation: &str, body: &Json) -> Result<Json, Failure> {
    let streams = connect(&options.peer.connect, 1)?;
    let body = body.to_string();
    let request = head(&options.peer, operation, body.len()) + &body;
    let exchange = || {
        (&streams[0]).write_all(request.as_bytes())?;
        let (mut came, mut buffer) = (Vec::new(), vec![0; BUFFER_BYTES]);
        loop {
            let is_open = read_available(&streams[0], &mut came, &mut buffer, false)?;
            match Response::front_of(&came) {
                Some(response) => return Ok(response.json()),
                None if is_open => {}
                None => return Err(io::ErrorKind::UnexpectedEof.into()),
            }
        }
    };
    exchange().map_err(Failure::io(&format!("asking for {operation}")))
}
