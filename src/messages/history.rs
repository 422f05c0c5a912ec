//! What a node remembers of its requests and of the cluster's events.

use std::collections::BTreeMap;

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::history::counts::{Count, Series};
use slipring_dynamo::history::events::Event;
use slipring_dynamo::history::intervals::{Period, Point};

use super::admin::AdminError;

/// Requests the history of this node. The default is the last five minutes of all tables.
#[derive(Clone, Debug, Default, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<NodeHistory, AdminError>")]
pub struct ReadHistory {
    pub period: Period,
    /// Limits the requests to this table.
    pub table: Option<String>,
}

/// The answer to [`ReadHistory`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeHistory {
    pub uptime_ms: u64,
    /// By the beginning of their intervals.
    pub points: BTreeMap<u64, Point>,
    pub totals: Vec<(Series, Count)>,
    pub events: Vec<Event>,
    pub busy_percent: Option<u64>,
    /// In bytes.
    pub disk_growth_per_hour: Option<u64>,
}
