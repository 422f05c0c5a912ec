//! An in-memory replica that replaces the actors in tests. It keeps siblings like a real replica,
//! and fails on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds as _;
use std::sync::Arc;

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use parking_lot::Mutex;
use slipring_actors::batching::gathering::Gathering;
use slipring_config::{AccountId, Config, Dialect};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::Member;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::topology::Topology;
use slipring_dynamo::versions::context;
use slipring_dynamo::versions::hlc::HlcTime;
use slipring_dynamo::versions::siblings::{Change, Mint, Siblings};
use slipring_dynamo::versions::version::{Dot, ReplicaId, VersionVector};
use slipring_item::{Conflict, Item, Key, KeyAttribute, KeyKind, TableName, TableSchema};
use slipring_messages::admin::AdminError;
use slipring_messages::archive::{ArchiveSummary, ListArchives};
use slipring_messages::backup::{
    BackupProgress, BackupRecipients, BackupSummary, DescribeBackupTask, ListBackups, ShowBackup, ShownBackup,
    StartBackupTask,
};
use slipring_messages::batched::Batched;
use slipring_messages::client::{
    Delete, Get, GetError, GetFromPrimaries, GetReply, Put, PutError, PutReply, Query, QueryReply, Scan, ScanReply,
};
use slipring_messages::cluster::{MemberAddress, View};
use slipring_messages::counts::{CountItems, ItemCounts};
use slipring_messages::filtered::{FilteredRead, FilteredReads, Rows};
use slipring_messages::index::{DescribeIndexes, IndexRow, QueryIndexError};
use slipring_messages::metadata::{ChangeError, ChangeTables, ConfirmMetadata};
use slipring_messages::modify::{ChangeItem, Modified, Modify, ModifyError, QuorumGet};
use slipring_messages::streams::{
    DescribeStreams, Gaps, ListGaps, ListPeriods, Period, ReadStream, SettleTransactions, StreamDescription,
    StreamError, StreamPage, StreamRecipients,
};
use slipring_messages::transaction::{TransactError, TransactGet, TransactGetError, WriteItems};
use slipring_messages::transfer::{AskTransfers, Transfer};
use slipring_messages::vectors::{Neighbours, SearchError, SearchVectors};
use slipring_metrics::Metrics;
use tokio::sync::watch;

use crate::StoreHandle;
use crate::item_counts::CountCache;
use crate::large_reads::LargeReads;
use crate::store::{Store, Traces};

/// The replica's records, and the requests that it has received.
#[derive(Default)]
pub(super) struct State {
    records: BTreeMap<(String, Bytes), Siblings>,
    minted: u64,
    /// In ms since the Unix epoch.
    pub(super) now_ms: u64,
    /// The number of gets so far.
    pub(super) gets: usize,
    /// The last put, delete and query.
    pub(super) put: Option<Put>,
    pub(super) delete: Option<Delete>,
    pub(super) query: Option<Query>,
    /// If set, every read fails with this error.
    pub(super) read_error: Option<GetError>,
    /// If set, every write fails with this error.
    pub(super) write_error: Option<PutError>,
}

/// Shared, so that tests can inspect and change the state during requests.
pub(super) type Shared = Arc<Mutex<State>>;

struct Replica {
    state: Shared,
    view: Arc<View>,
}

/// Starts a replica, and returns its state and an open handle to it. The tables `kv` and `orders`
/// keep siblings, and `orders` has numeric sort keys. `blobs` has binary keys and keeps the last
/// write.
pub(super) fn open() -> (Shared, StoreHandle) {
    let (state, view, store_handle) = (Shared::default(), view(), StoreHandle::default());
    let replica = Replica { state: Arc::clone(&state), view: Arc::clone(&view) }.start();
    let unused = Unused.start();
    store_handle.open(Store {
        put: Gathering::new(replica.clone().recipient()),
        get: Gathering::new(replica.clone().recipient()),
        get_from_primaries: Gathering::new(replica.clone().recipient()),
        change: Gathering::new(replica.clone().recipient()),
        filtered: unused.clone().recipient(),
        filtered_reads: unused.clone().recipient(),
        count_items: unused.clone().recipient(),
        delete: replica.clone().recipient(),
        query: replica.clone().recipient(),
        indexes: replica.clone().recipient(),
        backups: BackupRecipients {
            is_ready: true,
            objects: None,
            start: unused.clone().recipient(),
            describe: unused.clone().recipient(),
            list: unused.clone().recipient(),
            archives: unused.clone().recipient(),
            transfers: unused.clone().recipient(),
            show: unused.clone().recipient(),
        },
        streams: StreamRecipients {
            read: unused.clone().recipient(),
            gaps: unused.clone().recipient(),
            periods: unused.clone().recipient(),
            settle: unused.clone().recipient(),
            describe: unused.clone().recipient(),
            default_shards: 1,
            shards_close: false,
        },
        search_vectors: unused.recipient(),
        scan: replica.clone().recipient(),
        modify: replica.clone().recipient(),
        quorum_get: replica.clone().recipient(),
        transact_write: replica.clone().recipient(),
        transact_get: replica.clone().recipient(),
        confirm: replica.clone().recipient(),
        change_tables: replica.recipient(),
        findings: Default::default(),
        views: watch::Sender::new(view).subscribe(),
        wall: Arc::new(|| 0),
        large_reads: LargeReads::new(&Config::default(), Metrics::new()),
        dialect: Dialect::Aws,
        account: AccountId::default(),
        traces: Traces::from(1),
        count_cache: CountCache::default(),
    });
    (state, store_handle)
}

/// Refuses all messages about backups, streams and vectors, which the KV API never sends.
struct Unused;

impl Actor for Unused {
    type Context = Context<Self>;
}

macro_rules! refuse {
    ($error:ty = $refusal:expr; $($message:ty => $answer:ty),+) => {
        $(impl Handler<$message> for Unused {
            type Result = Result<$answer, $error>;

            fn handle(&mut self, _: $message, _: &mut Context<Self>) -> Self::Result {
                Err($refusal)
            }
        })+
    };
}

refuse! {
    StreamError = StreamError::NotFound;
    ReadStream => StreamPage,
    ListGaps => Gaps,
    ListPeriods => Vec<Period>,
    DescribeStreams => Vec<StreamDescription>
}

refuse! {
    GetError = GetError::Unavailable { reason: "unused".to_owned() };
    FilteredReads => Vec<Rows<Bytes>>
}

refuse! {
    QueryIndexError = GetError::Unavailable { reason: "unused".to_owned() }.into();
    FilteredRead => Rows
}

refuse! {
    AdminError = AdminError::Stopping;
    CountItems => ItemCounts
}

impl Handler<SettleTransactions> for Unused {
    type Result = Result<bool, ChangeError>;

    fn handle(&mut self, _: SettleTransactions, _: &mut Self::Context) -> Self::Result {
        Err(ChangeError::NoLeader)
    }
}

refuse! {
    SearchError = SearchError::Invalid { reason: String::new() };
    SearchVectors => Neighbours
}

refuse! {
    AdminError = AdminError::Stopping;
    StartBackupTask => (),
    DescribeBackupTask => Option<BackupProgress>,
    ListBackups => Vec<BackupSummary>,
    ListArchives => Result<Vec<ArchiveSummary>, String>,
    AskTransfers => Result<Vec<Transfer>, String>,
    ShowBackup => Option<ShownBackup>
}

fn view() -> Arc<View> {
    let member = Member { id: NodeId::new("a").unwrap(), zone: None, weight: 1 };
    let attribute = |name: &str, kind| KeyAttribute { name: name.to_owned(), kind };
    let named = |name: &str| TableSchema { name: TableName::new(name).unwrap(), n: Some(1), ..TableSchema::kv() };
    let blobs = TableSchema { partition_key: attribute("id", KeyKind::B), conflict: Conflict::Lww, ..named("blobs") };
    let orders = TableSchema { sort_key: Some(attribute("at", KeyKind::N)), ..named("orders") };
    Arc::new(View {
        local: member.id.clone(),
        topology: Arc::new(Topology::settled(claim(None, std::slice::from_ref(&member), 8, 1).unwrap())),
        members: Arc::new(vec![MemberAddress { member: member.clone(), address: "a".to_owned() }]),
        quorum: Quorum::new(3, 2, 2).unwrap(),
        sloppy: true,
        feature_level: Default::default(),
        vector_indexes: Default::default(),
        shard_places: Default::default(),
        dropped_tables: Default::default(),
        settings: Default::default(),
        backups: Default::default(),
        purges: Default::default(),
        first_table_of_level_7: Default::default(),
        diagnosis: Arc::default(),
        reachable: BTreeSet::from([member.id]),
        tables: vec![blobs, TableSchema::kv(), orders].into(),
    })
}

impl Actor for Replica {
    type Context = Context<Self>;
}

/// Returns the bytes to which a key's context is bound.
fn bound(table: &str, key: &[u8]) -> Vec<u8> {
    [table.as_bytes(), &[0], key].concat()
}

impl Replica {
    fn table(&self, name: &str) -> Option<&TableSchema> {
        self.view.table(name)
    }

    fn write(
        &self,
        table: &str,
        key: Bytes,
        seen: Option<&context::Context>,
        change: Change,
    ) -> Result<PutReply, PutError> {
        let mut state = self.state.lock();
        if let Some(error) = &state.write_error {
            return Err(error.clone());
        }
        let schema = self.table(table).ok_or_else(|| PutError::NoSuchTable { table: table.to_owned() })?;
        let name = bound(table, &key);
        let seen = match seen {
            Some(context) => context.for_key(&name)?.clone(),
            None => VersionVector::new(),
        };
        state.minted += 1;
        // No real dot has the time 1, which marks the context of an ordered write.
        let time = HlcTime::from_u64(1 + state.minted);
        let dot = Dot { replica: ReplicaId { directory: 1, epoch: 1 }, time };
        let now_ms = state.now_ms;
        let siblings = state.records.entry((table.to_owned(), key)).or_default();
        siblings.write(&seen, Mint { dot, since: HlcTime::from_u64(1) }, change);
        let context = context::Context::new(&name, siblings.context_of_last_write());
        if schema.conflict == Conflict::Lww {
            siblings.keep_latest();
        }
        Ok(PutReply { context, siblings: u32::try_from(siblings.visible(now_ms).count()).unwrap() })
    }

    fn read(&self, get: &Get) -> Result<GetReply, GetError> {
        let mut state = self.state.lock();
        state.gets += 1;
        if let Some(error) = &state.read_error {
            return Err(error.clone());
        }
        let siblings = state.records.get(&(get.table.clone(), get.key.clone())).cloned().unwrap_or_default();
        let (clock, versions) = siblings.into_visible(state.now_ms);
        Ok(GetReply { versions, context: context::Context::new(&bound(&get.table, &get.key), clock) })
    }
}

impl Handler<Batched<Put>> for Replica {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<Put>, _: &mut Self::Context) {
        for (at, put) in requests.into_iter().enumerate() {
            self.state.lock().put = Some(put.clone());
            let item = Item::from_bytes(&put.item).expect("an item");
            item.validate().expect("a valid item");
            let key = self.table(&put.table).expect("a table").key_of(&item).expect("a key").to_bytes();
            let expires_at_ms = put.ttl_ms.map(|ttl| self.state.lock().now_ms + ttl);
            let change = Change { value: Some(put.item), expires_at_ms, leader_epoch: 0 };
            answers.give(at, self.write(&put.table, key, put.context.as_ref(), change));
        }
    }
}

impl Handler<Delete> for Replica {
    type Result = Result<PutReply, PutError>;

    fn handle(&mut self, delete: Delete, _: &mut Self::Context) -> Self::Result {
        self.state.lock().delete = Some(delete.clone());
        let key = Key::from_bytes(&delete.key).expect("a key").to_bytes();
        let record = (delete.table.clone(), key.clone());
        let held = self.state.lock().records.get(&record).cloned().unwrap_or_default();
        let all = context::Context::new(&bound(&delete.table, &key), held.context().clone());
        let seen = delete.context.unwrap_or(all);
        self.write(&delete.table, key, Some(&seen), Change { value: None, expires_at_ms: None, leader_epoch: 0 })
    }
}

impl Handler<Batched<Get>> for Replica {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<Get>, _: &mut Self::Context) {
        requests.iter().enumerate().for_each(|(at, get)| answers.give(at, self.read(get)));
    }
}

impl Handler<Query> for Replica {
    type Result = Result<QueryReply, GetError>;

    fn handle(&mut self, query: Query, _: &mut Self::Context) -> Self::Result {
        let mut state = self.state.lock();
        state.query = Some(query.clone());
        if let Some(error) = &state.read_error {
            return Err(error.clone());
        }
        assert!(query.range.prefix.starts_with(&query.partition_key));
        let within = |key: &Bytes| {
            key.starts_with(&query.range.prefix) && (query.range.from.clone(), query.range.to.clone()).contains(key)
        };
        let of_table = state.records.iter().filter(|((table, key), _)| *table == query.table && within(key));
        let mut found: Vec<(Bytes, Siblings)> =
            of_table.map(|((_, key), siblings)| (key.clone(), siblings.clone())).collect();
        if query.range.descends {
            found.reverse();
        }
        let enough = usize::try_from(query.limit).unwrap();
        let next = (found.len() > enough).then(|| found[enough - 1].0.clone());
        let items = found.into_iter().take(enough).map(|(_, siblings)| siblings.into_visible(state.now_ms).1.to_vec());
        Ok(QueryReply { items: items.filter(|versions| !versions.is_empty()).collect(), next })
    }
}

impl Handler<Scan> for Replica {
    type Result = Result<ScanReply, GetError>;

    fn handle(&mut self, scan: Scan, _: &mut Self::Context) -> Self::Result {
        Err(GetError::NoSuchTable { table: scan.table })
    }
}

impl Handler<Modify> for Replica {
    type Result = Result<Modified, ModifyError>;

    fn handle(&mut self, _: Modify, _: &mut Self::Context) -> Self::Result {
        Err(ModifyError::NotFirst)
    }
}

impl Handler<Batched<ChangeItem>> for Replica {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ChangeItem>, _: &mut Self::Context) {
        (0..requests.len()).for_each(|at| answers.give(at, Err(ModifyError::NotFirst)));
    }
}

impl Handler<Batched<GetFromPrimaries>> for Replica {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<GetFromPrimaries>, _: &mut Self::Context) {
        requests.iter().enumerate().for_each(|(at, get)| answers.give(at, self.read(&get.0)));
    }
}

impl Handler<QuorumGet> for Replica {
    type Result = <QuorumGet as actix::Message>::Result;

    fn handle(&mut self, read: QuorumGet, _: &mut Self::Context) -> Self::Result {
        Err(GetError::NoSuchTable { table: read.table })
    }
}

impl Handler<WriteItems> for Replica {
    type Result = <WriteItems as actix::Message>::Result;

    fn handle(&mut self, _: WriteItems, _: &mut Self::Context) -> Self::Result {
        Err(TransactError::InProgress)
    }
}

impl Handler<TransactGet> for Replica {
    type Result = <TransactGet as actix::Message>::Result;

    fn handle(&mut self, get: TransactGet, _: &mut Self::Context) -> Self::Result {
        Err(TransactGetError::Conflict { changing: vec![true; get.keys.len()] })
    }
}

impl Handler<ConfirmMetadata> for Replica {
    type Result = Result<(), GetError>;

    fn handle(&mut self, _: ConfirmMetadata, _: &mut Self::Context) -> Self::Result {
        Ok(())
    }
}

impl Handler<ChangeTables> for Replica {
    type Result = <ChangeTables as actix::Message>::Result;

    fn handle(&mut self, _: ChangeTables, _: &mut Self::Context) -> Self::Result {
        Err(ChangeError::NoLeader)
    }
}

impl Handler<DescribeIndexes> for Replica {
    type Result = Result<Vec<IndexRow>, AdminError>;

    fn handle(&mut self, _: DescribeIndexes, _: &mut Self::Context) -> Self::Result {
        Ok(Vec::new())
    }
}
