//! What a node remembers of its requests and of the cluster's events.

use std::collections::BTreeMap;

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::history::counts::{Count, Histogram, Series};
use slipring_dynamo::history::events::Event;
use slipring_dynamo::history::intervals::{IntervalCopy, Period, Point};
use slipring_dynamo::node_id::NodeId;

use super::LinkError;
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

/// Gives a keeper what its sender has counted since its previous reading.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), LinkError>")]
pub struct ShareReading {
    pub from: NodeId,
    pub at_ms: u64,
    pub measured_ms: u64,
    pub counts: Vec<(Series, Count)>,
    pub latencies: Histogram,
}

/// Gives a part of the history of `node` to one of its keepers, or back to that node.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), LinkError>")]
pub struct KeepHistory {
    pub node: NodeId,
    pub intervals: Vec<IntervalCopy>,
    pub events: Vec<Event>,
}

/// Says that the sender has started, and so lacks every history that it was given.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), LinkError>")]
pub struct RecallHistory {
    pub from: NodeId,
}

/// Requests the copy that the receiver keeps of each of these members' histories, if it keeps one.
/// A copy has only points and totals.
#[derive(Clone, Debug, Default, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<BTreeMap<NodeId, NodeHistory>, AdminError>")]
pub struct ReadKeptHistories {
    pub nodes: Vec<NodeId>,
    pub read: ReadHistory,
}

impl ReadKeptHistories {
    pub fn new(nodes: Vec<NodeId>, read: ReadHistory) -> Self {
        Self { nodes, read }
    }
}

/// Requests the latest slow and failed requests that the receiver has served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<SlowReport, AdminError>")]
pub struct ReadSlowRequests {
    /// Asks for [`SlowRequest::details`]. It may be set from `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wants_details: bool,
}

/// The answer to [`ReadSlowRequests`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowReport {
    /// The oldest comes first.
    pub requests: Vec<SlowRequest>,
    pub waits: Vec<WaitsForPeer>,
}

/// A request that was slow, has failed, or was abandoned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowRequest {
    /// When it has ended.
    pub at_ms: u64,
    /// The id that its client has got.
    pub id: String,
    pub operation: String,
    pub table: Option<String>,
    /// `None` if the client has hung up. A request over the bridge has the status that the KV API
    /// gives to its outcome.
    pub status: Option<u16>,
    pub error: Option<String>,
    pub took_ms: u64,
    /// The first of the peers that have held it up, if any has.
    pub waited_for: Option<NodeId>,
    pub stage: String,
    pub stage_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<SlowDetails>,
}

/// What version 0.7.0 does not tell about a [`SlowRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowDetails {
    /// The replicas without which it had no quorum.
    pub missing: Vec<NodeId>,
    /// The message of a server's error. That of a refusal may quote values, and is left out.
    pub reason: Option<String>,
    pub access_key: Option<String>,
    /// The partition key, if the request has only one. A long key is cut, as is `sort`.
    pub key: Option<String>,
    pub sort: Option<String>,
}

/// A node's recent long waits for one peer, in one stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitsForPeer {
    pub peer: NodeId,
    pub stage: String,
    pub count: u64,
    pub longest_ms: u64,
}

impl WaitsForPeer {
    pub fn new(peer: NodeId, stage: String, count: u64, longest_ms: u64) -> Self {
        Self { peer, stage, count, longest_ms }
    }
}
