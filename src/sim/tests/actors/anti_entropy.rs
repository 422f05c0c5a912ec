//! Replicas that differ, for whatever reason, become equal although no client reads them.

use std::assert_matches;
use std::time::Duration;

use slipring_client::CallError;
use slipring_messages::client::Put;
use slipring_messages::repair::{ControlRepair, ControlRepairError, DescribeRepair, RepairAction};
use slipring_storage::Space;

use super::{key, put, run, strict_cluster};
use crate::{Plan, Scene};

/// Every range is compared once in this time.
const INTERVAL: Duration = Duration::from_secs(30);

/// An interval that no script reaches.
const NEVER_S: u64 = 100_000;

const ALL: [usize; 3] = [0, 1, 2];

fn comparing() -> Plan {
    Plan { compared_every_s: Some(INTERVAL.as_secs()), ..strict_cluster(3) }
}

/// Writes keys of which the last node then knows nothing.
async fn write_without_the_last_node(scene: &mut Scene, count: usize) {
    scene.copy_disk(2);
    scene.write_keys(0, count).await;
    scene.roll_back(2).await;
}

/// Corrupts one record of node 1 and deletes another, so that its trees are wrong.
fn spoil_two_records(scene: &mut Scene) {
    assert!(scene.cluster.disk(1).storage.corrupt(Space::Records, scene.record(&key(3)).as_bytes()));
    scene.forget(1, &key(4));
}

async fn control_all(scene: &Scene, action: RepairAction) {
    for node in ALL {
        scene.operate(node, ControlRepair { action }).await;
    }
}

async fn assert_all_verified(scene: &Scene) {
    for node in ALL {
        let peers = scene.operate(node, DescribeRepair).await.peers;
        assert!(peers.iter().all(|peer| peer.verified == peer.ranges), "{peers:?}");
        assert!(peers.iter().all(|peer| peer.oldest_unverified_s <= INTERVAL.as_secs()), "{peers:?}");
    }
}

fn repaired(scene: &Scene) -> u64 {
    scene.counted(|metrics| metrics.repair.keys_repaired.get())
}

fn corrected(scene: &Scene) -> u64 {
    scene.counted(|metrics| metrics.repair.leaves_corrected.get())
}

#[test]
fn lost_writes_are_made_up_for() {
    run(&comparing(), async |scene| {
        control_all(scene, RepairAction::Pause).await;
        write_without_the_last_node(scene, 40).await;
        scene.wait(INTERVAL * 2).await;
        assert!(!scene.have_converged(40), "nothing else repairs them");
        control_all(scene, RepairAction::Resume).await;
        scene.wait(INTERVAL * 2).await;
        assert!(scene.have_converged(40));
        assert_all_verified(scene).await;
        // Each key goes to the last node at most once from each of the others.
        let moved = repaired(scene);
        assert!((40..=80).contains(&moved), "{moved} records were moved");
        scene.wait(INTERVAL * 3).await;
        assert_eq!((repaired(scene), corrected(scene)), (moved, 0));
    });
}

#[test]
fn a_lost_disk_is_filled_again() {
    run(&comparing(), async |scene| {
        scene.write_keys(0, 60).await;
        scene.crash(1).await;
        scene.lose_disk(1);
        scene.start(1);
        scene.wait(INTERVAL * 2).await;
        assert!(scene.have_converged(60));
        assert!((60..=120).contains(&repaired(scene)), "{} records were moved", repaired(scene));
    });
}

/// The tree still counts a record that can no longer be read, so only an audit finds that.
#[test]
fn rot_is_found_and_repaired() {
    run(&comparing(), async |scene| {
        scene.write_keys(0, 50).await;
        let moved_before = repaired(scene);
        spoil_two_records(scene);
        assert!(!scene.have_converged(50));
        scene.wait(INTERVAL * 3).await;
        assert!(scene.have_converged(50));
        assert!((2..=4).contains(&(repaired(scene) - moved_before)), "{} records were moved", repaired(scene));
        assert_eq!(corrected(scene), 2);
    });
}

/// Such a write leaves a tree that counts the lost record too. The comparison notices that the
/// trees differ where the records do not, and both sides check theirs long before the next audit.
#[test]
fn a_write_over_a_lost_record_does_not_keep_trees_different() {
    run(&comparing(), async |scene| {
        scene.reconfigure(|config| config.anti_entropy.audit_interval_s = NEVER_S).await;
        scene.write_keys(0, 20).await;
        spoil_two_records(scene);
        for number in [3, 4] {
            scene.write(0, Put { w: Some(3), ..put(&key(number), "w") }).await.unwrap();
        }
        scene.wait(INTERVAL * 3).await;
        assert!(scene.have_converged(20));
        assert_eq!(corrected(scene), 2);
        assert_all_verified(scene).await;
    });
}

#[test]
fn a_crash_leaves_no_tree_to_be_rebuilt() {
    run(&comparing(), async |scene| {
        for node in ALL {
            scene.write_keys(node, 15).await;
            scene.restart(&[node]).await;
            scene.wait(INTERVAL).await;
            let repair = &scene.cluster.metrics(node).repair;
            assert_eq!((repair.trees_rebuilt.get(), repair.leaves_corrected.get()), (0, 0));
            assert!(repair.records_audited.get() > 0);
        }
        assert!(scene.have_converged(15));
    });
}

#[test]
fn a_move_does_not_wait_for_the_repair_of_other_partitions() {
    const LEAVER: usize = 3;
    run(&Plan { nodes: 4, partitions: 64, ..comparing() }, async |scene| {
        scene.reconfigure(|config| config.anti_entropy.records_per_s = 5).await;
        let moves = |key: &String| scene.primaries_and_others(key).0.contains(&LEAVER);
        let (moving, staying): (Vec<_>, Vec<_>) = (0..2_000).map(key).partition(moves);
        let write = async |scene: &Scene, keys: &[String]| {
            let puts = keys.iter().map(|key| Put { w: Some(3), ..put(key, "v") });
            let replies = scene.put_together(0, puts.collect()).await;
            assert!(replies.iter().all(Result::is_ok));
        };
        write(scene, &moving[..100]).await;
        scene.copy_disk(2);
        write(scene, &staying).await;
        scene.roll_back(2).await;

        assert!(scene.leave(LEAVER).await);
        let unrepaired = staying.iter().filter(|key| scene.holders(key) < 3).count();
        assert!(unrepaired > staying.len() / 4, "{unrepaired} of {} records are left to repair", staying.len());
    });
}

#[test]
fn nothing_moves_during_a_pause() {
    run(&comparing(), async |scene| {
        control_all(scene, RepairAction::Pause).await;
        write_without_the_last_node(scene, 20).await;
        scene.wait(INTERVAL * 3).await;
        assert!(!scene.have_converged(1));
        control_all(scene, RepairAction::Resume).await;
        control_all(scene, RepairAction::Run).await;
        scene.wait(INTERVAL).await;
        assert!(scene.have_converged(20));
        let run = scene.operate(0, DescribeRepair).await.run.unwrap();
        assert_eq!((run.done, run.eta_s), (run.total, Some(0)));
    });
}

#[test]
fn a_pause_and_its_end_survive_a_restart() {
    run(&comparing(), async |scene| {
        for (action, is_paused) in [(RepairAction::Pause, true), (RepairAction::Resume, false)] {
            control_all(scene, action).await;
            write_without_the_last_node(scene, 10).await;
            scene.restart(&ALL).await;
            scene.wait(INTERVAL * 2).await;
            assert_eq!(scene.have_converged(10), !is_paused);
            for node in ALL {
                assert_eq!(scene.operate(node, DescribeRepair).await.paused, is_paused);
            }
        }
    });
}

#[test]
fn a_pause_that_the_disk_refuses_is_not_promised() {
    run(&comparing(), async |scene| {
        scene.fill_disk(0, true);
        let told = scene.client("operator", 0).ask(&ControlRepair { action: RepairAction::Pause }).await;
        assert_matches!(told, Some(Err(CallError::Refused(ControlRepairError::NotDurable { .. }))));
        assert!(scene.operate(0, DescribeRepair).await.paused, "it holds until the restart");
        scene.crash(0).await;
        scene.fill_disk(0, false);
        scene.restart(&[0]).await;
        assert!(!scene.operate(0, DescribeRepair).await.paused);
    });
}

#[test]
fn a_dirty_range_is_compared_before_its_turn_even_after_a_restart() {
    run(&Plan { hints_max_bytes: 1, compared_every_s: Some(NEVER_S), ..strict_cluster(3) }, async |scene| {
        let dirty = async |scene: &Scene| -> u64 {
            scene.operate(0, DescribeRepair).await.peers.iter().map(|peer| peer.dirty).sum()
        };
        scene.wait(INTERVAL * 2).await;
        scene.take_down(&[2]).await;
        scene.write_keys(0, 1).await;
        scene.settle().await;
        scene.restart(&[0]).await;
        assert_eq!(dirty(scene).await, 1);
        scene.restart(&[2]).await;
        assert!(scene.have_converged(1));
        assert_eq!(dirty(scene).await, 0);
    });
}

#[test]
fn records_that_hints_will_deliver_are_not_moved_twice() {
    run(&comparing(), async |scene| {
        scene.take_down(&[2]).await;
        scene.write_keys(0, 600).await;
        // Every range of the absent node is overdue by the time it returns.
        scene.wait(INTERVAL * 2).await;
        let moved_before = repaired(scene);
        scene.start(2);
        scene.wait(INTERVAL * 2).await;
        assert!(scene.have_converged(600));
        assert_eq!(repaired(scene), moved_before);
        assert_all_verified(scene).await;
    });
}
