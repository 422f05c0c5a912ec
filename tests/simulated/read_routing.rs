//! Reads go around a replica that is slow: real actors in virtual time, coordinators by themselves
//! and whole clusters.

use std::path::Path;
use std::time::Duration;

use crate::virtual_cluster::{LINK_DELAY, Link, VirtualCluster, on_one_thread, values};
use slipring::config::ReadOrder;
use slipring::item::TableSchema;
use slipring::messages::TraceId;
use slipring::messages::client::Get;
use slipring::sim::experiment::{Experiment, Findings, Panel, Subject, Trial};
use tokio::time::{Instant, sleep};

const KEYS: usize = 20;

fn get(number: usize) -> Get {
    let key = TableSchema::kv().key_from_text(&format!("key-{number}"), None).expect("a key").to_bytes();
    Get { trace: TraceId::default(), table: "kv".to_owned(), key, r: Some(2), timeout_ms: None }
}

async fn cluster_with_items(nodes: usize, reads: ReadOrder) -> VirtualCluster {
    let mut cluster = VirtualCluster::start(nodes, (3, 2, 3), true);
    cluster.choose(reads);
    for number in 0..KEYS {
        cluster.put(0, &format!("key-{number}"), &number.to_string(), None).await.expect("a put");
    }
    cluster
}

/// How many of `count` reads at node 0, one after another, took longer than reads of quick replicas
/// do.
async fn slow_reads(cluster: &VirtualCluster, count: usize) -> usize {
    let mut slow = 0;
    for number in (0..KEYS).cycle().take(count) {
        let began = Instant::now();
        let found = cluster.get(0, &format!("key-{number}"), 2).await.expect("a get");
        assert_eq!(values(&found), [number.to_string()]);
        slow += usize::from(began.elapsed() > LINK_DELAY * 3);
    }
    slow
}

#[tokio::test(start_paused = true)]
async fn a_slow_replica_is_read_rarely_and_again_once_it_is_quick() {
    on_one_thread(async {
        let cluster = cluster_with_items(5, ReadOrder::Fastest).await;
        cluster.link(0, 3, Link::Slow(20));
        slow_reads(&cluster, 100).await;
        let slow = slow_reads(&cluster, 1_000).await;
        assert!(slow <= 10, "{slow} of 1000 reads have waited for it");
        let asked = cluster.metrics.render();
        assert!(asked.contains("slipring_replica_passed_over_total{peer=\"n3\"}"), "{asked}");

        cluster.link(0, 3, Link::Up);
        slow_reads(&cluster, 3_000).await;
        cluster.link(0, 3, Link::Slow(20));
        let slow = slow_reads(&cluster, 20).await;
        assert!(slow >= 1, "it is asked again like the others: some read meets that it has become slow");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn reads_at_random_meet_a_slow_replica_all_the_time() {
    on_one_thread(async {
        let cluster = cluster_with_items(5, ReadOrder::Random).await;
        cluster.link(0, 3, Link::Slow(20));
        slow_reads(&cluster, 100).await;
        let slow = slow_reads(&cluster, 1_000).await;
        assert!(slow >= 100, "only {slow} of 1000 reads have waited for it");
    })
    .await;
}

/// Reads that came together are one choice: they ask one other replica, not each its own.
#[tokio::test(start_paused = true)]
async fn reads_that_came_together_choose_the_same_replicas() {
    on_one_thread(async {
        for reads in [ReadOrder::Fastest, ReadOrder::Random] {
            let cluster = cluster_with_items(3, reads).await;
            let routing = &cluster.metrics.routing;
            let choices = || routing.nearest_first.get() + routing.other_first.get();
            let before = choices();
            for round in 1..=50 {
                for answer in cluster.get_together(0, (0..KEYS).map(get).collect()).await {
                    answer.expect("a get");
                }
                assert_eq!(choices() - before, round);
            }
            assert!(routing.nearest_first.get() > 0 && routing.other_first.get() > 0, "no replica is the only choice");
        }
    })
    .await;
}

/// A replica that hangs is found by silence: the reads after those that met it go elsewhere, long
/// before any time-out.
#[tokio::test(start_paused = true)]
async fn a_replica_that_hangs_is_met_by_few_reads_before_the_first_time_out() {
    on_one_thread(async {
        let cluster = cluster_with_items(5, ReadOrder::Fastest).await;
        slow_reads(&cluster, 200).await;
        cluster.link(0, 3, Link::Silent);
        let began = Instant::now();
        let slow = slow_reads(&cluster, 200).await;
        assert!(began.elapsed() < Duration::from_millis(1_900), "no request has timed out yet");
        assert!((1..=3).contains(&slow), "{slow} reads have waited for it");
    })
    .await;
}

/// What a read sees does not depend on whom it asks: every write that W replicas hold is seen by R
/// others.
#[tokio::test(start_paused = true)]
async fn a_read_sees_what_was_written_whomever_it_asks() {
    on_one_thread(async {
        for reads in [ReadOrder::Fastest, ReadOrder::Random] {
            let mut cluster = VirtualCluster::start(5, (3, 2, 2), false);
            cluster.choose(reads);
            let mut context = None;
            for round in 0..60 {
                // Each write misses one of its primaries, and reads like the others least that miss
                // it.
                let primaries = cluster.primaries("k");
                let (missed, writer) = (primaries[round % 3], primaries[(round + 1) % 3]);
                cluster.link(writer, missed, Link::Down);
                context = Some(cluster.put(writer, "k", &round.to_string(), context).await.expect("a put").context);
                cluster.link(writer, missed, Link::Up);
                for at in 0..5 {
                    let found = cluster.get(at, "k", 2).await.expect("a get");
                    assert_eq!(values(&found), [round.to_string()], "{reads:?}, asked n{at}");
                }
                sleep(LINK_DELAY * 3).await;
            }
        }
    })
    .await;
}

fn measure(cases: &[&str], requests_max: usize, seed: u64) -> Vec<Trial> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/experiments/routing.toml");
    let mut experiment =
        Experiment::load(&path).unwrap_or_else(|problems| panic!("{problems}")).shortened(requests_max);
    let Subject::Cluster { cases: all, .. } = &mut experiment.subject else { panic!("clusters") };
    all.retain(|case| cases.contains(&case.name.as_str()));
    assert_eq!(all.len(), cases.len());
    let Findings::Trials(trials) = experiment.run(seed).expect("a run").findings else { panic!("trials") };
    assert!(trials.iter().all(|trial| trial.get.failed + trial.put.failed == 0));
    trials
}

/// The published experiment: five nodes, one ten times slower. With the choice at random it hurts,
/// with the fastest it hardly does.
#[test]
#[ignore = "slow"]
fn one_slow_node_of_five_does_not_double_the_99th_percentile_of_gets() {
    let trials = measure(
        &[
            "all alike, fastest",
            "slow processor, fastest",
            "slow processor, random",
            "slow links, fastest",
            "slow links, random",
        ],
        10_000,
        1,
    );
    let p99s: Vec<f64> = trials.iter().map(|trial| trial.quantity(Panel::GetP99)).collect();
    let [healthy, fastest, random, far_fastest, far_random] = p99s[..] else { panic!("five cases") };
    assert!(fastest <= 2.0 * healthy && far_fastest <= 2.0 * healthy, "{p99s:?} ms");
    assert!(random > 2.0 * healthy && far_random > 2.0 * healthy, "routing off shows nothing: {p99s:?} ms");
}

/// Over so many seeds.
const EVEN_RUNS: u64 = 6;

/// Where there are queues, knowing them is worth something; where there are none, it costs nothing
/// that chance would not explain.
#[test]
#[ignore = "slow"]
fn equal_nodes_answer_no_fewer_reads_than_at_random() {
    let cases =
        ["all alike, fastest", "all alike, random", "all alike and busy, fastest", "all alike and busy, random"];
    // How uneven one run is, is mostly chance: about 0.02 from seed to seed.
    let runs: Vec<Vec<Trial>> = (1..=EVEN_RUNS).map(|seed| measure(&cases, 4_000, seed)).collect();
    let mean = |case: usize, of: &dyn Fn(&Trial) -> f64| {
        runs.iter().map(|run| of(&run[case])).sum::<f64>() / runs.len() as f64
    };
    let rates: Vec<f64> = (0..cases.len()).map(|case| mean(case, &|trial| trial.quantity(Panel::GetRate))).collect();
    assert!(rates[0] >= 0.99 * rates[1], "without queues: {rates:?} gets per second");
    assert!(rates[2] >= rates[3], "with queues: {rates:?} gets per second");
    for case in [0, 2] {
        let [fastest, random] = [case, case + 1].map(|case| mean(case, &|trial| trial.busiest()));
        assert!(fastest <= random + 0.01, "the load is as even as chance makes it: {fastest} against {random}");
    }
}
