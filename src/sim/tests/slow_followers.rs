//! Clients write on at full speed past a slow replica, and no node's memory grows because of it.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use slipring_http::dynamodb::Operation;
use slipring_item::{Conflict, TableName, TableSchema};
use slipring_messages::health::DescribeHealth;
use slipring_metadata::TableChange;

use super::{assert_holds, plan};
use crate::world::disk::DiskHabits;
use crate::{Plan, Scene};

const SLOW: usize = 2;
const CLIENTS: usize = 8;
const ITEM_BYTES: usize = 20_000;
const ROUNDS: usize = 60;

/// A use may exceed its share by the message that fills it.
const EXCESS_MAX: u64 = (CLIENTS * ITEM_BYTES * 2) as u64;

/// Small nodes, whose syncs take 2 s once their disk is slow.
fn small_plan() -> Plan {
    let disk = DiskHabits { latency_min_ms: 20, latency_max_ms: 20, divides_instants: false };
    Plan { disk, read_latency: None, memory_bytes: 32 << 20, hints_max_bytes: 1 << 30, ..plan(3) }
}

/// Returns how many of the clients' puts have failed.
async fn put_round(scene: &Scene, round: usize, bytes: usize) -> usize {
    let port = scene.cluster.api_ports().connect(0, 0).unwrap();
    let puts = (0..CLIENTS).map(|client| {
        let item = json!({"key": {"S": format!("{round}-{client}")}, "text": {"S": "x".repeat(bytes)}});
        port.call(Operation::PutItem, json!({"TableName": "things", "Item": item}).to_string())
    });
    join_all(puts).await.iter().filter(|reply| !matches!(reply, Some(Ok(_)))).count()
}

/// Returns the uses of memory that have reached their share on some node. None may be far above it.
async fn full_uses(scene: &Scene) -> Vec<String> {
    let reports = (0..3).map(|node| scene.stage.ask("operator", node, [0; 16], &DescribeHealth));
    let mut full = Vec::new();
    for report in join_all(reports).await {
        for part in report.unwrap().unwrap().memory.uses {
            let Some(used) = part.used_bytes else { continue };
            assert!(used <= part.limit_bytes + EXCESS_MAX, "{part:?}");
            full.extend((used >= part.limit_bytes).then_some(part.name));
        }
    }
    full
}

/// A node counts the items on its own disk.
async fn count_on_slow_node(scene: &Scene) -> usize {
    let port = scene.cluster.api_ports().connect(SLOW, 0).unwrap();
    let reply = port.call(Operation::DescribeTable, json!({"TableName": "things"}).to_string()).await;
    let described: serde_json::Value = serde_json::from_slice(reply.unwrap().unwrap().as_bytes()).unwrap();
    usize::try_from(described["Table"]["ItemCount"].as_u64().unwrap()).unwrap()
}

/// The load must fill the `expected` uses, or it would prove nothing about their bounds.
fn assert_bounded(plan: &Plan, schema: &TableSchema, expected: &[&str]) {
    assert_holds(plan, &async |scene| {
        // Answered writes would soon use this up if they still counted.
        scene.cluster.configure(|config| config.limits.inflight_requests = 4 * CLIENTS);
        scene.cut_power().await;
        let name = TableName::new("things").unwrap();
        scene.change_tables(TableChange::Create(TableSchema { name, ..schema.clone() })).await;
        scene.cluster.disk(SLOW).set_slow(true);
        for round in 0..20 {
            put_round(scene, round, 1).await;
            scene.wait(Duration::from_secs(1)).await;
        }
        let mut full = Vec::new();
        for round in 0..ROUNDS {
            let (failed, full_now) = tokio::join!(put_round(scene, round, ITEM_BYTES), full_uses(scene));
            assert_eq!(failed, 0, "in round {round}");
            full.extend(full_now);
        }
        assert!(expected.iter().all(|name| full.iter().any(|full| full == name)), "{full:?}");
        scene.cluster.disk(SLOW).set_slow(false);
        scene.wait(Duration::from_secs(40)).await;
        assert_eq!(full_uses(scene).await, [""; 0]);
        assert_eq!(count_on_slow_node(scene).await, ROUNDS * CLIENTS);
    });
}

#[test]
fn a_follower_with_slow_syncs_fills_neither_its_own_memory_nor_its_leaders() {
    // Each worker has a window and each log a probe, so it takes many to fill a follower.
    let plan = Plan { workers: 4, partitions: 128, ..small_plan() };
    assert_bounded(&plan, &TableSchema::kv().with_leader(), &["unsynced_writes"]);
}

#[test]
fn a_replica_with_slow_syncs_fills_neither_its_own_memory_nor_its_coordinators() {
    assert_bounded(
        &small_plan(),
        &TableSchema { conflict: Conflict::Lww, ..TableSchema::kv() },
        &["unsynced_writes", "trailing_writes"],
    );
}

async fn unsynced_bytes(scene: &Scene) -> u64 {
    let report = scene.stage.ask("operator", SLOW, [0; 16], &DescribeHealth).await.unwrap().unwrap();
    let unsynced = report.memory.uses.into_iter().find(|part| part.name == "unsynced_writes").unwrap();
    unsynced.used_bytes.unwrap()
}

#[test]
fn a_replica_whose_disk_is_a_timeout_behind_takes_no_more_writes_although_it_has_memory() {
    // A slow sync takes 20 s.
    let disk = DiskHabits { latency_min_ms: 200, latency_max_ms: 200, divides_instants: false };
    assert_holds(&Plan { disk, memory_bytes: 1 << 30, ..small_plan() }, &async |scene| {
        let schema =
            TableSchema { name: TableName::new("things").unwrap(), conflict: Conflict::Lww, ..TableSchema::kv() };
        scene.change_tables(TableChange::Create(schema)).await;
        scene.cluster.disk(SLOW).set_slow(true);
        let mut failed = put_round(scene, 0, ITEM_BYTES).await;
        scene.wait(Duration::from_secs(3)).await;
        let backlog = unsynced_bytes(scene).await;
        assert!(backlog > 0);
        for round in 1..4 {
            failed += put_round(scene, round, ITEM_BYTES).await;
        }
        assert_eq!(unsynced_bytes(scene).await, backlog);

        scene.cluster.disk(SLOW).set_slow(false);
        scene.wait(Duration::from_secs(60)).await;
        assert!(count_on_slow_node(scene).await >= 4 * CLIENTS - failed);
    });
}
