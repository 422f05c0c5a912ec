//! Archives, for point-in-time recovery. Each node logs the changes that it stores for a table, and
//! one node copies these logs to the backup location.
//!
//! ```text
//!  ReadChanges      node to node: read the next entries of the change log
//!  ForgetChanges    node to node: delete entries that have been archived
//!  FindArchive      node to node: check whether the backup location has an archive
//!  ConfirmLogging   BackupManager to local shards: confirm that changes are being logged
//!  ListArchives     operator: list the times that can be restored
//! ```

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::VectorIndex;
use slipring_item::{TableDefinition, TableId, TableSchema};
use thiserror::Error;

use super::LinkError;
use super::admin::AdminError;

/// A record as a node stored it at some time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedChange {
    /// When the record was stored, in ms since the Unix epoch.
    pub at_ms: u64,
    pub key: RecordKey,
    /// The node's complete copy of the record at that time.
    pub siblings: Siblings,
    /// The node already had this record: it was copied for a base, or it is about to be replaced.
    /// Set only during an archive's first copy, which needs `FeatureLevel::SAFE_DEFAULTS`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
}

impl LoggedChange {
    /// Returns the approximate size in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.key.as_bytes().len() + self.siblings.payload_bytes()
    }
}

/// Reads the next entries of the change log for an archive, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ChangePage, ChangeLogError>")]
pub struct ReadChanges {
    pub archive: u64,
    pub table: TableId,
    /// Start after this entry.
    pub after: Option<Bytes>,
    /// The table's timeline, unless that is 0. A node that knows another one refuses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<NonZeroU64>,
}

/// A page of a node's change log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    pub changes: Vec<LoggedChange>,
    /// The keys of the log entries, in order.
    pub entries: Vec<Bytes>,
    /// Changes are missing from this page, because the log was full or is damaged.
    pub has_gap: bool,
    /// The log continues with changes from this time or later. `None` at the end of the log.
    pub more_from_ms: Option<u64>,
    /// The last segment for which the node has deleted log entries.
    pub last_segment: u64,
    /// The members that the node knows.
    pub members: Vec<NodeId>,
    /// The node has lost its disk and has not fetched all its partitions again, so its log lacks
    /// writes that it has acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfilled: bool,
}

/// Deletes archived entries from the change log.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), ChangeLogError>")]
pub struct ForgetChanges {
    pub archive: u64,
    /// The segment that holds the entries.
    pub segment: u64,
    /// The keys of the log entries.
    pub entries: Vec<Bytes>,
}

/// Checks whether the node's backup location has an archive. An error means that this is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<ArchivePresence, ChangeLogError>")]
pub struct FindArchive {
    pub archive: u64,
}

/// The answer to [`FindArchive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchivePresence {
    /// The location has a readable segment of the archive.
    Present,
    /// The location has no such segment, and could take a new archive.
    Missing,
    /// The node has no backup location.
    NoLocation,
}

/// Checks whether the shard logs changes for this archive. The shard replies once all writes that
/// it has not logged are readable.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct ConfirmLogging(pub u64);

/// Why a request about a node's change log failed.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ChangeLogError {
    /// The node does not know the archive yet, or knows that it has ended.
    #[error("it does not log the changes of this table")]
    NotLogging,
    #[error("{reason}")]
    Storage { reason: String },
    /// The node was not reached.
    #[error(transparent)]
    Link(#[from] LinkError),
}

/// Lists the archives in this node's backup location, oldest first. The inner error says why the
/// location cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Result<Vec<ArchiveSummary>, String>, AdminError>")]
pub struct ListArchives {
    /// List only the archives of tables with this name, in one cluster. `TABLE@UUID` selects
    /// another cluster.
    pub table: Option<String>,
    /// First try, for a few seconds, to bring the archives up to this time.
    pub up_to_ms: Option<u64>,
}

/// Lists the archives that other clusters wrote, as a map from archive id to cluster UUID.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<BTreeMap<u64, String>, AdminError>")]
pub struct ListForeignArchives;

/// Asks why each archive that [`ListArchives`] leaves out cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<String>, AdminError>")]
pub struct ListUnreadableArchives;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSummary {
    /// The latest schema of the archived table.
    pub table: TableSchema,
    /// The table is in this cluster, and its changes go into this archive.
    pub is_on: bool,
    /// The times that can be restored, each span from its first ms to its last. The newest is last.
    pub spans: Vec<[u64; 2]>,
    /// The problem that stalls archiving, if any.
    pub problem: Option<String>,
    /// The table's latest vector indexes. They are not sent, because earlier admins know none.
    #[serde(skip)]
    pub vector_indexes: Vec<VectorIndex>,
    /// The archive has not begun to protect the table. This is not sent either.
    #[serde(skip)]
    pub awaits_start: bool,
}

impl ArchiveSummary {
    pub fn new(table: TableDefinition, is_on: bool, spans: Vec<[u64; 2]>, problem: Option<String>) -> Self {
        let TableDefinition { schema, vector_indexes } = table;
        Self { table: schema, is_on, spans, problem, vector_indexes, awaits_start: false }
    }

    /// The latest definition of the archived table.
    pub fn definition(&self) -> TableDefinition {
        TableDefinition { schema: self.table.clone(), vector_indexes: self.vector_indexes.clone() }
    }
}
