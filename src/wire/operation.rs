//! The numbered operations of the bridge, each with its permitted callers and its request, reply
//! and error types.
//!
//! A number is never reused and never changes its meaning. A test compares recorded frames with
//! what this version writes.
//!
//! An operation for peers names the feature level from which nodes know it. The simulator fails a
//! run in which a node of a lower level is sent that operation.
//!
//! An operation for clients or admins needs a line in `actors/bridge/rules.rs`. No access key may
//! request it otherwise.
//!
//! An operation that begins a write names the field of its deadline after `until`.

use std::fmt::Debug;

use actix::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use slipring_dynamo::deadline::Deadline;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_messages::{
    TraceId, access, admin, archive, backup, balancing, client, console, counts, detection, filtered, garbage, health,
    hints, history, index, leaders, load, metadata, modify, processes, progress, pushdown, repair, replica, ring,
    statement, streams, transaction, vectors,
};

use super::handshake::Role;

/// A message that travels over the bridge.
pub trait BridgeRequest:
    Message<Result = Result<Self::Reply, Self::Error>> + Serialize + DeserializeOwned + Send + 'static
{
    /// The operation that carries this request.
    const OPERATION: Operation;
    type Reply: Serialize + DeserializeOwned + Debug + Send + 'static;
    type Error: Serialize + DeserializeOwned + Debug + Send + 'static;

    /// Returns the id of the client's request that waits for this one.
    fn trace(&self) -> Option<TraceId> {
        None
    }

    /// Returns the time from which the receiver must not act on the request.
    fn deadline(&self) -> Option<Deadline> {
        None
    }

    /// Returns the field of that time, if the request has one.
    fn deadline_mut(&mut self) -> Option<&mut Option<Deadline>> {
        None
    }
}

/// The roles that may request an operation.
enum Caller {
    /// Clients. Admins may do the same.
    Client,
    /// Members, if the receiver has at least this level.
    Peer(FeatureLevel),
    Admin,
    PeerOrAdmin(FeatureLevel),
}

impl Caller {
    const fn is(self, role: &Role) -> bool {
        match role {
            Role::Client => matches!(self, Self::Client),
            Role::Peer { .. } => matches!(self, Self::Peer(_) | Self::PeerOrAdmin(_)),
            Role::Admin => !matches!(self, Self::Peer(_)),
        }
    }
}

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $number:literal for $asker:ident $(($level:ident))?, $message:ty => $reply:ty, $error:ty $(, until ($($field:tt)+))? $(, traced by ($($trace:tt)+))?;)*) => {
        /// The operation that a request frame invokes.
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

            /// Whether a connection of this role may request the operation.
            pub const fn is_for(self, role: &Role) -> bool {
                self.caller().is(role)
            }

            /// The feature level that a peer needs to receive the operation, if it is for peers.
            pub const fn peer_level(self) -> Option<FeatureLevel> {
                match self.caller() {
                    Caller::Peer(level) | Caller::PeerOrAdmin(level) => Some(level),
                    Caller::Client | Caller::Admin => None,
                }
            }

            const fn caller(self) -> Caller {
                match self {
                    $(Self::$name => Caller::$asker $((FeatureLevel::$level))?,)*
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

            $(
                fn deadline(&self) -> Option<Deadline> {
                    self.$($field)+
                }

                fn deadline_mut(&mut self) -> Option<&mut Option<Deadline>> {
                    Some(&mut self.$($field)+)
                }
            )?

            $(
                fn trace(&self) -> Option<TraceId> {
                    Some(self.$($trace)+)
                }
            )?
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
    /// Read a page of a table.
    Scan = 4 for Client, client::Scan => client::ScanReply, client::GetError;
    /// Show which nodes hold which versions of a key.
    Where = 5 for Client, client::Where => client::WhereReply, client::GetError;
    /// List the tables.
    ListTables = 6 for Client, client::ListTables => Vec<slipring_item::TableSchema>, admin::AdminError;
    /// Read the items of one partition key.
    Query = 7 for Client, client::Query => client::QueryReply, client::GetError;
    /// Change an item depending on its current value.
    Modify = 8 for Client, modify::Modify => modify::Modified, modify::ModifyError;
    /// Change several items atomically.
    TransactWrite = 9 for Client, transaction::TransactWrite => transaction::Transacted, transaction::TransactError;
    /// Read several items as of one instant.
    TransactGet = 10 for Client, transaction::TransactGet => Vec<Option<bytes::Bytes>>, transaction::TransactGetError;
    /// Read items in the order of an index.
    QueryIndex = 11 for Client, index::QueryIndex => index::QueryIndexReply, index::QueryIndexError;
    /// Mint a dot.
    CoordinateWrite = 20 for Peer(FLOOR), replica::CoordinateWrite => slipring_dynamo::versions::siblings::Siblings, replica::CoordinateWriteError, until (deadline), traced by (trace);
    /// Store a copy.
    WriteReplica = 21 for Peer(FLOOR), replica::WriteReplica => (), replica::WriteReplicaError, traced by (trace);
    /// Read a copy.
    ReadReplica = 22 for Peer(FLOOR), replica::ReadReplica => slipring_dynamo::versions::siblings::Siblings, replica::ReadReplicaError, traced by (trace);
    /// Read a page of copies.
    ScanReplica = 23 for Peer(FLOOR), replica::ScanReplica => replica::ScanSlice, replica::ReadReplicaError, traced by (trace);
    /// Read a copy, unless it equals the caller's.
    CompareReplica = 24 for Peer(FLOOR), replica::CompareReplica => Option<slipring_dynamo::versions::siblings::Siblings>, replica::ReadReplicaError, traced by (trace);
    /// Exchange the failure detector's rumours.
    Gossip = 25 for Peer(FLOOR), detection::Gossip => detection::Rumours, slipring_messages::LinkError;
    /// Deliver messages of the metadata log.
    StepLog = 26 for Peer(FLOOR), metadata::StepLog => (), slipring_messages::LinkError;
    /// Announce the caller's id in the metadata log.
    EnrolLog = 27 for Peer(FLOOR), metadata::EnrolLog => (), slipring_messages::LinkError;
    /// Propose a command to the metadata log.
    Propose = 28 for Peer(FLOOR), metadata::Propose => u64, metadata::ProposeError, until (deadline);
    /// Change an item on its sequencer.
    SequenceModify = 29 for Peer(FLOOR), modify::SequenceModify => modify::Changed, modify::ModifyError, until (deadline), traced by (modify.trace);
    /// Read the digest of a partition.
    ReadRoot = 30 for Peer(FLOOR), repair::ReadRoot => repair::RootState, repair::RepairError;
    /// Read the digests of a partition's buckets.
    ReadLeaves = 31 for Peer(FLOOR), repair::ReadLeaves => Vec<slipring_dynamo::anti_entropy::merkle::Digest>, repair::RepairError;
    /// List the keys of some buckets.
    ListBuckets = 32 for Peer(FLOOR), repair::ListBuckets => repair::BucketSlice, repair::RepairError;
    /// Report that a tree does not match its records.
    DistrustTree = 33 for Peer(FLOOR), repair::DistrustTree => (), repair::RepairError;
    /// Compare tombstones with the node's copies.
    ProbeTombstones = 34 for Peer(FLOOR), garbage::ProbeTombstones => Vec<slipring_dynamo::tombstones::collection::CopyState>, garbage::CollectError;
    /// Delete tombstones.
    CollectTombstones = 35 for Peer(FLOOR), garbage::CollectTombstones => u64, garbage::CollectError;
    /// List the partitions with hints for some nodes.
    HintedPartitions = 36 for Peer(FLOOR), hints::HintedPartitions => Vec<slipring_dynamo::ring::PartitionId>, slipring_messages::LinkError;
    /// Read the node's revision of the metadata.
    ReadEpoch = 37 for Peer(FLOOR), metadata::ReadEpoch => u64, slipring_messages::LinkError;
    /// Fetch the node's metadata.
    FetchMetadata = 38 for Peer(FLOOR), metadata::FetchMetadata => Option<metadata::FetchedMetadata>, slipring_messages::LinkError;
    /// Read the node's progress in a move.
    TendMove = 39 for Peer(FLOOR), ring::TendMove => ring::MoveTended, slipring_messages::LinkError;
    /// Describe the status.
    DescribeStatus = 40 for Admin, admin::DescribeStatus => admin::Status, admin::AdminError;
    /// Describe the members.
    DescribeNodes = 41 for Admin, admin::DescribeNodes => Vec<admin::NodeRow>, admin::AdminError;
    /// Describe the ring.
    DescribeRing = 42 for Admin, admin::DescribeRing => admin::RingDescription, admin::AdminError;
    /// Read the metrics.
    ReadMetrics = 43 for Admin, admin::ReadMetrics => String, admin::AdminError;
    /// Describe the pending hints.
    DescribeHints = 44 for Admin, admin::DescribeHints => Vec<admin::HintsRow>, admin::AdminError;
    /// Describe which node reaches which.
    DescribeLinks = 45 for Admin, detection::DescribeLinks => Vec<slipring_dynamo::failure_detection::link_matrix::LinkCell>, admin::AdminError;
    /// Describe the progress of anti-entropy.
    DescribeRepair = 46 for Admin, repair::DescribeRepair => repair::RepairStatus, admin::AdminError;
    /// Run, pause or resume anti-entropy.
    ControlRepair = 47 for Admin, repair::ControlRepair => repair::RepairStatus, repair::ControlRepairError;
    /// Describe the remaining tombstones, and why they are kept.
    DescribeTombstones = 48 for Admin, garbage::DescribeTombstones => garbage::TombstoneReport, admin::AdminError;
    /// Describe the load of the cluster.
    DescribeLoad = 50 for Admin, load::DescribeLoad => load::ClusterLoad, admin::AdminError;
    /// Read the load of this node.
    ReadLoad = 51 for PeerOrAdmin(FLOOR), load::ReadLoad => load::NodeLoad, slipring_messages::LinkError;
    /// Rank the partition keys of the cluster's requests, or their prefixes.
    DescribeKeyGroups = 280 for Admin, load::DescribeKeyGroups => load::ClusterKeyGroups, admin::AdminError;
    /// Rank those of this node's requests.
    ReadKeyGroups = 281 for Peer(SAFE_DEFAULTS), load::ReadKeyGroups => slipring_dynamo::load::ranking::Ranking<slipring_dynamo::load::hot_keys::KeyGroup>, slipring_messages::LinkError;
    /// Describe the state of the metadata log.
    DescribeMetadata = 52 for Admin, metadata::DescribeMetadata => metadata::MetadataStatus, admin::AdminError;
    /// Create, alter, drop tables.
    ChangeTables = 53 for Admin, metadata::ChangeTables => u64, metadata::ChangeError;
    /// Stage a node that waits to be joined.
    StageNode = 54 for Admin, ring::StageNode => slipring_dynamo::node_id::NodeId, ring::StageError;
    /// Read which processes of other members are connected.
    ReadProcesses = 60 for Peer(FLOOR), processes::ReadProcesses => processes::KnownProcesses, slipring_messages::LinkError;
    /// Stage another change, or discard the staged ones.
    ChangeRing = 55 for Admin, ring::ChangeRing => u64, metadata::ChangeError;
    /// Describe what a commit would do.
    DescribePlan = 56 for Admin, ring::DescribePlan => ring::PlanDescription, metadata::ChangeError;
    /// Commit the staged changes.
    CommitPlan = 57 for Admin, ring::CommitPlan => u64, metadata::ChangeError;
    /// Describe the moves in progress.
    DescribeTasks = 58 for Admin, ring::DescribeTasks => Vec<ring::TaskRow>, admin::AdminError;
    /// Balance the load.
    Rebalance = 59 for Admin, balancing::Rebalance => balancing::Rebalancing, balancing::RebalanceError;
    /// Read a page of an index.
    ReadIndex = 61 for Peer(FLOOR), index::ReadIndex => index::IndexSlice, index::ReadIndexError, traced by (trace);
    /// Read the node's progress in building its indexes.
    ReadIndexStates = 62 for Peer(FLOOR), index::ReadIndexStates => Vec<index::IndexState>, slipring_messages::LinkError;
    /// Check an index against the node's records.
    CheckOwnIndex = 63 for Peer(FLOOR), index::CheckOwnIndex => index::NodeCheck, slipring_messages::LinkError;
    /// Describe all members' progress in building their indexes.
    DescribeIndexes = 64 for Admin, index::DescribeIndexes => Vec<index::IndexRow>, admin::AdminError;
    /// Compare an index with its table.
    CheckIndex = 65 for Admin, index::CheckIndex => Vec<(slipring_dynamo::node_id::NodeId, Option<index::NodeCheck>)>, index::CheckIndexError;
    /// Restart the metadata log without its lost voters.
    RecoverMetadata = 66 for Admin, metadata::RecoverMetadata => metadata::Recovery, metadata::RecoverError;
    /// Pause writes and deletions for a snapshot.
    StandStill = 67 for Peer(FLOOR), backup::PauseWrites => (), backup::HeldError;
    /// Take a snapshot.
    HoldInstant = 68 for Peer(FLOOR), backup::HoldInstant => (), backup::HeldError;
    /// Resume writes.
    GoOn = 69 for Peer(FLOOR), backup::ResumeWrites => bool, slipring_messages::LinkError;
    /// Read a page of a snapshot.
    ReadHeld = 70 for Peer(FLOOR), backup::ReadHeld => backup::HeldSlice, backup::HeldError;
    /// Release a snapshot.
    ReleaseHeld = 71 for Peer(FLOOR), backup::ReleaseHeld => (), slipring_messages::LinkError;
    /// Take, check, restore or delete a backup.
    StartBackupTask = 72 for Admin, backup::StartBackupTask => (), admin::AdminError;
    /// Describe the progress of a backup task.
    DescribeBackupTask = 73 for Admin, backup::DescribeBackupTask => Option<backup::BackupProgress>, admin::AdminError;
    /// List the backups.
    ListBackups = 74 for Admin, backup::ListBackups => Vec<backup::BackupSummary>, admin::AdminError;
    /// List the backup tasks on the node.
    ReadBackupWork = 75 for Peer(FLOOR), backup::ReadBackupWork => Vec<(u64, backup::BackupTask)>, slipring_messages::LinkError;
    /// Read a page of the change log.
    ReadChanges = 76 for Peer(FLOOR), archive::ReadChanges => archive::ChangePage, archive::ChangeLogError;
    /// Delete the archived part of the change log.
    ForgetChanges = 77 for Peer(FLOOR), archive::ForgetChanges => (), archive::ChangeLogError;
    /// Read a page of records for the base of an archive.
    ReadBase = 78 for Peer(FLOOR), backup::ReadBase => backup::HeldSlice, archive::ChangeLogError;
    /// List the archives.
    ListArchives = 79 for Admin, archive::ListArchives => Result<Vec<archive::ArchiveSummary>, String>, admin::AdminError;
    /// Check whether the cluster has written to a backup folder.
    ShareBackupFolder = 90 for Peer(FLOOR), backup::ShareBackupFolder => bool, slipring_messages::LinkError;
    /// List the backups of other clusters.
    ListForeignBackups = 91 for Admin, backup::ListForeignBackups => std::collections::BTreeMap<String, String>, admin::AdminError;
    /// List the archives of other clusters.
    ListForeignArchives = 92 for Admin, archive::ListForeignArchives => std::collections::BTreeMap<u64, String>, admin::AdminError;
    /// Check whether an archive is in the node's backup location.
    FindArchive = 100 for Peer(FLOOR), archive::FindArchive => archive::ArchivePresence, archive::ChangeLogError;
    /// Deliver a message of a leader table's log.
    StepPartitionLog = 110 for Peer(FLOOR), leaders::StepPartitionLog => leaders::LogReply, leaders::LogError;
    /// Read the logs of a partition.
    CopyLogs = 111 for Peer(FLOOR), leaders::CopyLogs => Vec<leaders::LogCopy>, leaders::LogError;
    /// Describe the leaders of the leader tables.
    DescribeLeaders = 112 for Admin, leaders::DescribeLeaders => Vec<leaders::LeaderRow>, admin::AdminError;
    /// List the tables with all their settings.
    DescribeTables = 113 for Client, client::DescribeTables => Vec<slipring_item::TableSchema>, admin::AdminError;
    /// Append a partition's changes to a shard of a stream.
    FeedShard = 120 for Peer(FLOOR), streams::FeedShard => (), streams::FeedError;
    /// Check that a closed stream has all changes of a partition.
    DrainFeed = 121 for Peer(FLOOR), streams::DrainFeed => (), streams::FeedError;
    /// Read a page of a stream.
    ReadStream = 122 for Client, streams::ReadStream => streams::StreamPage, streams::StreamError;
    /// Describe streams and their shards.
    DescribeStreams = 123 for Client, streams::DescribeStreams => Vec<streams::StreamDescription>, streams::StreamError;
    /// Describe the table of a stream, which may be dropped.
    DescribeStreamSource = 124 for Client, streams::DescribeStreamSource => slipring_item::TableSchema, streams::StreamError;
    /// Run a PartiQL statement.
    RunStatement = 130 for Admin, statement::RunStatement => statement::StatementPage, statement::StatementFailure;
    /// The warnings of a node, with their codes.
    DescribeHealth = 140 for Admin, health::DescribeHealth => health::HealthReport, admin::AdminError;
    /// Wait until a minted write is durable.
    ConfirmWrite = 141 for Peer(FLOOR), replica::ConfirmWrite => slipring_dynamo::versions::siblings::Fingerprint, replica::WriteReplicaError, traced by (trace);
    /// Read the recent requests and events of a node.
    ReadHistory = 142 for Admin, history::ReadHistory => history::NodeHistory, admin::AdminError;
    /// Read a job of the node's console.
    ReadJob = 143 for Admin, console::ReadJob => console::JobReply, admin::AdminError;
    /// Find the items that are nearest to a vector.
    SearchVectors = 144 for Client, vectors::SearchVectors => vectors::Neighbours, vectors::SearchError;
    /// Rank a slice of a vector index.
    RankEntries = 145 for Peer(FLOOR), vectors::RankEntries => vectors::RankedSlice, index::ReadIndexError, traced by (read.trace);
    /// List the definitions of vector indexes.
    DescribeVectorIndexes = 146 for Admin, vectors::DescribeVectorIndexes => slipring_item::VectorIndexes, admin::AdminError;
    /// Ask whether the node has forgotten writes.
    DescribeDisk = 150 for Peer(FLOOR), metadata::DescribeDisk => slipring_dynamo::timelines::roll_call::DiskReport, slipring_messages::LinkError;
    /// Read a page of copies from many partitions.
    ScanRanges = 151 for Peer(FLOOR), replica::ScanRanges => Vec<replica::ScanSlice>, replica::ReadReplicaError, traced by (trace);
    /// Read the digest of each table in a partition.
    ReadTableDigests = 152 for Peer(FLOOR), repair::ReadTableDigests => Option<repair::TableDigests>, repair::RepairError;
    /// Count a table's items in some of the node's partitions.
    ReadCounts = 153 for Peer(FLOOR), counts::ReadCounts => counts::PartialCounts, slipring_messages::LinkError;
    /// Count a table's items.
    CountItems = 154 for Admin, counts::CountItems => counts::ItemCounts, admin::AdminError;
    /// Describe the triggers in the node's file.
    DescribeTriggers = 155 for Admin, slipring_messages::triggers::DescribeTriggers => Vec<slipring_messages::triggers::TriggerReport>, admin::AdminError;
    /// Catch up with all committed changes of the metadata.
    ConfirmMetadata = 160 for Admin, metadata::ConfirmMetadata => (), client::GetError;
    /// Read the committed metadata from its leader.
    ReadCommitted = 161 for Peer(FLOOR), metadata::ReadCommitted => Option<metadata::FetchedMetadata>, metadata::ProposeError;
    /// Pass a proposal to the leader of the metadata log.
    RelayProposal = 162 for Peer(FLOOR), metadata::RelayProposal => u64, metadata::ProposeError, until (0.deadline);
    /// Read how far a member's metadata has come.
    ProbeMetadata = 163 for Peer(FLOOR), metadata::ProbeMetadata => metadata::MetadataProgress, slipring_messages::LinkError;
    /// Exchange the measurements from which sick nodes are found.
    ShareVitals = 164 for Peer(FLOOR), slipring_messages::detection::ShareVitals => slipring_dynamo::health::Vitals, slipring_messages::LinkError;
    /// Describe the sick nodes and links.
    DescribeSickness = 165 for Admin, slipring_messages::health::DescribeSickness => Vec<slipring_messages::health::Sickness>, admin::AdminError;
    /// Read which logs of leader tables have changed.
    PollProgress = 170 for Peer(FLOOR), leaders::PollProgress => slipring_dynamo::leaders::progress_journal::ProgressReport, leaders::LogError;
    /// Change the zones that are preferred for leaders.
    ChangeHome = 175 for Admin, slipring_messages::home::ChangeHome => (), slipring_messages::home::HomeError;
    /// Describe those zones, and where the leaders are.
    DescribeHome = 176 for Admin, slipring_messages::home::DescribeHome => slipring_messages::home::HomeDescription, admin::AdminError;
    /// Describe the losses that the cluster survives.
    DescribeSurvival = 180 for Admin, health::DescribeSurvival => slipring_dynamo::survival::Survival, admin::AdminError;
    /// Describe the losses that the cluster would survive after the staged changes.
    DescribePlannedSurvival = 181 for Admin, health::DescribePlannedSurvival => health::PlannedSurvival, metadata::ChangeError;
    /// Exchange the digests of files, and news for triggers.
    ExchangeGossipStates = 185 for Peer(FLOOR), slipring_messages::gossip_states::ExchangeGossipStates => slipring_dynamo::gossip_states::GossipState, slipring_messages::LinkError;
    /// Read the figures of the node's access keys.
    DescribeAccessKeys = 190 for Admin, access::DescribeAccessKeys => Vec<access::KeyUsage>, admin::AdminError;
    /// Ask which role or statement decides on an action.
    ExplainAccess = 191 for Admin, access::ExplainAccess => Option<access::AccessVerdict>, admin::AdminError;
    /// Leave an audit record of a `truncate`.
    AnnounceTruncate = 192 for Admin, access::AnnounceTruncate => (), admin::AdminError;
    /// List the keys that a backup task has decrypted with.
    ListUsedKeys = 193 for Admin, backup::ListUsedKeys => Vec<String>, admin::AdminError;
    /// Coordinate a transaction on the leader of its record.
    PassTransaction = 195 for Peer(FLOOR), transaction::PassTransaction => Option<Result<transaction::Committed, transaction::TransactError>>, slipring_messages::LinkError, until (deadline), traced by (request.trace);
    /// Read the next stored records of a partition.
    ReadPage = 196 for Peer(FLOOR), repair::ReadPage => repair::RecordPage, replica::ReadReplicaError;
    /// Store a page of a table that is being restored.
    RestorePage = 198 for Peer(FLOOR), slipring_messages::restore::RestorePage => slipring_messages::restore::PageReceipt, slipring_messages::restore::RestorePageError;
    /// Change a setting of the cluster.
    ChangeSetting = 201 for Admin, slipring_messages::settings::ChangeSetting => (), slipring_messages::settings::ChangeSettingError;
    /// Describe the settings of the cluster.
    DescribeSettings = 202 for Admin, slipring_messages::settings::DescribeSettings => Vec<slipring_messages::settings::SettingRow>, admin::AdminError;
    /// Read the sizes of some of the node's partitions.
    ReadSizes = 203 for Peer(FLOOR), progress::ReadSizes => Vec<progress::PartitionSize>, slipring_messages::LinkError;
    /// Read the progress of the node's moves, refills and drops.
    ReadProgress = 204 for Peer(FLOOR), progress::ReadProgress => Vec<progress::MeasuredTask>, slipring_messages::LinkError;
    /// Describe the progress of all members' moves, refills and drops.
    DescribeProgress = 205 for Admin, progress::DescribeProgress => progress::ClusterProgress, admin::AdminError;
    /// Filter and project ranges of a table.
    FilterRanges = 206 for Peer(FLOOR), filtered::FilterRanges => Vec<replica::ScanSlice<pushdown::Filtered>>, replica::ReadReplicaError, traced by (scan.trace);
    /// Filter and project a slice of an index.
    FilterIndex = 207 for Peer(FLOOR), filtered::FilterIndex => index::IndexSlice<pushdown::Filtered>, index::ReadIndexError, traced by (read.trace);
    /// List the partitions that hold records of a table, with the ends of their logs.
    SurveyPartitions = 208 for Peer(FLOOR), filtered::SurveyPartitions => filtered::Occupied, replica::ReadReplicaError, traced by (trace);
    /// Describe the configuration of the node.
    DescribeConfiguration = 209 for Admin, slipring_messages::settings::DescribeConfiguration => Vec<slipring_messages::settings::ConfiguredKey>, admin::AdminError;
    /// Say why some archives cannot be read.
    ListUnreadableArchives = 210 for Admin, archive::ListUnreadableArchives => Vec<String>, admin::AdminError;
    /// Keep a copy of a member's latest counts of requests.
    ShareReading = 211 for Peer(FLOOR), history::ShareReading => (), slipring_messages::LinkError;
    /// Read the copies that the node keeps of other members' histories.
    ReadKeptHistories = 212 for Admin, history::ReadKeptHistories => std::collections::BTreeMap<slipring_dynamo::node_id::NodeId, history::NodeHistory>, admin::AdminError;
    /// List the node's latest slow and failed requests.
    ReadSlowRequests = 213 for Admin, history::ReadSlowRequests => history::SlowReport, admin::AdminError;
    /// Keep a part of a node's history.
    KeepHistory = 214 for Peer(SAFE_DEFAULTS), history::KeepHistory => (), slipring_messages::LinkError;
    /// Give a node that has started the histories that it is to hold.
    RecallHistory = 215 for Peer(SAFE_DEFAULTS), history::RecallHistory => (), slipring_messages::LinkError;
    /// List the present and the former members.
    ListMembers = 220 for Admin, metadata::ListMembers => metadata::MemberList, admin::AdminError;
    /// Find the first key of a range that may have a value.
    SeekLive = 230 for Peer(SAFE_DEFAULTS), replica::SeekLive => Option<slipring_dynamo::record_key::RecordKey>, replica::ReadReplicaError, traced by (trace);
    /// Delay the changes of an item for a reading transaction.
    HoldItem = 231 for Peer(SAFE_DEFAULTS), slipring_messages::holds::HoldItem => (), modify::ModifyError;
    /// Let those changes go on.
    ReleaseItem = 232 for Peer(SAFE_DEFAULTS), slipring_messages::holds::ReleaseItem => (), modify::ModifyError;
    /// Read how the node's background jobs fare.
    ReadJobs = 233 for Peer(SAFE_DEFAULTS), progress::ReadJobs => Vec<progress::JobReport>, slipring_messages::LinkError;
    /// Request or cancel a purge of deleted data.
    ControlPurge = 330 for Admin, slipring_messages::purge::ControlPurge => u64, metadata::ChangeError;
    /// Describe the running purge, and the last one.
    DescribePurge = 331 for Admin, slipring_messages::purge::DescribePurge => slipring_messages::purge::PurgeReport, admin::AdminError;
    /// List the exports of the DynamoDB API.
    ListExports = 332 for Admin, slipring_messages::purge::ListExports => Option<Vec<slipring_messages::purge::ExportRow>>, admin::AdminError;
    /// Read what the node's part of a purge waits for.
    ReadPurgeWait = 333 for Peer(SAFE_DEFAULTS), slipring_messages::purge::ReadPurgeWait => String, slipring_messages::LinkError;
    /// Ask whether the node has a folder or a bucket for backups.
    HasBackupLocation = 334 for Peer(SAFE_DEFAULTS), slipring_messages::purge::HasBackupLocation => bool, slipring_messages::LinkError;
}
