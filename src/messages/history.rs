//! What a node remembers of its requests and of the cluster's events.

use std::collections::BTreeMap;

use actix::Message;
use serde::{Deserialize, Serialize};

use super::admin::AdminError;
use crate::dynamo::history::counts::{Count, Series};
use crate::dynamo::history::events::Event;
use crate::dynamo::history::intervals::{Period, Point};

/// Requests the history of this node. The default is the last five minutes of all tables.
#[derive(Clone, Debug, Default, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<NodeHistory, AdminError>")]
#[non_exhaustive]
pub struct ReadHistory {
    pub(crate) period: Period,
    /// Limits the requests to this table.
    pub(crate) table: Option<String>,
}

/// The answer to [`ReadHistory`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeHistory {
    pub(crate) uptime_ms: u64,
    /// By the beginning of their intervals.
    pub(crate) points: BTreeMap<u64, Point>,
    pub(crate) totals: Vec<(Series, Count)>,
    pub(crate) events: Vec<Event>,
    pub(crate) busy_percent: Option<u64>,
    /// In bytes.
    pub(crate) disk_growth_per_hour: Option<u64>,
}
