//! Indexes: a client asks a coordinator, and that one the replicas; nodes build and check the
//! entries of what they hold.
//!
//! ```text
//!  QueryIndex         a client: the next items in the order of an index
//!  ReadIndex          coordinator to replica: the next entries of some partitions, with their
//!                     records
//!  BuildIndexes       GsiIndexer to this node's shards: enter the next records into indexes that
//!                     are new
//!  SweepIndexes       the same: delete the next entries of indexes that are gone
//!  CheckEntries       the same: compare the next records, or entries, of an index
//!  ReadIndexStates    node to node: how far are you?
//!  CheckOwnIndex      node to node: compare all of an index that you hold
//!  DescribeIndexes    an operator: how far is the cluster?
//!  CheckIndex         an operator: compare an index with its table everywhere
//! ```

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::admin::AdminError;
use super::client::GetError;
use super::replica::{ReadReplicaError, StaleEpoch};
use super::{LinkError, Overloaded, TraceId};
use crate::dynamo::indexes::entry::EntryPlace;
use crate::dynamo::indexes::partition_set::PartitionSet;
use crate::dynamo::key_range::KeyRange;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::replicas::copies::QuorumError;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::{Siblings, Version};
use crate::item::{IndexId, TableId};

/// The next items in the order of an index.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<QueryIndexReply, QueryIndexError>")]
pub struct QueryIndex {
    /// Names the request in the logs.
    pub trace: TraceId,
    /// The table's name.
    pub table: String,
    /// The name of the index.
    pub index: String,
    /// Only items of these partitions: the first, and the first behind them. None: of all.
    pub partitions: Option<[PartitionId; 2]>,
    /// Which entries, by their places, and in which order.
    pub range: KeyRange,
    /// At most about this many items.
    pub limit: u32,
    /// Replicas to ask, where the items are all of one partition; else one of each is asked.
    pub r: Option<u8>,
    /// Give up after this many milliseconds, if that is sooner than `limits.request_timeout_ms`.
    pub timeout_ms: Option<u32>,
}

/// Items with a visible version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueryIndexReply {
    /// In the order that was asked for. One that has siblings is found under the value of each.
    pub items: Vec<IndexedItem>,
    /// The place after which to go on, for [`KeyRange::after`]; none: that was all.
    pub next: Option<Bytes>,
}

/// An item as an index finds it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexedItem {
    /// Its place in the index.
    pub place: EntryPlace,
    /// Its visible versions.
    pub versions: Vec<Version>,
}

/// Why an index did not answer. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum QueryIndexError {
    /// The table has no index of that name.
    #[error("the table `{table}` has no index `{index}`")]
    NoSuchIndex {
        /// The table.
        table: String,
        /// The name asked for.
        index: String,
    },
    /// Not all items are in it yet.
    #[error("the index `{index}` is still being built; `tasks` shows how far it is")]
    Building {
        /// Its name.
        index: String,
    },
    /// The items could not be read.
    #[error(transparent)]
    Read(#[from] GetError),
}

impl From<QuorumError> for QueryIndexError {
    fn from(error: QuorumError) -> Self {
        Self::Read(error.into())
    }
}

impl From<Overloaded> for QueryIndexError {
    fn from(error: Overloaded) -> Self {
        Self::Read(error.into())
    }
}

/// The next entries of an index whose records lie in some partitions.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<IndexSlice, ReadIndexError>")]
pub struct ReadIndex {
    /// The request this belongs to.
    pub trace: TraceId,
    /// The epoch of the ring that the asker knows.
    pub epoch: u64,
    /// The name under which the table is stored.
    pub table: String,
    /// The index.
    pub index: IndexId,
    /// Only of these partitions.
    pub partitions: PartitionSet,
    /// Which places, in which order.
    pub range: KeyRange,
    /// At most this many records.
    pub limit: u32,
}

/// What a replica holds in a stretch of an index.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IndexSlice {
    /// The records, in the order that was asked for.
    pub found: Vec<(EntryPlace, Siblings)>,
    /// The slice covers the places up to and including this one; `None`: to the end of the range.
    pub covers_up_to: Option<Bytes>,
}

/// Why a replica did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ReadIndexError {
    /// Not all of its records are in the index yet.
    #[error("this replica is still building the index")]
    Building,
    /// It could not be read.
    #[error(transparent)]
    Read(#[from] ReadReplicaError),
}

impl From<LinkError> for ReadIndexError {
    fn from(error: LinkError) -> Self {
        Self::Read(error.into())
    }
}

impl From<StaleEpoch> for ReadIndexError {
    fn from(error: StaleEpoch) -> Self {
        Self::Read(error.into())
    }
}

/// Enter the next records into an index that is new.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<BuiltSlice, ReadReplicaError>")]
pub struct BuildIndexes {
    /// At most this many records.
    pub limit: usize,
}

/// What a part of a build has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BuiltSlice {
    /// So many records were looked at.
    pub records: u64,
    /// Whether there is nothing to build any more.
    pub is_done: bool,
}

/// Delete the next entries of indexes that are gone.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<SweptEntries, ReadReplicaError>")]
pub struct SweepIndexes {
    /// Only entries behind this storage key.
    pub after: Option<Bytes>,
    /// At most this many.
    pub limit: usize,
}

/// What a part of that has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SweptEntries {
    /// How many were deleted.
    pub deleted: u64,
    /// Where to go on; `None` at the end.
    pub resume_after: Option<Bytes>,
}

/// What is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckedPart {
    /// Records: is each in the index?
    Records,
    /// Entries: does each stand for a record?
    Entries,
}

/// Compare the next records or entries of an index.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<CheckedSlice, ReadReplicaError>")]
pub struct CheckEntries {
    /// The table.
    pub table: TableId,
    /// The index.
    pub index: IndexId,
    /// Which of the two.
    pub part: CheckedPart,
    /// Only what lies behind this storage key.
    pub after: Option<Bytes>,
    /// At most so many.
    pub limit: usize,
    /// Whether wrong entries are put right.
    pub mends: bool,
}

/// What a part of a check has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedSlice {
    /// What was found.
    pub findings: IndexFindings,
    /// Where to go on; `None` at the end.
    pub resume_after: Option<Bytes>,
}

/// What a check has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexFindings {
    /// Records that were looked at.
    pub records: u64,
    /// Entries that were looked at.
    pub entries: u64,
    /// Records that the index lacks.
    pub missing: u64,
    /// Entries with a key that their record does not have any more.
    pub stale: u64,
    /// Entries whose record is gone.
    pub left_over: u64,
    /// Wrong ones that were put right.
    pub mended: u64,
    /// A few of them.
    pub examples: Vec<WrongEntry>,
}

/// The most examples that are shown.
const EXAMPLES_MAX: usize = 10;

impl IndexFindings {
    /// How many entries are wrong.
    pub const fn wrong(&self) -> u64 {
        self.missing + self.stale + self.left_over
    }

    /// Adds those of another part.
    pub fn add(&mut self, other: Self) {
        self.records += other.records;
        self.entries += other.entries;
        self.missing += other.missing;
        self.stale += other.stale;
        self.left_over += other.left_over;
        self.mended += other.mended;
        self.examples.extend(other.examples);
        self.examples.truncate(EXAMPLES_MAX);
    }

    /// Counts a wrong entry.
    pub fn note(&mut self, what: WrongKind, record: &[u8]) {
        match what {
            WrongKind::Missing => self.missing += 1,
            WrongKind::Stale => self.stale += 1,
            WrongKind::LeftOver => self.left_over += 1,
        }
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(WrongEntry { what, key: Bytes::copy_from_slice(record) });
        }
    }
}

/// A wrong entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongEntry {
    /// What is wrong.
    pub what: WrongKind,
    /// The key of its item, as `Key::to_bytes` encodes it.
    pub key: Bytes,
}

/// What can be wrong with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WrongKind {
    /// It is not there.
    Missing,
    /// Its record has another value.
    Stale,
    /// Its record is gone.
    LeftOver,
}

/// How far are the indexes of this node?
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<IndexState>, LinkError>")]
pub struct ReadIndexStates;

/// An index on one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexState {
    /// The table.
    pub table: TableId,
    /// The index.
    pub index: IndexId,
    /// Partitions that have been gone through.
    pub done: u32,
    /// All of the ring.
    pub total: u32,
    /// Since when it has been built in this life of the node, in seconds.
    pub for_s: f64,
    /// Partitions that were gone through in that time.
    pub lately: u32,
    /// For how long the node has kept writes of the table for replicas that miss them, in seconds:
    /// so far the index is behind there. 0: it keeps none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lag_s: u64,
}

/// Then it is left out, as nodes do that know no lag.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands it over so")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// How far are the indexes of the cluster?
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<IndexRow>, AdminError>")]
pub struct DescribeIndexes {
    /// Only those of this table.
    pub table: Option<String>,
}

/// An index in the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexRow {
    /// The name of its table.
    pub table: String,
    /// Its name.
    pub index: String,
    /// How far each member is; `None`: it does not answer, or has not heard of the index yet.
    pub nodes: Vec<(NodeId, Option<IndexState>)>,
}

impl IndexRow {
    /// Whether all members that answer have it whole, and at least one does.
    pub fn is_built(&self) -> bool {
        let mut states = self.nodes.iter().filter_map(|(_, state)| state.as_ref()).peekable();
        states.peek().is_some() && states.all(|state| state.done >= state.total)
    }

    /// How far it is behind on any replica, in seconds; `None`: no node answers.
    pub fn lag_s(&self) -> Option<u64> {
        self.nodes.iter().filter_map(|(_, state)| Some(state.as_ref()?.lag_s)).max()
    }
}

/// Compare all of an index that the receiver holds. It begins with the first question of a number,
/// and answers how far it is.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<NodeCheck, LinkError>")]
pub struct CheckOwnIndex {
    /// Names the check.
    pub number: u64,
    /// The table.
    pub table: TableId,
    /// The index.
    pub index: IndexId,
    /// Whether wrong entries are put right.
    pub mends: bool,
}

/// How far the check of one node is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCheck {
    /// Whether it is done.
    pub is_done: bool,
    /// Why it has stopped before.
    pub error: Option<String>,
    /// What it has found so far.
    pub findings: IndexFindings,
}

/// Compare an index with its table on all nodes. It begins with the first question of a number, and
/// answers how far it is: ask again until it is done.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<(NodeId, Option<NodeCheck>)>, CheckIndexError>")]
pub struct CheckIndex {
    /// Names the check.
    pub number: u64,
    /// The table.
    pub table: String,
    /// The index.
    pub index: String,
    /// Whether wrong entries are put right.
    pub mends: bool,
}

/// Why an index is not checked.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum CheckIndexError {
    /// The table has no index of that name.
    #[error("the table `{table}` has no index `{index}`")]
    NoSuchIndex {
        /// The table.
        table: String,
        /// The name asked for.
        index: String,
    },
    /// The node cannot answer.
    #[error(transparent)]
    Admin(#[from] AdminError),
}
