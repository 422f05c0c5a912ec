//! Zones and minorities are shed as single nodes are, but not for their load.

use std::time::Duration;

use futures_util::future::{join, join_all};
use serde_json::json;
use slipring_http::dynamodb::Operation;
use slipring_messages::health::WarningCode;
use slipring_messages::home::ChangeHome;
use slipring_metadata::TableChange;
use tokio::time::{Instant, sleep};

use super::sickness::{holds_in, seconds};
use crate::Plan;
use crate::liveness::requests::schema;
use crate::liveness::{Ward, steady_plan};
use crate::world::cluster::limits::Bottleneck;
use crate::world::receiver::TABLE;
use crate::world::sickness::{Ailment, Sickness};

/// The queue of a full network card, or else a fault.
const QUEUE: Ailment = Ailment::Delay { round_trip_ms: 300 };

/// Runs a script on nodes with one letter for each zone. The home is zone `a`.
fn holds_with_a_home(letters: &str, script: impl AsyncFnOnce(&mut Ward)) {
    let plan = Plan { nodes: letters.len(), ..steady_plan() }.in_zones(letters, 2);
    holds_in(
        &plan,
        |_| {},
        async |ward| {
            ward.stage.ask("operator", 0, [0; 16], &ChangeHome::to(["a", "b"])).await.unwrap().unwrap();
            script(ward).await;
        },
    );
}

impl Ward {
    /// Strikes the links between the first `count` nodes and all others.
    fn strike_uplink(&mut self, count: usize, ailment: Ailment) {
        for node in 0..count {
            for peer in count..self.cluster.count() {
                self.strike(Sickness { ailment, node, peer: Some(peer) });
            }
        }
    }

    fn sidelined(&self) -> Vec<usize> {
        (0..self.cluster.count()).filter(|node| self.is_sidelined(*node)).collect()
    }

    /// Returns whether the call has succeeded, and how long it has taken.
    async fn call(&self, node: usize, operation: Operation, body: String) -> (bool, Duration) {
        let began = Instant::now();
        let answer = self.cluster.api_ports().connect(node, 0).unwrap().call(operation, body).await;
        (matches!(answer, Some(Ok(_))), began.elapsed())
    }

    /// Writes 400 kB/s through the last node, whether or not the earlier writes have ended.
    async fn write_heavily(&self, time: Duration) {
        let put = async |number: u64| {
            sleep(Duration::from_millis(100 * number)).await;
            let body = large_put(TABLE, &format!("heavy{}", number % 10), 0);
            self.call(self.cluster.count() - 1, Operation::PutItem, body).await;
        };
        join_all((0..10 * time.as_secs()).map(put)).await;
    }
}

fn large_put(table: &str, shelf: &str, key: usize) -> String {
    let item = json!({ "shelf": { "S": shelf }, "key": { "S": key.to_string() }, "text": { "S": "x".repeat(40_000) } });
    json!({ "TableName": table, "Item": item }).to_string()
}

/// Eight clients write to one partition as fast as machines of 500 kB/s allow.
fn a_hot_partition_fills(bottleneck: Bottleneck, nodes: usize) {
    let plan = Plan { nodes, ..steady_plan() };
    holds_in(
        &plan,
        |cluster| drop(cluster.limit(bottleneck, 500_000)),
        async |ward| {
            ward.create("hot", TableChange::Create(schema("hot").with_leader())).await;
            sleep(seconds(8)).await;
            let end = Instant::now() + seconds(20);
            let client = async |number: usize| {
                let mut slowest = Duration::ZERO;
                while Instant::now() < end {
                    let (_, took) =
                        ward.call(number % nodes, Operation::PutItem, large_put("hot", "hot", number)).await;
                    slowest = slowest.max(took);
                    let diagnosis = ward.view(number % nodes).unwrap().diagnosis.clone();
                    assert!(diagnosis.nodes.is_empty() && ward.sidelined().is_empty(), "{diagnosis:?}");
                }
                assert!(slowest > Duration::from_millis(400), "a latency of {slowest:?} is no saturation");
            };
            join_all((0..8).map(client)).await;
        },
    );
}

#[test]
fn a_hot_partition_that_fills_a_network_card_sheds_no_node() {
    a_hot_partition_fills(Bottleneck::Links, 3);
}

#[test]
fn a_hot_partition_that_fills_three_disks_of_seven_sheds_no_node() {
    a_hot_partition_fills(Bottleneck::Disks, 7);
}

#[test]
fn a_slow_home_is_shed_and_named_and_leads_again_once_it_has_recovered() {
    holds_with_a_home("aabbcc", async |ward| {
        let others = [2, 3, 4, 5];
        ward.strike_uplink(2, Ailment::Delay { round_trip_ms: 800 });
        ward.clients.work(&others, seconds(20)).await;
        assert_eq!(ward.sidelined(), [0, 1], "{}", ward.timeline());
        let since = Instant::now();
        ward.expect_service(&others, seconds(5)).await;
        let mut latencies = Vec::from_iter(ward.clients.attempts_since(since).iter().map(|attempt| attempt.took));
        for node in others {
            let body = json!({ "TableName": TABLE }).to_string();
            let (is_described, took) = ward.call(node, Operation::DescribeTable, body).await;
            assert!(is_described);
            latencies.push(took);
        }
        assert!(
            latencies.iter().all(|took| *took < Duration::from_millis(400)),
            "some wait for the home: {latencies:?}"
        );
        for node in 0..6 {
            let mut warnings = ward.warnings(node).await;
            warnings.retain(|warning| matches!(warning.code, WarningCode::NodeSick | WarningCode::LinkSick));
            assert!(warnings.len() == 1 && warnings[0].message.starts_with("zone a (n0, n1) is sick"), "{warnings:?}");
        }
        ward.cure();
        ward.expect_service(&others, seconds(25)).await;
        assert!(ward.sidelined().is_empty(), "{}", ward.timeline());
    });
}

#[test]
fn a_zone_with_half_of_the_nodes_is_shed_if_it_loses_packets() {
    holds_with_a_home("aabc", async |ward| {
        ward.strike_uplink(2, Ailment::Loss { percent: 17 });
        ward.clients.work(&[2, 3], seconds(25)).await;
        assert_eq!(ward.sidelined(), [0, 1], "{}", ward.timeline());
    });
}

#[test]
fn three_slow_disks_of_seven_are_shed() {
    holds_with_a_home("aaabbcc", async |ward| {
        for node in 0..3 {
            ward.strike(Sickness { ailment: Ailment::SlowSyncs { added_ms: 1_500 }, node, peer: None });
        }
        ward.clients.work(&[3, 4, 5, 6], seconds(20)).await;
        assert_eq!(ward.sidelined(), [0, 1, 2], "{}", ward.timeline());
    });
}

#[test]
fn a_home_is_not_shed_for_a_delay_that_comes_with_a_heavy_load() {
    for (letters, count) in [("abc", 1), ("aabc", 2)] {
        holds_with_a_home(letters, async |ward| {
            sleep(seconds(8)).await;
            let epoch = ward.view(0).unwrap().topology.epoch();
            ward.strike_uplink(count, QUEUE);
            ward.write_heavily(seconds(15)).await;
            assert_eq!(ward.view(0).unwrap().topology.epoch(), epoch, "{}", ward.timeline());
        });
    }
}

#[test]
fn a_home_is_shed_for_a_delay_that_begins_under_a_steady_heavy_load() {
    for (letters, count) in [("abc", 1), ("aabc", 2)] {
        holds_with_a_home(letters, async |ward| {
            ward.write_heavily(seconds(8)).await;
            ward.strike_uplink(count, QUEUE);
            let looking = async {
                sleep(seconds(12)).await;
                ward.sidelined()
            };
            let ((), sidelined) = join(ward.write_heavily(seconds(12)), looking).await;
            assert_eq!(sidelined, Vec::from_iter(0..count), "{}", ward.timeline());
        });
    }
}
