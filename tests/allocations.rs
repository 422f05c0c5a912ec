//! Ceilings for the allocations of a get, a put, a transaction and a change of a table on three
//! simulated nodes. They include those of the client and the simulated network. Each test is alone
//! in its process, because it counts for the process.
//!
//! Each ceiling is a little above what the request costs. Lower it when a change gains.

use std::alloc::System;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use slipring_client::Client;
use slipring_item::{
    Action, AttributeValue, Item, Key, KeyValue, Modification, SettingChange, Step, TableName, TableSchema, Token,
};
use slipring_messages::TraceId;
use slipring_messages::client::Get;
use slipring_messages::metadata::ChangeTables;
use slipring_messages::modify::Modify;
use slipring_messages::transaction::{TransactWrite, TransactedWrite};
use slipring_metadata::TableChange;
use slipring_sim::{Delay, Plan, Scene, Visitor, play};
use slipring_wire::operation::BridgeRequest;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tokio::time::sleep;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

static ALONE: Mutex<()> = Mutex::new(());

const TABLE: &str = "items";
const BURSTS: usize = 20;
const BURST: usize = 50;
const REQUESTS: usize = BURSTS * BURST;

/// Long enough for all requests, and for the logs to come to rest.
const WINDOW: Duration = Duration::from_secs(4);

fn plan() -> Plan {
    let mut plan = Plan {
        nodes: 3,
        workers: 1,
        partitions: 64,
        n: 3,
        r: 2,
        w: 2,
        delay: Delay { min_ms: 1, max_ms: 1 },
        read_latency: None,
        cache_bytes: 1 << 24,
        memory_bytes: 1 << 30,
        compared_every_s: None,
        faults: Vec::new(),
        clock_error_max_ms: 0,
        ..Plan::drawn_from(0).without_moves()
    };
    plan.disk.latency_min_ms = 1;
    plan.disk.latency_max_ms = 1;
    plan.disk.divides_instants = false;
    plan
}

/// Both runs of requests use the same items.
fn name(number: usize) -> String {
    (number % REQUESTS).to_string()
}

fn key(number: usize) -> bytes::Bytes {
    Key { partition: KeyValue::S(name(number)), sort: None }.to_bytes()
}

fn replacement(number: usize) -> Modification {
    let item = Item::from_iter([("key", AttributeValue::S(name(number)))]);
    Modification { condition: None, action: Action::Put(item) }
}

fn get(number: usize) -> Get {
    Get { trace: TraceId(1), table: TABLE.to_owned(), key: key(number), r: None, timeout_ms: None }
}

fn put(number: usize) -> Modify {
    let step = Step::Change(replacement(number));
    Modify { trace: TraceId(1), table: TABLE.to_owned(), key: key(number), step, timeout_ms: None }
}

fn transaction(number: usize) -> TransactWrite {
    let write =
        |number| TransactedWrite { table: TABLE.to_owned(), key: key(number), modification: replacement(number) };
    TransactWrite {
        trace: TraceId(1),
        writes: vec![write(number), write(number + REQUESTS / 2)],
        token: None,
        timeout_ms: None,
    }
}

fn transaction_with_token(number: usize) -> TransactWrite {
    let token = Some(Token { name: number.to_string(), fingerprint: "same".into() });
    TransactWrite { token, ..transaction(number) }
}

async fn allocations_during(work: impl Future) -> usize {
    let region = Region::new(ALLOCATOR);
    tokio::join!(work, sleep(WINDOW));
    let change = region.change();
    change.allocations + change.reallocations
}

/// Returns the allocations for each request, beyond those of an idle cluster.
async fn allocations_of_each<M: BridgeRequest>(client: &Client, request: fn(usize) -> M) -> usize {
    let requests: Vec<M> = (0..2 * REQUESTS).map(request).collect();
    let (first_run, second_run) = requests.split_at(REQUESTS);
    let send_all = async |requests: &[M]| {
        for burst in requests.chunks(BURST) {
            for reply in join_all(burst.iter().map(|request| client.request(request))).await {
                reply.unwrap();
            }
        }
    };
    // The first run takes the logs over, and fills the caches.
    allocations_during(send_all(first_run)).await;
    let idle = allocations_during(async {}).await;
    let busy = allocations_during(send_all(second_run)).await;
    (busy - idle) / REQUESTS
}

#[test]
fn gets_puts_and_transactions_stay_below_their_ceilings() {
    let _alone = ALONE.lock();
    let ending = play(&plan(), async |scene: &mut Scene| {
        let mut visitor = scene.client("counter", 0);
        let table = TableSchema { name: TableName::new(TABLE).unwrap(), ..TableSchema::kv() }.with_leader();
        visitor.ask(&ChangeTables { change: TableChange::Create(table) }).await.unwrap().unwrap();
        scene.settle().await;
        let client = visitor.connection().await.unwrap();
        let puts = allocations_of_each(client, put).await;
        let gets = allocations_of_each(client, get).await;
        let transactions = allocations_of_each(client, transaction).await;
        let with_tokens = allocations_of_each(client, transaction_with_token).await;
        println!("a get: {gets}, a put: {puts}, a transaction: {transactions}, with a token: {with_tokens}");
        assert!(gets <= 19, "a get makes {gets} allocations");
        assert!(puts <= 108, "a put makes {puts} allocations");
        assert!(transactions <= 945, "a transaction makes {transactions} allocations");
        assert!(with_tokens <= 1_215, "a transaction with a token makes {with_tokens} allocations");
    });
    assert_eq!(ending.unwrap().violations, []);
}

/// Creates these tables, and changes each so that it has a fence.
async fn add_tables(visitor: &mut Visitor, numbers: Range<usize>) {
    for number in numbers {
        let table = TableName::new(format!("table-{number}")).unwrap();
        let schema = TableSchema { name: table.clone(), ..TableSchema::kv() }.with_leader();
        let changes = vec![SettingChange::TtlAttribute(Some("until".to_owned()))];
        for change in [TableChange::Create(schema), TableChange::Configure { table, changes }] {
            visitor.ask(&ChangeTables { change }).await.unwrap().unwrap();
        }
    }
}

/// Returns the allocations of adding one table, beyond those of an idle cluster.
async fn allocations_of_a_table(visitor: &mut Visitor, existing: usize) -> usize {
    const ADDED: usize = 10;
    allocations_during(async {}).await;
    let idle = allocations_during(async {}).await;
    let busy = allocations_during(add_tables(visitor, existing..existing + ADDED)).await;
    (busy - idle) / ADDED
}

#[test]
fn a_change_of_one_table_allocates_hardly_more_among_many() {
    let _alone = ALONE.lock();
    let ending = play(&plan(), async |scene: &mut Scene| {
        let mut visitor = scene.client("counter", 0);
        add_tables(&mut visitor, 0..10).await;
        let among_few = allocations_of_a_table(&mut visitor, 10).await;
        add_tables(&mut visitor, 20..200).await;
        let among_many = allocations_of_a_table(&mut visitor, 200).await;
        println!("among 10 tables: {among_few}, among 200: {among_many}");
        assert!(among_many <= among_few * 5 / 4, "{among_few} allocations have become {among_many}");
    });
    assert_eq!(ending.unwrap().violations, []);
}
