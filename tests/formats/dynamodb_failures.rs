//! What the DynamoDB API answers when something fails behind it: type, status and text, for each
//! operation that can meet it.
//!
//! The actors behind the API are stand-ins that fail in one way each. Real failures need a broken
//! cluster; what matters here is what a client makes of them.

use std::sync::Arc;

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use slipring_actors::batching::gathering::Gathering;
use slipring_config::{AccountId, Config, Dialect};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::Member;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::topology::Topology;
use slipring_dynamo::versions::context::Context as Seen;
use slipring_dynamo::versions::hlc::HlcTime;
use slipring_dynamo::versions::siblings::Version;
use slipring_dynamo::versions::version::{Dot, ReplicaId, VersionVector};
use slipring_http::dynamodb::{Api as _, ApiError, Caller, Operation, Request};
use slipring_http::item_counts::CountCache;
use slipring_http::large_reads::LargeReads;
use slipring_http::store::{Store, Traces};
use slipring_item::{Conflict, KeyAttribute, KeyKind, TableId, TableName, TableSchema, TableSettings};
use slipring_messages::Overloaded;
use slipring_messages::admin::AdminError;
use slipring_messages::archive::{ArchiveSummary, ListArchives};
use slipring_messages::backup::{
    BackupProgress, BackupRecipients, BackupSummary, DescribeBackupTask, ListBackups, ShowBackup, ShownBackup,
    StartBackupTask,
};
use slipring_messages::batched::Batched;
use slipring_messages::client::{
    Delete, Get, GetError, GetFromPrimaries, GetReply, Put, PutError, PutReply, Query, QueryReply, Scan, ScanReply,
    WriteOutcome,
};
use slipring_messages::cluster::{MemberAddress, View};
use slipring_messages::counts::{CountItems, ItemCounts};
use slipring_messages::filtered::{BoundedPushdown, FilteredRead, FilteredReads, Row, RowPlace, Rows};
use slipring_messages::index::{DescribeIndexes, IndexRow, QueryIndexError};
use slipring_messages::metadata::{ChangeError, ChangeTables, ConfirmMetadata};
use slipring_messages::modify::{ChangeItem, Changed, Modified, Modify, ModifyError, QuorumGet};
use slipring_messages::streams::{
    DescribeStreams, Gaps, ListGaps, ListPeriods, Period, ReadStream, SettleTransactions, StreamDescription,
    StreamError, StreamPage, StreamRecipients,
};
use slipring_messages::transaction::{Committed, TransactError, TransactGet, TransactGetError, WriteItems};
use slipring_messages::transfer::{AskTransfers, Transfer};
use slipring_messages::vectors::{Neighbours, SearchError, SearchVectors};
use slipring_metadata::CommandError;
use slipring_metrics::Metrics;
use tokio::sync::watch;

/// How what is behind the API fails.
#[derive(Clone, Copy, PartialEq)]
enum Failure {
    /// The stored bytes are not a valid item.
    Damaged,
    Overloaded,
    QuorumNotReached,
    NoLeader,
    TooManyTables,
    /// A transaction is under way.
    InProgress,
}

const ITEMS: &[(Operation, &str)] = &[
    (Operation::GetItem, r#"{"TableName": "orders", "Key": {"id": {"S": "a"}}}"#),
    (Operation::PutItem, r#"{"TableName": "orders", "Item": {"id": {"S": "a"}}, "ReturnValues": "ALL_OLD"}"#),
    (Operation::UpdateItem, r#"{"TableName": "orders", "Key": {"id": {"S": "a"}}, "ReturnValues": "ALL_OLD"}"#),
    (Operation::DeleteItem, r#"{"TableName": "orders", "Key": {"id": {"S": "a"}}, "ReturnValues": "ALL_OLD"}"#),
    (Operation::Scan, r#"{"TableName": "orders"}"#),
    (Operation::Query, QUERY),
];

/// These depend on nothing that is stored.
const BLIND_WRITES: &[(Operation, &str)] = &[
    (Operation::PutItem, r#"{"TableName": "orders", "Item": {"id": {"S": "a"}}}"#),
    (Operation::DeleteItem, r#"{"TableName": "orders", "Key": {"id": {"S": "a"}}}"#),
];

const QUERY: &str =
    r#"{"TableName": "orders", "KeyConditionExpression": "id = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}}"#;
const BATCH_GET: &str = r#"{"RequestItems": {"orders": {"Keys": [{"id": {"S": "a"}}]}}}"#;
const BATCH_WRITE: &str = r#"{"RequestItems": {"orders": [{"PutRequest": {"Item": {"id": {"S": "a"}}}}]}}"#;

const TRANSACT_WRITE: &str = r#"{"TransactItems": [{"Delete": {"TableName": "orders", "Key": {"id": {"S": "a"}}}}]}"#;
const TRANSACT_GET: &str = r#"{"TransactItems": [{"Get": {"TableName": "orders", "Key": {"id": {"S": "a"}}}}]}"#;

const TABLES: &[(Operation, &str)] = &[
    (Operation::CreateTable, CREATE),
    (Operation::UpdateTable, r#"{"TableName": "orders", "DeletionProtectionEnabled": true}"#),
    (Operation::DeleteTable, r#"{"TableName": "orders"}"#),
    (Operation::UpdateTimeToLive, TTL),
    (
        Operation::TagResource,
        r#"{"ResourceArn": "arn:aws:dynamodb:us-east-1:000000000000:table/orders",
            "Tags": [{"Key": "a", "Value": "b"}]}"#,
    ),
    (
        Operation::UntagResource,
        r#"{"ResourceArn": "arn:aws:dynamodb:us-east-1:000000000000:table/orders", "TagKeys": ["a"]}"#,
    ),
];

const CREATE: &str = r#"{"TableName": "more", "BillingMode": "PAY_PER_REQUEST",
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}]}"#;
const TTL: &str = r#"{"TableName": "orders", "TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}}"#;

#[actix::test]
async fn damaged_items_are_an_internal_server_error() {
    let damaged = ("InternalServerError", 500, "a stored item is damaged on all replicas that answered".to_owned());
    all_answer(Failure::Damaged, ITEMS, &damaged).await;
    all_answer(Failure::Damaged, &[(Operation::BatchGetItem, BATCH_GET)], &damaged).await;
}

#[actix::test]
async fn limits_of_this_server_are_throttling() {
    let limit = "overloaded: limits.inflight_requests = 7 is reached".to_owned();
    let (read, write): (Vec<_>, Vec<_>) = ITEMS.iter().copied().partition(|(operation, _)| is_read(*operation));
    all_answer(Failure::Overloaded, &read, &("ThrottlingException", 400, limit.clone())).await;
    all_answer(Failure::Overloaded, &write, &("ThrottlingException", 400, limit.clone())).await;
    all_answer(Failure::Overloaded, BLIND_WRITES, &("ThrottlingException", 400, limit)).await;
}

#[actix::test]
async fn missing_replicas_are_service_unavailable() {
    let (read, write): (Vec<_>, Vec<_>) = ITEMS.iter().copied().partition(|(operation, _)| is_read(*operation));
    let words = "quorum not reached: 2 answers needed, 1 received".to_owned();
    all_answer(Failure::QuorumNotReached, &read, &("ServiceUnavailable", 503, words)).await;
    let words = "quorum not reached: 2 acknowledgements needed, 1 received; the write may survive on some replicas";
    all_answer(Failure::QuorumNotReached, &write, &("ServiceUnavailable", 503, words.to_owned())).await;
    all_answer(Failure::QuorumNotReached, BLIND_WRITES, &("ServiceUnavailable", 503, words.to_owned())).await;
}

#[actix::test]
async fn a_batch_without_progress_fails_with_the_error_of_its_items() {
    let select = r#"{"Statements": [{"Statement": "SELECT * FROM orders WHERE id = 'a'"}]}"#;
    let delete = r#"{"Statements": [{"Statement": "DELETE FROM orders WHERE id = 'a'"}]}"#;
    let batches = [
        (Operation::BatchGetItem, BATCH_GET),
        (Operation::BatchWriteItem, BATCH_WRITE),
        (Operation::BatchExecuteStatement, select),
        (Operation::BatchExecuteStatement, delete),
    ];
    let failures = [(Failure::Overloaded, "ThrottlingException"), (Failure::QuorumNotReached, "ServiceUnavailable")];
    for (failure, expected) in failures {
        for (operation, body) in batches {
            let error = run(&store(failure), operation, body).await.expect_err(body);
            assert_eq!(error.name(), expected, "{body}");
        }
    }
}

#[actix::test]
async fn a_batch_whose_items_are_all_in_transactions_is_throttled() {
    let throttled = ("ThrottlingException", 400, "Transactions are ongoing for all items of the batch".to_owned());
    all_answer(Failure::InProgress, &[(Operation::BatchWriteItem, BATCH_WRITE)], &throttled).await;
}

#[actix::test]
async fn tables_without_a_leader_are_service_unavailable() {
    let words = "no leader: a majority of the metadata voters cannot be reached (if they are lost, use \
                 `cluster recover`), or cannot write to their disks; nothing was changed"
        .to_owned();
    all_answer(Failure::NoLeader, TABLES, &("ServiceUnavailable", 503, words)).await;
}

#[actix::test]
async fn one_table_too_many_exceeds_a_limit() {
    let words = "there are 2500 tables already: drop one first".to_owned();
    let create = [(Operation::CreateTable, CREATE)];
    all_answer(Failure::TooManyTables, &create, &("LimitExceededException", 400, words)).await;
}

#[actix::test]
async fn transactions_that_are_under_way_are_told_by_their_own_errors() {
    let conflict = ("TransactionConflictException", 400, "Transaction is ongoing for the item".to_owned());
    let changes: Vec<_> = ITEMS.iter().copied().filter(|(operation, _)| !is_read(*operation)).collect();
    all_answer(Failure::InProgress, &changes, &conflict).await;
    all_answer(Failure::InProgress, BLIND_WRITES, &conflict).await;
    let words = "The transaction with the given request token is already in progress.".to_owned();
    let write = [(Operation::TransactWriteItems, TRANSACT_WRITE)];
    all_answer(Failure::InProgress, &write, &("TransactionInProgressException", 400, words)).await;
    let words = "Transaction cancelled, please refer cancellation reasons for specific reasons [TransactionConflict]";
    let get = [(Operation::TransactGetItems, TRANSACT_GET)];
    all_answer(Failure::InProgress, &get, &("TransactionCanceledException", 400, words.to_owned())).await;
}

#[actix::test]
async fn a_transaction_that_nobody_knows_the_end_of_is_an_internal_server_error() {
    let write = [(Operation::TransactWriteItems, TRANSACT_WRITE)];
    let words = "the transaction may or may not have been committed: no answer".to_owned();
    all_answer(Failure::NoLeader, &write, &("InternalServerError", 500, words)).await;
    let words = "the transaction was aborted: too few replicas".to_owned();
    all_answer(Failure::QuorumNotReached, &write, &("ServiceUnavailable", 503, words)).await;
    let limit = "overloaded: limits.inflight_requests = 7 is reached".to_owned();
    all_answer(Failure::Overloaded, &write, &("ThrottlingException", 400, limit)).await;
    let words = "a stored item is damaged on all replicas that answered".to_owned();
    let get = [(Operation::TransactGetItems, TRANSACT_GET)];
    all_answer(Failure::Damaged, &get, &("InternalServerError", 500, words)).await;
}

#[actix::test]
async fn a_backup_that_cannot_be_taken_is_an_internal_server_error() {
    let create = [
        (Operation::CreateBackup, r#"{"TableName": "orders", "BackupName": "nightly"}"#),
        (Operation::ListExports, "{}"),
        (
            Operation::RestoreTableToPointInTime,
            r#"{"SourceTableName": "orders", "TargetTableName": "new", "RestoreDateTime": 1}"#,
        ),
    ];
    let words = "/mnt/backups: No space left on device".to_owned();
    all_answer(Failure::Damaged, &create, &("InternalServerError", 500, words)).await;
}

fn is_read(operation: Operation) -> bool {
    matches!(operation, Operation::GetItem | Operation::Scan | Operation::Query)
}

async fn all_answer(failure: Failure, requests: &[(Operation, &str)], expected: &(&'static str, u16, String)) {
    assert!(!requests.is_empty());
    let store = store(failure);
    for (operation, body) in requests {
        let error = run(&store, *operation, body).await.expect_err(operation.name());
        let found = (error.name(), error.status(), error.message().unwrap_or_default().into_owned());
        assert_eq!(found, *expected, "{}", operation.name());
    }
}

async fn run(store: &Store, operation: Operation, body: &str) -> Result<String, ApiError> {
    let request = Request::read(operation, body.as_bytes()).expect("a request that can be");
    let reply = store.run(request, &Caller::default()).await?;
    Ok(String::from_utf8(reply.as_bytes().to_vec()).expect("JSON"))
}

impl Handler<ListGaps> for Behind {
    type Result = Result<Gaps, StreamError>;

    fn handle(&mut self, _: ListGaps, _: &mut Context<Self>) -> Self::Result {
        Err(StreamError::NotFound)
    }
}

impl Handler<ListPeriods> for Behind {
    type Result = Result<Vec<Period>, StreamError>;

    fn handle(&mut self, _: ListPeriods, _: &mut Context<Self>) -> Self::Result {
        Err(StreamError::NotFound)
    }
}

impl Handler<SettleTransactions> for Behind {
    type Result = Result<bool, ChangeError>;

    fn handle(&mut self, _: SettleTransactions, _: &mut Self::Context) -> Self::Result {
        Err(ChangeError::NoLeader)
    }
}

impl Handler<ReadStream> for Behind {
    type Result = Result<StreamPage, StreamError>;

    fn handle(&mut self, _: ReadStream, _: &mut Context<Self>) -> Self::Result {
        Err(StreamError::NotFound)
    }
}

impl Handler<DescribeStreams> for Behind {
    type Result = Result<Vec<StreamDescription>, StreamError>;

    fn handle(&mut self, _: DescribeStreams, _: &mut Context<Self>) -> Self::Result {
        Err(StreamError::NotFound)
    }
}

/// The API with nothing behind it but a failure.
fn store(failure: Failure) -> Store {
    let behind = Behind(failure).start();
    // A view that changes no more is a view, too.
    let (_, views) = watch::channel(Arc::new(view()));
    Store {
        put: Gathering::new(behind.clone().recipient()),
        get: Gathering::new(behind.clone().recipient()),
        get_from_primaries: Gathering::new(behind.clone().recipient()),
        filtered: behind.clone().recipient(),
        filtered_reads: behind.clone().recipient(),
        findings: Default::default(),
        count_items: behind.clone().recipient(),
        quorum_get: behind.clone().recipient(),
        transact_write: behind.clone().recipient(),
        transact_get: behind.clone().recipient(),
        delete: behind.clone().recipient(),
        query: behind.clone().recipient(),
        search_vectors: behind.clone().recipient(),
        indexes: behind.clone().recipient(),
        backups: BackupRecipients {
            is_ready: true,
            objects: None,
            start: behind.clone().recipient(),
            describe: behind.clone().recipient(),
            list: behind.clone().recipient(),
            show: behind.clone().recipient(),
            archives: behind.clone().recipient(),
            transfers: behind.clone().recipient(),
        },
        streams: StreamRecipients {
            read: behind.clone().recipient(),
            periods: behind.clone().recipient(),
            gaps: behind.clone().recipient(),
            settle: behind.clone().recipient(),
            describe: behind.clone().recipient(),
            default_shards: 1,
            shards_close: false,
        },
        scan: behind.clone().recipient(),
        modify: behind.clone().recipient(),
        change: Gathering::new(behind.clone().recipient()),
        confirm: behind.clone().recipient(),
        change_tables: behind.recipient(),
        views,
        wall: Arc::new(|| 1),
        large_reads: LargeReads::new(&Config::default(), Metrics::new()),
        dialect: Dialect::Aws,
        account: AccountId::default(),
        traces: Traces::from(1),
        count_cache: CountCache::default(),
    }
}

/// One node and the table `orders`.
fn view() -> View {
    let id = NodeId::new("n0").expect("a name");
    let member = Member { id: id.clone(), zone: None, weight: 1 };
    let table = TableSchema {
        name: TableName::new("orders").expect("a name"),
        id: TableId::default(),
        partition_key: KeyAttribute { name: "id".to_owned(), kind: KeyKind::S },
        sort_key: None,
        n: None,
        r: None,
        w: None,
        conflict: Conflict::Lww,
        settings: TableSettings::default(),
    };
    View {
        local: id.clone(),
        topology: Arc::new(Topology::settled(claim(None, std::slice::from_ref(&member), 8, 1).expect("a ring"))),
        members: Arc::new(vec![MemberAddress { member, address: "n0:7400".to_owned() }]),
        quorum: Quorum::new(1, 1, 1).expect("a quorum"),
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
        reachable: [id].into(),
        tables: vec![table].into(),
    }
}

/// Stands for all actors.
struct Behind(Failure);

impl Actor for Behind {
    type Context = Context<Self>;
}

impl Behind {
    fn overloaded() -> Overloaded {
        Overloaded { limit: "limits.inflight_requests".to_owned(), max: 7 }
    }

    fn read<T>(&self, damaged: impl FnOnce(Version) -> T) -> Result<T, GetError> {
        match self.0 {
            Failure::Overloaded => Err(GetError::Overloaded(Self::overloaded())),
            Failure::QuorumNotReached => Err(GetError::QuorumNotReached { needed: 2, got: 1, failures: Vec::new() }),
            _ => Ok(damaged(Version {
                dot: Dot { replica: ReplicaId { directory: 1, epoch: 1 }, time: HlcTime::from_unix_ms(1) },
                value: Some(damaged_bytes()),
                expires_at_ms: None,
                leader_epoch: 0,
            })),
        }
    }

    fn write(&self) -> Result<PutReply, PutError> {
        match self.0 {
            Failure::Overloaded => Err(PutError::Overloaded(Self::overloaded())),
            Failure::QuorumNotReached => {
                let (failures, outcome) = (Vec::new(), WriteOutcome::Unknown);
                Err(PutError::QuorumNotReached { needed: 2, got: 1, failures, outcome })
            }
            _ => Ok(PutReply { context: Seen::new(b"", VersionVector::default()), siblings: 1 }),
        }
    }
}

fn damaged_bytes() -> Bytes {
    Bytes::from_static(b"\xffno item")
}

impl Handler<Batched<Put>> for Behind {
    type Result = ();

    fn handle(&mut self, puts: Batched<Put>, _: &mut Context<Self>) {
        puts.answers.give(0, self.write());
    }
}

impl Handler<Batched<GetFromPrimaries>> for Behind {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<GetFromPrimaries>, ctx: &mut Context<Self>) {
        let requests: Vec<Get> = requests.into_iter().map(|get| get.0).collect();
        self.handle(Batched { requests, answers }, ctx);
    }
}

impl Handler<Batched<Get>> for Behind {
    type Result = ();

    fn handle(&mut self, gets: Batched<Get>, _: &mut Context<Self>) {
        let reply = |version| GetReply {
            versions: [version].into_iter().collect(),
            context: Seen::new(b"", VersionVector::default()),
        };
        gets.answers.give(0, self.read(reply));
    }
}

impl Handler<QuorumGet> for Behind {
    type Result = Result<GetReply, GetError>;

    fn handle(&mut self, _: QuorumGet, _: &mut Context<Self>) -> Self::Result {
        self.read(|version| GetReply {
            versions: [version].into_iter().collect(),
            context: Seen::new(b"", VersionVector::default()),
        })
    }
}

impl Handler<WriteItems> for Behind {
    type Result = Result<Committed, TransactError>;

    fn handle(&mut self, _: WriteItems, _: &mut Context<Self>) -> Self::Result {
        match self.0 {
            Failure::Overloaded => Err(TransactError::Overloaded(Self::overloaded())),
            Failure::InProgress => Err(TransactError::InProgress),
            Failure::QuorumNotReached => Err(TransactError::Aborted { reason: "too few replicas".to_owned() }),
            _ => Err(TransactError::Unknown { reason: "no answer".to_owned() }),
        }
    }
}

impl Handler<TransactGet> for Behind {
    type Result = Result<Vec<Option<Bytes>>, TransactGetError>;

    fn handle(&mut self, get: TransactGet, _: &mut Context<Self>) -> Self::Result {
        match self.0 {
            Failure::InProgress => Err(TransactGetError::Conflict { changing: vec![true; get.keys.len()] }),
            _ => self.read(|version| vec![version.value]).map_err(TransactGetError::Get),
        }
    }
}

impl Handler<Delete> for Behind {
    type Result = Result<PutReply, PutError>;

    fn handle(&mut self, _: Delete, _: &mut Context<Self>) -> Self::Result {
        self.write()
    }
}

impl Behind {
    /// Applies the pushdown to the damaged item, as a coordinator does.
    fn filtered<P>(&self, bounded: &BoundedPushdown) -> Result<Rows<P>, GetError> {
        let verdict = self.read(|version| bounded.pushdown.evaluator().judge(vec![version]))?;
        let place = RowPlace::Table(RecordKey::new(PartitionId(0), "t", b"key"));
        Ok(Rows { rows: vec![Row { place, verdict: verdict.map_err(|_| GetError::Damaged)? }], next: None })
    }
}

impl Handler<FilteredRead> for Behind {
    type Result = Result<Rows, QueryIndexError>;

    fn handle(&mut self, filtered: FilteredRead, _: &mut Context<Self>) -> Self::Result {
        Ok(self.filtered(&filtered.bounded)?)
    }
}

impl Handler<FilteredReads> for Behind {
    type Result = Result<Vec<Rows<Bytes>>, GetError>;

    fn handle(&mut self, filtered: FilteredReads, _: &mut Context<Self>) -> Self::Result {
        Ok(vec![self.filtered(&filtered.bounded)?])
    }
}

impl Handler<CountItems> for Behind {
    type Result = Result<ItemCounts, AdminError>;

    fn handle(&mut self, _: CountItems, _: &mut Context<Self>) -> Self::Result {
        Err(AdminError::Stopping)
    }
}

impl Handler<Query> for Behind {
    type Result = Result<QueryReply, GetError>;

    fn handle(&mut self, _: Query, _: &mut Context<Self>) -> Self::Result {
        self.read(|version| QueryReply { items: vec![vec![version]], next: None })
    }
}

impl Handler<SearchVectors> for Behind {
    type Result = Result<Neighbours, SearchError>;

    fn handle(&mut self, _: SearchVectors, _: &mut Context<Self>) -> Self::Result {
        Ok(self.read(|_| Neighbours::default())?)
    }
}

impl Handler<DescribeIndexes> for Behind {
    type Result = Result<Vec<IndexRow>, AdminError>;

    fn handle(&mut self, _: DescribeIndexes, _: &mut Context<Self>) -> Self::Result {
        Err(AdminError::Stopping)
    }
}

impl Handler<StartBackupTask> for Behind {
    type Result = Result<(), AdminError>;

    fn handle(&mut self, _: StartBackupTask, _: &mut Context<Self>) -> Self::Result {
        Ok(())
    }
}

impl Handler<DescribeBackupTask> for Behind {
    type Result = Result<Option<BackupProgress>, AdminError>;

    fn handle(&mut self, _: DescribeBackupTask, _: &mut Context<Self>) -> Self::Result {
        let ended = Some(Err("/mnt/backups: No space left on device".to_owned()));
        Ok(Some(BackupProgress { ended, ..BackupProgress::default() }))
    }
}

impl Handler<ListBackups> for Behind {
    type Result = Result<Vec<BackupSummary>, AdminError>;

    fn handle(&mut self, _: ListBackups, _: &mut Context<Self>) -> Self::Result {
        Err(AdminError::Stopping)
    }
}

impl Handler<ListArchives> for Behind {
    type Result = Result<Result<Vec<ArchiveSummary>, String>, AdminError>;

    fn handle(&mut self, _: ListArchives, _: &mut Context<Self>) -> Self::Result {
        Ok(Err("/mnt/backups: No space left on device".to_owned()))
    }
}

impl Handler<AskTransfers> for Behind {
    type Result = Result<Result<Vec<Transfer>, String>, AdminError>;

    fn handle(&mut self, _: AskTransfers, _: &mut Context<Self>) -> Self::Result {
        Ok(Err("/mnt/backups: No space left on device".to_owned()))
    }
}

impl Handler<ShowBackup> for Behind {
    type Result = Result<Option<ShownBackup>, AdminError>;

    fn handle(&mut self, _: ShowBackup, _: &mut Context<Self>) -> Self::Result {
        Err(AdminError::Stopping)
    }
}

impl Handler<Scan> for Behind {
    type Result = Result<ScanReply, GetError>;

    fn handle(&mut self, _: Scan, _: &mut Context<Self>) -> Self::Result {
        self.read(|version| ScanReply { items: vec![vec![version]], next: None })
    }
}

impl Handler<Modify> for Behind {
    type Result = Result<Modified, ModifyError>;

    fn handle(&mut self, _: Modify, _: &mut Context<Self>) -> Self::Result {
        self.modify().map(Modified::from)
    }
}

impl Handler<Batched<ChangeItem>> for Behind {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ChangeItem>, _: &mut Context<Self>) {
        (0..requests.len()).for_each(|at| answers.give(at, self.modify()));
    }
}

impl Behind {
    fn modify(&self) -> Result<Changed, ModifyError> {
        match self.0 {
            Failure::Overloaded => Err(ModifyError::Overloaded(Self::overloaded())),
            Failure::InProgress => Err(ModifyError::InTransaction),
            Failure::Damaged => Ok(Changed { old: Some(damaged_bytes()), ..Changed::default() }),
            _ => self.write().map(|_| Changed::default()).map_err(ModifyError::Write),
        }
    }
}

impl Handler<ConfirmMetadata> for Behind {
    type Result = Result<(), GetError>;

    fn handle(&mut self, _: ConfirmMetadata, _: &mut Self::Context) -> Self::Result {
        Ok(())
    }
}

impl Handler<ChangeTables> for Behind {
    type Result = Result<u64, ChangeError>;

    fn handle(&mut self, _: ChangeTables, _: &mut Context<Self>) -> Self::Result {
        match self.0 {
            Failure::TooManyTables => Err(ChangeError::Refused(CommandError::TooManyTables)),
            _ => Err(ChangeError::NoLeader),
        }
    }
}
