//! Nodes whose processors get five times what they can do throttle the excess, and then recover.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::overload::{insist, text};
use crate::support::cluster::{Cluster, Node, PRODUCTION_PARTITIONS, PRODUCTION_TIMEOUT};
use crate::support::dynamodb::{Connection, create_lww_table, create_table};

const TABLE: &str = "items";

/// Each request writes this many items, so that the clients need far less CPU time than the nodes.
const ITEMS: usize = 20;

/// The nodes run and hang by turns. Their processors so get slow enough for one machine to flood.
const RUNS: Duration = Duration::from_millis(4);
const HANGS: Duration = Duration::from_millis(16);

const PHASE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
enum Writes {
    Batches,
    Transactions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Done,
    Throttled,
    Failed,
}

struct Clients<'a> {
    nodes: &'a [Node],
    writes: Writes,
    last_number: AtomicUsize,
}

/// The number of each request, and how it has ended.
type Endings = Vec<(usize, Ending)>;

fn ids(number: usize) -> Range<usize> {
    number * ITEMS..(number + 1) * ITEMS
}

fn count(endings: &Endings, wanted: Ending) -> usize {
    endings.iter().filter(|(_, ending)| *ending == wanted).count()
}

impl Clients<'_> {
    fn write(&self) -> (usize, Ending) {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed);
        let items = ids(number).map(|id| json!({"id": {"S": id.to_string()}, "tag": text(32)}));
        let (operation, parameters) = match self.writes {
            Writes::Batches => {
                let puts: Value = items.map(|item| json!({"PutRequest": {"Item": item}})).collect();
                ("BatchWriteItem", json!({"RequestItems": {TABLE: puts}}))
            }
            Writes::Transactions => {
                let puts: Value = items.map(|item| json!({"Put": {"TableName": TABLE, "Item": item}})).collect();
                ("TransactWriteItems", json!({"TransactItems": puts}))
            }
        };
        let node = &self.nodes[number % self.nodes.len()];
        let ending = match Connection::open(&node.http).and_then(|mut link| link.ask(operation, &parameters)) {
            Ok(answer) if answer.is_done() && answer.json()["UnprocessedItems"][TABLE].is_null() => Ending::Done,
            Ok(answer) if answer.error() == "ThrottlingException" => Ending::Throttled,
            _ => Ending::Failed,
        };
        (number, ending)
    }

    /// Returns the requests a second of clients that each wait for their answer.
    fn capacity(&self) -> f64 {
        let began = Instant::now();
        let client = || std::iter::from_fn(|| (began.elapsed() < PHASE / 2).then(|| self.write())).collect::<Endings>();
        let endings: Endings = scope(|scope| {
            let clients = [(); 9].map(|()| scope.spawn(client));
            clients.into_iter().flat_map(|client| client.join().expect("a client")).collect()
        });
        count(&endings, Ending::Done) as f64 / began.elapsed().as_secs_f64()
    }

    /// Sends requests at each rate for one phase, whether or not earlier ones are answered.
    fn offer<const PHASES: usize>(&self, rates: [f64; PHASES]) -> [Endings; PHASES] {
        scope(|scope| {
            let phase = |rate: f64| {
                let began = Instant::now();
                let times = (0..).map(|sent| Duration::from_secs_f64(f64::from(sent) / rate));
                let send = |due: Duration| {
                    sleep(due.saturating_sub(began.elapsed()));
                    scope.spawn(|| self.write())
                };
                times.take_while(|due| *due < PHASE).map(send).collect::<Vec<_>>()
            };
            rates.map(phase).map(|sent| sent.into_iter().map(|one| one.join().expect("a client")).collect())
        })
    }
}

/// Runs `work` while the nodes get a fraction of their processors.
fn with_slow_processors<T: Send>(nodes: &[Node], work: impl FnOnce() -> T + Send) -> T {
    let is_over = AtomicBool::new(false);
    scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                nodes.iter().for_each(Node::hang);
                sleep(HANGS);
                nodes.iter().for_each(Node::go_on);
                sleep(RUNS);
            }
        });
        let outcome = scope.spawn(work).join();
        is_over.store(true, Ordering::Relaxed);
        outcome.expect("the clients")
    })
}

fn stored_ids(node: &Node) -> BTreeSet<usize> {
    let mut stored = BTreeSet::new();
    let mut scan = json!({"TableName": TABLE, "ConsistentRead": true});
    loop {
        let page = insist(node, "Scan", &scan);
        let items = page["Items"].as_array().expect("a page");
        stored.extend(items.iter().filter_map(|item| item["id"]["S"].as_str()?.parse::<usize>().ok()));
        let Some(last) = page.get("LastEvaluatedKey") else { return stored };
        scan["ExclusiveStartKey"] = last.clone();
    }
}

fn assert_recovers(writes: Writes, create: impl FnOnce(&Node)) {
    let cluster = Cluster::start_with(3, &[PRODUCTION_TIMEOUT, PRODUCTION_PARTITIONS, ("node.workers", "1")]);
    create(&cluster.nodes[0]);
    let clients = Clients { nodes: &cluster.nodes, writes, last_number: AtomicUsize::new(0) };
    // The first writes take the logs over.
    clients.capacity();
    let (capacity, [burst, recovery, after]) = with_slow_processors(&cluster.nodes, || {
        let capacity = clients.capacity();
        (capacity, clients.offer([5.0 * capacity, capacity / 3.0, capacity / 3.0]))
    });
    let [done, throttled, failed] = [Ending::Done, Ending::Throttled, Ending::Failed].map(|kind| count(&burst, kind));
    println!("capacity: {capacity:.0} a second; the burst: {done} done, {throttled} throttled, {failed} failed");
    assert_eq!(count(&after, Ending::Done), after.len(), "{after:?}");
    assert!(throttled > 4 * failed, "{throttled} requests were throttled, and {failed} failed");
    assert!(cluster.metric_sum("slipring_admission_throttled_total") > 0.0);
    let stored = stored_ids(&cluster.nodes[0]);
    for (number, ending) in [burst, recovery, after].concat() {
        let found = stored.range(ids(number)).count();
        match ending {
            Ending::Done => assert_eq!(found, ITEMS, "request {number} was acknowledged"),
            Ending::Throttled => assert_eq!(found, 0, "request {number} was throttled"),
            Ending::Failed => {}
        }
    }
}

fn create_with_stream_and_index(node: &Node) {
    let attributes = ["id", "tag"].map(|name| json!({"AttributeName": name, "AttributeType": "S"}));
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    let table = json!({
        "TableName": TABLE,
        "AttributeDefinitions": attributes,
        "KeySchema": key("id"),
        "BillingMode": "PAY_PER_REQUEST",
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"},
        "GlobalSecondaryIndexes": [
            {"IndexName": "by-tag", "KeySchema": key("tag"), "Projection": {"ProjectionType": "ALL"}},
        ],
    });
    insist(node, "CreateTable", &table);
}

#[test]
#[ignore = "slow"]
fn a_leader_table_recovers_from_a_burst() {
    assert_recovers(Writes::Batches, |node| create_table(&node.http, TABLE));
}

#[test]
#[ignore = "slow"]
fn a_leaderless_table_recovers_from_a_burst() {
    assert_recovers(Writes::Batches, |node| create_lww_table(node, TABLE));
}

#[test]
#[ignore = "slow"]
fn a_table_with_a_stream_and_an_index_recovers_from_a_burst_of_transactions() {
    assert_recovers(Writes::Transactions, create_with_stream_and_index);
}
