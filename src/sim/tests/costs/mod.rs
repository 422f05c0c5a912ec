//! Counts what requests and background work cost, and checks that it follows only what they touch.
//!
//! Only the network takes virtual time here, so the time of a request counts its round trips.

mod background;
mod ceilings;
mod copies;
mod filtered_reads;
mod fleet;
mod index_builds;
mod index_entries;
mod many_tables;
mod progress;
mod requests;
mod slow_replicas;
mod table_life;
mod zone_reads;

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_metrics::Metrics;
use tokio::time::{Instant, sleep};

use super::{DiskHabits, assert_holds};
use crate::world::delay::Spread;
use crate::{Delay, Plan, Scene};

const ROUND_TRIP_MS: u64 = 30;

const TABLE: &str = "items";

/// What all nodes together have spent.
#[derive(Clone, Copy, Debug)]
struct Cost {
    round_trips: u64,
    frames: u64,
    bytes_sent: u64,
    records_read: u64,
    /// The batches that the shards have synced, and the puts and deletes in them.
    syncs: u64,
    writes: u64,
}

fn plan(partitions: u32) -> Plan {
    Plan {
        partitions,
        delay: Delay { min_ms: ROUND_TRIP_MS / 2, max_ms: ROUND_TRIP_MS / 2 },
        disk: DiskHabits { latency_min_ms: 0, latency_max_ms: 0, divides_instants: false },
        read_latency: None,
        memory_bytes: 1 << 30,
        hints_max_bytes: 1 << 30,
        compared_every_s: Some(600),
        ..super::plan(3)
    }
}

/// Runs a script on a cluster that has [`TABLE`], and no audits, because those read everything.
fn measure(plan: &Plan, script: impl AsyncFn(&mut Scene)) {
    assert_holds(plan, &async |scene: &mut Scene| {
        scene.cluster.configure(|config| config.anti_entropy.audit_interval_s = 1_000_000);
        // Between equal bounds, this is the spread that delays no message by chance.
        scene.stage.network.spread(Spread::Exponential);
        scene.restart_all().await;
        scene.create_table(TABLE, json!({})).await;
        script(scene).await;
    });
}

fn key(partition: impl ToString, sort: u32) -> Json {
    json!({"k": {"S": partition.to_string()}, "s": {"N": sort.to_string()}})
}

/// Returns items that each have their own partition key.
fn spread(numbers: Range<u32>) -> impl Iterator<Item = Json> {
    numbers.map(|number| key(number, 0))
}

fn with(mut object: Json, more: &Json) -> Json {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn definition(name: &str) -> Json {
    json!({
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}, {"AttributeName": "s", "KeyType": "RANGE"}],
        "AttributeDefinitions": [
            {"AttributeName": "k", "AttributeType": "S"},
            {"AttributeName": "s", "AttributeType": "N"},
        ],
    })
}

fn vector_index() -> Json {
    json!({
        "IndexName": "nearest",
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": 1,
        "DistanceFunction": "EUCLIDEAN",
        "Projection": {"ProjectionType": "ALL"},
    })
}

/// Returns the request that adds an index on `g`.
fn new_index(table: &str) -> Json {
    let keys = json!([{"AttributeName": "g", "KeyType": "HASH"}]);
    let index = json!({"IndexName": "by-g", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}});
    json!({
        "TableName": table,
        "AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "S"}],
        "GlobalSecondaryIndexUpdates": [{"Create": index}],
    })
}

/// Waits for long enough that followers apply their logs.
async fn rest() {
    sleep(Duration::from_secs(2)).await;
}

impl Scene {
    async fn restart_all(&mut self) {
        let nodes = Vec::from_iter(0..self.cluster.count());
        self.cluster.crash(&nodes, false).await;
        nodes.into_iter().for_each(|node| self.start(node));
        sleep(Duration::from_secs(8)).await;
    }

    /// Turns anti-entropy on, because the final checks expect equal replicas.
    async fn repair_all(&mut self) {
        self.cluster.configure(|config| config.anti_entropy.enabled = true);
        self.restart_all().await;
        self.settle().await;
    }

    async fn call_at(&self, node: usize, operation: Operation, body: &Json) -> Json {
        let reply = self.cluster.api_ports().connect(node, 0).unwrap().call(operation, body.to_string()).await.unwrap();
        match reply.unwrap_or_else(|error| panic!("{operation:?}: {error:?}")).as_bytes() {
            [] => Json::Null,
            text => serde_json::from_slice(text).unwrap(),
        }
    }

    async fn call(&self, operation: Operation, body: Json) -> Json {
        self.call_at(0, operation, &body).await
    }

    async fn create_table(&self, name: &str, more: Json) {
        self.call(Operation::CreateTable, with(definition(name), &more)).await;
    }

    async fn write_all(&self, table: &str, requests: Vec<Json>) {
        let write = async |batch: &[Json]| {
            let reply = self.call(Operation::BatchWriteItem, json!({"RequestItems": {table: batch}})).await;
            assert_eq!(reply["UnprocessedItems"], json!({}));
        };
        stream::iter(requests.chunks(25)).for_each_concurrent(4, write).await;
    }

    async fn fill(&self, table: &str, items: impl Iterator<Item = Json>) {
        self.write_all(table, items.map(|item| json!({"PutRequest": {"Item": item}})).collect()).await;
    }

    async fn fill_and_delete(&self, table: &str, keys: impl Iterator<Item = Json>) {
        let keys = Vec::from_iter(keys);
        self.fill(table, keys.iter().cloned()).await;
        self.write_all(table, keys.iter().map(|key| json!({"DeleteRequest": {"Key": key}})).collect()).await;
    }

    async fn transact(&self, numbers: Range<u32>) {
        let write = async |number| {
            let put = json!({"Put": {"TableName": "others", "Item": key(number, 1)}});
            let request = json!({"TransactItems": [put], "ClientRequestToken": format!("token{number}")});
            self.call(Operation::TransactWriteItems, request).await;
        };
        stream::iter(numbers).for_each_concurrent(50, write).await;
    }

    fn total(&self, counter: impl Fn(&Metrics) -> u64) -> u64 {
        (0..self.cluster.count()).map(|node| counter(self.cluster.metrics(node))).sum()
    }

    /// Returns a function that tells the cost since now. No node may start in between.
    fn meter(&self) -> impl Fn(&Self) -> Cost + use<> {
        let began = Instant::now();
        let totals = move |scene: &Self| {
            let disks = (0..scene.cluster.count()).map(|node| scene.cluster.disk(node));
            Cost {
                round_trips: began.elapsed().as_millis() as u64 / ROUND_TRIP_MS,
                frames: scene.stage.trace.frames_sent(),
                bytes_sent: scene.stage.trace.bytes_sent(),
                records_read: disks.map(|disk| disk.records_read.load(Ordering::Relaxed)).sum(),
                syncs: scene.total(|metrics| metrics.reads.write_batches.get()),
                writes: scene.total(|metrics| metrics.reads.writes.get()),
            }
        };
        let before = totals(self);
        move |scene| {
            let now = totals(scene);
            Cost {
                round_trips: now.round_trips,
                frames: now.frames - before.frames,
                bytes_sent: now.bytes_sent - before.bytes_sent,
                records_read: now.records_read - before.records_read,
                syncs: now.syncs - before.syncs,
                writes: now.writes - before.writes,
            }
        }
    }

    async fn cost_of(&self, work: impl Future) -> Cost {
        let meter = self.meter();
        work.await;
        meter(self)
    }

    async fn idle_cost(&self) -> Cost {
        self.cost_of(sleep(Duration::from_secs(12))).await
    }
}
