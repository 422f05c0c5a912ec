//! Actors that speak to other nodes get a link to a member that joins, and lose it when it leaves.

use std::time::Duration;

use slipring_messages::client::Put;
use slipring_messages::repair::DescribeRepair;

use super::{key, name, put, run, strict_cluster};
use crate::{Plan, Scene};

const NEW: usize = 3;

/// The script gets a key whose primaries include node 0 and the new member.
fn after_a_join(script: impl AsyncFn(&mut Scene, &str)) {
    run(&Plan { spares: 1, compared_every_s: Some(30), ..strict_cluster(3) }, async |scene| {
        assert!(scene.join(NEW).await);
        scene.settle().await;
        let is_shared = |key: &String| [0, NEW].iter().all(|node| scene.placement(key).0.contains(node));
        let shared = (0..100).map(key).find(is_shared).unwrap();
        script(scene, &shared).await;
    });
}

#[test]
fn a_coordinator_writes_to_a_new_member() {
    after_a_join(async |scene, key| {
        scene.write(0, Put { w: Some(3), ..put(key, "v") }).await.unwrap();
        assert!(scene.holds(NEW, key));
    });
}

#[test]
fn hints_are_delivered_to_a_new_member() {
    after_a_join(async |scene, key| {
        scene.take_down(&[NEW]).await;
        scene.write(0, put(key, "v")).await.unwrap();
        scene.settle().await;
        assert_eq!(scene.hints(&[0, 1, 2]).await, 1);
        scene.restart(&[NEW]).await;
        assert_eq!(scene.hints(&[0, 1, 2]).await, 0);
        assert!(scene.holds(NEW, key));
    });
}

#[test]
fn anti_entropy_includes_a_new_member_and_omits_a_departed_one() {
    after_a_join(async |scene, _| {
        scene.wait(Duration::from_secs(60)).await;
        let peers = scene.operate(0, DescribeRepair).await.peers;
        let new = peers.iter().find(|peer| peer.peer == name(NEW)).unwrap();
        assert!(new.ranges > 0 && new.verified == new.ranges, "{new:?}");
        assert!(scene.leave(NEW).await);
        scene.settle().await;
        assert!(scene.operate(0, DescribeRepair).await.peers.iter().all(|peer| peer.peer != name(NEW)));
    });
}
