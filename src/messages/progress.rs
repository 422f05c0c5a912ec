//! The progress of moves, refills, drops and restores, in bytes and items. Each node measures its
//! own.
//!
//! ```text
//!  DescribeProgress  operator, or PartitionTransfer: report the tasks of these members
//!  ReadProgress      node to node, for the operator: report your own
//!  ReadJobs          node to node, for the operator: report your background jobs
//!  ReadSizes         node to a source of its partitions, and node to shard
//!  ReadDropped       node to shard
//!  ReadRestores      ProgressMeter to BackupManager, in one process
//! ```

use std::collections::BTreeMap;

use actix::Message;
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Serialize, Serializer};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::progress::{Progress, Standing};
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::stats::{Count, TableTotal};

use super::LinkError;
use super::admin::AdminError;

/// Requests the tasks that the reachable members measure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ClusterProgress, AdminError>")]
pub struct DescribeProgress {
    /// `None` stands for all members.
    pub owners: Option<Vec<NodeId>>,
}

impl DescribeProgress {
    pub fn of(owners: Vec<NodeId>) -> Self {
        Self { owners: Some(owners) }
    }
}

/// The answer to [`DescribeProgress`].
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct ClusterProgress {
    pub tasks: Vec<MeasuredTask>,
    /// The members that were asked, and have not answered.
    pub silent: Vec<NodeId>,
    /// The background jobs of each member. It is filled only if all members were asked.
    #[serde(default)]
    pub jobs: BTreeMap<NodeId, Vec<JobReport>>,
    /// They stand apart from `tasks`, because 0.7.0 cannot read [`Work::Restore`].
    #[serde(default)]
    pub restores: Vec<MeasuredTask>,
}

/// Jobs and restores are written with the names of all fields, because 0.7.0 skips an unknown name,
/// but refuses an unknown position.
impl Serialize for ClusterProgress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.jobs.is_empty() && self.restores.is_empty() {
            return (&self.tasks, &self.silent).serialize(serializer);
        }
        let mut out = serializer.serialize_map(Some(4))?;
        out.serialize_entry("tasks", &self.tasks)?;
        out.serialize_entry("silent", &self.silent)?;
        out.serialize_entry("jobs", &self.jobs)?;
        out.serialize_entry("restores", &self.restores)?;
        out.end()
    }
}

impl ClusterProgress {
    /// Returns a member's part in the move that began in this epoch.
    pub fn of_move(&self, began: u64, owner: &NodeId) -> Option<&MeasuredTask> {
        let is_that_move = |work: &Work| matches!(work, Work::Move { began: epoch, .. } if *epoch == began);
        self.tasks.iter().find(|task| task.owner == *owner && is_that_move(&task.work))
    }

    /// Returns the restore or the import that fills this table.
    pub fn of_restore(&self, name: &str) -> Option<&MeasuredTask> {
        self.restores.iter().find(|task| matches!(&task.work, Work::Restore { table, .. } if table == name))
    }
}

/// Requests the receiver's own tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<MeasuredTask>, LinkError>")]
pub struct ReadProgress;

/// A task, as the node that does the work sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MeasuredTask {
    pub owner: NodeId,
    pub work: Work,
    pub progress: Progress,
    /// What keeps the task from ending.
    pub held_up: Option<String>,
}

impl MeasuredTask {
    pub fn new(owner: NodeId, work: Work, progress: Progress, held_up: Option<String>) -> Self {
        Self { owner, work, progress, held_up }
    }
}

/// What a task does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Work {
    /// The node fetches partitions for the move that began in this epoch, or for its reversal.
    Move { began: u64, returns: bool },
    /// The node fetches what it has lost with its disk.
    Refill,
    /// The node deletes the items of the dropped tables that had this name.
    Drop { table: String },
    /// The node restores or imports this table. An import first checks its files, and counts their
    /// bytes meanwhile. It needs `FeatureLevel::SAFE_DEFAULTS`.
    Restore { table: String, is_checking: bool },
}

impl Work {
    /// Returns the word with which the task's name begins.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Move { .. } => "move",
            Self::Refill => "refill",
            Self::Drop { .. } => "drop",
            Self::Restore { .. } => "restore",
        }
    }
}

/// Asks a node, or one of its shards, what it holds of these partitions in all tables.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<PartitionSize>, LinkError>")]
pub struct ReadSizes {
    pub partitions: Vec<PartitionId>,
}

/// What one replica holds of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSize {
    pub partition: PartitionId,
    pub count: Count,
    /// Whether the replica has counted the partition, and is not refilling it.
    pub is_complete: bool,
}

/// Asks a shard what it still holds of dropped tables. The reply has their storage names.
#[derive(Message)]
#[rtype(result = "Vec<(String, TableTotal)>")]
pub struct ReadDropped;

/// Asks how far this node's running restores and imports have come.
#[derive(Message)]
#[rtype(result = "Vec<(Work, Standing)>")]
pub struct ReadRestores;

/// Requests the state of the receiver's background jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<JobReport>, LinkError>")]
pub struct ReadJobs;

/// How one background job fares on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    pub job: String,
    /// It is 0 if the last step has succeeded.
    pub failures_in_a_row: u64,
    pub last_error: Option<JobFailure>,
}

/// Later failures sort last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobFailure {
    /// In ms since the Unix epoch.
    pub at_ms: u64,
    pub message: String,
}
