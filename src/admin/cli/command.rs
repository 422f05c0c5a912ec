//! The commands and their arguments, the same on the program's command line and in the REPL.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};

use super::archive_command::{ArchiveCommand, RestoreArguments};
pub use super::backup_command::{BackupCommand, TableAs};
use super::bulk_command::{DELETE_HELP, UPDATE_HELP};
pub use super::bulk_command::{Selection, UpdateArguments};
pub use super::file_command::{ExportArguments, ExportForm, ImportArguments};
use super::help_texts::{
    ACCESS_HELP, ALTER_HELP, ARCHIVE_HELP, BACKUP_HELP, CLUSTER_HELP, CREATE_HELP, EXPORT_HELP, HOME_HELP, IMPORT_HELP,
    INDEX_HELP, LEADERS_HELP, LINE_HELP, PROGRAM_HELP, PUT_HELP, QUERY_HELP, RECOVER_HELP, SCAN_HELP, SQL_HELP,
    STREAM_HELP, SYNC_HELP, TASK_HELP, TOP_HELP,
};
use super::history_command::{EventsArguments, HistoryArguments, SlowArguments};
pub use super::index_arguments::{IndexName, KeyAttributeArgument};
use super::index_arguments::{attribute_name, listed_attribute, listed_key};
use super::purge_command::{PURGE_HELP, PurgeArguments};
use super::settings_command::SettingsArguments;
use super::statement_text::SqlArguments;
use super::stream_command::{DropStreamsArguments, StreamArguments, StreamChoice};
use super::sync_command::SyncCommand;
pub use super::task_name::TaskName;
use slipring_dynamo::load::hot_keys::DEPTH_MAX;
use slipring_item::Mode;

use super::vector_command::{CreateVectorArguments, SearchArguments};

/// Manage a Slipring cluster: inspect its state, read and write items, import and export tables.
///
/// Without a command it starts a session (or, when the standard input is not a terminal, runs the
/// commands it reads there).
#[derive(Clone, Debug, Parser)]
#[command(name = "slipring-admin", version, after_help = PROGRAM_HELP)]
pub(crate) struct Program {
    /// How to reach a node.
    #[command(flatten)]
    pub connection: ConnectionArguments,
    /// Print JSON instead of text and tables.
    #[arg(long, global = true)]
    pub json: bool,
    /// What to do.
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// How to reach a node.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArguments {
    /// The cluster port (bridge) of a node; several, separated by commas, are tried in order.
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',', default_value = "127.0.0.1:7400")]
    #[arg(env = "SLIPRING_ADMIN_CONNECT", hide_env_values = true)]
    pub connect: Vec<String>,
    /// The file that holds the cluster's secret (`cluster.secret_file` of the nodes).
    #[arg(long, global = true, value_name = "FILE", env = "SLIPRING_ADMIN_SECRET_FILE", hide_env_values = true)]
    pub secret_file: Option<PathBuf>,
    /// Act with an access key or a session, in place of the cluster's secret. The file holds `ID
    /// SECRET`, or the JSON that `aws sts assume-role` prints. No AWS_* variable is read.
    #[arg(long, global = true, value_name = "FILE", env = "SLIPRING_ADMIN_ACCESS_KEY_FILE", hide_env_values = true)]
    pub access_key_file: Option<PathBuf>,
    /// Connect with TLS, and trust the certificate authorities in this file (`tls.ca_file` of the
    /// nodes).
    #[arg(long, global = true, value_name = "FILE", env = "SLIPRING_ADMIN_CA_FILE", hide_env_values = true)]
    pub ca_file: Option<PathBuf>,
    /// The timeout for connecting and for each request, in milliseconds.
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=3_600_000))]
    pub timeout_ms: Option<u32>,
}

/// Commands of `slipring-admin`
#[derive(Clone, Debug, PartialEq, Parser)]
#[command(name = "", no_binary_name = true, override_usage = "COMMAND [ARGUMENT ...]")]
#[command(disable_help_flag = true, after_help = LINE_HELP)]
pub struct Line {
    /// Print JSON instead of text and tables.
    #[arg(long, global = true)]
    pub json: bool,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum Command {
    /// Show the health of the node and its cluster
    #[command(after_help = "Example:\n  status")]
    Status,
    /// List the members with their state, address and share of the data
    #[command(after_help = "Example:\n  nodes")]
    Nodes,
    /// Show round-trip times and broken links between the nodes
    #[command(after_help = "Example:\n  links")]
    Links,
    /// Show the TLS modes, the certificate and the access keys of each member
    #[command(after_help = "Example:\n  security")]
    Security,
    /// Say whether an access key may do something, and which role or statement decides
    #[command(after_help = ACCESS_HELP)]
    Access(AccessArguments),
    /// Show how the partitions are spread over the nodes
    #[command(after_help = "Examples:\n  ring\n  ring --all")]
    Ring {
        /// Also list the owner of every partition, in ranges
        #[arg(long)]
        all: bool,
    },
    /// List the items of a table, or of one partition key
    #[command(after_help = SCAN_HELP)]
    Scan(ScanArguments),
    /// Find the items that match a condition, using an index if one helps
    #[command(after_help = QUERY_HELP)]
    Query(QueryArguments),
    /// Show which index a query uses, and how many items it reads
    #[command(after_help = "Example:\n  explain people 'city = \"Oslo\" and age > 30'")]
    Explain(QueryArguments),
    /// Count the items that match a condition, and add up their sizes
    #[command(after_help = "Examples:\n  count people\n  count people 'city = \"Oslo\"'")]
    Count(CountArguments),
    /// Run a PartiQL statement: SELECT, INSERT, UPDATE or DELETE
    #[command(after_help = SQL_HELP)]
    Sql(SqlArguments),
    /// Manage secondary indexes: list, create, drop, verify, repair
    #[command(subcommand, after_help = INDEX_HELP)]
    Index(IndexCommand),
    /// Manage backups: create, list, show, verify, restore, delete
    #[command(subcommand, after_help = BACKUP_HELP)]
    Backup(BackupCommand),
    /// Manage the archives for point-in-time recovery: on, off, list, verify
    #[command(subcommand, after_help = ARCHIVE_HELP)]
    Archive(ArchiveCommand),
    /// Restore an archived table to a point in time, as a new table
    #[command(after_help = ARCHIVE_HELP)]
    Restore(RestoreArguments),
    /// Write an item
    #[command(after_help = PUT_HELP, alias = "set")]
    Put(PutArguments),
    /// Read an item's siblings, and the context that replaces them
    #[command(after_help = "Examples:\n  get kv cart:1\n  get kv cart:1 --r 1\n  get kv cart:1 --json")]
    Get(GetArguments),
    /// Delete an item, or all items that match a condition
    #[command(after_help = DELETE_HELP, alias = "del")]
    Delete(DeleteArguments),
    /// Change attributes of all items that match a condition
    #[command(after_help = UPDATE_HELP)]
    Update(UpdateArguments),
    /// Show which nodes store a key, and what each of them holds
    #[command(after_help = "Examples:\n  where kv cart:1\n  where orders user#7 --sort 42")]
    Where(KeyArguments),
    /// List the tables
    #[command(after_help = "Example:\n  tables")]
    Tables,
    /// Show a table's keys, quorums and mode
    #[command(after_help = "Example:\n  describe kv")]
    Describe {
        /// The table
        table: String,
    },
    /// Show who leads the partitions of leader tables, and how far followers lag
    #[command(after_help = LEADERS_HELP)]
    Leaders {
        /// Only this table
        table: Option<String>,
    },
    /// List the streams with their records and their size
    #[command(after_help = "Examples:\n  streams\n  streams orders")]
    Streams {
        /// Only those of this table
        table: Option<String>,
    },
    /// Print the changes in a table's stream, and follow new ones
    #[command(after_help = STREAM_HELP)]
    Stream(StreamArguments),
    /// Permanently delete the streams of a table that are turned off, with their unread records
    #[command(after_help = "A stream that is turned off, or whose table is dropped, is deleted anyway after its \
                            retention.\n\nExample:\n  drop-streams orders --confirm orders")]
    DropStreams(DropStreamsArguments),
    /// Show where each trigger runs, how far it is behind, and its last error
    #[command(after_help = "The file that streams.triggers_file names defines the triggers.\n\n\
                            Examples:\n  triggers\n  triggers orders")]
    Triggers {
        /// Only those of this table
        table: Option<String>,
    },
    /// Create a table
    #[command(after_help = CREATE_HELP)]
    Create(CreateArguments),
    /// Change a table's mode, number of replicas, quorums, expiry or stream
    #[command(after_help = ALTER_HELP)]
    Alter(AlterArguments),
    /// Permanently delete a table and all its items
    #[command(after_help = "Example:\n  drop orders --confirm orders")]
    Drop(DropArguments),
    /// Delete all items of a table one by one, and keep the table
    #[command(after_help = "Items that clients write meanwhile may stay. A stream gets a record for each item.\n\n\
                            Example:\n  truncate orders --confirm orders")]
    Truncate(DropArguments),
    /// Show the voters and the state of the metadata log
    #[command(after_help = "Example:\n  metadata")]
    Metadata,
    /// Show or change the cluster's settings, such as the pace of background work
    Settings(SettingsArguments),
    /// Change the members: join, leave, replace, weight, rebalance, plan, commit, abort
    #[command(subcommand, after_help = CLUSTER_HELP)]
    Cluster(ClusterCommand),
    /// Show the progress of moves, refills, drops and other background tasks
    #[command(after_help = "Examples:\n  tasks\n  watch 2 tasks\n  tasks --jobs")]
    Tasks {
        /// List the jobs that each member runs by itself, such as expiry, with their last errors
        #[arg(long)]
        jobs: bool,
    },
    /// Show, cancel or retry a partition move
    #[command(subcommand, after_help = TASK_HELP)]
    Task(TaskCommand),
    /// Show the writes that this node keeps for nodes that are down
    #[command(after_help = "Example:\n  hints")]
    Hints,
    /// Show or control anti-entropy, which compares and repairs replicas
    #[command(subcommand, after_help = "Examples:\n  repair status\n  repair run\n  watch 2 repair status")]
    Repair(RepairCommand),
    /// Show the tombstones of deleted and expired items, and why they are kept
    #[command(after_help = "Example:\n  tombstones")]
    Tombstones,
    /// Erase all deleted data from the files of every member, and wait until that is done
    #[command(after_help = PURGE_HELP)]
    Purge(PurgeArguments),
    /// Show the busiest keys, prefixes, partitions, nodes or access keys
    #[command(after_help = TOP_HELP)]
    Top(TopArguments),
    /// Show the cluster's requests and errors of up to a day, by table and operation
    #[command(after_help = "Examples:\n  history\n  history orders --last 5m")]
    History(HistoryArguments),
    /// List what has happened to nodes, leaders, tables and backups
    #[command(after_help = "Examples:\n  events\n  events --last 1h")]
    Events(EventsArguments),
    /// List the latest slow and failed requests, with the node and the stage that each waited for
    #[command(after_help = "Examples:\n  slow\n  slow --node b --limit 100\n  slow --keys --search quorum")]
    Slow(SlowArguments),
    /// Add the items of a JSON or CSV file to a table
    #[command(after_help = IMPORT_HELP)]
    Import(ImportArguments),
    /// Export a table as JSON Lines, DynamoDB JSON or CSV
    #[command(after_help = EXPORT_HELP)]
    Export(ExportArguments),
    /// Copy live tables between two DynamoDB endpoints: run, status, verify, finish
    #[command(subcommand, after_help = SYNC_HELP)]
    Sync(SyncCommand),
    /// Print the node's metrics
    #[command(after_help = "Examples:\n  metrics\n  metrics put\n  metrics --json slipring_build")]
    Metrics {
        /// Only metrics whose name contains this
        filter: Option<String>,
    },
    /// Repeat a command that only reads, until Ctrl-C
    #[command(after_help = "Examples:\n  watch 2 hints\n  watch 1 where kv cart:1")]
    Watch(WatchArguments),
}

/// The arguments of `access`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct AccessArguments {
    /// The id of the access key
    pub key: String,
    /// An action, such as `GetItem` or `dynamodb:PartiQLSelect`
    pub action: String,
    /// A table, a path such as `table/orders/index/by-day`, or an ARN
    pub resource: Option<String>,
    /// A partition key of the request, for a policy with `dynamodb:LeadingKeys`; can be repeated
    #[arg(long = "key", value_name = "VALUE", allow_hyphen_values = true)]
    pub partition_keys: Vec<String>,
    /// Another key of a condition, such as `aws:PrincipalTag/tenant=acme`; `KEY=` makes it absent
    #[arg(long, value_name = "KEY=VALUE")]
    pub context: Vec<String>,
}

/// The arguments of `top`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct TopArguments {
    /// What to compare
    pub what: TopSubject,
    /// The maximum number of rows [default: 10; access keys as for `scan`]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=256))]
    pub limit: Option<u32>,
    /// Rank only the prefixes with this many parts; TENANT#42 has 2
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(DEPTH_MAX)))]
    pub depth: Option<u8>,
}

/// What `top` compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TopSubject {
    /// Keys, by client requests
    Keys,
    /// Partition keys, by client requests for all their items
    PartitionKeys,
    /// The beginnings of partition keys, up to one of # : / |
    Prefixes,
    /// Partitions, by replica requests
    Partitions,
    /// Nodes, by replica requests, and whether each is within 15 % of the mean
    Nodes,
    /// Access keys, by their requests since each node's start
    AccessKeys,
}

/// What to do with the members. Everything is staged first; nothing moves before `commit`.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum ClusterCommand {
    /// Stage adding a node that was started with `cluster.seeds`
    Join {
        /// Its bridge address
        address: String,
    },
    /// Stage removing a member, which first hands over its data
    Leave {
        /// Its name
        node: String,
    },
    /// Stage replacing a dead member with a node that waits to be joined
    Replace(ReplaceArguments),
    /// Stage removing a dead member without a replacement
    Remove {
        /// The member that will not come back; its copies are lost
        dead: String,
    },
    /// Let the running move go on without nodes that have died
    DeclareLost {
        /// Nodes that cannot be reached, and will not come back with their disks
        #[arg(value_name = "NODE", value_delimiter = ',', required = true)]
        nodes: Vec<String>,
        /// Do it, instead of only showing what may be lost
        #[arg(long)]
        confirm: bool,
    },
    /// Stage a larger or smaller share of the data for a member
    Weight {
        /// Its name
        node: String,
        /// Its share, relative to those of the others
        #[arg(value_parser = clap::value_parser!(u32).range(1..=64))]
        weight: u32,
    },
    /// Stage moving a few partitions to even out the load
    Rebalance,
    /// Show what a commit would move
    Plan,
    /// Apply the staged changes
    Commit {
        /// Apply them only if they are still this plan [default: the last plan that the session has
        /// shown]
        #[arg(long, value_name = "NUMBER")]
        plan: Option<u64>,
    },
    /// Discard the staged changes
    Abort,
    /// Recover after a majority of the voters have lost their disks
    #[command(after_help = RECOVER_HELP)]
    Recover(RecoverArguments),
    /// Show or change the zones in which leaders should be
    #[command(after_help = HOME_HELP)]
    Home(HomeArguments),
}

/// What to do with a task. Its name is what `tasks` shows, or its beginning, `move-7`, for all
/// parts of that move.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum TaskCommand {
    /// Show a task's progress, speed, last error and next retry
    Show {
        /// Its name
        #[arg(value_name = "TASK")]
        task: TaskName,
    },
    /// Revert the whole move: partitions return to their old owners, and new members leave
    Cancel {
        /// Its name
        #[arg(value_name = "TASK")]
        task: TaskName,
    },
    /// Retry a waiting task now
    Retry {
        /// Its name
        #[arg(value_name = "TASK")]
        task: TaskName,
    },
}

/// The arguments of `cluster home`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct HomeArguments {
    /// The zones, the best first
    #[arg(value_name = "ZONE")]
    pub zones: Vec<String>,
    /// Clear the home, so that leaders spread over all zones
    #[arg(long, conflicts_with = "zones")]
    pub none: bool,
}

impl HomeArguments {
    pub fn changes_home(&self) -> bool {
        self.none || !self.zones.is_empty()
    }
}

/// The arguments of `cluster recover`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct RecoverArguments {
    /// Nodes that cannot be reached, and will not come back with their disks
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub lost: Vec<String>,
    /// Confirm the recovery by naming the node that you are connected to
    #[arg(long, value_name = "NODE")]
    pub confirm: Option<String>,
}

/// The arguments of `cluster replace`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct ReplaceArguments {
    /// The member that will not come back; its copies are lost
    pub dead: String,
    /// Bridge address of the node that takes its place
    #[arg(long, value_name = "ADDRESS")]
    pub with: String,
}

/// What to do with anti-entropy.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum RepairCommand {
    /// Show how many ranges are verified with each peer, and how recently
    Status,
    /// Compare every range now, and wait until that is done
    Run {
        /// Do not wait
        #[arg(long)]
        detach: bool,
    },
    /// Pause comparisons until `resume`, even across restarts
    Pause,
    /// Resume comparisons
    Resume,
}

/// The key of an item.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct KeyArguments {
    /// The table
    pub table: String,
    /// The partition key: a string, a number or base64, according to its type
    #[arg(allow_negative_numbers = true)]
    pub key: String,
    /// The sort key, if the table has one
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    pub sort: Option<String>,
    /// KEY is a whole key or item, in plain or DynamoDB JSON; implied by JSON without quotes
    #[arg(long, overrides_with = "object")]
    pub object: bool,
    /// The key if that JSON lacks the key attribute. A session passes KEY without its quotes here
    #[arg(long, hide = true)]
    pub or_text: Option<String>,
}

/// The arguments of `scan`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct ScanArguments {
    /// The table
    pub table: String,
    /// Only the items of this partition key, in the order of their sort keys
    #[arg(allow_negative_numbers = true)]
    pub key: Option<String>,
    /// The first sort key, inclusive
    #[arg(long, value_name = "S", requires = "key", allow_hyphen_values = true)]
    pub from: Option<String>,
    /// The last sort key, inclusive
    #[arg(long, value_name = "S", requires = "key", allow_hyphen_values = true)]
    pub to: Option<String>,
    /// The maximum number of items to show [default: 20 at a terminal, otherwise all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub limit: Option<u32>,
}

/// The arguments of `query` and `explain`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct QueryArguments {
    /// The table
    pub table: String,
    /// The condition, in quotes [default: all items]
    pub condition: Option<String>,
    /// Use this index and its order; items without its key attributes are omitted
    #[arg(long, value_name = "NAME")]
    pub index: Option<String>,
    /// Sort in descending order
    #[arg(long)]
    pub descending: bool,
    /// The maximum number of items to show [default: 20 at a terminal, otherwise all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub limit: Option<u32>,
}

/// The arguments of `count`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct CountArguments {
    /// The table
    pub table: String,
    /// The condition, as for `query` [default: all items]
    pub condition: Option<String>,
    /// Count only the items in this index
    #[arg(long, value_name = "NAME")]
    pub index: Option<String>,
}

/// What to do with indexes.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum IndexCommand {
    /// List the indexes of one table or all tables, with their build progress
    List {
        /// The table
        table: Option<String>,
    },
    /// Create a global index; existing items are indexed in the background
    Create(CreateIndexArguments),
    /// Create a vector index; existing items are indexed in the background
    CreateVector(CreateVectorArguments),
    /// Find the items of a vector index that are nearest to a vector or to an item
    Search(SearchArguments),
    /// Drop a global or vector index; its disk space is reclaimed in the background
    Drop(IndexName),
    /// Compare an index with its table on all nodes, while they serve
    Verify(IndexName),
    /// Verify an index and fix the differences
    Repair(IndexName),
}

/// The arguments of `index create`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct CreateIndexArguments {
    /// Its name.
    #[command(flatten)]
    pub name: IndexName,
    /// The partition key: up to four attributes with commas, each of type S (default), N or B
    #[arg(long, value_name = "ATTR[:TYPE]", required = true, value_delimiter = ',', value_parser = listed_key)]
    pub key: Vec<KeyAttributeArgument>,
    /// The optional sort key, in the same form
    #[arg(long, value_name = "ATTR[:TYPE]", value_delimiter = ',', value_parser = listed_key)]
    pub sort: Vec<KeyAttributeArgument>,
    /// The projection for the DynamoDB API: `all`, `keys`, or attributes besides the keys [default:
    /// all]
    #[arg(long, value_name = "ATTR", value_delimiter = ',', value_parser = listed_attribute)]
    pub project: Vec<String>,
}

/// The arguments of `create`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct CreateArguments {
    /// The table's name: 1 to 255 characters from a-z, A-Z, 0-9, `_`, `.` and `-`
    pub table: String,
    /// The partition key: an attribute of type S (default), N or B
    #[arg(long, value_name = "ATTR[:TYPE]")]
    pub key: KeyAttributeArgument,
    /// The sort key, if it has one
    #[arg(long, value_name = "ATTR[:TYPE]")]
    pub sort: Option<KeyAttributeArgument>,
    /// Its own N, R and W.
    #[command(flatten)]
    pub quorum: OwnQuorum,
    /// How writes are ordered; AWS SDKs need `leader` or `lww` [default: leader]
    #[arg(long, value_enum)]
    pub mode: Option<Mode>,
    /// How concurrent writes are resolved in a table without leaders
    #[arg(long, value_enum)]
    pub conflict: Option<ConflictArgument>,
    /// Let other nodes stand in for unreachable replicas of an `lww` table; reads may miss writes
    #[arg(long)]
    pub sloppy: bool,
}

/// N, R and W of a table instead of the cluster's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
pub struct OwnQuorum {
    /// How many replicas each item has [default: the cluster's]
    #[arg(long, value_name = "N")]
    pub n: Option<u8>,
    /// How many of them a read waits for; a majority in a leader table [default: the cluster's]
    #[arg(long, value_name = "R")]
    pub r: Option<u8>,
    /// How many of them a write waits for; in a leader table a majority, or 1 for asynchronous
    /// followers [default: the cluster's]
    #[arg(long, value_name = "W")]
    pub w: Option<u8>,
}

/// What becomes of writes that did not know of each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ConflictArgument {
    /// All are kept, and a client merges them
    Siblings,
    /// The latest write wins
    Lww,
}

/// The arguments of `alter`.
#[derive(Clone, Debug, PartialEq, Args)]
#[command(group = ArgGroup::new("alteration").required(true).multiple(true))]
pub struct AlterArguments {
    /// The table
    pub table: String,
    /// Convert an `lww` table to a leader table while it serves; there is no way back
    #[arg(long, value_enum, group = "alteration")]
    pub mode: Option<Mode>,
    /// How many replicas each item has; a change moves partitions, see `tasks`
    #[arg(long, value_name = "N", group = "alteration", conflicts_with = "default_n")]
    pub n: Option<u8>,
    /// How many replicas a read waits for; a majority in a leader table
    #[arg(long, value_name = "R", group = "alteration", conflicts_with = "default_r")]
    pub r: Option<u8>,
    /// How many replicas a write waits for; in a leader table a majority, or 1 for asynchronous
    /// followers
    #[arg(long, value_name = "W", group = "alteration", conflicts_with = "default_w")]
    pub w: Option<u8>,
    /// Use the cluster's default N
    #[arg(long, group = "alteration")]
    pub default_n: bool,
    /// Use the cluster's default R, or a majority in a leader table
    #[arg(long, group = "alteration")]
    pub default_r: bool,
    /// Use the cluster's default W, or a majority in a leader table
    #[arg(long, group = "alteration")]
    pub default_w: bool,
    /// Delete items after the time in this attribute (seconds since 1970); not in `siblings` tables
    #[arg(long, value_name = "ATTRIBUTE", group = "alteration", conflicts_with = "no_ttl_attribute")]
    #[arg(value_parser = attribute_name)]
    pub ttl_attribute: Option<String>,
    /// Turn off expiry by attribute
    #[arg(long, group = "alteration")]
    pub no_ttl_attribute: bool,
    /// Whether reads return expired items until they are deleted; `hidden` applies to later writes
    #[arg(long, value_name = "HOW", group = "alteration")]
    pub expired: Option<ExpiredItems>,
    /// Turn on a stream of the changes of a leader table
    #[arg(long, value_enum, value_name = "VIEW", group = "alteration", conflicts_with = "no_stream")]
    pub stream: Option<StreamChoice>,
    /// The number of shards of that stream [default: 1]
    #[arg(long, value_name = "N", requires = "stream")]
    pub shards: Option<u16>,
    /// Turn the present stream off in the same step, so that no change falls between the two
    #[arg(long, requires = "stream", conflicts_with = "no_stream")]
    pub replace_stream: bool,
    /// Turn the stream off; its records stay readable until they expire
    #[arg(long, group = "alteration")]
    pub no_stream: bool,
    /// Refuse to drop the table, as DynamoDB's deletion protection does
    #[arg(long, group = "alteration", conflicts_with = "no_deletion_protection")]
    pub deletion_protection: bool,
    /// Allow the table to be dropped again
    #[arg(long, group = "alteration")]
    pub no_deletion_protection: bool,
    /// Abandon an unfinished restore, and serve the items that have arrived
    #[arg(long, group = "alteration")]
    pub end_restore: bool,
}

/// What readers find of an item whose time is over and that is not deleted yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExpiredItems {
    /// Reads return them, as in DynamoDB.
    Shown,
    /// Reads hide them.
    Hidden,
}

/// The arguments of `drop` and `truncate`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct DropArguments {
    /// The table
    pub table: String,
    /// Repeat the table's name to confirm
    #[arg(long, value_name = "TABLE")]
    pub confirm: String,
}

/// The arguments of `put`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct PutArguments {
    /// Which item.
    #[command(flatten)]
    pub key: KeyArguments,
    /// The item, in plain JSON, unless KEY is the whole item
    #[arg(value_name = "JSON", allow_negative_numbers = true)]
    #[arg(required_unless_present = "object", default_value = "", hide_default_value = true)]
    pub item: String,
    /// Hide the item after this many seconds
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=MAX_TTL_S))]
    pub ttl: Option<u64>,
    /// Wait for this many replicas instead of the table's W; at most that in a leader table
    #[arg(long, value_name = "W")]
    pub w: Option<u8>,
    /// Replace only the versions that this context covers; `last` is the session's latest context
    #[arg(long, value_name = "CONTEXT")]
    pub context: Option<String>,
}

/// A hundred years, in seconds: more is a mistake, and would not fit the clock.
pub const MAX_TTL_S: u64 = 100 * 366 * 24 * 3600;

/// The arguments of `get`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct GetArguments {
    /// Which item.
    #[command(flatten)]
    pub key: KeyArguments,
    /// Ask this many replicas instead of the table's R; in a leader table, 1 may be stale
    #[arg(long, value_name = "R")]
    pub r: Option<u8>,
}

/// The arguments of `delete`.
#[derive(Clone, Debug, PartialEq, Args)]
#[command(mut_arg("key", |key| {
    key.required(false).required_unless_present("condition").default_value("").hide_default_value(true)
}))]
#[command(mut_group("selection", |group| group.conflicts_with_all(["key", "sort", "object", "context", "w"])))]
pub struct DeleteArguments {
    /// Which item. With a `selection`, only its table counts.
    #[command(flatten)]
    pub key: KeyArguments,
    /// Delete only the versions that this context covers; `last` is the session's latest context
    #[arg(long, value_name = "CONTEXT")]
    pub context: Option<String>,
    /// Wait for this many replicas instead of the table's W; at most that in a leader table
    #[arg(long, value_name = "W")]
    pub w: Option<u8>,
    /// Which items, in place of one.
    #[command(flatten)]
    pub selection: Option<Selection>,
}

/// The arguments of `watch`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct WatchArguments {
    /// Seconds between two runs
    #[arg(value_parser = clap::value_parser!(u32).range(1..=86_400))]
    pub seconds: u32,
    /// Stop after this many runs
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
    /// The command
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true, num_args = 1..)]
    pub command: Vec<String>,
}

impl Command {
    /// Whether it changes what is stored, or what the node does.
    pub fn writes(&self) -> bool {
        let changes_repair = matches!(self, Self::Repair(command) if *command != RepairCommand::Status);
        let changes_tables = matches!(self, Self::Create(_) | Self::Alter(_) | Self::Drop(_) | Self::DropStreams(_));
        let reads_indexes = |command: &IndexCommand| {
            matches!(command, IndexCommand::List { .. } | IndexCommand::Search(_) | IndexCommand::Verify(_))
        };
        let changes_indexes = matches!(self, Self::Index(command) if !reads_indexes(command));
        let reads_backups =
            |command: &BackupCommand| matches!(command, BackupCommand::List | BackupCommand::Show { .. });
        let changes_backups = matches!(self, Self::Backup(command) if !reads_backups(command));
        let changes_members = matches!(self, Self::Cluster(command) if *command != ClusterCommand::Plan);
        let changes_tasks = matches!(self, Self::Task(command) if !matches!(command, TaskCommand::Show { .. }));
        changes_repair
            || changes_tasks
            || changes_tables
            || changes_indexes
            || changes_backups
            || matches!(self, Self::Archive(command) if *command != ArchiveCommand::List)
            || changes_members
            || matches!(self, Self::Purge(purge) if !purge.only_shows())
            || matches!(self, Self::Update(_))
            || matches!(self, Self::Settings(settings) if settings.changes_a_setting())
            || matches!(self, Self::Sync(SyncCommand::Run(_) | SyncCommand::Finish(_)))
            || matches!(self, Self::Sql(sql) if !sql.statement.parsed.is_read())
            || matches!(self, Self::Put(_) | Self::Delete(_) | Self::Truncate(_) | Self::Import(_) | Self::Restore(_))
    }

    /// Whether `watch` may repeat it.
    pub fn can_be_watched(&self) -> bool {
        let is_unbounded = matches!(self, Self::Stream(stream) if stream.is_unbounded());
        !self.writes() && !is_unbounded && !matches!(self, Self::Export(_) | Self::Watch(_))
    }
}
