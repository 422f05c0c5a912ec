//! Backups. An operator asks one node to take or restore a backup. To take one, that node has all
//! members take a snapshot at the same instant.
//!
//! ```text
//!  PauseWrites          node to node: start no write and delete nothing until resumed
//!  HoldInstant          node to node: take a snapshot
//!  ResumeWrites         node to node: resume, and report whether the pause lasted until now
//!  ReadHeld             node to node: read the next records of the snapshot
//!  ReadBase             node to node: read the next current records, for the base of an archive
//!  ReleaseHeld          node to node: drop the snapshot
//!  ReadBackupWork       node to node: list the unfinished tasks
//!  DeleteNothing        BackupManager to local shards: suspend or resume deletions
//!  StartBackupTask      operator: take, verify, restore or delete a backup
//!  DescribeBackupTask   operator: report the progress of a task
//!  ListBackups          operator: list the backups
//!  ListForeignBackups   operator: list the backups of other clusters
//!  ShareBackupFolder    node to node: check whether the cluster has written to a folder
//!  ShowBackup           local HTTP API: describe the contents of a backup
//! ```

use std::collections::{BTreeMap, BTreeSet};

use actix::{Message, Recipient};
use bytes::Bytes;
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::VectorIndexes;
use slipring_item::{TableDefinition, TableId, TableSchema, TableSettings};
use slipring_metadata::BackupSchedule;
use thiserror::Error;

use super::LinkError;
use super::admin::AdminError;
use super::archive::{ChangeLogError, ListArchives};
use super::garbage::CollectError;
use super::metadata::ChangeError;
use super::transfer::AskTransfers;

/// Stops the node from starting client writes and from deleting stored data. The pause ends by
/// itself if the sender goes silent.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), HeldError>")]
pub struct PauseWrites {
    /// Identifies the snapshot.
    pub number: u64,
}

/// Takes a snapshot of everything that the node stores.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), HeldError>")]
pub struct HoldInstant {
    /// Identifies the snapshot.
    pub number: u64,
    /// The tables that will be read from it. `None` stands for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<BTreeSet<TableId>>,
}

/// Ends the pause. The reply says whether the node was still paused.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<bool, LinkError>")]
pub struct ResumeWrites {
    /// Identifies the snapshot.
    pub number: u64,
}

/// Reads the next records of a partition from a snapshot, hints included.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<HeldSlice, HeldError>")]
pub struct ReadHeld {
    /// Identifies the snapshot.
    pub number: u64,
    pub partition: PartitionId,
    /// Read only the table with this storage name. `None` reads all tables.
    pub table: Option<String>,
    /// Start after this record.
    pub after: Option<RecordKey>,
}

/// Reads the next current records of a partition, hints included. A node that replies guarantees to
/// log every change that is missing from the reply.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<HeldSlice, ChangeLogError>")]
pub struct ReadBase {
    pub archive: u64,
    pub partition: PartitionId,
    /// The table's storage name.
    pub table: String,
    /// Start after this record.
    pub after: Option<RecordKey>,
}

/// Drops a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), LinkError>")]
pub struct ReleaseHeld {
    /// Identifies the snapshot.
    pub number: u64,
}

/// Suspends (`true`) or resumes (`false`) the deletion of records and hints. The shard replies once
/// the deletions in flight are on disk or have been refused.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), CollectError>")]
pub struct DeleteNothing(pub bool);

/// A page of records from a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HeldSlice {
    /// The records, in key order.
    pub records: Vec<(RecordKey, Siblings)>,
    /// Records that exist but cannot be read.
    pub damaged: Vec<RecordKey>,
    /// The last key that the slice covers. `None` if it reaches the end.
    pub covers_up_to: Option<RecordKey>,
    /// The node has lost its disk and has not fetched this partition again, so records may be
    /// missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfilled: bool,
}

/// Why a node cannot take or read a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum HeldError {
    /// The node is paused for another backup.
    #[error("another backup is starting")]
    Busy,
    /// The pause has timed out, and the node has resumed writes.
    #[error("timed out waiting for all members to pause writes")]
    GoneOn,
    /// The snapshot is lost because the node has restarted.
    #[error("its backup snapshot is gone, probably because it restarted")]
    Gone,
    /// The storage could not be read.
    #[error("the storage could not be read: {reason}")]
    Unreadable { reason: String },
    /// The node was not reached.
    #[error(transparent)]
    Link(#[from] LinkError),
}

/// A long-running operation on backups or archives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupTask {
    /// Takes a backup.
    Create {
        name: String,
        /// The tables to back up. Empty means all.
        tables: Vec<String>,
        /// The client's name for the backup, if that is not valid as `name`. Usually empty.
        #[serde(default)]
        title: String,
    },
    /// Reads a whole backup and checks every hash and count.
    Verify { name: String },
    /// Restores the tables of a backup.
    #[serde(serialize_with = "serialize_restore")]
    Restore {
        name: String,
        /// The tables to restore, each with its new name. Empty means all tables, under their
        /// original names.
        tables: Vec<[String; 2]>,
        /// The settings for the restored table, if there is only one. `None` keeps its settings.
        #[serde(default)]
        settings: Option<Box<TableSettings>>,
        /// The names of vector indexes that the new table does not get. It needs `settings`.
        #[serde(default)]
        left_out: Vec<String>,
    },
    /// Deletes a backup.
    Delete { name: String },
    /// Starts or stops archiving the changes of a table.
    Archive {
        table: String,
        /// The retention period, in days. `None` stops archiving.
        days: Option<u16>,
    },
    /// Reads a table's whole archive and checks every hash.
    VerifyArchive { table: String },
    /// Restores a table from its archive (point-in-time recovery).
    RestoreTime {
        table: String,
        /// The time to restore, in ms since the Unix epoch. `None` means the latest possible.
        at_ms: Option<u64>,
        /// The name of the new table.
        target: String,
        /// The settings of the new table. `None` uses the latest settings of the source.
        settings: Option<Box<TableSettings>>,
        /// The names of vector indexes that the new table does not get. It needs `settings`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        left_out: Vec<String>,
    },
    /// Runs an export or an import.
    Transfer { id: u64 },
    /// Resumes an interrupted restore or import. Nodes start this task by themselves.
    Resume {
        /// The id of the restore, as the schemas of its tables record it.
        restore: u64,
    },
    /// Takes a backup that needs no file of an earlier one.
    CreateFull {
        name: String,
        /// The tables to back up. Empty means all.
        tables: Vec<String>,
    },
}

/// Writes the fields of [`BackupTask::Restore`]. Fields are sent by position, so an unset field is
/// left out only if all later ones are unset too.
fn serialize_restore<S: Serializer>(
    name: &str,
    tables: &[[String; 2]],
    settings: &Option<Box<TableSettings>>,
    left_out: &[String],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let has_left_out = !left_out.is_empty();
    let has_settings = has_left_out || settings.is_some();
    let fields = 2 + usize::from(has_settings) + usize::from(has_left_out);
    let mut out = serializer.serialize_struct("Restore", fields)?;
    out.serialize_field("name", name)?;
    out.serialize_field("tables", tables)?;
    if has_settings {
        out.serialize_field("settings", settings)?;
    }
    if has_left_out {
        out.serialize_field("left_out", left_out)?;
    }
    out.end()
}

/// Lists the node's unfinished tasks, each with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<(u64, BackupTask)>, LinkError>")]
pub struct ReadBackupWork;

/// Starts a task. The reply does not wait for the task to finish.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), AdminError>")]
pub struct StartBackupTask {
    /// Identifies the task. Repeating a number starts no second task.
    pub number: u64,
    pub task: BackupTask,
}

/// Requests the progress of the task with this number.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Option<BackupProgress>, AdminError>")]
pub struct DescribeBackupTask {
    pub number: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupProgress {
    /// The number of items processed so far.
    pub items: u64,
    /// The progress in percent, if it is known.
    pub percent: Option<u8>,
    /// Set once the task has ended, to a summary or to the reason for the failure.
    pub ended: Option<Result<BackupSummary, String>>,
    /// The kind of the failure in `ended`. Released nodes do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<FailureKind>,
}

/// What kind of failure has ended a task. It decides the exit code of the admin program and the
/// error type of the DynamoDB API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailureKind {
    /// The request or the node's configuration is wrong. Nothing was done.
    Invalid,
    /// The location was read, and it has no backup of that name.
    BackupNotFound,
    /// The cluster or the backup has no table of that name.
    TableNotFound,
    /// The table has no archive with a restorable time.
    ArchiveNotFound,
    /// The archive does not cover the requested time.
    TimeNotArchived,
    /// Another backup has that name.
    BackupInUse,
    /// The name of the table to create is taken.
    TableExists,
    /// Another task or a client is working on the table.
    TableInUse,
    /// The cluster has reached its limit of tables or tasks.
    LimitExceeded,
    /// The folder or the bucket cannot be used now, so its contents are unknown.
    LocationUnavailable,
    /// Too few replicas or voters have answered. A later try may succeed.
    ClusterUnavailable,
    /// A backup, an archive or an item was read and failed its check.
    Damaged,
    /// The node itself has failed.
    Internal,
}

/// The prefix of the problem of a backup that may be sound, but needs a key that the node lacks.
pub const NEEDS_KEY: &str = "cannot be restored: it needs ";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    pub name: String,
    /// The time of the snapshot, in ms since the Unix epoch.
    pub taken_at_ms: u64,
    /// Its tables, each with the number of its items.
    pub tables: Vec<(String, u64)>,
    /// The size of all files that the backup needs, in bytes.
    pub bytes: u64,
    /// The part of `bytes` that was written for this backup.
    pub new_bytes: u64,
    /// The problems found in the parts that were checked.
    pub problems: Vec<String>,
    /// The client's name for the backup. Usually empty.
    #[serde(default)]
    pub title: String,
    /// Tables that the backup omits because they were being restored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The part of `bytes` that each of `tables` takes. It does not travel over the bridge.
    #[serde(skip)]
    pub table_bytes: Vec<u64>,
    /// The ids of the keys that a verification has decrypted with. Over the bridge, they are the
    /// reply to [`ListUsedKeys`].
    #[serde(skip)]
    pub used_keys: Vec<String>,
}

impl BackupSummary {
    /// Returns the size of one table's part, which tells nothing about the other tables.
    pub fn bytes_of(&self, table: &str) -> u64 {
        if self.tables.len() <= 1 {
            return self.bytes;
        }
        let mut sizes = self.tables.iter().zip(&self.table_bytes);
        sizes.find(|((name, _), _)| name == table).map_or(0, |(_, bytes)| *bytes)
    }
}

/// Requests the ids of the keys that a finished task has decrypted with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<String>, AdminError>")]
pub struct ListUsedKeys {
    pub number: u64,
}

impl ListUsedKeys {
    pub fn new(number: u64) -> Self {
        Self { number }
    }
}

/// Requests the contents of a backup in this node's backup location.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Option<ShownBackup>, AdminError>")]
pub struct ShowBackup {
    pub name: String,
}

/// A backup, with the schemas that its tables had when it was taken.
#[derive(Clone, Debug, PartialEq)]
pub struct ShownBackup {
    pub summary: BackupSummary,
    /// The schemas, in the order of `summary.tables`.
    pub tables: Vec<TableSchema>,
    pub vector_indexes: VectorIndexes,
    /// Another cluster has taken the backup.
    pub is_foreign: bool,
}

impl ShownBackup {
    pub fn new(summary: BackupSummary, tables: impl Iterator<Item = TableDefinition>, is_foreign: bool) -> Self {
        let mut shown = Self { summary, tables: Vec::new(), vector_indexes: VectorIndexes::default(), is_foreign };
        for TableDefinition { schema, vector_indexes } in tables {
            shown.vector_indexes.set(schema.id, vector_indexes);
            shown.tables.push(schema);
        }
        shown
    }

    pub fn definition(&self, table: &str) -> Option<TableDefinition> {
        let schema = self.tables.iter().find(|schema| schema.name.as_str() == table)?;
        Some(TableDefinition { schema: schema.clone(), vector_indexes: self.vector_indexes.of(schema.id).to_vec() })
    }
}

/// The local recipients of requests about backups.
#[derive(Clone)]
pub struct BackupRecipients {
    /// Whether this node has a backup location.
    pub is_ready: bool,
    /// `BUCKET/PREFIX/`, if that location is in a bucket.
    pub objects: Option<String>,
    pub start: Recipient<StartBackupTask>,
    pub describe: Recipient<DescribeBackupTask>,
    pub list: Recipient<ListBackups>,
    pub show: Recipient<ShowBackup>,
    pub archives: Recipient<ListArchives>,
    /// Begins and shows exports and imports.
    pub transfers: Recipient<AskTransfers>,
}

/// Records this node's backup schedule in the metadata.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<u64, ChangeError>")]
pub struct RecordBackupSchedule(pub Option<BackupSchedule>);

/// Lists the backups in this node's backup location.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<BackupSummary>, AdminError>")]
pub struct ListBackups;

/// Lists the backups that other clusters took, as a map from backup name to cluster UUID.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<BTreeMap<String, String>, AdminError>")]
pub struct ListForeignBackups;

/// Checks whether the receiver knows that the cluster has written to the folder at this path.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<bool, LinkError>")]
pub struct ShareBackupFolder {
    /// The absolute path of the sender's `backup.directory`.
    pub path: String,
    /// The sender has just written to the folder, and the receiver should remember that.
    pub is_used: bool,
}

impl HeldSlice {
    /// Returns the size of the keys and values.
    pub fn bytes(&self) -> usize {
        self.records.iter().map(|(key, siblings)| key.as_bytes().len() + siblings.payload_bytes()).sum()
    }

    /// Merges slices that several replicas read from the same start. The result ends where the
    /// shortest slice ends, and holds at most about `max_bytes`.
    #[must_use]
    pub fn joined(slices: Vec<Self>, max_bytes: usize) -> Self {
        let mut covers_up_to = slices.iter().filter_map(|slice| slice.covers_up_to.clone()).min();
        let mut records = BTreeMap::<RecordKey, Siblings>::new();
        let mut damaged = std::collections::BTreeSet::new();
        for slice in slices {
            damaged.extend(slice.damaged);
            for (key, siblings) in slice.records {
                records.entry(key).or_default().merge(&siblings);
            }
        }
        // A record counts as damaged only if no replica could read it.
        damaged.retain(|key| !records.contains_key(key));
        let is_covered = |key: &RecordKey, up_to: &Option<RecordKey>| up_to.as_ref().is_none_or(|last| key <= last);
        let (mut bytes, mut taken) = (0, Vec::with_capacity(records.len()));
        for (key, siblings) in records {
            if !is_covered(&key, &covers_up_to) {
                break;
            }
            if bytes >= max_bytes {
                covers_up_to = taken.last().map(|(last, _): &(RecordKey, Siblings)| last.clone());
                break;
            }
            bytes += key.as_bytes().len() + siblings.payload_bytes();
            taken.push((key, siblings));
        }
        damaged.retain(|key| is_covered(key, &covers_up_to));
        Self { records: taken, damaged: damaged.into_iter().collect(), covers_up_to, is_unfilled: false }
    }
}

/// Returns the common prefix of the storage keys of a partition, or of one table in it.
#[must_use]
pub fn held_prefix(partition: PartitionId, table: Option<&str>) -> Bytes {
    match table {
        Some(table) => RecordKey::new(partition, table, b"").into(),
        None => Bytes::copy_from_slice(&partition.0.to_be_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_dynamo::versions::hlc::HlcTime;
    use slipring_dynamo::versions::siblings::{Change, Mint};
    use slipring_dynamo::versions::version::{Dot, ReplicaId, VersionVector};

    use super::*;

    fn written(text: &str, time: u64) -> Siblings {
        let replica = ReplicaId { directory: 1, epoch: 1 };
        let dot = Dot { replica, time: HlcTime::from_u64(time) };
        let mut siblings = Siblings::default();
        let change =
            Change { value: Some(Bytes::copy_from_slice(text.as_bytes())), expires_at_ms: None, leader_epoch: 0 };
        siblings.write(&VersionVector::new(), Mint { dot, since: dot.time }, change);
        siblings
    }

    fn key(number: u8) -> RecordKey {
        RecordKey::new(PartitionId(1), "t", &[number])
    }

    proptest! {
        /// Paging yields every record exactly once, merged from all copies.
        #[test]
        fn paging_through_joined_slices_merges_all_copies(
            copies in prop::collection::vec(prop::collection::btree_map(0..20_u8, 1..4_u64, 0..12), 1..4),
            page in 1..5_usize,
            max_bytes in 1..40_usize,
        ) {
            let slice = |copy: &BTreeMap<u8, u64>, after: Option<&RecordKey>| {
                let rest = copy.iter().map(|(number, time)| (key(*number), written("v", *time + 10 * u64::from(*number))));
                let mut rest: Vec<_> = rest.filter(|(key, _)| after.is_none_or(|after| key > after)).collect();
                let covers_up_to = (rest.len() > page).then(|| rest[page - 1].0.clone());
                rest.truncate(page);
                HeldSlice { records: rest, covers_up_to, ..HeldSlice::default() }
            };
            let (mut after, mut found) = (None, Vec::new());
            loop {
                let joined = HeldSlice::joined(copies.iter().map(|copy| slice(copy, after.as_ref())).collect(), max_bytes);
                found.extend(joined.records);
                after = joined.covers_up_to;
                if after.is_none() {
                    break;
                }
            }
            let mut all = BTreeMap::<RecordKey, Siblings>::new();
            for (number, time) in copies.iter().flatten() {
                all.entry(key(*number)).or_default().merge(&written("v", *time + 10 * u64::from(*number)));
            }
            prop_assert_eq!(found, all.into_iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_damaged_copy_counts_only_where_there_is_no_other() {
        let whole = HeldSlice { records: vec![(key(1), written("v", 1))], ..HeldSlice::default() };
        let damaged = HeldSlice { damaged: vec![key(1), key(2)], ..HeldSlice::default() };
        assert_eq!(HeldSlice::joined(vec![whole, damaged], 100).damaged, [key(2)]);
    }

    #[test]
    fn a_restore_task_round_trips_with_any_of_its_optional_fields() {
        for settings in [None, Some(Box::<TableSettings>::default())] {
            for left_out in [Vec::new(), vec!["near".to_owned()]] {
                let tables = vec![["orders".to_owned(), "copy".to_owned()]];
                let task =
                    BackupTask::Restore { name: "nightly".to_owned(), tables, settings: settings.clone(), left_out };
                let bytes = rmp_serde::to_vec(&task).unwrap();
                assert_eq!(rmp_serde::from_slice::<BackupTask>(&bytes).unwrap(), task);
            }
        }
    }
}
