//! Requests from the admin program for the state of a node and its cluster.

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;

use super::hints::HintsPending;

/// Requests an overview of the node, and of the cluster as the node sees it.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Status, AdminError>")]
pub struct DescribeStatus;

/// Why an admin request failed. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum AdminError {
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The node has reached its limit of open backups, restores, exports and imports.
    #[error("the node has {limit} open backups, restores, exports and imports: try again when one has ended")]
    TooManyTasks {
        /// The most tasks that a node keeps open.
        limit: usize,
    },
    /// The backups in the folder or bucket cannot be listed.
    #[error("the backups cannot be read: {reason}")]
    BackupsUnreadable {
        /// The error from the disk or the server.
        reason: String,
    },
}

/// The prefix of every warning about backups and archives. The admin program shows these warnings
/// from all members, because one node may do that work for the whole cluster.
pub const BACKUP_WARNING: &str = "backups on ";

/// The prefix of the warnings about a disk that hangs or fails.
pub const DISK_WARNING: &str = "the disk of this node";

/// The prefix of the warnings about a certificate. The name of its node follows.
pub const TLS_WARNING: &str = "TLS on ";

/// The answer to [`DescribeStatus`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// This node's name.
    pub node: NodeId,
    /// The program's version.
    pub version: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's UUID.
    pub cluster_uuid: String,
    /// Seconds since this process began to serve.
    pub uptime_s: u64,
    /// How many nodes belong to the cluster.
    pub members: u32,
    /// How many of them this node can reach, itself included.
    pub reachable: u32,
    /// N, R and W as configured.
    pub quorum: [u8; 3],
    /// N, R and W, adjusted to the number of members.
    pub effective_quorum: [u8; 3],
    /// Whether fallbacks may stand in.
    pub sloppy: bool,
    /// `always` or `interval`.
    pub durability: String,
    /// Bytes of the data directory.
    pub disk_used_bytes: u64,
    /// Bytes left on the device.
    pub disk_free_bytes: u64,
    /// Whether writes are refused for lack of disk space.
    pub read_only: bool,
    /// Hints that this node keeps for others.
    pub hints: Vec<HintsPending>,
    /// What an operator should look at, one sentence each.
    pub warnings: Vec<String>,
}

/// Requests the members and their shares of the ring.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<NodeRow>, AdminError>")]
pub struct DescribeNodes;

/// One member, as this node sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeRow {
    pub name: NodeId,
    pub address: String,
    /// `up`, `suspect` or `down`, by the cluster's failure detection. `joining` or `leaving` may
    /// replace `up`.
    pub state: String,
    pub zone: Option<String>,
    pub weight: u32,
    /// How many partitions it owns.
    pub partitions: u32,
    /// Its share of the ring, in percent.
    pub share_percent: f64,
    /// Whether this member is the node that replies.
    pub this_node: bool,
    /// Whether the replying node can reach the member, which requires that it is not down and that
    /// all links to it work.
    pub reachable: bool,
}

/// Requests the owner of each partition.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<RingDescription, AdminError>")]
pub struct DescribeRing;

/// The answer to [`DescribeRing`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RingDescription {
    /// Counts the ring's changes.
    pub epoch: u64,
    /// The owner of each partition, by partition.
    pub owners: Vec<NodeId>,
    /// The mean load divided by the greatest load, from partition counts and weights. 1 is perfect.
    pub balance: f64,
}

/// Requests the hints that this node keeps for others, and why they are not delivered yet.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<HintsRow>, AdminError>")]
pub struct DescribeHints;

/// The pending hints for one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsRow {
    pub pending: HintsPending,
    /// The age of the oldest hint, in seconds.
    pub oldest_s: u64,
    pub state: HintState,
    /// The recent rate of settled hints, per second.
    pub per_s: u64,
    /// The estimated seconds until all hints are settled. `None` while there is no progress.
    pub eta_s: Option<u64>,
    /// The number of partitions in which the target has missed writes that no hint covers.
    pub dirty_ranges: u32,
}

/// Why the hints for a node are still pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HintState {
    /// The target cannot be reached.
    TargetDown,
    /// The hints are being delivered.
    HandingOver,
    /// The hints are being delivered at a reduced rate, because request latency has risen.
    Throttled,
    /// The target is reachable but has not accepted all hints. Delivery is retried.
    Failing,
    /// No hint is pending, but the target has missed writes for which no hint was kept.
    OnlyDirty,
}

/// Requests the metrics in the text format that Prometheus scrapes.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<String, AdminError>")]
pub struct ReadMetrics;
