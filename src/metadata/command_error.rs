//! Why a command changed nothing.

use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::QuorumError;
use slipring_item::{SchemaError, SettingError, TableName};
use thiserror::Error;

/// Why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum CommandError {
    /// A table of that name exists. Drop it first, or choose another name.
    #[error("the table `{table}` already exists")]
    TableExists { table: TableName },
    /// No table has that name.
    #[error("there is no table `{table}`")]
    NoSuchTable { table: TableName },
    /// A built-in table cannot be created or dropped.
    #[error("the table `{table}` is built in: it can neither be created nor dropped")]
    BuiltIn { table: TableName },
    /// A change of the table's DynamoDB settings is invalid.
    #[error("the table `{table}`: {reason}")]
    Setting { table: TableName, reason: SettingError },
    /// The table has deletion protection.
    #[error("the table `{table}` is protected from deletion: turn off deletion protection first")]
    Protected { table: TableName },
    /// The key schema is invalid.
    #[error("{reason}")]
    Schema { reason: String },
    /// N, R and W are inconsistent.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// The limit of [`TABLES_MAX`] is reached.
    #[error("there are {TABLES_MAX} tables already: drop one first")]
    TooManyTables,
    /// No member has this name.
    #[error("{node} is not a member")]
    NotAMember { node: NodeId },
    /// A member has this name already.
    #[error("{node} is a member already")]
    IsAMember { node: NodeId },
    /// A member has this address already.
    #[error(
        "a member already uses the address {address}: give the new node another address, or that member's name if you \
         are only replacing its disk"
    )]
    AddressTaken { address: String },
    /// A change of the same node is already staged.
    #[error(
        "a change of {node} is staged already: `cluster commit` applies it, `cluster abort` discards all staged changes"
    )]
    StagedAlready { node: NodeId },
    /// No change is staged.
    #[error("nothing is staged: stage a join, leave or replace first")]
    NothingStaged,
    /// The staged changes or the ring have changed since the plan was made. Plan again.
    #[error("nothing was committed, because another plan is staged by now: see `cluster plan`")]
    PlanIsOld,
    /// The partitions of the last commit are still moving. Wait until they have settled.
    #[error(
        "partitions are still moving since the last commit: wait until `tasks` shows none, or use `cluster declare-lost` if the move waits for a dead node"
    )]
    RingMoves,
    /// The move cannot be cancelled, and continues.
    #[error("move-{began} cannot be cancelled: {reason}")]
    NotCancelled {
        /// The epoch in which the move began.
        began: u64,
        reason: String,
    },
    /// The change would leave too few members for N copies.
    #[error("{members} members cannot keep replication.n = {n} copies: join another node first")]
    TooFewMembers {
        /// How many would be left.
        members: usize,
        /// How many copies there are of each item.
        n: usize,
    },
    /// Only one member may leave per commit, so that the log's voters do not all go at once.
    #[error("only one member can leave per commit, and one is already staged to leave: commit that first")]
    OneGoes,
    /// The member owns partitions, or is about to.
    #[error("{node} owns partitions: let it leave first")]
    StillOwns { node: NodeId },
    /// A member's weight must be at least 1.
    #[error("the weight must be at least 1: to move all partitions off a node, use `cluster leave`")]
    NoWeight,
    /// An exchange of owners cannot be staged with other changes, because those would be planned
    /// from the owners that it replaces.
    #[error(
        "a rebalance cannot be staged together with other changes: `cluster commit` applies the staged changes, \
         `cluster abort` discards them"
    )]
    ExchangeAlone,
    /// Owners cannot be exchanged in this way.
    #[error("these owners cannot be exchanged: {reason}")]
    BadExchange { reason: String },
    /// No ring can be made of these members.
    #[error("cannot build a ring from these members: {reason}")]
    NoRing { reason: String },
    /// A leader table cannot have this R or W.
    #[error(
        "a leader table with n = {n} reads and writes with a majority of {majority}: leave r and w unset, or set only \
         w = 1 for asynchronous followers. Other quorums need a table from `create --mode lww` or `--mode siblings`"
    )]
    LeaderQuorum { n: u8, majority: u8 },
    /// The table cannot be converted to a leader table.
    #[error("the table `{table}` cannot become a leader table: {reason}")]
    NotConvertible { table: TableName, reason: String },
    /// Some members run an older version, or have not been connected since this node started.
    #[error("leader tables need every member to have connected with a version that supports them: start or upgrade {}", nodes.join(", "))]
    LeaderTablesUnknown { nodes: Vec<String> },
    /// The table's stream cannot be turned on or off.
    #[error("the stream of the table `{table}` cannot be changed: {reason}")]
    Stream { table: TableName, reason: String },
    /// Some member may not understand the change.
    #[error("this needs feature level {needed}, but the cluster has {present}: upgrade and start all members first")]
    UpgradeNeeded { needed: u16, present: u16 },
    /// Nodes are declared lost only during a move.
    #[error("no partitions are moving: use `cluster replace` or `cluster remove` for a lost node")]
    NothingMoves,
    /// A node that is running is not given up, because it may hold the only copy of some writes.
    #[error(
        "{node} is running, so it is not lost: use `cluster leave` to remove it, or `cluster abort` if its loss is staged"
    )]
    NotLost { node: NodeId },
    /// A drop would destroy the items before the table's archive has them.
    #[error(
        "the table `{table}` is still being copied for point-in-time recovery: wait until `archive list` shows a \
         time, or give up its recovery with `archive off {table}`"
    )]
    InFirstCopy { table: TableName },
}

impl From<SchemaError> for CommandError {
    fn from(error: SchemaError) -> Self {
        Self::Schema { reason: error.to_string() }
    }
}

/// The maximum number of tables, because every node keeps all schemas in memory.
pub const TABLES_MAX: usize = 2_500;
