//! Messages between `HintedHandoff` and `Node` that count, read and settle hints.

use actix::Message;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;

use super::LinkError;
use super::replica::ReadReplicaError;

/// Reads the next pending hints for a node.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Vec<Hint>, ReadReplicaError>")]
pub struct NextHints {
    /// The node that the hints are for.
    pub target: NodeId,
    pub which: WhichHints,
    pub limit: usize,
}

/// A selection of a node's hints, and their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WhichHints {
    /// In key order, starting after this key.
    ByKey(Option<RecordKey>),
    /// The old ones, in key order. A hint that has only just grown old may be left for later.
    ByAge {
        /// Only hints that were first stored before this time, in ms since the Unix epoch.
        before_ms: u64,
        /// Start after the hint with this `since_ms` and key.
        after: Option<(u64, RecordKey)>,
    },
}

/// A write that a node missed.
#[derive(Clone, Debug, PartialEq)]
pub struct Hint {
    pub key: RecordKey,
    /// The versions that the target must merge.
    pub siblings: Siblings,
    /// When the hint was first stored, in ms since the Unix epoch.
    pub since_ms: u64,
}

/// These hints have been settled. Each is deleted unless it has grown since it was read.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct SettleHints {
    /// The node that the hints were for.
    pub target: NodeId,
    /// The hints as they were read.
    pub hints: Vec<Hint>,
    pub how: Settlement,
}

/// How a hint was settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settlement {
    /// The target has the write on disk.
    Delivered,
    /// The target is not a replica of the key any more. All current replicas have the write on
    /// disk.
    Retargeted,
    /// The hint was too old. W primaries have the write on disk, and deleting the hint marks its
    /// range as dirty.
    GivenUp,
}

/// Lists the partitions for which the receiver keeps hints for any of these nodes. The reply may be
/// a second old.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<PartitionId>, LinkError>")]
pub struct HintedPartitions {
    pub targets: Vec<NodeId>,
}

/// Counts the pending hints for each node.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<HintsPending>")]
pub struct CountHints;

/// The pending hints for one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsPending {
    /// The node that the hints are for.
    pub target: NodeId,
    pub keys: u64,
    /// The total size of the hints, in bytes.
    pub bytes: u64,
}

/// Requests a shard's pending hints, and the ranges with missed writes that no hint covers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "HintSurvey")]
pub struct SurveyHints;

/// The answer to [`SurveyHints`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HintSurvey {
    /// The pending hints, by target.
    pub waiting: Vec<HintsWaiting>,
    /// Ranges that hints will not repair.
    pub dirty: Vec<DirtyRange>,
}

/// The pending hints for one node in one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HintsWaiting {
    pub pending: HintsPending,
    /// When the oldest hint was stored, in ms since the Unix epoch. Among many hints, the time may
    /// be a little too early.
    pub oldest_ms: u64,
    /// Like `oldest_ms`, for each table by storage name.
    pub oldest_by_table: Vec<(String, u64)>,
    /// The partitions of the hints.
    pub partitions: Vec<PartitionId>,
}

/// A partition in which a node has missed writes that no hint covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirtyRange {
    pub partition: PartitionId,
    /// The node that has missed the writes.
    pub peer: NodeId,
    /// Counts the missed writes. [`ForgetDirty`] uses it to detect newer misses.
    pub times: u64,
}

/// Another actor has stored these ranges durably. The shard forgets each range unless another write
/// was missed since.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct ForgetDirty {
    /// The ranges as the shard reported them.
    pub ranges: Vec<DirtyRange>,
}
