//! A sick node is no worse than a dead one, and the cure does no harm.

use std::time::Duration;

use futures_util::future::join;
use slipring_config::Config;
use slipring_item::{TableName, TableSchema};
use slipring_messages::settings::ChangeSetting;
use slipring_metadata::{Setting, TableChange};
use slipring_storage::{ScanRange, Space, Storage as _};
use tokio::time::{Instant, sleep};

use super::seed;
use crate::liveness::clients::Load;
use crate::liveness::phase::{compare, expect_warnings};
use crate::liveness::{Ward, steady_plan};
use crate::world::cluster::Cluster;
use crate::world::receiver::TABLE;
use crate::world::sickness::{Ailment, Sickness};
use crate::world::virtual_time::in_virtual_time;
use crate::{Plan, run_liveness};

const ALL: [usize; 3] = [0, 1, 2];

/// This node is sick, but can still answer within the timeout.
const SLOW_NODE: Sickness = Sickness { ailment: Ailment::Delay { round_trip_ms: 240 }, node: 2, peer: None };

pub(super) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn holds(script: impl AsyncFnOnce(&mut Ward)) {
    holds_with(|_| {}, script);
}

fn holds_with(configure: fn(&mut Config), script: impl AsyncFnOnce(&mut Ward)) {
    holds_in(&steady_plan(), |cluster| cluster.configure(configure), script);
}

pub(super) fn holds_in(plan: &Plan, prepare: impl FnOnce(&mut Cluster), script: impl AsyncFnOnce(&mut Ward)) {
    let run = async {
        let mut ward = Ward::open_with(seed(), plan, prepare).await.unwrap();
        script(&mut ward).await;
        ward.close().await;
        assert!(ward.cluster.broken().is_empty(), "{:?}", ward.cluster.broken());
        assert!(ward.stage.history.borrow().violations().is_empty(), "{}", ward.timeline());
    };
    in_virtual_time(Box::pin(run)).unwrap();
}

impl Ward {
    pub(super) fn timeline(&self) -> String {
        let lines: Vec<String> = self.stage.trace.lines().iter().map(ToString::to_string).collect();
        lines.join("\n")
    }

    fn strike_all(&mut self, ailment: Ailment) {
        for node in ALL {
            self.strike(Sickness { ailment, node, peer: None });
        }
    }

    async fn shed(&mut self, sickness: Sickness) {
        self.strike(sickness);
        self.clients.work(&others(sickness.node), seconds(15)).await;
        assert!(self.is_sidelined(sickness.node), "{}", self.timeline());
    }

    pub(super) async fn expect_service(&self, nodes: &[usize], time: Duration) {
        let since = Instant::now();
        self.clients.work(nodes, time).await;
        let attempts = self.clients.attempts_since(since);
        assert!(attempts.len() > 30 && attempts.iter().all(|attempt| attempt.error.is_none()), "{}", self.timeline());
    }

    /// Checks that no node is shed or called sick under load. Returns the mean latency.
    async fn expect_no_shedding(&self, time: Duration) -> Duration {
        let since = Instant::now();
        let watching = async {
            while since.elapsed() < time {
                for node in ALL {
                    let diagnosis = self.view(node).unwrap().diagnosis.clone();
                    let is_trusted = diagnosis.nodes.is_empty() && !self.is_sidelined(node);
                    assert!(is_trusted, "n{node} after {:?}: {diagnosis:?}\n{}", since.elapsed(), self.timeline());
                }
                sleep(Duration::from_millis(100)).await;
            }
        };
        join(self.clients.work(&ALL, time), watching).await;
        let attempts = self.clients.attempts_since(since);
        attempts.iter().map(|attempt| attempt.took).sum::<Duration>() / u32::try_from(attempts.len()).unwrap()
    }

    fn records(&self, node: usize) -> usize {
        self.cluster.disk(node).storage.scan(Space::Records, ScanRange::all(), usize::MAX).unwrap().entries.len()
    }
}

fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

async fn expect_shedding(ward: &mut Ward, sickness: Sickness, within: Duration) {
    let comparison = compare(ward, sickness, seconds(10)).await;
    println!("{comparison}");
    assert!(comparison.shed_after.is_some_and(|time| time <= within), "{}", ward.timeline());
    assert!(comparison.beside_dead.iter().all(|attempt| attempt.error.is_none()), "{}", ward.timeline());
}

fn sheds_a_node(ailment: Ailment) {
    holds(async |ward| {
        let node = others(ward.metadata_leader().await.unwrap())[0];
        expect_shedding(ward, Sickness { ailment, node, peer: None }, seconds(10)).await;
    });
}

fn avoids_a_link(ailment: Ailment) {
    holds(async |ward| expect_shedding(ward, Sickness { ailment, node: 2, peer: Some(1) }, seconds(15)).await);
}

#[test]
fn a_node_with_slow_links_is_shed() {
    sheds_a_node(Ailment::Delay { round_trip_ms: 1_200 });
}

#[test]
fn a_node_that_loses_packets_is_shed() {
    sheds_a_node(Ailment::Loss { percent: 17 });
}

#[test]
fn a_node_with_little_bandwidth_is_shed() {
    sheds_a_node(Ailment::Bandwidth { bytes_per_s: 6_000 });
}

#[test]
fn a_node_with_little_bandwidth_is_shed_before_any_request_needs_it() {
    holds(async |ward| {
        ward.strike(Sickness { ailment: Ailment::Bandwidth { bytes_per_s: 20_000 }, node: 2, peer: None });
        sleep(seconds(25)).await;
        assert!(ward.is_sidelined(2), "{}", ward.timeline());
    });
}

#[test]
fn a_node_with_slow_syncs_is_shed() {
    sheds_a_node(Ailment::SlowSyncs { added_ms: 1_500 });
}

#[test]
fn a_node_with_slow_reads_is_shed() {
    sheds_a_node(Ailment::SlowReads { added_ms: 800 });
}

#[test]
fn a_node_with_little_cpu_is_shed() {
    sheds_a_node(Ailment::LittleCpu { pause_ms: 90 });
}

#[test]
fn a_flapping_node_stays_shed_after_its_second_outage() {
    let sickness = Sickness { ailment: Ailment::Flapping { down_ms: 3_000, up_ms: 14_000 }, node: 1, peer: None };
    holds(async |ward| expect_shedding(ward, sickness, seconds(22)).await);
}

#[test]
fn work_goes_round_a_slow_link() {
    avoids_a_link(Ailment::Delay { round_trip_ms: 1_200 });
}

#[test]
fn work_goes_round_a_flapping_link() {
    avoids_a_link(Ailment::Flapping { down_ms: 3_000, up_ms: 3_000 });
}

#[test]
fn a_sick_leader_of_the_metadata_hands_over() {
    holds(async |ward| {
        let node = ward.metadata_leader().await.unwrap();
        ward.shed(Sickness { node, ..SLOW_NODE }).await;
        assert_ne!(ward.metadata_leader().await.unwrap(), node);
    });
}

#[test]
fn a_sick_leader_of_the_metadata_hands_over_although_it_has_lost_a_peer() {
    holds(async |ward| {
        let node = ward.metadata_leader().await.unwrap();
        let healthy = others(node);
        ward.strike(Sickness { ailment: Ailment::Delay { round_trip_ms: 600 }, node, peer: None });
        ward.strike(Sickness { ailment: Ailment::Cut, node, peer: Some(healthy[0]) });
        ward.clients.work(&healthy, seconds(20)).await;
        assert_ne!(ward.metadata_leader().await, Some(node), "{}", ward.timeline());
        ward.expect_service(&healthy, seconds(5)).await;
    });
}

/// In this seed, the leader keeps the connections of its log, and loses those of its workers.
#[test]
#[ignore = "slow"]
fn a_leader_of_the_metadata_that_reaches_no_majority_steps_down() {
    let report = run_liveness(52_066).unwrap();
    assert_eq!(report.violations, [], "{}", report.explain());
}

/// In this seed, a node's bandwidth is almost enough.
#[test]
#[ignore = "slow"]
fn a_node_whose_links_are_congested_in_turn_is_shed() {
    let report = run_liveness(54_043).unwrap();
    assert_eq!(report.violations, [], "{}", report.explain());
}

#[test]
fn a_trigger_leaves_a_sick_node_and_delivers_everything() {
    holds(async |ward| {
        let runner = |ward: &Ward, asked: usize| {
            let report = ward.cluster.metrics(asked).triggers.reports(0).remove(0);
            ward.stage.roster.place(&report.node.unwrap()).unwrap()
        };
        ward.clients.work(&ALL, seconds(5)).await;
        let node = runner(ward, 0);
        ward.shed(Sickness { ailment: Ailment::Delay { round_trip_ms: 1_200 }, node, peer: None }).await;
        ward.clients.work(&others(node), seconds(15)).await;
        sleep(seconds(10)).await;
        assert_ne!(runner(ward, others(node)[0]), node);
        assert!(ward.delivered() >= ward.clients.acknowledged(TABLE).len() as u64);
    });
}

#[test]
fn evenly_slow_machines_shed_no_node() {
    let ailments = [
        Ailment::Delay { round_trip_ms: 300 },
        Ailment::Delay { round_trip_ms: 1_200 },
        Ailment::SlowSyncs { added_ms: 300 },
        Ailment::SlowReads { added_ms: 300 },
        Ailment::LittleCpu { pause_ms: 90 },
    ];
    for ailment in ailments {
        holds(async |ward| {
            ward.strike_all(ailment);
            let latency = ward.expect_no_shedding(seconds(30)).await;
            assert!(latency > Duration::from_millis(40), "{ailment:?} has left the latency at {latency:?}");
        });
    }
}

#[test]
fn a_saturated_cluster_sheds_no_node() {
    holds(async |ward| {
        ward.strike_all(Ailment::Bandwidth { bytes_per_s: 8_000 });
        ward.clients.load = Load { clients: 30, think_max_ms: 10, ..Load::LIGHT };
        let latency = ward.expect_no_shedding(seconds(30)).await;
        assert!(latency > Duration::from_millis(400), "a latency of {latency:?} is no saturation");
    });
}

/// The partition's leader fills its links, while the third link is nearly idle.
#[test]
fn a_hot_partition_sheds_no_node() {
    holds(async |ward| {
        ward.strike_all(Ailment::Bandwidth { bytes_per_s: 12_000 });
        ward.clients.load = Load { clients: 30, think_max_ms: 10, shelves: 1 };
        let latency = ward.expect_no_shedding(seconds(30)).await;
        assert!(latency > Duration::from_millis(400), "a latency of {latency:?} is no saturation");
    });
}

#[test]
fn distant_zones_shed_no_node() {
    holds(async |ward| {
        for (node, peer, round_trip_ms) in [(0, 1, 2), (1, 2, 30), (0, 2, 80)] {
            ward.strike(Sickness { ailment: Ailment::Delay { round_trip_ms }, node, peer: Some(peer) });
        }
        ward.expect_no_shedding(seconds(30)).await;
        assert!(ward.view(0).unwrap().diagnosis.links.is_empty());
    });
}

#[test]
fn a_shed_node_replicates_and_serves_when_another_dies() {
    holds(async |ward| {
        ward.shed(SLOW_NODE).await;
        let (stored, written) = (ward.records(2), ward.clients.acknowledged(TABLE).len());
        ward.expect_service(&[0, 1], seconds(3)).await;
        sleep(seconds(1)).await;
        assert!(ward.records(2) - stored >= ward.clients.acknowledged(TABLE).len() - written);
        ward.kill(1).await;
        // The dead node may have led the metadata, and its partitions need new leaders.
        ward.clients.work(&[0], seconds(5)).await;
        ward.expect_service(&[0], seconds(10)).await;
    });
}

#[test]
fn a_shed_node_still_orders_the_writes_of_a_table_with_one_replica() {
    holds(async |ward| {
        let name = TableName::new("single").unwrap();
        let table = TableSchema { name, n: Some(1), r: Some(1), w: Some(1), ..TableSchema::kv() };
        ward.create("single", TableChange::Create(table)).await;
        ward.shed(SLOW_NODE).await;
        let view = ward.view(0).unwrap();
        assert!(view.ring().partition_ids().all(|partition| view.sequencer(partition, view.table("single")).is_some()));
    });
}

#[test]
fn a_healed_node_leads_again() {
    holds(async |ward| {
        ward.shed(SLOW_NODE).await;
        ward.cure();
        ward.expect_service(&[0, 1], seconds(30)).await;
        ward.expect_no_shedding(seconds(3)).await;
    });
}

#[test]
fn a_node_that_takes_itself_for_well_stays_shed_until_the_leader_agrees() {
    holds(async |ward| {
        ward.kill(SLOW_NODE.node).await;
        ward.cluster.configure(|config| config.failure_detection.shed_sick_nodes = false);
        sleep(seconds(5)).await;
        ward.cluster.start(SLOW_NODE.node);
        ward.clients.work(&[0, 1], seconds(15)).await;
        ward.shed(SLOW_NODE).await;
        let epoch = ward.view(0).unwrap().topology.epoch();
        ward.clients.work(&[0, 1], seconds(35)).await;
        assert_eq!(ward.view(0).unwrap().topology.epoch(), epoch, "{}", ward.timeline());
        ward.cure();
        ward.expect_service(&[0, 1], seconds(30)).await;
        assert!(!ward.is_sidelined(SLOW_NODE.node), "{}", ward.timeline());
    });
}

#[test]
fn shedding_is_turned_off_and_on_while_a_node_is_sick() {
    holds(async |ward| {
        let name = Setting::SHED_SICK_NODES.name;
        ward.shed(SLOW_NODE).await;
        ward.ask(0, &ChangeSetting::set(name, "false")).await.unwrap();
        ward.clients.work(&[0, 1], seconds(30)).await;
        assert!(!ward.is_sidelined(SLOW_NODE.node), "{}", ward.timeline());
        ward.ask(0, &ChangeSetting::reset(name)).await.unwrap();
        ward.clients.work(&[0, 1], seconds(15)).await;
        assert!(ward.is_sidelined(SLOW_NODE.node), "{}", ward.timeline());
    });
}

#[test]
fn with_shedding_turned_off_a_sick_node_is_only_named() {
    let turn_off = |config: &mut Config| config.failure_detection.shed_sick_nodes = false;
    holds_with(turn_off, async |ward| {
        ward.strike(SLOW_NODE);
        ward.clients.work(&[0, 1], seconds(20)).await;
        assert!(!ward.is_sidelined(2));
        expect_warnings(ward, SLOW_NODE, &ALL).await;
    });
}

#[test]
#[ignore = "slow"]
fn the_liveness_phase_of_a_seed_holds_and_repeats_itself() {
    let report = run_liveness(seed()).unwrap();
    assert_eq!(report.violations, [], "{}", report.explain());
    assert!(report.acknowledged > 50, "the phase proves little");
    assert_eq!(report.trace_hash, run_liveness(seed()).unwrap().trace_hash);
}
