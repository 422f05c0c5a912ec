//! PartiQL statements from `slipring-admin` and the console.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::TraceId;

/// Runs a statement as the DynamoDB API's `ExecuteStatement` does.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<StatementPage, StatementFailure>")]
pub struct RunStatement {
    /// The statement, which has no parameters.
    pub text: String,
    /// A `SELECT` reads at most this many items.
    pub limit: u32,
    /// The token of the previous page.
    pub next_token: Option<String>,
    /// The node that receives the statement gives it an id.
    #[serde(skip)]
    pub trace: TraceId,
}

impl RunStatement {
    pub fn new(text: String, limit: u32, next_token: Option<String>) -> Self {
        Self { text, limit, next_token, trace: TraceId::default() }
    }
}

/// One page of a `SELECT`, or what a write returns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatementPage {
    /// The encoded items.
    pub items: Vec<Bytes>,
    /// How many items a `SELECT` has read.
    pub read: u32,
    /// Where the next page begins.
    pub next_token: Option<String>,
}

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("{reason}")]
pub struct StatementFailure {
    /// Says what became of a write.
    pub kind: StatementFailureKind,
    /// The message of the DynamoDB API.
    pub reason: String,
}

/// Nothing was written, unless a variant says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatementFailureKind {
    /// The statement is malformed, or does not fit its table.
    Invalid,
    /// The table does not exist, or is being restored.
    NotFound,
    /// The condition is not met, the item exists already, or a transaction holds it.
    Conflict,
    /// A limit is reached.
    Overloaded,
    /// The node is still starting.
    NotServing,
    /// Too few replicas have answered. A write may have been applied.
    Unfinished,
}

impl StatementFailure {
    pub fn not_serving() -> Self {
        Self { kind: StatementFailureKind::NotServing, reason: "the node does not serve yet".to_owned() }
    }
}
