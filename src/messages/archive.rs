//! Archives: each node logs what it stores of a table, and one node takes the logs to the place for
//! backups.
//!
//! ```text
//!  ReadChanges      node to node: the next entries of your log
//!  ForgetChanges    node to node: these are in the archive
//!  FindArchive      node to node: is this archive in your place for backups?
//!  ConfirmLogging   BackupManager to this node's shards: do you log for this archive?
//!  ListArchives     an operator: which times can be restored?
//! ```

use std::collections::BTreeMap;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::LinkError;
use super::admin::AdminError;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::{TableId, TableSchema};

/// A record as a node stored it at some time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedChange {
    /// When, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Its key.
    pub key: RecordKey,
    /// All that the node knew of it then.
    pub siblings: Siblings,
}

impl LoggedChange {
    /// What it takes in memory, about.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.key.as_bytes().len() + self.siblings.payload_bytes()
    }
}

/// The next entries of the log for an archive, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ChangePage, ChangeLogError>")]
pub struct ReadChanges {
    /// The archive.
    pub archive: u64,
    /// Its table.
    pub table: TableId,
    /// Only what comes after this entry.
    pub after: Option<Bytes>,
}

/// Some entries of a node's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    /// What they say.
    pub changes: Vec<LoggedChange>,
    /// Their names, in order.
    pub entries: Vec<Bytes>,
    /// Changes are missing among them, because the log was full or is damaged.
    pub has_gap: bool,
    /// The log goes on with changes of this time or later; `None`: it ends here.
    pub more_from_ms: Option<u64>,
    /// The last segment for which the node has forgotten entries.
    pub last_segment: u64,
    /// The members that the node knows.
    pub members: Vec<NodeId>,
    /// The node has lost its disk and has not fetched all its partitions again, so its log lacks
    /// writes that it has acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfilled: bool,
}

/// Delete these entries of the log.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), ChangeLogError>")]
pub struct ForgetChanges {
    /// The archive.
    pub archive: u64,
    /// The segment that holds them.
    pub segment: u64,
    /// Their names.
    pub entries: Vec<Bytes>,
}

/// Asks whether the node's place for backups has an archive. An error means that it cannot tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ArchivePresence, ChangeLogError>")]
pub struct FindArchive {
    /// The id of the archive.
    pub archive: u64,
}

/// The answer to [`FindArchive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchivePresence {
    /// The place has a segment of the archive that can be read.
    Present,
    /// The place has none, and could take a new archive.
    Missing,
    /// The node has no place for backups.
    NoLocation,
}

/// Does the shard log for this archive? It answers once all that it has not logged can be read.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct ConfirmLogging(pub u64);

/// Why a node does not show its log.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ChangeLogError {
    /// It has not heard of the archive yet, or has heard of its end.
    #[error("it does not log the changes of this table")]
    NotLogging,
    /// Its storage has failed.
    #[error("{reason}")]
    Storage {
        /// What the engine said.
        reason: String,
    },
    /// The node was not reached.
    #[error(transparent)]
    Link(#[from] LinkError),
}

/// Which archives does this node's place for backups hold? The answer has the oldest first, or says
/// why the place cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Result<Vec<ArchiveSummary>, String>, AdminError>")]
pub struct ListArchives {
    /// Only those of tables with this name, in one cluster. `TABLE@UUID` names another cluster.
    pub table: Option<String>,
    /// Try for some seconds to bring them up to this time first.
    pub up_to_ms: Option<u64>,
}

/// Which archives were written by other clusters? The answer maps their ids to the clusters' UUIDs.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<BTreeMap<u64, String>, AdminError>")]
pub struct ListForeignArchives;

/// An archive, in a few numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSummary {
    /// Its table, as it was last.
    pub table: TableSchema,
    /// The table is in this cluster, and its changes go into this archive.
    pub is_on: bool,
    /// The times that can be restored, each span from its first ms to its last. The newest is last.
    pub spans: Vec<[u64; 2]>,
    /// What holds it up.
    pub problem: Option<String>,
}
