//! Reads go around a replica that is slow.

use slipring_config::ReadOrder;
use slipring_messages::client::Put;
use tokio::time::{Instant, sleep};

use super::{KEY, LINK_DELAY, REQUEST_TIMEOUT, cluster, get, key, put, run, strict_cluster};
use crate::Scene;

const KEYS: usize = 20;

fn run_with_items(nodes: usize, reads: ReadOrder, script: impl AsyncFn(&mut Scene)) {
    run(&cluster(nodes), async |scene| {
        scene.reconfigure(|config| config.routing.reads = reads).await;
        scene.write_keys(0, KEYS).await;
        script(scene).await;
    });
}

/// Counts those of `count` reads at node 0, one after another, that have waited for a slow replica.
async fn slow_reads(scene: &Scene, count: usize) -> usize {
    let mut slow = 0;
    for number in (0..KEYS).cycle().take(count) {
        let began = Instant::now();
        assert_eq!(scene.read(0, get(&key(number), 2)).await.unwrap(), ["v"]);
        slow += usize::from(began.elapsed() > LINK_DELAY * 3);
    }
    slow
}

#[test]
fn a_slow_replica_is_read_rarely_and_again_once_it_is_quick() {
    run_with_items(5, ReadOrder::Fastest, async |scene| {
        scene.slow_down(0, 3, 10);
        slow_reads(scene, 100).await;
        let slow = slow_reads(scene, 1_000).await;
        assert!(slow <= 10, "{slow} of 1000 reads have waited for it");
        assert!(scene.cluster.metrics(0).render().contains("slipring_replica_passed_over_total{peer=\"n3\"}"));

        scene.heal();
        slow_reads(scene, 3_000).await;
        scene.slow_down(0, 3, 10);
        assert!(slow_reads(scene, 20).await >= 1, "it is asked like the others again");
    });
}

#[test]
fn reads_at_random_meet_a_slow_replica_all_the_time() {
    run_with_items(5, ReadOrder::Random, async |scene| {
        scene.slow_down(0, 3, 10);
        slow_reads(scene, 100).await;
        let slow = slow_reads(scene, 1_000).await;
        assert!(slow >= 100, "only {slow} of 1000 reads have waited for it");
    });
}

#[test]
fn reads_that_arrive_together_choose_the_same_replicas() {
    for reads in [ReadOrder::Fastest, ReadOrder::Random] {
        run_with_items(3, reads, async |scene| {
            let routing = &scene.cluster.metrics(0).routing;
            let choices = || routing.nearest_first.get() + routing.other_first.get();
            let before = choices();
            for round in 1..=50 {
                let gets = (0..KEYS).map(|number| get(&key(number), 2));
                assert!(scene.get_together(0, gets.collect()).await.iter().all(Result::is_ok));
                assert_eq!(choices() - before, round);
            }
            assert!(routing.nearest_first.get() > 0 && routing.other_first.get() > 0, "no replica is the only choice");
        });
    }
}

#[test]
fn few_reads_meet_a_replica_that_hangs_even_before_the_first_timeout() {
    run_with_items(5, ReadOrder::Fastest, async |scene| {
        slow_reads(scene, 200).await;
        scene.cut(0, 3);
        let began = Instant::now();
        let slow = slow_reads(scene, 200).await;
        assert!(began.elapsed() < REQUEST_TIMEOUT);
        assert!((1..=3).contains(&slow), "{slow} reads have waited for it");
    });
}

#[test]
fn a_read_sees_the_latest_write_whichever_replicas_it_asks() {
    for reads in [ReadOrder::Fastest, ReadOrder::Random] {
        run(&strict_cluster(5), async |scene| {
            scene.reconfigure(|config| config.routing.reads = reads).await;
            let (primaries, _) = scene.placement(KEY);
            let mut context = None;
            for round in 0..60 {
                // Each write misses one of the primaries.
                let writer = primaries[round % 3];
                scene.cut(writer, primaries[(round + 1) % 3]);
                let reply = scene.write(writer, Put { context, ..put(KEY, &round.to_string()) }).await.unwrap();
                context = Some(reply.context);
                for node in 0..5 {
                    assert_eq!(scene.read(node, get(KEY, 2)).await.unwrap(), [round.to_string()], "n{node}");
                }
                scene.heal();
                sleep(LINK_DELAY * 3).await;
            }
        });
    }
}
