//! Rebalancing: reassigns partitions so that each node's load matches its weight.
//!
//! ```text
//!  operator ── Rebalance ──▶ LoadBalancer ── DescribeLoad ──▶ LoadMonitor
//!                                └────────── ChangeRing ────▶ MetadataLog: the exchange is staged
//! ```

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use thiserror::Error;

use super::metadata::ChangeError;

/// Computes which owners should exchange partitions now.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Rebalancing, RebalanceError>")]
pub struct Rebalance {
    /// Also stage the exchange, if it helps. No partition moves before it is committed.
    pub stage: bool,
}

/// The answer to [`Rebalance`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rebalancing {
    pub verdict: Verdict,
    /// Every member, by name.
    pub nodes: Vec<BorneLoad>,
    /// How many partitions get another owner.
    pub partitions: u32,
    /// How many copies of partitions have to be fetched.
    pub copies: u32,
    /// Partitions that each exceed a node's fair load by themselves. No ring can balance them.
    pub too_hot: Vec<PartitionId>,
}

/// The conclusion of a [`Rebalance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// Nothing to do, because the load is so low that any imbalance is noise.
    Idle,
    /// Nothing to do, because every node is inside the tolerated band.
    Balanced,
    /// No exchange of owners brings a node noticeably closer to the band.
    Stuck,
    /// An exchange of owners would help, but the request did not ask to stage it.
    Helps,
    /// An exchange of owners helps, and is staged.
    Staged,
}

/// A node's load divided by its fair load for its weight. 1 is perfect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BorneLoad {
    pub node: NodeId,
    /// The measured ratio.
    pub measured: f64,
    /// The ratio if all copies of a partition got equal load. Placement optimizes this number.
    pub before: f64,
    /// Like `before`, but with the new owners.
    pub after: f64,
}

/// Why no exchange was computed or staged.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum RebalanceError {
    /// The load of some nodes is unknown. Nothing was changed.
    #[error("no answer from {}: their load is unknown, so nothing was staged", names(nodes))]
    Silent {
        /// The nodes that did not reply.
        nodes: Vec<NodeId>,
    },
    /// The change of the metadata failed, or its outcome is unknown.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}
