//! Tables are described while disks refuse even the metadata log.

use std::time::Duration;

use serde_json::json;
use slipring_http::dynamodb::Operation;
use slipring_item::{TableName, TableSchema};
use slipring_messages::metadata::{ChangeTables, DescribeMetadata};
use slipring_metadata::TableChange;
use tokio::time::sleep;

use super::{assert_holds, plan};
use crate::workloads::api_request::{TABLE, table_schema};
use crate::world::sickness::{Ailment, Sickness};
use crate::{Plan, Scene, TableMode};

/// Long enough for full nodes to propose their resignation, and for any election.
const SETTLING: Duration = Duration::from_secs(15);

fn with_leader_tables(nodes: usize) -> Plan {
    Plan { table_mode: TableMode::Leader, ..plan(nodes) }
}

/// Creates a table, and returns all nodes, the leader of the metadata first.
async fn prepare(scene: &mut Scene) -> Vec<usize> {
    let schema = scene.plan.in_table_mode(table_schema().unwrap());
    scene.change_tables(TableChange::Create(schema)).await;
    let status = scene.client("operator", 0).ask(&DescribeMetadata).await.unwrap().unwrap();
    let leader = scene.stage.roster.place(&status.leader.unwrap()).unwrap();
    let mut nodes = Vec::from_iter(0..scene.plan.nodes);
    nodes.rotate_left(leader);
    nodes
}

async fn creates(scene: &mut Scene, node: usize, name: &str) -> bool {
    let change = TableChange::Create(TableSchema { name: TableName::new(name).unwrap(), ..TableSchema::kv() });
    matches!(scene.client("operator", node).ask(&ChangeTables { change }).await, Some(Ok(_)))
}

async fn expect_descriptions(scene: &Scene) {
    for node in 0..scene.plan.nodes {
        let port = scene.cluster.api_ports().connect(node, 0).unwrap();
        let answer = port.call(Operation::DescribeTable, json!({ "TableName": TABLE }).to_string()).await.unwrap();
        assert!(answer.is_ok(), "n{node}: {:?}", answer.err());
    }
}

/// `ranks` are places in the result of [`prepare`].
fn describes_with_full_disks(ranks: &[usize]) {
    assert_holds(&with_leader_tables(3), &async |scene: &mut Scene| {
        let nodes = prepare(scene).await;
        for rank in ranks {
            scene.cluster.disk(nodes[*rank]).storage.exhaust();
        }
        creates(scene, nodes[0], "early").await;
        sleep(SETTLING).await;
        expect_descriptions(scene).await;

        let is_created = creates(scene, nodes[0], "late").await;
        assert_eq!(is_created, ranks.len() == 1);
        for node in &nodes {
            scene.fill_disk(*node, false);
        }
        sleep(SETTLING).await;
        assert_eq!(scene.stage.table("late").is_some(), is_created, "a change must not wait for room");
    });
}

#[test]
fn tables_are_described_while_both_followers_are_full() {
    describes_with_full_disks(&[1, 2]);
}

#[test]
fn tables_are_described_while_the_leader_is_full() {
    describes_with_full_disks(&[0]);
}

#[test]
fn tables_are_described_while_all_disks_are_full() {
    describes_with_full_disks(&[0, 1, 2]);
}

#[test]
fn a_leader_whose_majority_needs_a_full_disk_makes_way_for_one_with_more_links() {
    assert_holds(&with_leader_tables(5), &async |scene: &mut Scene| {
        let [leader, full, bridge, far @ ..] = <[usize; 5]>::try_from(prepare(scene).await).unwrap();
        scene.cluster.disk(full).storage.exhaust();
        let cut = |peer| Sickness { ailment: Ailment::Cut, node: leader, peer: Some(peer) };
        let cuts = far.map(|peer| cut(peer).strike(&scene.cluster, &scene.stage.network));
        sleep(SETTLING * 2).await;
        assert!(creates(scene, bridge, "later").await);
        scene.fill_disk(full, false);
        for cut in cuts {
            cut.cure(&scene.cluster);
        }
    });
}
