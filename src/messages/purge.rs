//! Purges, which remove deleted data from the files of all members. `dynamo::purge` has the rules.
//!
//! ```text
//!  ControlPurge       operator: request or cancel a purge
//!  DescribePurge      operator: report its progress
//!  ListExports        operator: list the exports, which a purge leaves alone
//!  ReadPurgeWait      node to node, for the operator: say what you are waiting for
//!  HasBackupLocation  node to node, for the operator: say whether you can hold backups
//!  ReportPurge        Purger to MetadataLog
//!  CompareReplicas    Purger to AntiEntropy
//!  ReadBacklog, FindLeftovers, ReviewGarbageList    Purger to its shards
//! ```

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::purge::{Backlog, PurgeChange, Stage};

use super::LinkError;
use super::admin::AdminError;
use super::metadata::ChangeError;
use super::replica::ReadReplicaError;

/// The reply to a request is its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, ChangeError>")]
pub enum ControlPurge {
    Request,
    Cancel,
}

/// Requests the state of the purges, as the node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<PurgeReport, AdminError>")]
pub struct DescribePurge;

/// The reply to [`DescribePurge`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeReport {
    /// The number of the last request.
    pub requested: u64,
    /// All requests up to this number have been carried out.
    pub finished: u64,
    /// When the last of those was made, in ms since the Unix epoch.
    pub purged_before_ms: Option<u64>,
    pub running: Option<RunningPurge>,
    /// How many streams the cluster has, of which an access key may see only some.
    pub streams: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningPurge {
    pub number: u64,
    pub stage: Stage,
    pub members: Vec<(NodeId, MemberState)>,
}

/// How a member stands in the present stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberState {
    Done,
    /// It says in words what it does or waits for.
    Busy(String),
    /// It does not answer. The others may need it even if it has ended the stage.
    Silent,
}

/// Asks a member what its part of the purge is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<String, LinkError>")]
pub struct ReadPurgeWait;

/// Asks a member whether it has a `backup.directory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<bool, LinkError>")]
pub struct HasBackupLocation;

/// Lists the exports that the DynamoDB API has begun. The reply is `None` if no member has a backup
/// location, so that there are neither exports nor backups nor archives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Option<Vec<ExportRow>>, AdminError>")]
pub struct ListExports;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportRow {
    pub table: String,
    /// The bucket and the folder in it.
    pub place: String,
}

/// Records in the metadata how far this node has come.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<u64, ChangeError>")]
pub struct ReportPurge(pub PurgeChange);

/// Asks whether all of this node's replicas have been compared with the others since some time.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Comparisons")]
pub struct CompareReplicas {
    /// The time from an earlier reply. `None` has all of them compared now.
    pub since_ms: Option<u64>,
}

/// The reply to [`CompareReplicas`].
#[derive(Clone, Debug)]
pub struct Comparisons {
    pub since_ms: u64,
    /// What they wait for, unless they have ended.
    pub awaited: Option<String>,
}

/// Requests a shard's backlog. The reply comes once its pending writes are on disk.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Backlog, ReadReplicaError>")]
pub struct ReadBacklog;

/// Looks on the disk for the next records that the sweep has yet to delete.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<LeftoverSearch, ReadReplicaError>")]
pub struct FindLeftovers {
    /// The first storage key to look at.
    pub from: Bytes,
}

/// The reply to [`FindLeftovers`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeftoverSearch {
    /// The record with this key is a leftover.
    Found(Bytes),
    /// There is none before this key.
    NoneBefore(Bytes),
    Ended,
}

/// Deletes those of the next entries of the garbage list that their records do not account for. The
/// reply is the key of the first entry that is left to review, if there is one.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Option<Bytes>, ReadReplicaError>")]
pub struct ReviewGarbageList {
    pub from: Bytes,
}
