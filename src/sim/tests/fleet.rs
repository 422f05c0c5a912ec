//! Rules that hold for three nodes hold for many.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use slipring_item::{StreamSettings, StreamView, TableSchema};
use slipring_messages::detection::DescribeLinks;
use slipring_messages::health::{DescribeHealth, WarningCode};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;
use tokio::time::{Instant, sleep};

use super::{assert_holds, plan};
use crate::liveness::requests::schema;
use crate::world::sickness::{Ailment, Sickness};
use crate::{Plan, Scene};

const TABLE: &str = "orders";

async fn warning(scene: &mut Scene, node: usize, code: WarningCode) -> Option<String> {
    let warnings = scene.client("operator", node).ask(&DescribeHealth).await.unwrap().unwrap().warnings;
    warnings.into_iter().find(|warning| warning.code == code).map(|warning| warning.message)
}

/// Returns the warning as soon as some node has it.
async fn any_warning(scene: &mut Scene, nodes: std::ops::Range<usize>, code: WarningCode) -> Option<String> {
    for node in nodes {
        if let Some(message) = warning(scene, node, code).await {
            return Some(message);
        }
    }
    None
}

async fn create_with_stream(scene: &mut Scene, shards: u16) {
    let stream = StreamSettings { view: StreamView::NewImage, shards, created_ms: 1 };
    let change = TableChange::CreateWithStream(schema(TABLE).with_leader(), stream);
    scene.ask(&ChangeTables { change }).await.unwrap();
    scene.settle().await;
}

fn key(number: usize) -> Json {
    json!({"shelf": {"S": number.to_string()}, "key": {"S": "k"}})
}

async fn call(scene: &Scene, operation: Operation, body: Json) -> bool {
    let port = scene.cluster.api_ports().connect(0, 0).unwrap();
    matches!(port.call(operation, body.to_string()).await, Some(Ok(_)))
}

async fn put(scene: &Scene, number: usize) -> bool {
    call(scene, Operation::PutItem, json!({"TableName": TABLE, "Item": key(number)})).await
}

#[test]
fn the_links_of_members_leave_room_for_clients() {
    assert_holds(&plan(6), &async |scene: &mut Scene| {
        scene.cluster.configure(|config| config.limits.connections = 8);
        scene.crash(0).await;
        scene.start(0);
        scene.settle().await;
        assert!(scene.cluster.metrics(0).connections.get() > 8);
        assert!(scene.client("first", 0).get("key", None).await.is_some());
    });
}

#[test]
fn every_link_of_24_nodes_is_shown_rightly_soon_after_a_death_or_a_cut() {
    assert_holds(&Plan { partitions: 32, ..plan(24) }, &async |scene: &mut Scene| {
        scene.crash(23).await;
        scene.part(&[0], &[1]);
        sleep(Duration::from_secs(12)).await;
        let cells = scene.client("operator", 0).ask(&DescribeLinks).await.unwrap().unwrap();
        for cell in cells {
            let ends = [&cell.from, &cell.to].map(|node| scene.stage.roster.place(node).unwrap());
            let is_up = !matches!(ends, [_, 23] | [0, 1] | [1, 0]);
            assert!(ends[0] == 23 || cell.up == Some(is_up), "{cell:?}");
        }
    });
}

#[test]
fn each_of_eight_nodes_appends_one_of_eight_shards() {
    assert_holds(&Plan { partitions: 32, ..plan(8) }, &async |scene: &mut Scene| {
        create_with_stream(scene, 8).await;
        for number in 0..120 {
            assert!(put(scene, number).await);
        }
        let written = Vec::from_iter((0..8).map(|node| scene.cluster.metrics(node).streams.written.get()));
        assert!(written.iter().all(|count| *count > 0) && written.iter().sum::<u64>() == 120, "{written:?}");
    });
}

#[test]
fn a_shard_that_cannot_keep_up_is_named_until_it_has_caught_up() {
    assert_holds(&Plan { partitions: 32, ..plan(8) }, &async |scene: &mut Scene| {
        create_with_stream(scene, 1).await;
        // A put that changes nothing has no record.
        let next_key = Cell::new(0);
        let write_for = async |scene: &Scene, time: Duration| {
            let end = Instant::now() + time;
            let client = async |_| {
                while Instant::now() < end {
                    let number = next_key.replace(next_key.get() + 1);
                    tokio::join!(put(scene, number), sleep(Duration::from_millis(400)));
                }
            };
            join_all((0..24).map(client)).await;
        };
        write_for(scene, Duration::from_secs(15)).await;
        assert_eq!(any_warning(scene, 0..8, WarningCode::StreamBehind).await, None);

        let metadata = scene.stage.roster.newest();
        let (stream, _) = TableSchema::streams_among(metadata.tables()).next().unwrap();
        let partition = metadata.shard_places().of(stream.id, 0).partition(metadata.topology().ring());
        let slow = |node| Sickness { ailment: Ailment::SlowSyncs { added_ms: 500 }, node, peer: None };
        let replicas = scene.cluster.primaries(partition).into_iter();
        let afflictions: Vec<_> =
            replicas.map(|node| slow(node).strike(&scene.cluster, &scene.stage.network)).collect();
        write_for(scene, Duration::from_secs(25)).await;
        let message = any_warning(scene, 0..8, WarningCode::StreamBehind).await.expect("a warning");
        assert!(message.contains("shard 0 of the stream of `orders`") && message.contains("--shards 4"), "{message}");

        afflictions.into_iter().for_each(|affliction| affliction.cure(&scene.cluster));
        write_for(scene, Duration::from_secs(15)).await;
        assert_eq!(any_warning(scene, 0..8, WarningCode::StreamBehind).await, None);
    });
}

#[test]
fn a_node_says_whom_its_tombstones_wait_for() {
    assert_holds(&Plan { tombstones_min_age_s: 20, ..plan(5) }, &async |scene: &mut Scene| {
        create_with_stream(scene, 1).await;
        scene.crash(4).await;
        scene.settle().await;
        assert_eq!(any_warning(scene, 0..4, WarningCode::TombstonesKept).await, None);
        assert!(put(scene, 1).await);
        assert!(call(scene, Operation::DeleteItem, json!({"TableName": TABLE, "Key": key(1)})).await);
        scene.wait(Duration::from_secs(60)).await;
        let message = any_warning(scene, 0..4, WarningCode::TombstonesKept).await.expect("a warning");
        assert!(message.contains("without n4"), "{message}");
        scene.start(4);
        scene.settle().await;
        assert_eq!(any_warning(scene, 0..5, WarningCode::TombstonesKept).await, None);
    });
}
