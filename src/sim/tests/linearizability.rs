//! Defects that show in the history of an item of the DynamoDB API.

use std::time::Duration;

use slipring_messages::ring::ChangeRing;
use slipring_metadata::{RingChange, TableChange};
use tokio::time::sleep;

use super::{KEY, SLOW_DISK, keys, plan, provokes};
use crate::checkers::linearizability::Effect::{Add, Keep as Read, Put};
use crate::workloads::api_clients::ApiClients;
use crate::workloads::api_request::table_schema;
use crate::{Defect, Plan, Scene, TableMode};

pub(super) const SYMPTOM: &str = "not linearizable";

pub(super) fn leader_plan(nodes: usize) -> Plan {
    Plan { table_mode: TableMode::Leader, compared_every_s: Some(5), ..plan(nodes) }
}

/// Creates the table, and gives an item its first value on all replicas.
pub(super) async fn create_item(scene: &mut Scene, id: &str) -> ApiClients {
    let schema = scene.plan.in_table_mode(table_schema().unwrap());
    scene.change_tables(TableChange::Create(schema)).await;
    let rng = scene.fork_rng();
    let item = ApiClients::new(scene.stage.clone(), scene.cluster.api_ports(), &scene.plan, rng).with_item(id);
    assert!(item.request(0, Put).await);
    scene.settle().await;
    item
}

/// One of the delays places the put between the sequencer's read and its write.
#[test]
fn a_plain_put_that_bypasses_the_sequencer() {
    provokes(Defect::PlainPutBypassesSequencer, SYMPTOM, plan(3), async |scene| {
        let item = create_item(scene, KEY).await;
        let sequencer = scene.sequencer(KEY).unwrap();
        for delay_ms in 0..20 {
            tokio::join!(item.request(sequencer, Add), async {
                sleep(Duration::from_millis(delay_ms)).await;
                item.request((sequencer + 1) % 3, Put).await
            });
            assert!(item.request(sequencer, Read).await);
        }
        item.conclude().await;
    });
}

#[test]
fn an_empty_replica_that_votes() {
    provokes(Defect::EmptyReplicaVotes, SYMPTOM, Plan { compared_every_s: Some(5), ..plan(3) }, async |scene| {
        let item = create_item(scene, KEY).await;
        let [empty, behind, witness] = [0, 1, 2];
        scene.part(&[behind], &[empty, witness]);
        scene.settle().await;
        assert!(item.request(empty, Add).await);
        scene.crash(empty).await;
        scene.lose_disk(empty);
        scene.heal();
        scene.part(&[witness], &[empty, behind]);
        scene.start(empty);
        scene.settle().await;
        item.request(behind, Read).await;
        scene.heal();
        item.conclude().await;
    });
}

/// The leader dies before its followers know that the write is committed.
#[test]
#[ignore = "slow"]
fn a_consistent_read_that_does_not_wait_for_the_log() {
    provokes(Defect::ReadWithoutConfirmation, SYMPTOM, Plan { disk: SLOW_DISK, ..leader_plan(5) }, async |scene| {
        let item = create_item(scene, KEY).await;
        let leader = scene.sequencer(KEY).unwrap();
        let (_, outsiders) = scene.primaries_and_others(KEY);
        assert!(item.request(leader, Add).await);
        scene.crash(leader).await;
        item.request(outsiders[0], Read).await;
        item.conclude().await;
    });
}

#[test]
fn a_follower_that_acknowledges_before_its_disk() {
    let plan = Plan { disk: SLOW_DISK, ..leader_plan(3) };
    provokes(Defect::FollowerAcknowledgesBeforeItsDisk, SYMPTOM, plan, async |scene| {
        let item = create_item(scene, KEY).await;
        assert!(item.request(0, Add).await);
        scene.cut_power().await;
        item.conclude().await;
    });
}

/// A leader whose disk refuses a batch takes a higher ballot under the same fence. After all
/// replicas have restarted, it takes a lower one.
#[test]
fn a_promise_that_is_not_durable() {
    provokes(Defect::PromiseNotDurable, SYMPTOM, Plan { n: 2, ..leader_plan(2) }, async |scene| {
        let item = create_item(scene, KEY).await;
        let leader = scene.sequencer(KEY).unwrap();
        scene.fill_disk(leader, true);
        tokio::join!(item.request(leader, Add), async {
            sleep(Duration::from_millis(20)).await;
            scene.fill_disk(leader, false);
        });
        scene.settle().await;
        assert!(item.request(leader, Add).await);
        scene.settle().await;
        scene.cut_power().await;
        item.request(leader, Add).await;
        item.request(leader, Read).await;
        item.conclude().await;
    });
}

/// The old leader reaches a follower again before it learns that it has been deposed.
#[test]
fn a_deposed_leader_that_commits_under_its_old_ballot() {
    provokes(Defect::OldBallotCounted, SYMPTOM, leader_plan(3), async |scene| {
        let arbiter = scene.metadata_leader().await;
        let deposed = (arbiter + 1) % 3;
        let follower = (arbiter + 2) % 3;
        let id = keys().find(|key| scene.sequencer(key) == Some(deposed)).unwrap();
        let item = create_item(scene, &id).await;
        scene.part(&[deposed], &[arbiter, follower]);
        let change = RingChange::Sideline { node: scene.stage.roster.name(deposed), sidelined: true };
        let mut operator = scene.client("operator", arbiter);
        actix::spawn(async move { operator.ask(&ChangeRing { change }).await });
        sleep(Duration::from_millis(100)).await;
        assert!(item.request(arbiter, Add).await);
        scene.heal();
        scene.part(&[deposed], &[arbiter]);
        item.request(deposed, Add).await;
        scene.heal();
        item.conclude().await;
    });
}
