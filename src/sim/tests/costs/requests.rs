//! The costs of requests. `docs/operate/sizing.md` states these round trips.

use futures_util::future::join_all;
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_item::TableName;
use slipring_metadata::{Alteration, QuorumChoice, TableChange};

use super::{TABLE, key, measure, new_index, plan, rest, spread, vector_index, with};
use crate::{Delay, Plan, Scene};

const ITEMS: u32 = 10;

/// The tables of a batch.
const TABLES: [&str; 3] = [TABLE, "second", "third"];

fn query(partition: &str) -> Json {
    let values = json!({":k": {"S": partition}});
    json!({"TableName": TABLE, "KeyConditionExpression": "k = :k", "ExpressionAttributeValues": values, "ConsistentRead": true})
}

fn select(keys: impl Iterator<Item = u32>) -> Json {
    let keys = Vec::from_iter(keys.map(|key| format!("'{key}'"))).join(", ");
    json!({"Statement": format!("SELECT * FROM items WHERE k IN [{keys}]"), "ConsistentRead": true})
}

/// Returns a request for each operation on items, and its most round trips.
pub(super) fn sample(operation: Operation) -> Option<(Json, u64)> {
    let each_key = |entry: fn(Json) -> Json| Json::from_iter(spread(0..ITEMS / 2).map(entry));
    let each_table = |entry: Json| json!({"RequestItems": Json::from_iter(TABLES.map(|table| (table, entry.clone())))});
    let selects =
        each_key(|key| json!({"Statement": "SELECT * FROM items WHERE k = ? AND s = 0", "Parameters": [key["k"]]}));
    let one = json!({"TableName": TABLE, "Key": key(1, 0)});
    Some(match operation {
        Operation::GetItem => (with(one, &json!({"ConsistentRead": true})), 1),
        Operation::PutItem => (json!({"TableName": TABLE, "Item": key(1, 0)}), 2),
        Operation::UpdateItem | Operation::DeleteItem => (one, 2),
        Operation::Query => (query("1"), 1),
        Operation::Scan => (json!({"TableName": TABLE, "ConsistentRead": true}), 3),
        Operation::ExecuteStatement => (select(0..ITEMS), 2),
        Operation::BatchGetItem => (each_table(json!({"Keys": each_key(|key| key), "ConsistentRead": true})), 1),
        Operation::BatchWriteItem => (each_table(each_key(|item| json!({"PutRequest": {"Item": item}}))), 2),
        Operation::BatchExecuteStatement => (json!({"Statements": selects}), 1),
        Operation::ExecuteTransaction => (json!({"TransactStatements": selects}), 2),
        Operation::TransactGetItems => {
            (json!({"TransactItems": each_key(|key| json!({"Get": {"TableName": TABLE, "Key": key}}))}), 2)
        }
        // One more if the log of its record has to be taken over.
        Operation::TransactWriteItems => {
            (json!({"TransactItems": each_key(|item| json!({"Put": {"TableName": TABLE, "Item": item}}))}), 5)
        }
        // Two of them confirm the metadata: one to its leader, and one from there to a majority.
        Operation::DescribeTable => (json!({"TableName": TABLE}), 3),
        _ => return None,
    })
}

async fn assert_within_bounds(scene: &Scene) {
    let mut excesses = Vec::new();
    for &operation in Operation::ALL {
        let Some((request, round_trips)) = sample(operation) else { continue };
        rest().await;
        let cost = scene.cost_of(scene.call(operation, request)).await;
        if cost.round_trips > round_trips || cost.records_read > 60 || cost.bytes_sent > 30_000 || cost.syncs > 60 {
            excesses.push((operation, cost));
        }
    }
    assert!(excesses.is_empty(), "{excesses:?}");
}

#[test]
fn requests_keep_their_bounds_beside_more_partitions_tables_items_and_history() {
    for partitions in [16, 256] {
        measure(&plan(partitions), async |scene| {
            for table in [TABLES[1], TABLES[2], "others"] {
                scene.create_table(table, json!({})).await;
            }
            for table in TABLES {
                scene.fill(table, spread(0..ITEMS)).await;
            }
            assert_within_bounds(scene).await;
            for round in 0..10 {
                scene.create_table(&format!("more{round}"), json!({})).await;
                scene.fill(TABLE, spread(0..ITEMS)).await;
            }
            scene.fill("others", spread(0..100)).await;
            scene.fill_and_delete("others", spread(100..200)).await;
            scene.transact(0..50).await;
            assert_within_bounds(scene).await;
        });
    }
}

/// Returns the most round trips of these writes, each through the next node and to other items.
async fn most_round_trips(scene: &Scene, operation: Operation, request: impl Fn(u32) -> Json) -> u64 {
    // The first write of each log pays for its takeover.
    let first_writes = (100..300).map(async |number| scene.call(operation, request(number)).await);
    join_all(first_writes).await;
    let mut most = 0;
    for number in 0..45 {
        rest().await;
        let cost = scene.cost_of(scene.call_at(number as usize % 3, operation, &request(number))).await;
        most = most.max(cost.round_trips);
    }
    most
}

#[test]
fn puts_and_transactions_with_tokens_keep_their_bounds_with_and_without_a_stream() {
    measure(&plan(16), async |scene| {
        let stream = json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"}});
        scene.create_table("streamed", stream).await;
        let mut found = Vec::new();
        for table in [TABLE, "streamed"] {
            let put = |number: u32, sort| json!({"TableName": table, "Item": key(format!("{number}/{sort}"), sort)});
            let transaction = |number| {
                let puts = [1, 2].map(|sort| json!({"Put": put(number, sort)}));
                json!({"TransactItems": puts, "ClientRequestToken": format!("{table}{number}")})
            };
            found.push(most_round_trips(scene, Operation::PutItem, |number| put(number, 0)).await);
            found.push(most_round_trips(scene, Operation::TransactWriteItems, transaction).await);
        }
        assert_eq!(found, [2, 5, 4, 9]);
        assert!(scene.total(|metrics| metrics.transactions.passed.get()) > 0);
    });
}

/// Returns the items of all pages, and the number of pages.
async fn read_all(scene: &Scene, operation: Operation, mut request: Json) -> (Vec<Json>, usize) {
    let (last, start) = match operation {
        Operation::ExecuteStatement => ("NextToken", "NextToken"),
        _ => ("LastEvaluatedKey", "ExclusiveStartKey"),
    };
    let (mut items, mut pages) = (Vec::new(), 0);
    loop {
        let page = scene.call(operation, request.clone()).await;
        items.extend_from_slice(page["Items"].as_array().unwrap());
        pages += 1;
        let Some(place) = page.get(last) else { return (items, pages) };
        request[start] = place.clone();
    }
}

#[test]
fn a_scan_waits_for_many_leaders_of_asynchronous_followers_at_once() {
    measure(&plan(64), async |scene| {
        let alteration = Alteration {
            table: TableName::new(TABLE).unwrap(),
            n: QuorumChoice::Keep,
            r: QuorumChoice::Keep,
            w: QuorumChoice::Exactly(1),
        };
        scene.change_tables(TableChange::Alter(alteration)).await;
        scene.fill(TABLE, spread(0..ITEMS)).await;
        let meter = scene.meter();
        let (items, _) = read_all(scene, Operation::Scan, json!({"TableName": TABLE, "ConsistentRead": true})).await;
        assert_eq!(items.len(), ITEMS as usize);
        assert!(meter(scene).round_trips <= 16, "{:?}", meter(scene));
    });
}

async fn head(scene: &Scene, ascends: bool) -> Json {
    let request = with(query("queue"), &json!({"Limit": 1, "ScanIndexForward": ascends}));
    scene.call(Operation::Query, request).await["Items"][0].take()
}

#[test]
fn both_ends_of_a_queue_leap_over_its_deleted_items() {
    measure(&plan(4), async |scene| {
        scene.fill_and_delete(TABLE, (0..800).map(|place| key("queue", place))).await;
        for (ascends, places) in [(true, [400, 200]), (false, [400, 600])] {
            for place in places {
                scene.fill(TABLE, [key("queue", place)].into_iter()).await;
                rest().await;
                assert_eq!(head(scene, ascends).await, key("queue", place));
                let cost = scene.cost_of(head(scene, ascends)).await;
                assert!(cost.round_trips <= 4 && cost.records_read < 100, "{cost:?}");
            }
        }
    });
}

#[test]
fn a_leap_neither_revives_nor_hides_an_item_whose_write_a_replica_has_missed() {
    measure(&Plan { compared_every_s: None, hints_max_bytes: 1, ..plan(4) }, async |scene| {
        scene.fill_and_delete(TABLE, (0..300).map(|place| key("queue", place))).await;
        scene.fill(TABLE, [key("queue", 100)].into_iter()).await;
        rest().await;
        scene.crash(1).await;
        scene.settle().await;
        scene.fill_and_delete(TABLE, [key("queue", 100)].into_iter()).await;
        scene.fill(TABLE, [key("queue", 200)].into_iter()).await;
        scene.settle().await;
        scene.start(1);
        scene.crash(2).await;
        scene.settle().await;
        for ascends in [true, true, false, false] {
            assert_eq!(head(scene, ascends).await, key("queue", 200));
        }
        scene.repair_all().await;
    });
}

#[test]
fn a_read_that_runs_out_of_time_returns_its_progress() {
    measure(&Plan { read_latency: Some(Delay { min_ms: 400, max_ms: 400 }), ..plan(4) }, async |scene| {
        scene.fill_and_delete(TABLE, (0..200).map(|place| key(1, place))).await;
        scene.fill(TABLE, [key(1, 200)].into_iter()).await;
        rest().await;
        let scan = json!({"TableName": TABLE});
        let reads =
            [(Operation::Query, query("1")), (Operation::Scan, scan), (Operation::ExecuteStatement, select(0..3))];
        for (operation, request) in reads {
            let (items, pages) = read_all(scene, operation, with(request, &json!({"Limit": 2}))).await;
            assert_eq!(items, [key(1, 200)], "{operation:?}");
            assert!(pages > 1, "{operation:?}");
        }
    });
}

#[test]
fn pages_of_any_length_have_each_item_once_although_a_replica_has_missed_writes() {
    measure(&Plan { nodes: 5, workers: 2, compared_every_s: None, hints_max_bytes: 1, ..plan(32) }, async |scene| {
        let items = |sort| (0..20).map(move |partition| key(partition, sort));
        scene.fill(TABLE, items(0).chain(items(1))).await;
        scene.crash(1).await;
        scene.settle().await;
        scene.fill_and_delete(TABLE, items(1)).await;
        scene.fill(TABLE, items(2)).await;
        scene.start(1);
        scene.settle().await;
        scene.vanish(2).await;
        let mut expected = Vec::from_iter(items(0).chain(items(2)));
        expected.sort_by_key(Json::to_string);
        for limit in [100, 7, 1] {
            let scan = json!({"TableName": TABLE, "ConsistentRead": true});
            for (operation, request) in [(Operation::Scan, scan), (Operation::ExecuteStatement, select(0..30))] {
                let (mut found, _) = read_all(scene, operation, with(request, &json!({"Limit": limit}))).await;
                found.sort_by_key(Json::to_string);
                assert_eq!(found, expected, "{operation:?} with the limit {limit}");
            }
        }
        scene.repair_all().await;
    });
}

async fn assert_counts(scene: &Scene, nodes: std::ops::Range<usize>, items: u32, indexed: Option<u32>) {
    for node in nodes {
        let table = &scene.call_at(node, Operation::DescribeTable, &json!({"TableName": TABLE})).await["Table"];
        let counts = [&table["ItemCount"], &table["GlobalSecondaryIndexes"][0]["ItemCount"]];
        assert_eq!(counts, [&json!(items), &json!(indexed)], "through n{node}");
    }
}

#[test]
fn every_node_counts_exactly_and_reads_nothing_for_it() {
    measure(&Plan { nodes: 4, workers: 2, ..plan(16) }, async |scene| {
        scene.fill(TABLE, (0..100).map(|place| with(key("sensor", place), &json!({"g": {"S": "x"}})))).await;
        scene.fill(TABLE, spread(0..50)).await;
        scene.fill_and_delete(TABLE, spread(40..60)).await;
        assert_counts(scene, 0..4, 140, None).await;

        scene.call(Operation::UpdateTable, new_index(TABLE)).await;
        rest().await;
        scene.restart_all().await;
        assert_eq!(scene.total(|metrics| metrics.reads.recounted.get()), 0);
        scene.vanish(3).await;
        assert_eq!(scene.cost_of(assert_counts(scene, 0..3, 140, Some(100))).await.records_read, 0);
    });
}

#[test]
fn an_update_that_leaves_the_vector_alone_rewrites_no_entry() {
    measure(&plan(4), async |scene| {
        scene.create_table("documents", json!({"VectorIndexes": [vector_index()]})).await;
        let put_all = async |vector: &str, hits: &str| {
            let attributes = json!({"v": {"L": [{"N": vector}]}, "hits": {"N": hits}});
            scene.fill("documents", spread(0..100).map(|key| with(key, &attributes))).await;
            rest().await;
        };
        put_all("1", "1").await;
        let with_vectors = scene.cost_of(put_all("2", "1")).await;
        let without = scene.cost_of(put_all("2", "2")).await;
        assert!(without.writes + 250 < with_vectors.writes, "{without:?}, {with_vectors:?}");
    });
}
