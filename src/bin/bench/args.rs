//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use super::distribution::Distribution;
use super::plot::PlotArguments;
use super::route::Route;

/// Puts load on a node and reports throughput and latency.
///
/// A closed loop keeps K requests outstanding per connection: the next one goes when one is
/// answered. An open loop sends at a fixed rate whether or not answers come, and counts each
/// latency from the instant at which the request was meant to go: a stall of the node is counted
/// for every request that it delays (no coordinated omission).
#[derive(Debug, Parser)]
#[command(name = "slipring-bench", version, args_conflicts_with_subcommands = true)]
#[command(
    after_help = "Exit codes: 0 all answered, 1 system error, 2 usage, 5 cannot connect, 10 some requests failed."
)]
pub struct Arguments {
    /// What to do instead of loading a node.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The load on a node.
    #[command(flatten)]
    pub load: Load,
}

/// What else the program does.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// The same load on etcd over gRPC, for the comparison. Its gets are linearizable.
    #[command(hide = true)]
    Etcd(Etcd),
    /// The same load on a MongoDB replica set whose primary is the first address, for the
    /// comparison.
    #[command(hide = true)]
    Mongodb(MongoDb),
    /// Writes or reads of the DynamoDB API, on a node or any other server of that API. The table
    /// must be there, with the text `id` as its partition key.
    Dynamodb(DynamoDb),
    /// One of YCSB's workloads A to F, or one operation, on any server of the DynamoDB API.
    ///
    /// Create and fill the table with `--load` first. It has the text `id` as its partition key,
    /// the number `slot` as its sort key, and a global index `by-tag` on the text `tag` that
    /// projects all attributes. Operations that only read are reported as `get`, and the others as
    /// `put`. A reply that lacks the expected items counts as a failure.
    Workload(Workload),
}

/// When requests go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// When one of K is answered.
    Closed,
    /// At a fixed rate.
    Open,
}

/// Load on a node.
#[derive(Clone, Debug, Args)]
pub struct Load {
    /// Bridge addresses of nodes; connections are spread over them in turn.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:7400")]
    pub connect: Vec<String>,
    /// Each key to the member that owns it (`ring`), to any member (`random`), or to the first
    /// address only [default: connections are spread over the addresses, and any key goes over any
    /// of them].
    #[arg(long, value_enum)]
    pub route: Option<Route>,
    /// The file with the cluster's secret, where it has one.
    #[arg(long)]
    pub secret_file: Option<PathBuf>,
    /// Closed loop at a concurrency, or open loop at a rate.
    #[arg(long, value_enum, default_value = "closed")]
    pub mode: Mode,
    /// Requests outstanding per connection; in an open loop the most there may be (default there:
    /// 1024).
    #[arg(long)]
    pub outstanding: Option<usize>,
    /// Requests per second over all connections (open loop).
    #[arg(long)]
    pub rate: Option<f64>,
    /// Connections, each driven by a thread of its own [default: one per address; with `--route
    /// ring` or `random` one per member].
    #[arg(long)]
    pub connections: Option<usize>,
    /// Seconds to measure.
    #[arg(long, default_value_t = 10.0, conflicts_with = "requests")]
    pub duration: f64,
    /// Requests to measure, instead of a duration.
    #[arg(long)]
    pub requests: Option<u64>,
    /// Seconds of the same load before that, not counted.
    #[arg(long, default_value_t = 1.0)]
    pub warmup: f64,
    /// How many keys. Each connection writes a slice of its own and reads all.
    #[arg(long, default_value_t = 10_000)]
    pub keys: usize,
    /// `uniform`, or `hotspot[:KEYS:REQUESTS]`: the share of keys that gets the share of requests,
    /// in percent [hotspot: 20:80].
    #[arg(long, default_value = "uniform")]
    pub distribution: Distribution,
    /// Bytes of each value.
    #[arg(long, default_value_t = 1024)]
    pub value_bytes: usize,
    /// Share of gets in percent; the rest are puts.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u8).range(0..=100))]
    pub reads: u8,
    /// The table. It must have a text partition key and no sort key.
    #[arg(long, default_value = "kv")]
    pub table: String,
    /// Write every key once before.
    #[arg(long)]
    pub preload: bool,
    /// Print JSON instead of a table.
    #[arg(long)]
    pub json: bool,
    /// Where the random choices start.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Milliseconds after which the node is to give a request up [default: the node's own limit].
    #[arg(long)]
    pub timeout_ms: Option<u32>,
    /// A picture of it.
    #[command(flatten)]
    pub plot: PlotArguments,
}

/// Load on another store.
#[derive(Clone, Debug, Args)]
pub struct Peer {
    /// Where it listens; several are used in turn.
    #[arg(long, value_delimiter = ',', required = true)]
    pub connect: Vec<String>,
    /// Requests outstanding in all, each on a connection of its own.
    #[arg(long, default_value_t = 64)]
    pub outstanding: usize,
    /// Gets instead of puts.
    #[arg(long)]
    pub gets: bool,
    /// Seconds to measure.
    #[arg(long, default_value_t = 5.0)]
    pub duration: f64,
    /// Seconds of the same load before that, not counted.
    #[arg(long, default_value_t = 1.0)]
    pub warmup: f64,
    /// How many keys.
    #[arg(long, default_value_t = 10_000)]
    pub keys: usize,
    /// Bytes of each value.
    #[arg(long, default_value_t = 1024)]
    pub value_bytes: usize,
    /// The processes that answer: how much CPU they take per request is reported, too.
    #[arg(long, value_delimiter = ',')]
    pub server_pid: Vec<u32>,
    /// Print JSON instead of a table.
    #[arg(long)]
    pub json: bool,
    /// A picture of it.
    #[command(flatten)]
    pub plot: PlotArguments,
}

/// Load on etcd.
#[derive(Clone, Debug, Args)]
pub struct Etcd {
    /// As for other stores.
    #[command(flatten)]
    pub peer: Peer,
    /// Do not write the keys before they are read.
    #[arg(long)]
    pub no_preload: bool,
    /// Requests per second, instead of as many as are answered.
    #[arg(long)]
    pub rate: Option<f64>,
}

/// Load on MongoDB.
#[derive(Clone, Debug, Args)]
pub struct MongoDb {
    /// As for other stores.
    #[command(flatten)]
    pub peer: Peer,
    /// Do not write the keys before they are read.
    #[arg(long, requires = "gets")]
    pub no_preload: bool,
    /// Found the replica set `bench` of all addresses, and nothing else.
    #[arg(long, conflicts_with = "gets")]
    pub initiate: bool,
}

/// The requests that write items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WriteKind {
    /// PutItem.
    Put,
    /// PutItem whose item differs each time, so that it makes a record in a stream.
    ChangingPut,
    /// PutItem with a condition that holds.
    ConditionalPut,
    /// UpdateItem that adds 1 to a number.
    Update,
    /// TransactWriteItems with two puts and a token, counted as one request.
    Transaction,
}

/// Load on a server of the DynamoDB API.
#[derive(Clone, Debug, Args)]
pub struct DynamoDb {
    /// As for other stores.
    #[command(flatten)]
    pub peer: Peer,
    /// The table.
    #[arg(long, default_value = "bench")]
    pub table: String,
    /// Attributes over which the bytes of a value are spread.
    #[arg(long, default_value_t = 1)]
    pub attributes: usize,
    /// How items are written.
    #[arg(long, value_enum, default_value = "put", conflicts_with_all = ["gets", "deletes"])]
    pub write: WriteKind,
    /// Read with ConsistentRead.
    #[arg(long, requires = "gets")]
    pub consistent: bool,
    /// Do not write the keys before they are read.
    #[arg(long)]
    pub no_preload: bool,
    /// Delete each key once, and nothing else.
    #[arg(long, conflicts_with = "gets")]
    pub deletes: bool,
    /// Requests per second, instead of as many as are answered. One that a node cannot answer is
    /// repeated as client libraries do, at the next address.
    #[arg(long, conflicts_with = "deletes")]
    pub rate: Option<f64>,
}

/// The workloads. A to F are YCSB's, which prefer popular items. The others treat all items alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorkloadName {
    /// 50% GetItem and 50% UpdateItem.
    A,
    /// 95% GetItem and 5% UpdateItem.
    B,
    /// Only GetItem.
    C,
    /// 95% consistent GetItem of recent items and 5% PutItem of new ones.
    D,
    /// 95% Query of 1 to 100 items and 5% PutItem of new ones.
    E,
    /// 50% GetItem and 50% GetItem followed by UpdateItem.
    F,
    /// GetItem.
    Get,
    /// PutItem that replaces an item.
    Put,
    /// UpdateItem that replaces one attribute.
    Update,
    /// Query of 20 items.
    Query,
    /// Query of 20 items in the global index.
    IndexQuery,
    /// Scan of 100 items, from a random item on.
    Scan,
    /// BatchWriteItem with 25 puts.
    BatchWrite,
    /// TransactWriteItems with two puts and a token.
    TransactWrite,
}

/// A workload on a server of the DynamoDB API.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("gets", |gets| gets.hide(true)))]
#[command(mut_arg("keys", |keys| keys.help("How many items. It must be a multiple of 2000")))]
pub struct Workload {
    /// The workload to run.
    #[arg(value_enum, required_unless_present = "load")]
    pub name: Option<WorkloadName>,
    /// Create the table if it is missing, and write all items, instead of running a workload.
    #[arg(long, conflicts_with_all = ["name", "rate"])]
    pub load: bool,
    /// As for other stores.
    #[command(flatten)]
    pub peer: Peer,
    /// The table.
    #[arg(long, default_value = "workloads")]
    pub table: String,
    /// Attributes over which the bytes of a value are spread.
    #[arg(long, default_value_t = 10)]
    pub attributes: usize,
    /// Read with ConsistentRead, except from the index.
    #[arg(long)]
    pub consistent: bool,
    /// Operations per second, instead of as many as are answered. Each latency counts from the
    /// instant at which the operation was due.
    #[arg(long)]
    pub rate: Option<f64>,
}
