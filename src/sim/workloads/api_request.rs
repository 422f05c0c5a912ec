//! Requests of the DynamoDB API on one item: their JSON, and what their answers say about the item.
//!
//! Every write stores its own number in the item, and every request that can return the item asks
//! for it. So most answers name the exact state that the request met.

use std::fmt;

use serde_json::{Value as Json, json};
use slipring_client::CallError;
use slipring_http::dynamodb::{ApiError, Operation, Reply};
use slipring_item::{AttributeValue, Conflict, Item, Key, KeyAttribute, KeyKind, KeyValue, TableName, TableSchema};
use slipring_messages::TraceId;
use slipring_messages::client::{Delete, Put, PutError, WriteOutcome};

use crate::checkers::linearizability::{Effect, Precondition, State, Value};

/// The table of the items.
pub(crate) const TABLE: &str = "registers";

/// The schema of [`TABLE`]: the last write wins, and the key is the string `id`.
pub(crate) fn table_schema() -> Option<TableSchema> {
    let (name, partition_key) = (TableName::new(TABLE).ok()?, KeyAttribute { name: "id".to_owned(), kind: KeyKind::S });
    Some(TableSchema { name, partition_key, conflict: Conflict::Lww, ..TableSchema::kv() })
}

/// A request on one item.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ItemRequest {
    pub(crate) effect: Effect,
    pub(crate) condition: Precondition,
    /// Whether it is the only action of a `TransactWriteItems`. There, [`Effect::Keep`] is a
    /// `ConditionCheck`; elsewhere it is a consistent `GetItem`.
    pub(crate) in_transaction: bool,
    /// Whether it is sent in the native protocol instead. Only a plain put or delete can be.
    pub(crate) is_native: bool,
}

/// The meaning of a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestOutcome {
    /// The request took effect, in a state that meets this precondition.
    Done(Precondition),
    /// The condition failed, because the item was in this state.
    ConditionFailed(State),
    /// The request did not take effect, and may be sent again.
    Refused,
    /// The transaction has had its token, and was cancelled for a conflict or for lack of time.
    Cancelled,
    /// The node does not know whether the request has taken effect.
    Failed,
    /// No answer has come. The request may take effect, now or later.
    Unknown,
    /// The API must not answer this request like that.
    Unexpected(String),
}

impl ItemRequest {
    pub(crate) const READ: Self =
        Self { effect: Effect::Keep, condition: Precondition::Any, in_transaction: false, is_native: false };

    /// Whether this is a put or a delete without a condition, outside a transaction.
    pub(crate) fn is_plain_write(self) -> bool {
        matches!(self.effect, Effect::Put | Effect::Delete)
            && self.condition == Precondition::Any
            && !self.in_transaction
    }

    /// Whether the operation with this number has a token. That sends a transaction to the leader
    /// of its record, and makes all its attempts one operation.
    pub(crate) fn has_token(self, number: usize) -> bool {
        self.in_transaction && number.is_multiple_of(2)
    }

    pub(crate) fn operation(self) -> Operation {
        match self.effect {
            _ if self.in_transaction => Operation::TransactWriteItems,
            Effect::Keep => Operation::GetItem,
            Effect::Put => Operation::PutItem,
            Effect::Delete => Operation::DeleteItem,
            Effect::Add => Operation::UpdateItem,
        }
    }

    /// The name of the request as an action of a transaction.
    fn action(self) -> &'static str {
        match self.effect {
            Effect::Keep => "ConditionCheck",
            Effect::Put => "Put",
            Effect::Delete => "Delete",
            Effect::Add => "Update",
        }
    }

    /// The body of the request for the item `id`, as the operation with this number.
    pub(crate) fn body(self, id: &str, number: usize) -> Json {
        let mut body = json!({ "TableName": TABLE });
        match self.effect {
            Effect::Put => body["Item"] = json!({ "id": { "S": id }, "writer": n(number), "additions": n(0) }),
            Effect::Keep | Effect::Delete | Effect::Add => body["Key"] = json!({ "id": { "S": id } }),
        }
        if self.effect == Effect::Add {
            body["UpdateExpression"] = json!("SET writer = :number ADD additions :one");
            body["ExpressionAttributeValues"] = json!({ ":number": n(number), ":one": n(1) });
        }
        if let Precondition::Is(state) = self.condition {
            add_condition(&mut body, state);
        }
        match self.operation() {
            Operation::TransactWriteItems => {
                body = json!({ "TransactItems": [{ self.action(): body }] });
                if self.has_token(number) {
                    body["ClientRequestToken"] = json!(format!("{id}/{number}"));
                }
            }
            Operation::GetItem => body["ConsistentRead"] = json!(true),
            Operation::UpdateItem => body["ReturnValues"] = json!("ALL_OLD"),
            // Puts and deletes request no return values, because that might change their code path.
            _ => {}
        }
        body
    }

    /// Reads the answer from its JSON, as a client does.
    pub(crate) fn answer(self, response: &Result<Reply, ApiError>) -> RequestOutcome {
        let bytes = response.as_ref().map_or_else(ApiError::to_json, |reply| reply.as_bytes().to_vec());
        let understood = serde_json::from_slice(&bytes).ok().and_then(|body| match response {
            Ok(_) => self.success(&body),
            Err(error) => self.failure(error, &body),
        });
        understood.unwrap_or_else(|| RequestOutcome::Unexpected(String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn success(self, body: &Json) -> Option<RequestOutcome> {
        let met = match self.operation() {
            Operation::GetItem => Precondition::Is(state(&body["Item"])?),
            Operation::UpdateItem => Precondition::Is(state(&body["Attributes"])?),
            _ => self.condition,
        };
        [Precondition::Any, met].contains(&self.condition).then_some(RequestOutcome::Done(met))
    }

    fn failure(self, error: &ApiError, body: &Json) -> Option<RequestOutcome> {
        let reason = &body["CancellationReasons"][0];
        match error {
            ApiError::ConditionalCheckFailed { .. } => self.condition_failed(&body["Item"]),
            ApiError::TransactionCanceled { .. } => match reason["Code"].as_str()? {
                "ConditionalCheckFailed" => self.condition_failed(&reason["Item"]),
                "TransactionConflict" | "ThrottlingError" => Some(RequestOutcome::Cancelled),
                _ => None,
            },
            ApiError::TransactionConflict | ApiError::Throttling { .. } => Some(RequestOutcome::Refused),
            ApiError::InternalServerError { .. }
            | ApiError::ServiceUnavailable { .. }
            | ApiError::TransactionInProgress => Some(RequestOutcome::Failed),
            _ => None,
        }
    }

    /// Returns `None` if the item that came with the refusal meets the condition.
    fn condition_failed(self, item: &Json) -> Option<RequestOutcome> {
        let found = state(item)?;
        let is_met = [Precondition::Any, Precondition::Is(found)].contains(&self.condition);
        (!is_met).then_some(RequestOutcome::ConditionFailed(found))
    }
}

/// The put of the native protocol for the item `id`, as the operation with this number.
pub(crate) fn native_put(trace: TraceId, id: &str, number: usize) -> Put {
    let whole = |number: usize| AttributeValue::N((number as u64).into());
    let id = AttributeValue::S(id.to_owned());
    let item = Item::from_iter([("id", id), ("writer", whole(number)), ("additions", whole(0))]).to_bytes();
    Put { trace, table: TABLE.to_owned(), item, context: None, ttl_ms: None, w: None, timeout_ms: None }
}

/// The delete of the native protocol for the item `id`.
pub(crate) fn native_delete(trace: TraceId, id: &str) -> Delete {
    let key = Key { partition: KeyValue::S(id.to_owned()), sort: None }.to_bytes();
    Delete { trace, table: TABLE.to_owned(), key, context: None, w: None, timeout_ms: None }
}

/// The meaning of an error of a native put or delete.
pub(crate) fn native_failure(error: &CallError<PutError>) -> RequestOutcome {
    let CallError::Refused(refusal) = error else { return RequestOutcome::Unknown };
    match refusal {
        PutError::QuorumNotReached { outcome: WriteOutcome::Unknown, .. } => RequestOutcome::Failed,
        PutError::QuorumNotReached { outcome: WriteOutcome::NotApplied, .. }
        | PutError::NoSuchTable { .. }
        | PutError::Overloaded(_)
        | PutError::Refused(_)
        | PutError::CannotReadFirst(_)
        | PutError::RingMoved => RequestOutcome::Refused,
        _ => RequestOutcome::Unexpected(refusal.to_string()),
    }
}

fn add_condition(body: &mut Json, state: State) {
    body["ReturnValuesOnConditionCheckFailure"] = json!("ALL_OLD");
    let Some(Value { writer, count }) = state else {
        body["ConditionExpression"] = json!("attribute_not_exists(id)");
        return;
    };
    body["ConditionExpression"] = json!("writer = :writer AND additions = :additions");
    body["ExpressionAttributeValues"][":writer"] = n(writer);
    body["ExpressionAttributeValues"][":additions"] = n(count);
}

/// An attribute value of the type `N`.
fn n(number: impl ToString) -> Json {
    json!({ "N": number.to_string() })
}

/// The state that an item in a reply stands for. Returns `None` if no request writes such an item.
fn state(item: &Json) -> Option<State> {
    if item.is_null() {
        return Some(None);
    }
    let digits = |name: &str| item[name]["N"].as_str();
    Some(Some(Value { writer: digits("writer")?.parse().ok()?, count: digits("additions")?.parse().ok()? }))
}

fn describe(state: State) -> String {
    state.map_or_else(|| "no item".to_owned(), |Value { writer, count }| format!("(#{writer}, count {count})"))
}

impl fmt::Display for ItemRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_native {
            return write!(f, "native {}", self.action());
        }
        f.write_str(self.operation().name())?;
        if self.in_transaction {
            write!(f, " {}", self.action())?;
        }
        match self.condition {
            Precondition::Any => Ok(()),
            Precondition::Is(state) => write!(f, " if {}", describe(state)),
        }
    }
}

impl fmt::Display for RequestOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(Precondition::Any) => f.write_str("done"),
            Self::Done(Precondition::Is(state)) => write!(f, "done, found {}", describe(*state)),
            Self::ConditionFailed(state) => write!(f, "the condition failed, found {}", describe(*state)),
            Self::Refused => f.write_str("refused"),
            Self::Cancelled => f.write_str("cancelled"),
            Self::Failed => f.write_str("failed, outcome unknown"),
            Self::Unknown => f.write_str("no answer"),
            Self::Unexpected(body) => write!(f, "unexpected answer {body}"),
        }
    }
}
