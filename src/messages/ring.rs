//! Membership changes: operator requests to any node, and the messages between nodes while
//! partitions move.
//!
//! ```text
//!  StageNode      operator: stage the join of a node, or the replacement of a lost member
//!  ChangeRing     operator: stage another change, or abort
//!                 nodes: report that partitions have arrived, or may be released
//!  DescribePlan   operator: show what a commit of the staged changes would do
//!  CommitPlan     operator: commit the staged changes
//!  DescribeTasks  operator: show the moves and their progress
//!  TendMove       node to node, for the operator: report the last error, and optionally retry
//!  RangeCompared  AntiEntropy to PartitionTransfer, in one process
//!  SeeToTries     PartitionTransfer to AntiEntropy, in one process
//! ```

use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_metadata::{RingChange, Share, StagedChange};
use thiserror::Error;

use super::LinkError;
use super::admin::AdminError;
use super::metadata::ChangeError;

/// How long a node that is being staged has to identify itself.
pub const NEWCOMER_TIMEOUT: Duration = Duration::from_secs(5);

/// Stages the join of the node at a bridge address, optionally as the replacement of a member that
/// will not come back. That node must be waiting to join. The reply is its name.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<NodeId, StageError>")]
pub struct StageNode {
    pub address: String,
    /// The member that the node replaces.
    pub replaces: Option<NodeId>,
}

/// Why a node was not staged.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum StageError {
    /// No node that can join replies at the address. Nothing was changed.
    #[error("{address} cannot join the cluster: {reason}")]
    NotWaiting { address: String, reason: String },
    /// The change of the metadata failed, or its outcome is unknown.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

/// Changes the members or the owners. The reply is the epoch in which the change takes effect, and
/// comes after this node has applied it.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, ChangeError>")]
pub struct ChangeRing {
    pub change: RingChange,
}

/// Requests the effects that a commit of the staged changes would have.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<PlanDescription, ChangeError>")]
pub struct DescribePlan;

/// The answer to [`DescribePlan`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlanDescription {
    /// The value to pass in [`CommitPlan`] to commit exactly this plan.
    pub planned_at: u64,
    pub staged: Vec<StagedChange>,
    /// The partitions that change owner.
    pub owners: MoveCount,
    /// The partition copies to fetch.
    pub copies: MoveCount,
    /// The bytes of the items to transfer, estimated from this node's partitions.
    pub bytes: u64,
    /// The duration of the transfer at this node's present pace of background work, in seconds.
    pub seconds: u64,
    pub nodes: Vec<PlannedNode>,
    /// The fewest replicas that any partition has during the move, not counting lost nodes.
    pub fewest_replicas: u32,
    /// The mean load divided by the greatest load after the move. 1 is perfect.
    pub balance: f64,
}

/// How many partitions or copies a plan moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveCount {
    pub planned: u32,
    /// The minimum that the members' shares allow.
    pub least: u32,
}

/// A node's share of the ring before and after a planned move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedNode {
    pub node: NodeId,
    pub before: Share,
    pub after: Share,
    /// The number of partition copies that the node must fetch.
    pub fetches: u32,
}

/// Commits the staged changes. The reply is the epoch in which partitions begin to move.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, ChangeError>")]
pub struct CommitPlan {
    /// The value of [`PlanDescription::planned_at`].
    pub planned_at: u64,
}

/// Requests the moves in progress.
#[derive(Clone, Debug, Default, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<TaskRow>, AdminError>")]
pub struct DescribeTasks {
    /// Selects a move by the epoch in which it began. All reachable nodes retry its failed
    /// comparisons at once.
    pub retry: Option<u64>,
}

/// Requests the state of the receiver's part in a move.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<MoveTended, LinkError>")]
pub struct TendMove {
    /// The epoch in which the move began.
    pub began: u64,
    /// Whether to retry failed comparisons at once.
    pub retry: bool,
}

/// The reply to [`TendMove`]. It is empty if the node does not know the move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveTended {
    /// The most recent error.
    pub last_error: Option<String>,
    /// The number of comparisons that wait for a retry.
    pub waiting: u32,
    /// The time until the next retry, in ms.
    pub next_try_ms: Option<u64>,
    /// The reason why the node fetches nothing at all.
    pub held_up: Option<String>,
}

/// Requests the state of the failed comparisons of the partitions that this node is fetching.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "MoveTended")]
pub struct SeeToTries {
    /// Whether to retry them at once.
    pub now: bool,
}

/// One long operation, as the node that answers sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TaskRow {
    /// The epoch in which the task began. Together with `owner`, it forms the task's name.
    pub began: u64,
    /// The node that fetches the partitions.
    pub owner: NodeId,
    /// The move was cancelled and is being rolled back.
    pub returns: bool,
    pub state: TaskState,
    /// The number of partitions that have arrived, as all nodes know.
    pub done: u32,
    /// The total number of partitions to fetch.
    pub total: u32,
    /// The recent rate, in partitions per minute.
    pub per_minute: f64,
    /// The estimated seconds until all partitions have arrived. `None` while there is no progress.
    pub eta_s: Option<u64>,
    /// The seconds since the owner last worked on the move, or else since a partition arrived.
    pub idle_s: u64,
    /// The owner's own report. `None` if the owner does not reply.
    pub report: Option<MoveTended>,
}

/// The phase of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskState {
    /// Partitions are being fetched.
    Copying,
    /// All partitions have arrived, and the old replicas are being released.
    Releasing,
    /// Nothing has arrived for so long that an operator should look.
    Stalled,
}

/// A range has been compared with a peer, or at least the peer's root has been requested.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct RangeCompared {
    pub peer: NodeId,
    pub partition: PartitionId,
    /// The ring epoch that this node uses.
    pub local_epoch: u64,
    /// The ring epoch that the peer uses.
    pub peer_epoch: u64,
    /// Whether both sides now hold everything that either held, or why the comparison has failed.
    pub outcome: Result<bool, String>,
}
