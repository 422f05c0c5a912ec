//! Writes, streams, triggers and backups do not wait for a sick node or link.

use std::time::Duration;

use serde_json::json;
use slipring_http::dynamodb::Operation;
use slipring_item::{Mode, TableName};
use slipring_messages::backup::BackupTask;
use tokio::time::Instant;

use super::backups::restart_with_a_backup_folder;
use super::{assert_holds, plan};
use crate::workloads::backup_tasks::{restored, run_task};
use crate::workloads::streams::{StreamWorkload, TABLE};
use crate::workloads::table_client::TableClient;
use crate::workloads::table_requests::Read;
use crate::{Delay, Plan, Scene, Spread, StreamPlan};

/// A request that takes less than this has not crossed a sick link.
const PROMPT: Duration = Duration::from_millis(200);

/// Each node leads some of so many items.
const ITEMS: usize = 24;

fn even_plan(nodes: usize) -> Plan {
    Plan { delay: Delay { min_ms: 2, max_ms: 2 }, read_latency: None, ..plan(nodes) }
}

/// Raises the round trips between `node` and `peers` to 600 ms, and lets the cluster adapt.
async fn slow_links(scene: &mut Scene, node: usize, peers: &[usize]) {
    let (network, addresses) = (&scene.stage.network, &scene.stage.addresses);
    // Between equal bounds, this spread has no outliers.
    network.spread(Spread::Exponential);
    for &peer in peers {
        network.slow_by(&addresses[node], &addresses[peer], 150);
        network.slow_by(&addresses[peer], &addresses[node], 150);
    }
    scene.wait(Duration::from_secs(30)).await;
}

async fn table(scene: &mut Scene, name: &str, mode: Mode) -> TableClient {
    let name = TableName::new(name).unwrap();
    let rng = scene.fork_rng();
    let table = TableClient::new(scene.stage.clone(), scene.cluster.api_ports(), &scene.plan, name, mode, rng);
    assert!(table.create(0).await);
    table
}

async fn assert_within(limit: Duration, what: &str, request: impl Future<Output = bool>) {
    let began = Instant::now();
    assert!(request.await, "{what} has failed");
    assert!(began.elapsed() < limit, "{what} took {:?}", began.elapsed());
}

#[test]
fn both_ends_of_a_sick_link_write_and_read_promptly() {
    assert_holds(&even_plan(3), &async |scene| {
        let tables = [table(scene, "led", Mode::Leader).await, table(scene, "lww", Mode::Lww).await];
        slow_links(scene, 0, &[1]).await;
        for table in &tables {
            for item in 0..ITEMS {
                assert_within(PROMPT, "a put", table.put(item % 2, None)).await;
                // The entry has crossed the link by now, but the news of its commit has not.
                scene.wait(Duration::from_millis(320)).await;
                assert_within(PROMPT, "a get", table.read(item % 2, Read::ConsistentGet(item))).await;
            }
        }
    });
}

#[test]
fn a_stream_and_its_trigger_keep_up_beside_a_sick_link_or_node() {
    let streams = Some(StreamPlan { shards: 4, retention_s: 86_400, shard_lifetime_s: 0, is_alone: true });
    for peers in [&[1][..], &[1, 2]] {
        assert_holds(&Plan { streams, ..even_plan(3) }, &async |scene| {
            let receiver = scene.cluster.receiver().unwrap();
            receiver.received.borrow_mut().failure_rate = 0.0;
            let workload = StreamWorkload::new(scene.stage.clone(), scene.cluster.api_ports(), &scene.plan, 0).unwrap();
            assert!(workload.create().await);
            slow_links(scene, 0, peers).await;
            let port = scene.cluster.api_ports().connect(2, 0).unwrap();
            for item in 0..ITEMS {
                let put = json!({"TableName": TABLE, "Item": {"id": {"S": item.to_string()}, "n": {"N": "1"}}});
                let put = async { matches!(port.call(Operation::PutItem, put.to_string()).await, Some(Ok(_))) };
                assert_within(PROMPT, "a put", put).await;
            }
            scene.wait(Duration::from_secs(2)).await;
            assert_eq!(receiver.received.borrow().replay.records(), ITEMS as u64);
        });
    }
}

#[test]
fn leaderless_puts_and_descriptions_do_not_wait_for_a_sick_replica() {
    assert_holds(&even_plan(5), &async |scene| {
        let table = table(scene, "things", Mode::Lww).await;
        slow_links(scene, 4, &[0, 1, 2, 3]).await;
        for node in 0..4 {
            for _ in 0..ITEMS {
                assert_within(PROMPT, "a put", table.native_put(node)).await;
            }
            assert_within(PROMPT, "a description", table.read(node, Read::DescribeTable)).await;
        }
    });
}

#[test]
fn a_fallback_replaces_a_sick_replica_that_a_sloppy_quorum_would_need() {
    assert_holds(&Plan { n: 2, sloppy: true, hints_max_bytes: 1 << 20, ..even_plan(3) }, &async |scene| {
        let table = table(scene, "things", Mode::Siblings).await;
        slow_links(scene, 2, &[0, 1]).await;
        for _ in 0..ITEMS {
            assert_within(PROMPT, "a put", table.native_put(0)).await;
        }
    });
}

#[test]
fn a_backup_beside_a_sick_link_or_node_is_complete_and_hardly_delays_writes() {
    for peers in [&[1][..], &[1, 2]] {
        assert_holds(&even_plan(3), &async |scene| {
            let folder = restart_with_a_backup_folder(scene).await;
            let table = table(scene, "things", Mode::Leader).await;
            // The first backup asks every member about the folder.
            assert!(table.back_up(0, folder.path(), true).await);
            slow_links(scene, 0, peers).await;
            let write = async || {
                for _ in 0..2 * ITEMS {
                    assert_within(PROMPT, "a put", table.native_put(2)).await;
                }
            };
            write().await;
            for node in [1, 2] {
                let backup =
                    assert_within(Duration::from_secs(1), "a backup", table.back_up(node, folder.path(), true));
                tokio::join!(backup, write());
            }
        });
    }
}

#[test]
fn an_archive_is_begun_and_restored_without_waiting_for_a_sick_node() {
    assert_holds(&even_plan(3), &async |scene| {
        let _folder = restart_with_a_backup_folder(scene).await;
        let table = table(scene, "things", Mode::Lww).await;
        slow_links(scene, 2, &[0, 1]).await;
        let mut rng = scene.fork_rng();
        let archive = BackupTask::Archive { table: "things".to_owned(), days: Some(1) };
        run_task(&scene.stage, &mut rng, 0, archive).await.unwrap().unwrap();
        for _ in 0..ITEMS {
            assert!(table.native_put(0).await);
        }
        let restore = BackupTask::RestoreTime {
            table: "things".to_owned(),
            at_ms: None,
            target: "copy".to_owned(),
            settings: None,
            left_out: Vec::new(),
        };
        let is_whole =
            async { restored(&scene.stage, &mut rng, restore, "copy").await.is_some_and(|items| items.len() == ITEMS) };
        assert_within(Duration::from_secs(1), "a restore", is_whole).await;
    });
}
