//! Defects in what a node stores, and when.

use std::time::Duration;

use super::{KEY, LOST, SLOW_DISK, plan, provokes, single_copy_plan};
use crate::run::recover;
use crate::{Defect, Fault, Plan, Seen};

#[test]
fn a_write_that_is_acknowledged_before_it_is_synced() {
    provokes(Defect::AcknowledgedBeforeSync, LOST, Plan { disk: SLOW_DISK, ..plan(3) }, async |scene| {
        scene.put("a", 0, KEY).await;
        scene.cut_power().await;
    });
}

#[test]
fn trees_that_are_written_apart_from_their_records() {
    let plan = Plan { disk: SLOW_DISK, compared_every_s: Some(5), ..single_copy_plan(1) };
    provokes(Defect::TreeOutsideTheBatch, "trees say other than the records", plan, async |scene| {
        // A new disk's trees are trusted only after its first batch.
        scene.put("a", 0, "another key").await;
        scene.settle().await;
        let mut client = scene.client("b", 0);
        let nothing = Seen::default();
        tokio::join!(client.put(KEY, &nothing), async {
            while scene.holders(KEY) == 0 {
                scene.wait(Duration::from_millis(10)).await;
            }
            scene.cut_power().await;
        });
    });
}

/// The last write gets a dot between the first two, which the other replicas take for superseded.
#[test]
fn an_epoch_that_is_not_durable() {
    let plan = Plan { faults: vec![Fault::StaleDisk, Fault::ClocksTogether], ..plan(3) };
    provokes(Defect::EpochNotDurable, LOST, plan, async |scene| {
        let first = scene.put("a", 0, KEY).await;
        scene.settle().await;
        scene.copy_disk(0);
        scene.wait(Duration::from_secs(60)).await;
        scene.client("b", 0).put(KEY, &first).await.expect("the write is acknowledged");
        scene.settle().await;
        scene.cluster.crash(&[0, 1, 2], false).await;
        scene.set_back(0);
        scene.set_all_clocks(-60_000);
        for node in 0..3 {
            scene.start(node);
        }
        scene.settle().await;
        scene.put("c", 0, KEY).await;
    });
}

#[test]
fn a_clock_that_forgets_its_ceiling() {
    provokes(Defect::ClockNotPersisted, "was on the same disk", single_copy_plan(1), async |scene| {
        scene.put("a", 0, KEY).await;
        scene.settle().await;
        scene.set_all_clocks(-60_000);
        scene.cut_power().await;
        scene.put("b", 0, "another key").await;
    });
}

#[test]
fn a_disk_that_was_full_once_and_refuses_writes_for_good() {
    provokes(Defect::FullForGood, "did not serve", single_copy_plan(1), async |scene| {
        scene.fill_disk(0, true);
        assert!(scene.client("a", 0).put(KEY, &Seen::default()).await.is_none());
        scene.fill_disk(0, false);
        recover(&scene.plan, &scene.stage, &mut scene.rng).await;
    });
}
