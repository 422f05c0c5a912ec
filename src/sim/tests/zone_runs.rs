//! Tests the simulator's zones, and the check that ends a run with zones.

use std::time::Duration;

use tokio::time::Instant;

use super::{KEY, assert_holds, plan};
use crate::Seen;
use crate::zones::survival;

#[test]
fn a_zone_is_cut_off_and_returns_at_its_distance() {
    assert_holds(&plan(3).in_zones("abc", 100), &async |scene| {
        scene.isolate_zone("a");
        assert!(scene.client("inside", 0).put(KEY, &Seen::default()).await.is_none());
        scene.put("outside", 1, KEY).await;
        scene.return_zone("a");
        scene.settle().await;
        let began = Instant::now();
        scene.put("returned", 0, KEY).await;
        assert!(began.elapsed() >= Duration::from_millis(100));
    });
}

#[test]
fn the_check_fails_without_two_of_three_nodes() {
    assert_holds(&plan(3).in_zones("aab", 10), &async |scene| {
        let failure = survival::survive(&scene.plan, &mut scene.cluster, &scene.stage, "a").await.unwrap_err();
        assert!(failure.contains("is not read without it"), "{failure}");
    });
}

#[test]
fn the_check_spares_the_zone_that_a_warning_names() {
    assert_holds(&plan(3).in_zones("abb", 10), &async |scene| {
        for _ in 0..3 {
            assert!(survival::check(&scene.plan, &mut scene.cluster, &scene.stage, &mut scene.rng).await);
            scene.return_zone("a");
            scene.settle().await;
        }
    });
}
