//! Transactions end in time, beside busy writers and failing nodes.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{REQUEST_TIMEOUT, cluster, encoded, get, key, put, run};
use crate::item::expression::{Placeholders, Update};
use crate::item::hold::Hold;
use crate::item::{Action, AttributeValue, Conflict, Item, Modification, TableName, TableSchema, TransactionId};
use crate::messages::TraceId;
use crate::messages::client::{Get, Put};
use crate::messages::modify::Modify;
use crate::messages::transaction::{TransactError, TransactGet, TransactWrite, TransactedWrite};
use crate::metadata::TableChange;
use crate::sim::{Delay, Plan, Scene};

const TABLE: &str = "accounts";

fn lww_table() -> TableSchema {
    TableSchema { name: TableName::new(TABLE).unwrap(), conflict: Conflict::Lww, ..TableSchema::kv() }
}

fn add(account: usize, amount: i64) -> TransactedWrite {
    let values = [(":n".to_owned(), AttributeValue::N(amount.into()))].into();
    let mut placeholders = Placeholders::new(None, Some(values)).unwrap();
    let action = Action::Update(Update::parse("ADD balance :n", &mut placeholders).unwrap());
    let modification = Modification { condition: None, action };
    TransactedWrite { table: TABLE.to_owned(), key: encoded(&key(account)), modification }
}

fn transfer(from: usize, to: usize) -> TransactWrite {
    TransactWrite { trace: TraceId(1), writes: vec![add(from, -1), add(to, 1)], token: None, timeout_ms: None }
}

async fn transact(scene: &Scene, node: usize, request: TransactWrite) -> Result<(), TransactError> {
    scene.cluster.actors(node).doors.clients.transact_write.send(request).await.unwrap().map(drop)
}

/// Reads the first `count` accounts in one transaction, which must succeed.
async fn balances(scene: &Scene, node: usize, count: usize) -> Vec<i64> {
    let keys = (0..count).map(|account| (TABLE.to_owned(), encoded(&key(account)))).collect();
    let items = scene.operate(node, TransactGet { trace: TraceId(2), keys, timeout_ms: None }).await;
    let balance = |bytes: bytes::Bytes| match Item::from_bytes(&bytes).unwrap().get("balance") {
        Some(AttributeValue::N(number)) => number.to_string().parse::<i64>().unwrap(),
        _ => 0,
    };
    items.into_iter().map(|item| item.map_or(0, balance)).collect()
}

#[test]
fn readers_and_writers_of_busy_items_both_make_progress() {
    for table in [lww_table().with_leader(), lww_table()] {
        run(&Plan { delay: Delay { min_ms: 10, max_ms: 10 }, ..cluster(3) }, async |scene| {
            scene.change_tables(TableChange::Create(table.clone())).await;
            let scene = &*scene;
            // The readers also hold a quiet item with a time to live.
            let quiet = Put { table: TABLE.to_owned(), ttl_ms: Some(600_000), ..put(&key(4), "v") };
            scene.write(0, quiet).await.unwrap();
            let get_quiet = Get { table: TABLE.to_owned(), ..get(&key(4), 2) };
            let before = scene.operate(0, get_quiet.clone()).await.versions;

            let end = Instant::now() + Duration::from_secs(6);
            let writers = (0..8_usize).map(async |writer| {
                let mut committed = 0_usize;
                while Instant::now() < end {
                    match transact(scene, writer % 3, transfer(writer % 4, (writer + 1) % 4)).await {
                        Ok(()) => committed += 1,
                        Err(error) => assert!(matches!(error, TransactError::Cancelled { .. }), "{error}"),
                    }
                }
                committed
            });
            let readers = (0..3_usize).map(async |node| {
                while Instant::now() < end {
                    assert_eq!(balances(scene, node, 5).await.iter().sum::<i64>(), 0);
                }
            });
            let (committed, _) = tokio::join!(join_all(writers), join_all(readers));
            assert!(committed.iter().sum::<usize>() >= 12, "{committed:?}");
            assert!(scene.counted(|metrics| metrics.transactions.held_reads.get()) >= 3);
            assert_eq!(scene.operate(0, get_quiet).await.versions, before);
        });
    }
}

#[test]
fn a_hold_that_is_never_released_fails_no_write_and_ends_with_the_request_timeout() {
    run(&cluster(3), async |scene| {
        scene.change_tables(TableChange::Create(lww_table().with_leader())).await;
        let step = Hold { reader: TransactionId(1), lease_ms: u32::MAX }.to_step();
        let hold = Modify { trace: TraceId(1), table: TABLE.to_owned(), key: encoded(&key(0)), step, timeout_ms: None };
        scene.operate(0, hold).await;
        for is_held in [true, false] {
            let began = Instant::now();
            transact(scene, 1, transfer(0, 1)).await.unwrap();
            assert_eq!(began.elapsed() > REQUEST_TIMEOUT / 4, is_held);
            sleep(REQUEST_TIMEOUT / 2).await;
        }
    });
}
