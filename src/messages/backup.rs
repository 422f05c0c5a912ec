//! Backups: an operator has one taken or restored by a node, and that node has all members keep one
//! instant.
//!
//! ```text
//!  PauseWrites          node to node: begin no write, and delete nothing, until I say so
//!  HoldInstant          node to node: keep all that you store as it is now
//!  ResumeWrites         node to node: go on. Have you stood still until now?
//!  ReadHeld             node to node: the next records of what you have kept
//!  ReadBase             node to node: the next records that you store, for the base of an archive
//!  ReleaseHeld          node to node: keep it no longer
//!  ReadBackupWork       node to node: which tasks of yours are not over?
//!  DeleteNothing        BackupManager to this node's shards: until told otherwise
//!  StartBackupTask      an operator: take a backup, check it, restore it, delete it
//!  DescribeBackupTask   an operator: how far is that?
//!  ListBackups          an operator: which are there?
//!  ListForeignBackups   an operator: which of them belong to other clusters?
//!  ShareBackupFolder    node to node: has the cluster written to this folder before?
//!  ShowBackup           this node's HTTP API: what is in it?
//! ```

use std::collections::BTreeMap;

use actix::{Message, Recipient};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::LinkError;
use super::admin::AdminError;
use super::archive::{ChangeLogError, ListArchives};
use super::garbage::CollectError;
use super::transfer::AskTransfers;
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::versions::siblings::Siblings;
use crate::item::{TableSchema, TableSettings};

// The names that released versions have.
#[doc(hidden)]
pub use {PauseWrites as StandStill, ResumeWrites as GoOn};

/// Begin no write of a client, and delete nothing that is stored. It ends by itself if nothing is
/// heard of the asker.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), HeldError>")]
pub struct PauseWrites {
    /// Names the instant.
    pub number: u64,
}

/// Keep all that is stored as it is now.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), HeldError>")]
pub struct HoldInstant {
    /// Names the instant.
    pub number: u64,
}

/// Go on. The answer says whether this node has stood still until now.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<bool, LinkError>")]
pub struct ResumeWrites {
    /// Names the instant.
    pub number: u64,
}

/// The next records of a partition as they were at the instant, with what was kept of them for
/// other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<HeldSlice, HeldError>")]
pub struct ReadHeld {
    /// Names the instant.
    pub number: u64,
    /// The partition.
    pub partition: PartitionId,
    /// Only records of the table that is stored under this name; `None`: of all.
    pub table: Option<String>,
    /// Only what comes after this record.
    pub after: Option<RecordKey>,
}

/// The next records of a partition as they are now, hints included. A node that answers logs every
/// change that the answer lacks.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<HeldSlice, ChangeLogError>")]
pub struct ReadBase {
    /// The archive.
    pub archive: u64,
    /// The partition.
    pub partition: PartitionId,
    /// The name that the table is stored under.
    pub table: String,
    /// Only what comes after this record.
    pub after: Option<RecordKey>,
}

/// Keep the instant no longer.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), LinkError>")]
pub struct ReleaseHeld {
    /// Names the instant.
    pub number: u64,
}

/// Delete no record and no hint from now on, or as before. Answered once the deletions that were on
/// their way are on the disk, or were refused.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), CollectError>")]
pub struct DeleteNothing(pub bool);

/// Some records as they were at an instant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HeldSlice {
    /// In the order of their keys.
    pub records: Vec<(RecordKey, Siblings)>,
    /// Records that are there and cannot be read.
    pub damaged: Vec<RecordKey>,
    /// The slice covers the keys up to and including this one; `None`: to the end.
    pub covers_up_to: Option<RecordKey>,
    /// The node has lost its disk and has not fetched this partition again, so records may be
    /// missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfilled: bool,
}

/// Why a node has not kept an instant, or does not show it.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum HeldError {
    /// It stands still for another backup.
    #[error("another backup is being begun")]
    Busy,
    /// It has gone on by itself, because it heard nothing.
    #[error("the members did not all stand still in time")]
    GoneOn,
    /// It keeps this instant no longer: it was started anew.
    #[error("it does not keep the instant any more: it was started anew")]
    Gone,
    /// The storage could not be read.
    #[error("the storage could not be read: {reason}")]
    Unreadable {
        /// What the engine said.
        reason: String,
    },
    /// The node was not reached.
    #[error(transparent)]
    Link(#[from] LinkError),
}

/// What is to be done with a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupTask {
    /// Take one.
    Create {
        /// What it is called.
        name: String,
        /// Only these tables; none: all.
        tables: Vec<String>,
        /// What a client calls it, where that is not a name; mostly nothing.
        #[serde(default)]
        title: String,
    },
    /// Read all of it, and compare every hash and count.
    Verify {
        /// What it is called.
        name: String,
    },
    /// Bring its tables back.
    Restore {
        /// What it is called.
        name: String,
        /// Only these tables, each with the name that it gets; none: all, with the names that they
        /// had.
        tables: Vec<[String; 2]>,
        /// What its only table is besides its keys; `None`: what it was.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        settings: Option<Box<TableSettings>>,
    },
    /// Delete it.
    Delete {
        /// What it is called.
        name: String,
    },
    /// Archive the changes of a table, or no more.
    Archive {
        /// The table.
        table: String,
        /// For how many days they are kept; `None`: no more are archived.
        days: Option<u16>,
    },
    /// Read all of a table's archive, and compare every hash.
    VerifyArchive {
        /// The table.
        table: String,
    },
    /// Bring a table back from its archive.
    RestoreTime {
        /// The table.
        table: String,
        /// As it was then, in ms since the Unix epoch; `None`: as late as can be.
        at_ms: Option<u64>,
        /// The name of the new table.
        target: String,
        /// What that is besides its keys; `None`: what the table was last.
        settings: Option<Box<TableSettings>>,
    },
    /// Carry out an export or an import.
    Transfer {
        /// Names it.
        id: u64,
    },
    /// Goes on with a restore or an import that was interrupted. Nodes begin this by themselves.
    Resume {
        /// The id in the records of its tables.
        restore: u64,
    },
    /// Take a backup that needs no file of an earlier one.
    CreateFull {
        /// The name of the backup.
        name: String,
        /// Only these tables; none: all.
        tables: Vec<String>,
    },
}

/// Which tasks have you begun that are not over? The answer has their numbers, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<(u64, BackupTask)>, LinkError>")]
pub struct ReadBackupWork;

/// Begin with this. The answer comes at once.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), AdminError>")]
pub struct StartBackupTask {
    /// Names the task. The same number again begins nothing.
    pub number: u64,
    /// What is to be done.
    pub task: BackupTask,
}

/// How far is the task of this number?
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Option<BackupProgress>, AdminError>")]
pub struct DescribeBackupTask {
    /// Names the task.
    pub number: u64,
}

/// How far a task is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupProgress {
    /// Items that are done.
    pub items: u64,
    /// How much is done, in percent; `None`: it cannot be said.
    pub percent: Option<u8>,
    /// It is over: with what it was about, or with why it failed.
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
    /// The table has no archive that holds any time.
    ArchiveNotFound,
    /// The archive does not hold the time that was asked for.
    TimeNotArchived,
    /// Another backup has that name.
    BackupInUse,
    /// A table has the name that a new one was to get.
    TableExists,
    /// Another task or a client is working on the table.
    TableInUse,
    /// The cluster takes no more tables or tasks.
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

/// A backup, in a few numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    /// What it is called.
    pub name: String,
    /// Its instant, in ms since the Unix epoch.
    pub taken_at_ms: u64,
    /// Its tables, each with the number of its items.
    pub tables: Vec<(String, u64)>,
    /// Bytes of all files that it needs.
    pub bytes: u64,
    /// Of these, bytes that were written for it.
    pub new_bytes: u64,
    /// What is wrong with it, as far as it was looked at.
    pub problems: Vec<String>,
    /// What a client calls it; mostly nothing.
    #[serde(default)]
    pub title: String,
    /// Tables that it lacks, because they were being restored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
}

/// What is in a backup of this node?
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Option<ShownBackup>, AdminError>")]
pub struct ShowBackup {
    /// What it is called.
    pub name: String,
}

/// A backup, with its tables as they were.
#[derive(Clone, Debug, PartialEq)]
pub struct ShownBackup {
    /// In a few numbers.
    pub summary: BackupSummary,
    /// In the order of the summary.
    pub tables: Vec<TableSchema>,
    /// Another cluster has taken the backup.
    pub is_foreign: bool,
}

/// Where questions about backups go on this node.
#[derive(Clone)]
pub struct BackupRecipients {
    /// This node has a place for backups.
    pub is_ready: bool,
    /// Begins a task.
    pub start: Recipient<StartBackupTask>,
    /// Says how far a task is.
    pub describe: Recipient<DescribeBackupTask>,
    /// Lists the backups.
    pub list: Recipient<ListBackups>,
    /// Shows a backup.
    pub show: Recipient<ShowBackup>,
    /// Lists the archives.
    pub archives: Recipient<ListArchives>,
    /// Begins and shows exports and imports.
    pub transfers: Recipient<AskTransfers>,
}

/// Which backups are there?
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<BackupSummary>, AdminError>")]
pub struct ListBackups;

/// Which backups were taken by other clusters? The answer maps their names to the clusters' UUIDs.
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<BTreeMap<String, String>, AdminError>")]
pub struct ListForeignBackups;

/// Do you know that the cluster has written to the folder with this path?
#[derive(Clone, Debug, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<bool, LinkError>")]
pub struct ShareBackupFolder {
    /// The absolute path of the sender's `backup.directory`.
    pub path: String,
    /// The sender has just written to the folder, and the receiver should remember that.
    pub is_used: bool,
}

impl HeldSlice {
    /// What several copies of the same stretch know together, as far as all of them have looked,
    /// and at most about `max_bytes` of it.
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
        // What one copy cannot say another one does.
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

/// The beginning of all storage keys of a partition, or of one table in it.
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

    use super::*;
    use crate::dynamo::versions::hlc::HlcTime;
    use crate::dynamo::versions::siblings::{Change, Mint};
    use crate::dynamo::versions::version::{Dot, ReplicaId, VersionVector};

    fn written(text: &str, time: u64) -> Siblings {
        let replica = ReplicaId { directory: 1, epoch: 1 };
        let dot = Dot { replica, time: HlcTime::from_u64(time) };
        let mut siblings = Siblings::default();
        let change = Change { value: Some(Bytes::copy_from_slice(text.as_bytes())), expires_at_ms: None, tenure: 0 };
        siblings.write(&VersionVector::new(), Mint { dot, since: dot.time }, change);
        siblings
    }

    fn key(number: u8) -> RecordKey {
        RecordKey::new(PartitionId(1), "t", &[number])
    }

    proptest! {
        /// Slice by slice, all records come, each once and with all that any copy knows.
        #[test]
        fn copies_are_gone_through_together(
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
}
