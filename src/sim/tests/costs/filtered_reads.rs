//! One replica filters and projects a page, and gives the answer that a quorum would give.

use std::cell::RefCell;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_item::{Action, Key, KeyValue, Modification, Step, TransactionId, item_from_dynamodb_json};
use slipring_messages::TraceId;
use slipring_messages::filtered::ReadPlainly;
use slipring_messages::modify::Modify;
use tokio::time::sleep;

use super::super::{seed, timeline};
use super::{TABLE, key, measure, plan, rest, spread, with};
use crate::scene::play_with_seed;
use crate::{Delay, Plan, Scene, Spread};

/// The first partition key has this many items, so that its queries take several slices.
const LONG: u32 = 420;
const SHORT: u32 = 6;
const PARTITION_KEYS: u32 = 12;

const READS: usize = 60;

/// A read ends after this many pages, even if it has more.
const PAGES_MAX: usize = 6;

const FILTERS: [&str; 5] =
    ["n = :z", "n <> :z AND attribute_exists(v)", "size(m.b) > :z", "contains(v, :y) OR n < :z", "NOT n IN (:z)"];
const PROJECTIONS: [&str; 3] = ["s, n", "m.b, k", "absent"];

/// Both indexes lack `v` and `m`.
fn definition() -> Json {
    let index = |name: &str, hash: &str, range: &str| {
        let keys = json!([{"AttributeName": hash, "KeyType": "HASH"}, {"AttributeName": range, "KeyType": "RANGE"}]);
        json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["n"]}})
    };
    let attributes = [("k", "S"), ("s", "N"), ("g", "S")];
    json!({
        "AttributeDefinitions": attributes.map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind})),
        "LocalSecondaryIndexes": [index("local", "k", "g")],
        "GlobalSecondaryIndexes": [index("global", "g", "s")],
    })
}

/// A few items are large, so that some pages end by their size.
fn item(rng: &mut StdRng, key: Json) -> Json {
    let padding = if rng.random_ratio(1, 60) { 200_000 } else { rng.random_range(0..20) };
    let values = json!({
        "n": {"N": rng.random_range(0..4).to_string()},
        "v": {"S": "xy"[..rng.random_range(0..3)].to_owned()},
        "m": {"M": {"b": {"S": "abc"[..rng.random_range(0..4)].to_owned()}, "padding": {"S": "p".repeat(padding)}}},
    });
    let indexed =
        if rng.random_ratio(9, 10) { json!({"g": {"S": rng.random_range(0..2).to_string()}}) } else { json!({}) };
    with(with(key, &values), &indexed)
}

/// Some items end up deleted, some expired, and some with the change of an open transaction.
async fn fill(scene: &mut Scene, rng: &mut StdRng) {
    let counts = (0..PARTITION_KEYS).map(|partition| (partition, if partition == 0 { LONG } else { SHORT }));
    let keys: Vec<(u32, u32)> =
        counts.flat_map(|(partition, count)| (0..count).map(move |sort| (partition, sort))).collect();
    let items: Vec<Json> = keys.iter().map(|&(partition, sort)| item(rng, key(partition, sort))).collect();
    scene.fill(TABLE, items.into_iter()).await;
    let run = (100..112).map(|sort| (0, sort));
    let deleted = keys.iter().copied().filter(|(partition, sort)| (partition + sort) % 17 == 0).chain(run);
    let mut deleted: Vec<(u32, u32)> = deleted.collect();
    deleted.sort_unstable();
    deleted.dedup();
    let deletes = deleted.into_iter().map(|(partition, sort)| json!({"DeleteRequest": {"Key": key(partition, sort)}}));
    scene.write_all(TABLE, deletes.collect()).await;
    let changed: Vec<(u32, u32)> = keys.sample(rng, 24).copied().collect();
    for (number, (partition, sort)) in changed.into_iter().enumerate() {
        let next = item_from_dynamodb_json(&item(rng, key(partition, sort))).unwrap();
        let modification = Modification { condition: None, action: Action::Put(next) };
        let step = match number % 2 {
            0 => Step::ChangeWithTtl { modification, ttl_ms: 1 },
            _ => Step::Prepare { transaction: TransactionId(number as u128), deadline_ms: u64::MAX, modification },
        };
        let key =
            Key { partition: KeyValue::S(partition.to_string()), sort: Some(KeyValue::N(i64::from(sort).into())) };
        let modify = Modify { trace: TraceId(1), table: TABLE.to_owned(), key: key.to_bytes(), step, timeout_ms: None };
        scene.ask(&modify).await.unwrap();
    }
}

fn random_statement(rng: &mut StdRng) -> Json {
    let source = if rng.random() { TABLE.to_owned() } else { format!("{TABLE}.\"local\"") };
    let keys = ["", "k = '0' AND ", "k IN ['3', '0', '5'] AND "].choose(rng).unwrap();
    json!({"Statement": format!("SELECT k, s, n FROM {source} WHERE {keys}n > 1"), "ConsistentRead": rng.random::<bool>()})
}

fn random_read(rng: &mut StdRng) -> (Operation, Json) {
    let mut read = json!({"ReturnConsumedCapacity": "INDEXES"});
    if rng.random() {
        read["Limit"] = json!([1, 7, 101, 350].choose(rng));
    }
    if rng.random_ratio(1, 8) {
        return (Operation::ExecuteStatement, with(read, &random_statement(rng)));
    }
    read["TableName"] = json!(TABLE);
    let index = *[None, None, Some("local"), Some("global")].choose(rng).unwrap();
    read["IndexName"] = json!(index);
    read["ConsistentRead"] = json!(index != Some("global") && rng.random());
    let is_query: bool = rng.random();
    // A query can filter only by what its index projects.
    let filters = if index.is_some() && is_query { &FILTERS[..1] } else { &FILTERS[..] };
    let projections = if index == Some("global") { &PROJECTIONS[..1] } else { &PROJECTIONS[..] };
    read["FilterExpression"] = json!(filters.choose(rng).filter(|_| rng.random_ratio(2, 3)));
    match rng.random_range(0..4) {
        0 => read["ProjectionExpression"] = json!(projections.choose(rng)),
        1 => read["Select"] = json!("COUNT"),
        2 if index == Some("local") => read["Select"] = json!("ALL_ATTRIBUTES"),
        _ => {}
    }
    if is_query {
        read["KeyConditionExpression"] = json!(if index == Some("global") { "g = :k" } else { "k = :k" });
        read["ScanIndexForward"] = json!(rng.random::<bool>());
    } else if rng.random() {
        read = with(read, &json!({"TotalSegments": 3, "Segment": rng.random_range(0..3)}));
    }
    let partition = if rng.random_ratio(3, 4) { "0" } else { "1" };
    for (name, value) in [(":k", json!({"S": partition})), (":z", json!({"N": "2"})), (":y", json!({"S": "y"}))] {
        if read.to_string().contains(name) {
            read["ExpressionAttributeValues"][name] = value;
        }
    }
    (if is_query { Operation::Query } else { Operation::Scan }, read)
}

/// Returns each request of the seed with its reply, and how many records the replicas have
/// filtered.
fn pages(reads_plainly: bool, plan: &Plan, seed: u64) -> (Vec<(Json, Json)>, u64) {
    let found = RefCell::new((Vec::new(), 0));
    let ending = play_with_seed(seed, plan, async |scene| {
        let rng = &mut StdRng::seed_from_u64(seed);
        scene.stage.network.spread(Spread::Exponential);
        scene.create_table(TABLE, definition()).await;
        fill(scene, rng).await;
        rest().await;
        if reads_plainly {
            for node in 0..plan.nodes {
                scene.cluster.actors(node).handles.read_plainly.send(ReadPlainly).await.unwrap();
            }
        }
        let mut pages = Vec::new();
        for _ in 0..READS {
            let (node, (operation, mut read)) = (rng.random_range(0..plan.nodes), random_read(rng));
            for _ in 0..PAGES_MAX {
                let page = scene.call_at(node, operation, &read).await;
                pages.push((read.clone(), page.clone()));
                match (page.get("LastEvaluatedKey"), page.get("NextToken")) {
                    (_, Some(token)) => read["NextToken"] = token.clone(),
                    (Some(last), None) if operation != Operation::ExecuteStatement => {
                        read["ExclusiveStartKey"] = last.clone()
                    }
                    _ => break,
                }
            }
        }
        found.replace((pages, scene.total(|metrics| metrics.reads.filtered.get())));
    });
    let ending = ending.unwrap();
    assert_eq!(ending.violations, [], "{}", timeline(&ending));
    found.into_inner()
}

fn assert_same_pages(plan: &Plan, seed: u64) {
    let plan = Plan { delay: Delay { min_ms: 1, max_ms: 1 }, ..plan.clone() };
    let (of_quorums, filtered_before) = pages(true, &plan, seed);
    let (of_replicas, filtered) = pages(false, &plan, seed);
    assert!(filtered_before == 0 && filtered > 5_000, "{filtered_before} and {filtered} records were filtered");
    for ((read, expected), (_, page)) in of_quorums.iter().zip(&of_replicas) {
        assert!(page == expected, "{read}\ngives {:.2000}\nand not {:.2000}", page.to_string(), expected.to_string());
    }
}

#[test]
fn replicas_give_the_pages_that_quorums_give() {
    assert_same_pages(&Plan { workers: 2, ..plan(8) }, seed());
}

#[test]
fn replicas_of_a_larger_cluster_give_the_pages_that_quorums_give() {
    assert_same_pages(&Plan { nodes: 5, ..plan(16) }, seed() + 1);
}

#[test]
fn replicas_in_zones_give_the_pages_that_quorums_give() {
    assert_same_pages(&plan(8).in_zones("abc", 2), seed() + 2);
}

fn count_of(value: &str, is_consistent: bool) -> Json {
    json!({
        "TableName": TABLE,
        "ConsistentRead": is_consistent,
        "Select": "COUNT",
        "FilterExpression": "v = :v",
        "ExpressionAttributeValues": {":v": {"S": value}},
    })
}

async fn put_all(scene: &Scene, node: usize, keys: &[Json], value: &str) {
    for batch in keys.chunks(25) {
        let puts =
            batch.iter().map(|key| json!({"PutRequest": {"Item": with(key.clone(), &json!({"v": {"S": value}}))}}));
        let request = json!({"RequestItems": {TABLE: Json::from_iter(puts)}});
        assert_eq!(scene.call_at(node, Operation::BatchWriteItem, &request).await["UnprocessedItems"], json!({}));
    }
}

#[test]
fn a_scan_reads_each_record_once_and_sends_none_that_it_rejects() {
    measure(&plan(8), async |scene| {
        let (keys, value) = (Vec::from_iter(spread(0..400)), "v".repeat(1_000));
        put_all(scene, 0, &keys, &value).await;
        rest().await;
        for is_consistent in [false, true] {
            let cost = scene.cost_of(scene.call(Operation::Scan, count_of("other", is_consistent))).await;
            assert!(cost.records_read < 440 && cost.bytes_sent < 20_000, "{cost:?}");
        }
    });
}

#[test]
fn a_replica_sends_one_sum_for_the_items_that_it_rejects_or_counts() {
    measure(&Plan { nodes: 5, ..plan(8) }, async |scene| {
        let keys = Vec::from_iter((0..16).flat_map(|partition| (0..200).map(move |sort| key(partition, sort))));
        put_all(scene, 0, &keys, "v").await;
        rest().await;
        for (value, count) in [("other", 0), ("v", keys.len())] {
            let meter = scene.meter();
            let page = scene.call(Operation::Scan, count_of(value, true)).await;
            assert_eq!([&page["Count"], &page["ScannedCount"]], [count, keys.len()]);
            assert!(meter(scene).bytes_sent < 20_000, "{:?}", meter(scene));
        }
    });
}

#[test]
fn a_long_query_reads_each_record_once_even_if_its_log_is_rarely_read() {
    measure(&plan(8), async |scene| {
        put_all(scene, 0, &Vec::from_iter((0..LONG).map(|sort| key("long", sort))), "v").await;
        let values = json!({":k": {"S": "long"}});
        let query =
            json!({"TableName": TABLE, "KeyConditionExpression": "k = :k", "ExpressionAttributeValues": values});
        scene.call(Operation::Query, query.clone()).await;
        rest().await;
        let cost = scene.cost_of(scene.call(Operation::Query, query)).await;
        assert!(cost.records_read < u64::from(LONG) + 40, "{cost:?}");
    });
}

/// Node 0 gets the other leaders' entries late, but the replies to its own requests in time.
#[test]
fn a_replica_that_lags_shows_every_acknowledged_write() {
    measure(&Plan { delay: Delay { min_ms: 1, max_ms: 1 }, ..plan(8) }, async |scene| {
        let keys = Vec::from_iter(spread(0..12).chain((1..=LONG).map(|sort| key("long", sort))));
        put_all(scene, 1, &keys, "first").await;
        let addresses = scene.cluster.addresses();
        for (round, lag_ms) in [40, 80, 400, 40, 400].into_iter().enumerate() {
            rest().await;
            let value = round.to_string();
            for leader in [1, 2] {
                scene.stage.network.hold_back(&addresses[leader], &addresses[0], Duration::from_millis(lag_ms), None);
            }
            let changed = [&keys[..12], &keys[keys.len() - 1..]].concat();
            put_all(scene, 1, &changed, &value).await;
            let long = json!({"KeyConditionExpression": "k = :k", "ExpressionAttributeValues": {":k": {"S": "long"}, ":v": {"S": value}}});
            let (scan, query) = (count_of(&value, round % 2 == 0), with(count_of(&value, true), &long));
            let pages = tokio::join!(scene.call(Operation::Scan, scan), scene.call(Operation::Query, query));
            assert_eq!([&pages.0["Count"], &pages.1["Count"]], [13, 1], "with a lag of {lag_ms} ms");
        }
        sleep(Duration::from_secs(5)).await;
    });
}
