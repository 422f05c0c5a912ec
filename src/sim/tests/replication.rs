//! Defects in the quorums, hints, repairs and tombstones of leaderless tables.

use std::time::Duration;

use super::{KEY, LOST, plan, provokes, single_copy_plan};
use crate::run::recover;
use crate::{Defect, Fault, Plan, Seen};

const RESURRECTED: &str = "a-1 was deleted, and has come back";

#[test]
fn fallbacks_that_count_in_strict_mode() {
    provokes(Defect::FallbacksCountInStrictMode, LOST, plan(5), async |scene| {
        let (primaries, fallbacks) = scene.primaries_and_others(KEY);
        scene.part(&primaries, &fallbacks);
        scene.settle().await;
        scene.client("a", fallbacks[0]).put(KEY, &Seen::default()).await;
        scene.client("b", primaries[0]).get(KEY, None).await.expect("the primaries answer");
    });
}

/// The hint is the only copy, and its target refuses it at first.
#[test]
fn a_hint_that_goes_before_its_acknowledgement() {
    let plan = Plan { sloppy: true, ..single_copy_plan(3) };
    provokes(Defect::HintGoneBeforeItsAcknowledgement, LOST, plan, async |scene| {
        let (primaries, fallbacks) = scene.primaries_and_others(KEY);
        scene.part(&primaries, &fallbacks);
        scene.settle().await;
        scene.put("a", fallbacks[0], KEY).await;
        scene.fill_disk(primaries[0], true);
        scene.heal();
        scene.settle().await;
        scene.fill_disk(primaries[0], false);
        scene.settle().await;
    });
}

#[test]
fn a_read_repair_that_does_not_merge() {
    provokes(Defect::ReadRepairWithoutMerge, LOST, plan(3), async |scene| {
        scene.put("a", 0, KEY).await;
        scene.put("b", 1, KEY).await;
        scene.settle().await;
        scene.forget(2, KEY);
        scene.client("c", 0).get(KEY, Some(3)).await.expect("all replicas answer");
    });
}

/// The second write goes through a node that has missed the first, and whose clock is behind.
#[test]
fn a_write_that_is_acknowledged_though_it_is_outranked() {
    provokes(Defect::OutrankedIsAcknowledged, "after 1 was acknowledged", plan(3), async |scene| {
        let mut client = scene.page_client().await;
        scene.set_clock(0, 150);
        scene.set_clock(1, -150);
        scene.cut(0, 1);
        client.put(0, 0).await;
        client.put(1, 0).await;
        scene.heal();
        client.read(2, 0).await;
    });
}

#[test]
fn a_replica_that_refuses_what_comes_from_the_future() {
    let plan = Plan { faults: vec![Fault::ClocksTogether], ..plan(3) };
    provokes(Defect::FutureIsRefused, "did not serve", plan, async |scene| {
        scene.set_all_clocks(3_600_000);
        scene.settle().await;
        scene.client("a", 0).put(KEY, &Seen::default()).await;
        scene.set_all_clocks(0);
        recover(&scene.plan, &scene.stage, &mut scene.rng).await;
    });
}

#[test]
#[ignore = "slow"]
fn tombstones_that_are_dropped_by_their_age_bring_back_what_an_absent_replica_holds() {
    let plan = Plan { hints_max_age_s: 1, tombstones_min_age_s: 5, compared_every_s: Some(5), ..plan(3) };
    provokes(Defect::TombstoneDroppedByAge, RESURRECTED, plan, async |scene| {
        let written = scene.put("a", 0, KEY).await;
        scene.settle().await;
        scene.part(&[2], &[0, 1]);
        scene.settle().await;
        scene.client("b", 0).delete(KEY, &written).await.expect("the delete is acknowledged");
        // The age of a hint is checked once a minute.
        scene.wait(Duration::from_secs(90)).await;
        scene.heal();
        scene.settle().await;
    });
}

/// A fallback keeps a value for a replica that is down, and is down itself during the delete.
#[test]
#[ignore = "slow"]
fn tombstones_that_are_dropped_by_their_age_bring_back_what_a_hint_holds() {
    let plan = Plan { sloppy: true, tombstones_min_age_s: 5, compared_every_s: Some(5), ..plan(5) };
    provokes(Defect::TombstoneDroppedByAge, RESURRECTED, plan, async |scene| {
        let (primaries, fallbacks) = scene.primaries_and_others(KEY);
        scene.crash(primaries[0]).await;
        scene.settle().await;
        let written = scene.put("a", primaries[1], KEY).await;
        scene.settle().await;
        scene.cluster.crash(&fallbacks, false).await;
        scene.start(primaries[0]);
        scene.settle().await;
        scene.client("b", primaries[1]).delete(KEY, &written).await.expect("the delete is acknowledged");
        scene.settle().await;
        for fallback in fallbacks {
            scene.start(fallback);
        }
        scene.settle().await;
    });
}
