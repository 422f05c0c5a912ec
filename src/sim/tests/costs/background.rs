//! The costs of the work that no request waits for.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{join_all, select};
use futures_util::{StreamExt as _, stream};
use serde_json::{Value as Json, json};
use slipring_dynamo::ring::topology::Phase;
use slipring_http::dynamodb::Operation;
use slipring_messages::ring::{CommitPlan, DescribePlan, StageNode};
use slipring_metrics::Metrics;
use slipring_storage::{ScanRange, Space, Storage as _};
use tokio::time::{Instant, sleep, timeout};

use super::{TABLE, key, measure, plan, rest, spread, with};
use crate::{Plan, Scene};

/// Returns the time that a counter takes from its first step until it has reached `total`.
async fn time_to_count(scene: &Scene, counter: fn(&Metrics) -> u64, total: u64) -> Duration {
    let mut began = Instant::now();
    let deadline = began + Duration::from_secs(60);
    while scene.total(counter) < total {
        assert!(Instant::now() < deadline, "only {} of {total}", scene.total(counter));
        if scene.total(counter) == 0 {
            began = Instant::now();
        }
        sleep(Duration::from_millis(10)).await;
    }
    began.elapsed()
}

fn stored_records(scene: &Scene) -> usize {
    scene.cluster.disk(0).storage.scan(Space::Records, ScanRange::all(), usize::MAX).unwrap().entries.len()
}

async fn turn_expiry_on(scene: &Scene) {
    let expiry = json!({"Enabled": true, "AttributeName": "until"});
    scene.call(Operation::UpdateTimeToLive, json!({"TableName": TABLE, "TimeToLiveSpecification": expiry})).await;
}

/// Returns how many seconds the plan estimates.
async fn begin_join(scene: &mut Scene) -> u64 {
    let address = scene.stage.addresses[3].clone();
    scene.ask(&StageNode { address, replaces: None }).await.unwrap();
    let plan = scene.ask(&DescribePlan).await.unwrap();
    scene.ask(&CommitPlan { planned_at: plan.planned_at }).await.unwrap();
    plan.seconds
}

fn is_moving(scene: &Scene) -> bool {
    scene.stage.roster.newest().topology().transition().is_some()
}

#[test]
fn finished_transactions_cost_an_idle_cluster_nothing() {
    measure(&plan(4), async |scene| {
        scene.create_table("others", json!({})).await;
        let before = scene.idle_cost().await;
        scene.transact(0..200).await;
        rest().await;
        let after = scene.idle_cost().await;
        assert!(after.bytes_sent < before.bytes_sent * 12 / 10 && after.records_read == 0, "{before:?}, {after:?}");
    });
}

#[test]
fn expiry_deletes_many_items_at_once_and_reads_no_others() {
    measure(&plan(4), async |scene| {
        let now_s = scene.cluster.clock(0).wall()() / 1_000;
        let until = |time: u64| move |key| with(key, &json!({"until": {"N": time.to_string()}}));
        scene.fill(TABLE, spread(0..100).map(until(now_s + 86_400))).await;
        scene.fill(TABLE, spread(100..1_000).map(until(now_s - 60))).await;
        turn_expiry_on(scene).await;
        let took = time_to_count(scene, |metrics| metrics.garbage.items_expired.get(), 900).await;
        assert!(took < Duration::from_secs(8), "{took:?}");
        rest().await;
        assert_eq!(scene.idle_cost().await.records_read, 0);
        assert_eq!(scene.call(Operation::Scan, json!({"TableName": TABLE})).await["Count"], 100);
    });
}

#[test]
fn items_expire_on_disks_that_are_too_full_for_their_list() {
    measure(&plan(4), async |scene| {
        let until = json!({"until": {"N": (scene.cluster.clock(0).wall()() / 1_000 - 60).to_string()}});
        scene.fill(TABLE, spread(0..30).map(|key| with(key, &until))).await;
        rest().await;
        (0..3).for_each(|node| scene.fill_disk(node, true));
        let meter = scene.meter();
        turn_expiry_on(scene).await;
        time_to_count(scene, |metrics| metrics.garbage.items_expired.get(), 30).await;
        assert!(meter(scene).syncs < 300, "{:?}", meter(scene));
        (0..3).for_each(|node| scene.fill_disk(node, false));
    });
}

#[test]
fn dropping_a_table_reads_no_other() {
    measure(&plan(4), async |scene| {
        scene.create_table("others", json!({})).await;
        scene.fill("others", spread(0..200)).await;
        scene.fill(TABLE, spread(0..100)).await;
        rest().await;
        let meter = scene.meter();
        scene.call(Operation::DeleteTable, json!({"TableName": TABLE})).await;
        scene.idle_cost().await;
        assert_eq!((stored_records(scene), meter(scene).records_read), (200, 3 * 100));
    });
}

#[test]
fn a_node_catches_up_without_reading_the_tables_that_nobody_wrote() {
    measure(&Plan { hints_max_bytes: 1, ..plan(4) }, async |scene| {
        for table in ["archive", "others"] {
            scene.create_table(table, json!({})).await;
            scene.fill(table, spread(0..500)).await;
        }
        rest().await;
        scene.crash(2).await;
        scene.settle().await;
        scene.fill(TABLE, spread(0..20)).await;
        rest().await;
        scene.start(2);
        let meter = scene.meter();
        scene.settle().await;
        scene.fill(TABLE, spread(20..40)).await;
        scene.idle_cost().await;
        assert!(scene.total(|metrics| metrics.repair.keys_repaired.get()) >= 20);
        assert!(meter(scene).records_read < 500, "{:?}", meter(scene));
    });
}

#[test]
fn a_join_copies_many_records_in_each_round_trip_and_sync() {
    measure(&Plan { spares: 1, ..plan(4) }, async |scene| {
        scene.fill(TABLE, spread(0..2_000)).await;
        rest().await;
        let meter = scene.meter();
        begin_join(scene).await;
        let took = time_to_count(scene, |metrics| metrics.repair.keys_repaired.get(), 1_400).await;
        assert!(took < Duration::from_secs(4) && meter(scene).syncs < 200, "{took:?}, {:?}", meter(scene));
        scene.settle().await;
        assert!(!is_moving(scene));
    });
}

#[test]
fn the_partitions_of_a_long_move_arrive_while_others_are_copied() {
    measure(&Plan { spares: 1, ..plan(32) }, async |scene| {
        scene.cluster.configure(|config| config.anti_entropy.records_per_s = 10);
        scene.restart_all().await;
        scene.fill(TABLE, spread(0..600)).await;
        rest().await;
        begin_join(scene).await;
        let copying =
            |scene: &Scene| scene.stage.roster.newest().topology().transition().unwrap().count(Phase::Copying);
        let all = copying(scene);
        time_to_count(scene, |metrics| metrics.repair.keys_repaired.get(), 350).await;
        assert!(copying(scene) + 5 < all, "{} of {all}", copying(scene));
        scene.wait(Duration::from_secs(40)).await;
    });
}

/// Writes during a join, and counts the takeovers between two writes.
fn join_beside(tables: u32) {
    measure(&Plan { spares: 1, ..plan(16) }, async |scene| {
        let add_table = async |number| {
            let table = format!("table{number}");
            scene.create_table(&table, json!({})).await;
            scene.fill(&table, spread(number..number + 1_000_u32.div_ceil(tables))).await;
        };
        let existing = scene.stage.roster.newest().tables().len() as u32;
        stream::iter(existing..tables).for_each_concurrent(50, add_table).await;
        rest().await;
        let takeovers = |scene: &Scene| scene.total(|metrics| metrics.leaders.takeovers.get());
        let mut seen = vec![takeovers(scene)];
        begin_join(scene).await;
        while is_moving(scene) {
            assert!(seen.len() < 2_000, "the move does not end");
            scene.call(Operation::PutItem, json!({"TableName": TABLE, "Item": key(seen.len(), 0)})).await;
            seen.push(takeovers(scene));
        }
        let together = seen.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(together.clone().sum::<u64>() > 400 && together.max() <= Some(200), "{seen:?}");
    });
}

#[test]
fn a_join_takes_over_few_logs_at_a_time() {
    join_beside(80);
}

#[test]
#[ignore = "slow"]
fn a_join_beside_the_most_tables_takes_over_no_more_at_a_time() {
    join_beside(2_500);
}

/// Counts the nodes on which repair and the other background work have slowed down.
fn yielding_nodes(scene: &Scene) -> u64 {
    scene.total(|metrics| u64::from(metrics.load.yielding.get() > 0 && metrics.repair.speed_percent.get() <= 50))
}

#[test]
fn background_work_yields_on_all_nodes_that_work_for_the_clients_of_one() {
    measure(&plan(4), async |scene| {
        let put = json!({"TableName": TABLE, "Item": key(0, 0)});
        let scan = json!({"TableName": TABLE, "ConsistentRead": true});
        for (operation, request, replicas) in [(Operation::PutItem, put, 3), (Operation::Scan, scan, 2)] {
            let until = Instant::now() + Duration::from_secs(4);
            while Instant::now() < until {
                join_all((0..4).map(|_| scene.call_at(0, operation, &request))).await;
            }
            assert!(yielding_nodes(scene) >= replicas, "{operation:?}: {}", yielding_nodes(scene));
            sleep(Duration::from_secs(8)).await;
            assert_eq!(scene.total(|metrics| metrics.repair.speed_percent.get().cast_unsigned()), 3 * 100);
            assert_eq!(scene.total(|metrics| u64::from(metrics.load.yielding.get() > 0)), 0);
        }
    });
}

#[test]
fn hints_reach_their_rate_at_a_distance_while_clients_are_served() {
    measure(&plan(4), async |scene| {
        scene.cluster.configure(|config| config.hinted_handoff.rate_min = 1_000);
        scene.restart_all().await;
        scene.crash(2).await;
        scene.settle().await;
        scene.fill(TABLE, spread(0..600)).await;
        scene.settle().await;
        let read = json!({"RequestItems": {TABLE: {"Keys": Json::from_iter(spread(0..5)), "ConsistentRead": true}}});
        let keep_reading = async |scene: &Scene| -> Duration {
            loop {
                join_all((0..2).map(|node| scene.call_at(node, Operation::BatchGetItem, &read))).await;
            }
        };
        // The nodes notice their clients only after a while.
        let _ = timeout(Duration::from_secs(3), keep_reading(scene)).await;
        scene.start(2);
        let clients = pin!(keep_reading(scene));
        let handoff = pin!(time_to_count(scene, |metrics| metrics.hints_delivered.get(), 600));
        let (took, _) = select(handoff, clients).await.factor_first();
        assert!(took < Duration::from_secs(2), "{took:?}");
    });
}

#[test]
fn the_estimate_of_a_move_follows_the_rate_of_small_items() {
    measure(&Plan { spares: 1, ..plan(4) }, async |scene| {
        scene.cluster.configure(|config| config.anti_entropy.records_per_s = 50);
        scene.restart_all().await;
        scene.fill(TABLE, spread(0..200)).await;
        rest().await;
        assert_eq!(begin_join(scene).await, 3);
        scene.wait(Duration::from_secs(30)).await;
    });
}
