//! The numbered operations of the bridge: who may ask for each, its message type, and what answers
//! it.
//!
//! A number is never reused and never changes its meaning: a test compares recorded frames with
//! what this version writes.

use std::fmt::Debug;

use actix::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::handshake::Role;
use crate::messages::{
    admin, archive, backup, balancing, client, detection, garbage, hints, index, lives, load, metadata, modify, repair,
    replica, ring, transaction,
};

/// A message that travels over the bridge.
pub trait BridgeRequest:
    Message<Result = Result<Self::Reply, Self::Error>> + Serialize + DeserializeOwned + Send + 'static
{
    /// Its number.
    const OPERATION: Operation;
    /// What answers it.
    type Reply: Serialize + DeserializeOwned + Debug + Send + 'static;
    /// What refuses it.
    type Error: Serialize + DeserializeOwned + Debug + Send + 'static;
}

/// Who asks for an operation.
enum Asker {
    /// Clients. Admins may do the same.
    Client,
    Peer,
    Admin,
    PeerOrAdmin,
}

impl Asker {
    const fn is(self, role: &Role) -> bool {
        match role {
            Role::Client => matches!(self, Self::Client),
            Role::Peer { .. } => matches!(self, Self::Peer | Self::PeerOrAdmin),
            Role::Admin => !matches!(self, Self::Peer),
        }
    }
}

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $number:literal for $asker:ident, $message:ty => $reply:ty, $error:ty;)*) => {
        /// What a request frame asks for.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u16)]
        pub enum Operation { $($(#[$doc])* $name = $number,)* }

        impl Operation {
            /// Every operation of this version.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The number on the wire.
            pub const fn number(self) -> u16 {
                self as u16
            }

            /// Whether a connection of this role may ask for it.
            pub const fn is_for(self, role: &Role) -> bool {
                match self {
                    $(Self::$name => Asker::$asker.is(role),)*
                }
            }

            /// The operation with this number, if this version has it.
            pub const fn from_number(number: u16) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }
        }

        $(impl BridgeRequest for $message {
            const OPERATION: Operation = Operation::$name;
            type Reply = $reply;
            type Error = $error;
        })*
    };
}

operations! {
    /// Write an item.
    Put = 1 for Client, client::Put => client::PutReply, client::PutError;
    /// Delete an item.
    Delete = 2 for Client, client::Delete => client::PutReply, client::PutError;
    /// Read an item.
    Get = 3 for Client, client::Get => client::GetReply, client::GetError;
    /// A slice of a table.
    Scan = 4 for Client, client::Scan => client::ScanReply, client::GetError;
    /// Who holds what of a key.
    Where = 5 for Client, client::Where => client::WhereReply, client::GetError;
    /// The tables.
    ListTables = 6 for Client, client::ListTables => Vec<crate::item::TableSchema>, admin::AdminError;
    /// Items of one partition key.
    Query = 7 for Client, client::Query => client::QueryReply, client::GetError;
    /// Change an item as it is.
    Modify = 8 for Client, modify::Modify => modify::Modified, modify::ModifyError;
    /// Change several items, or none.
    TransactWrite = 9 for Client, transaction::TransactWrite => transaction::Transacted, transaction::TransactError;
    /// Several items as they were at one time.
    TransactGet = 10 for Client, transaction::TransactGet => Vec<Option<bytes::Bytes>>, transaction::TransactGetError;
    /// Items in the order of an index.
    QueryIndex = 11 for Client, index::QueryIndex => index::QueryIndexReply, index::QueryIndexError;
    /// Mint a dot.
    CoordinateWrite = 20 for Peer, replica::CoordinateWrite => crate::dynamo::versions::siblings::Siblings, replica::CoordinateWriteError;
    /// Hold a copy.
    WriteReplica = 21 for Peer, replica::WriteReplica => (), replica::WriteReplicaError;
    /// Show a copy.
    ReadReplica = 22 for Peer, replica::ReadReplica => crate::dynamo::versions::siblings::Siblings, replica::ReadReplicaError;
    /// Show a slice of copies.
    ScanReplica = 23 for Peer, replica::ScanReplica => replica::ScanSlice, replica::ReadReplicaError;
    /// Show a copy unless it is like mine.
    CompareReplica = 24 for Peer, replica::CompareReplica => Option<crate::dynamo::versions::siblings::Siblings>, replica::ReadReplicaError;
    /// Rumours of who is up, answered with rumours.
    Gossip = 25 for Peer, detection::Gossip => detection::Rumours, crate::messages::LinkError;
    /// Messages of the log of metadata.
    StepLog = 26 for Peer, metadata::StepLog => (), crate::messages::LinkError;
    /// It takes part in that log under this number.
    EnrolLog = 27 for Peer, metadata::EnrolLog => (), crate::messages::LinkError;
    /// Have this agreed on.
    Propose = 28 for Peer, metadata::Propose => u64, metadata::ProposeError;
    /// Change an item where its writes are put in order.
    SequenceModify = 29 for Peer, modify::SequenceModify => modify::Modified, modify::ModifyError;
    /// The digest of a partition.
    ReadRoot = 30 for Peer, repair::ReadRoot => repair::RootState, repair::RepairError;
    /// The digests of its buckets.
    ReadLeaves = 31 for Peer, repair::ReadLeaves => Vec<crate::dynamo::anti_entropy::merkle::Digest>, repair::RepairError;
    /// The keys of some buckets.
    ListBuckets = 32 for Peer, repair::ListBuckets => repair::BucketSlice, repair::RepairError;
    /// A tree and its records do not fit.
    DistrustTree = 33 for Peer, repair::DistrustTree => (), repair::RepairError;
    /// What it holds of tombstones.
    ProbeTombstones = 34 for Peer, garbage::ProbeTombstones => Vec<crate::dynamo::tombstones::collection::CopyState>, garbage::CollectError;
    /// Delete them.
    CollectTombstones = 35 for Peer, garbage::CollectTombstones => u64, garbage::CollectError;
    /// Where it keeps hints for some nodes.
    HintedPartitions = 36 for Peer, hints::HintedPartitions => Vec<crate::dynamo::ring::PartitionId>, crate::messages::LinkError;
    /// Which revision of the metadata it goes by.
    ReadEpoch = 37 for Peer, metadata::ReadEpoch => u64, crate::messages::LinkError;
    /// The metadata that it goes by.
    FetchMetadata = 38 for Peer, metadata::FetchMetadata => Option<metadata::FetchedMetadata>, crate::messages::LinkError;
    /// What it knows of its part in a move.
    TendMove = 39 for Peer, ring::TendMove => ring::MoveTended, crate::messages::LinkError;
    /// The state of things.
    DescribeStatus = 40 for Admin, admin::DescribeStatus => admin::Status, admin::AdminError;
    /// The members.
    DescribeNodes = 41 for Admin, admin::DescribeNodes => Vec<admin::NodeRow>, admin::AdminError;
    /// The ring.
    DescribeRing = 42 for Admin, admin::DescribeRing => admin::RingDescription, admin::AdminError;
    /// The metrics.
    ReadMetrics = 43 for Admin, admin::ReadMetrics => String, admin::AdminError;
    /// What waits for other nodes.
    DescribeHints = 44 for Admin, admin::DescribeHints => Vec<admin::HintsRow>, admin::AdminError;
    /// Who reaches whom.
    DescribeLinks = 45 for Admin, detection::DescribeLinks => Vec<crate::dynamo::failure_detection::link_matrix::LinkCell>, admin::AdminError;
    /// How far anti-entropy is.
    DescribeRepair = 46 for Admin, repair::DescribeRepair => repair::RepairStatus, admin::AdminError;
    /// Run, pause or resume it.
    ControlRepair = 47 for Admin, repair::ControlRepair => repair::RepairStatus, repair::ControlRepairError;
    /// Which tombstones are there, and why.
    DescribeTombstones = 48 for Admin, garbage::DescribeTombstones => garbage::TombstoneReport, admin::AdminError;
    /// What is asked of the cluster.
    DescribeLoad = 50 for Admin, load::DescribeLoad => load::ClusterLoad, admin::AdminError;
    /// What is asked of this node.
    ReadLoad = 51 for PeerOrAdmin, load::ReadLoad => load::NodeLoad, crate::messages::LinkError;
    /// How the metadata stands.
    DescribeMetadata = 52 for Admin, metadata::DescribeMetadata => metadata::MetadataStatus, admin::AdminError;
    /// Create, alter, drop tables.
    ChangeTables = 53 for Admin, metadata::ChangeTables => u64, metadata::ChangeError;
    /// Stage a node that waits to be joined.
    StageNode = 54 for Admin, ring::StageNode => crate::dynamo::node_id::NodeId, ring::StageError;
    /// Which processes of other members are connected.
    ReadLives = 60 for Peer, lives::ReadLives => lives::KnownLives, crate::messages::LinkError;
    /// Stage another change, or forget all.
    ChangeRing = 55 for Admin, ring::ChangeRing => u64, metadata::ChangeError;
    /// What a commit would do.
    DescribePlan = 56 for Admin, ring::DescribePlan => ring::PlanDescription, metadata::ChangeError;
    /// Commit.
    CommitPlan = 57 for Admin, ring::CommitPlan => u64, metadata::ChangeError;
    /// What moves.
    DescribeTasks = 58 for Admin, ring::DescribeTasks => Vec<ring::TaskRow>, admin::AdminError;
    /// Balance the load.
    Rebalance = 59 for Admin, balancing::Rebalance => balancing::Rebalancing, balancing::RebalanceError;
    /// Show a slice of an index.
    ReadIndex = 61 for Peer, index::ReadIndex => index::IndexSlice, index::ReadIndexError;
    /// How far it is with its indexes.
    ReadIndexStates = 62 for Peer, index::ReadIndexStates => Vec<index::IndexState>, crate::messages::LinkError;
    /// Compare an index with what it holds.
    CheckOwnIndex = 63 for Peer, index::CheckOwnIndex => index::NodeCheck, crate::messages::LinkError;
    /// How far all members are with their indexes.
    DescribeIndexes = 64 for Admin, index::DescribeIndexes => Vec<index::IndexRow>, admin::AdminError;
    /// Compare an index with its table.
    CheckIndex = 65 for Admin, index::CheckIndex => Vec<(crate::dynamo::node_id::NodeId, Option<index::NodeCheck>)>, index::CheckIndexError;
    /// Go on without the voters that are lost.
    RecoverMetadata = 66 for Admin, metadata::RecoverMetadata => metadata::Recovery, metadata::RecoverError;
    /// Begin no write, and delete nothing.
    StandStill = 67 for Peer, backup::PauseWrites => (), backup::HeldError;
    /// Keep all as it is now.
    HoldInstant = 68 for Peer, backup::HoldInstant => (), backup::HeldError;
    /// Go on.
    GoOn = 69 for Peer, backup::ResumeWrites => bool, crate::messages::LinkError;
    /// Show some of what it has kept.
    ReadHeld = 70 for Peer, backup::ReadHeld => backup::HeldSlice, backup::HeldError;
    /// Keep it no longer.
    ReleaseHeld = 71 for Peer, backup::ReleaseHeld => (), crate::messages::LinkError;
    /// Take, check, restore or delete a backup.
    StartBackupTask = 72 for Admin, backup::StartBackupTask => (), admin::AdminError;
    /// How far that is.
    DescribeBackupTask = 73 for Admin, backup::DescribeBackupTask => Option<backup::BackupProgress>, admin::AdminError;
    /// The backups.
    ListBackups = 74 for Admin, backup::ListBackups => Vec<backup::BackupSummary>, admin::AdminError;
    /// Say what is done with backups there.
    ReadBackupWork = 75 for Peer, backup::ReadBackupWork => Vec<(u64, backup::BackupTask)>, crate::messages::LinkError;
    /// Show some of the log of changes.
    ReadChanges = 76 for Peer, archive::ReadChanges => archive::ChangePage, archive::ChangeLogError;
    /// Delete what is archived of it.
    ForgetChanges = 77 for Peer, archive::ForgetChanges => (), archive::ChangeLogError;
    /// Show some records for the base of an archive.
    ReadBase = 78 for Peer, backup::ReadBase => backup::HeldSlice, archive::ChangeLogError;
    /// The archives.
    ListArchives = 79 for Admin, archive::ListArchives => Result<Vec<archive::ArchiveSummary>, String>, admin::AdminError;
    /// Say whether the cluster has written to a folder for backups.
    ShareBackupFolder = 90 for Peer, backup::ShareBackupFolder => bool, crate::messages::LinkError;
    /// The backups of other clusters.
    ListForeignBackups = 91 for Admin, backup::ListForeignBackups => std::collections::BTreeMap<String, String>, admin::AdminError;
    /// The archives of other clusters.
    ListForeignArchives = 92 for Admin, archive::ListForeignArchives => std::collections::BTreeMap<u64, String>, admin::AdminError;
    /// Say whether an archive is in the node's place for backups.
    FindArchive = 100 for Peer, archive::FindArchive => archive::ArchivePresence, archive::ChangeLogError;
}
