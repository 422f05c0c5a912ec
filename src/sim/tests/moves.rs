//! Defects in handing a partition to a node that joins.

use tokio::time::{Duration, Instant};

use super::{LOST, keys, provokes, single_copy_plan};
use crate::workloads::membership_changes::MembershipWorkload;
use crate::{Defect, Plan, Scene, Seen};

const JOINER: usize = 3;

fn plan() -> Plan {
    Plan { spares: 1, compared_every_s: Some(5), ..single_copy_plan(3) }
}

fn owner(scene: &Scene, key: &str) -> usize {
    scene.primaries_and_others(key).0[0]
}

/// Returns a founder that neither leads the metadata log nor takes the script's commands.
async fn bystander(scene: &mut Scene) -> usize {
    if scene.metadata_leader().await == 1 { 2 } else { 1 }
}

/// The joiner cannot reach one of the nodes that it has to copy from.
#[test]
fn reads_that_are_answered_by_an_incomplete_owner() {
    provokes(Defect::ReadsFromIncompleteOwner, LOST, plan(), async |scene| {
        let old_owner = bystander(scene).await;
        let keys: Vec<String> = keys().filter(|key| owner(scene, key) == old_owner).collect();
        for key in &keys {
            scene.put("a", 0, key).await;
        }
        let rng = scene.fork_rng();
        let mut operator = MembershipWorkload::new(scene.stage.clone(), &scene.plan, rng);
        operator.stage_node(JOINER, None).await;
        scene.settle().await;
        scene.part(&[JOINER], &[old_owner]);
        operator.commit().await;
        scene.settle().await;
        for key in &keys {
            scene.client("b", 0).get(key, None).await;
        }
    });
}

/// A node misses the move, and writes to the old owner as soon as it reaches it again.
#[test]
#[ignore = "slow"]
fn an_old_owner_that_acknowledges() {
    provokes(Defect::OldOwnerAcknowledges, LOST, plan(), async |scene| {
        let outdated = bystander(scene).await;
        let others: Vec<usize> = (0..=JOINER).filter(|node| *node != outdated).collect();
        let keys: Vec<String> = keys().filter(|key| owner(scene, key) == 0).collect();
        scene.part(&[outdated], &others);
        scene.join(JOINER).await;
        let moved = keys.iter().find(|key| owner(scene, key) == JOINER).expect("a partition has moved");
        scene.heal();
        scene.part(&[outdated], &others[1..]);
        let mut client = scene.client("a", outdated);
        let deadline = Instant::now() + Duration::from_secs(10);
        while client.put(moved, &Seen::default()).await.is_none() && Instant::now() < deadline {}
        scene.client("b", JOINER).get(moved, None).await.expect("the new owner answers");
    });
}
