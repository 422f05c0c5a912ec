//! A trigger while its node changes. The random runs with a stream add all other faults.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use slipring_http::dynamodb::Operation;
use slipring_item::TableName;
use slipring_messages::metadata::ChangeTables;
use slipring_messages::triggers::TriggerState;
use slipring_metadata::TableChange;
use slipring_system::boxed_task::spawn_boxed;
use tokio::time::sleep;

use super::{assert_holds, plan, seed};
use crate::checkers::replay::Replay;
use crate::workloads::streams::{StreamWorkload, TABLE};
use crate::world::receiver::Outage;
use crate::{Plan, Scene, StreamPlan, run_triggers};

fn trigger_plan(shards: u16) -> Plan {
    Plan { streams: Some(StreamPlan { shards, retention_s: 86_400, shard_lifetime_s: 2, is_alone: true }), ..plan(3) }
}

impl Scene {
    /// Creates the table, and makes the receiver reliable.
    async fn begin_trigger(&mut self) {
        self.cluster.receiver().unwrap().received.borrow_mut().failure_rate = 0.0;
        let workload = StreamWorkload::new(self.stage.clone(), self.cluster.api_ports(), &self.plan, 0).unwrap();
        assert!(workload.create().await);
        self.settle().await;
    }

    /// Returns the node that runs the trigger, by that node's own report.
    fn trigger_node(&self, asked: usize) -> usize {
        let report = self.cluster.metrics(asked).triggers.reports(0).remove(0);
        assert_eq!(report.state, TriggerState::Running);
        self.stage.roster.place(&report.node.unwrap()).unwrap()
    }

    /// Raises one counter through this node until the run is at rest, and returns the count.
    fn count_up(&self, node: usize) -> tokio::task::JoinHandle<u64> {
        let (port, at_rest) = (self.cluster.api_ports().connect(node, 0).unwrap(), self.stage.at_rest.clone());
        let update = json!({
            "TableName": TABLE,
            "Key": {"id": {"S": "counter"}},
            "UpdateExpression": "ADD n :one",
            "ExpressionAttributeValues": {":one": {"N": "1"}},
        });
        spawn_boxed(async move {
            let mut acknowledged = 0;
            while !at_rest.get() {
                acknowledged +=
                    u64::from(matches!(port.call(Operation::UpdateItem, update.to_string()).await, Some(Ok(_))));
                sleep(Duration::from_millis(150)).await;
            }
            acknowledged
        })
    }

    /// Returns how many records the receiver has got more than once.
    async fn expect_deliveries(&mut self, writer: tokio::task::JoinHandle<u64>) -> u64 {
        self.stage.at_rest.set(true);
        let acknowledged = writer.await.unwrap();
        self.wait(Duration::from_secs(25)).await;
        let receiver = self.cluster.receiver().unwrap();
        let received = receiver.received.borrow();
        assert_eq!(received.disorder, None);
        assert!(acknowledged > 10 && received.replay.records() >= acknowledged, "{acknowledged} were acknowledged");
        received.repeats
    }
}

#[test]
fn a_trigger_survives_the_crash_and_the_pause_of_its_node() {
    assert_holds(&trigger_plan(2), &async |scene: &mut Scene| {
        scene.begin_trigger().await;
        let first = scene.trigger_node(0);
        scene.crash(first).await;
        scene.settle().await;
        let second = scene.trigger_node((first + 1) % 3);
        let writer = scene.count_up(3 - first - second);
        scene.start(first);
        scene.settle().await;
        let third = scene.trigger_node(second);
        scene.pause(third, true);
        scene.settle().await;
        scene.pause(third, false);
        scene.settle().await;
        scene.expect_deliveries(writer).await;
    });
}

#[test]
fn a_trigger_that_moves_between_running_nodes_repeats_nothing() {
    assert_holds(&Plan { spares: 1, compared_every_s: Some(5), ..trigger_plan(1) }, &async |scene: &mut Scene| {
        scene.begin_trigger().await;
        assert!(scene.join(3).await);
        let first = scene.trigger_node(0);
        let other = (first + 1) % 3;
        let writer = scene.count_up(other);
        scene.wait(Duration::from_secs(2)).await;
        assert!(scene.leave(first).await);
        scene.wait(Duration::from_secs(2)).await;
        assert_ne!(scene.trigger_node(other), first);
        assert_eq!(scene.expect_deliveries(writer).await, 0);
    });
}

#[test]
fn every_record_is_accounted_for_through_the_faults_of_a_deployment() {
    for seed in (0..3).map(|at| 3 * seed() + at) {
        let report = run_triggers(seed).unwrap();
        assert_eq!(report.violations, [], "{}", report.explain());
        assert!(report.acknowledged > 100);
    }
}

#[test]
fn another_node_stands_in_while_the_leader_cannot_reach_the_receiver() {
    assert_holds(&trigger_plan(2), &async |scene: &mut Scene| {
        scene.begin_trigger().await;
        let leader = scene.trigger_node(0);
        let receiver = scene.cluster.receiver().unwrap();
        let writer = scene.count_up(leader);
        receiver.received.borrow_mut().outage = Some(Outage::CutOff(leader));
        scene.wait(Duration::from_secs(20)).await;
        assert_ne!(scene.trigger_node(leader), leader);
        assert!(receiver.received.borrow().replay.records() > 10);

        receiver.received.borrow_mut().outage = None;
        scene.wait(Duration::from_secs(5)).await;
        assert_eq!(scene.trigger_node(leader), leader);
        assert_eq!(scene.expect_deliveries(writer).await, 0);
    });
}

#[test]
fn the_calls_for_a_new_table_wait_for_those_of_its_dropped_namesake() {
    replace_table_during_calls(false);
}

#[test]
fn the_calls_for_a_new_table_wait_for_those_of_a_deleted_stream() {
    replace_table_during_calls(true);
}

fn replace_table_during_calls(deletes_stream: bool) {
    assert_holds(&trigger_plan(1), &async |scene: &mut Scene| {
        scene.begin_trigger().await;
        let receiver = scene.cluster.receiver().unwrap();
        receiver.received.borrow_mut().overlaps.compares_processes = true;
        receiver.received.borrow_mut().work = Duration::from_secs(12);
        let put = json!({"TableName": TABLE, "Item": {"id": {"S": "a"}}}).to_string();
        let mut nodes = BTreeSet::new();
        for _ in 0..5 {
            let port = scene.cluster.api_ports().connect(0, 0).unwrap();
            port.call(Operation::PutItem, put.clone()).await.unwrap().unwrap();
            while receiver.received.borrow().replay.records() == 0 {
                scene.wait(Duration::from_millis(200)).await;
            }
            nodes.insert(scene.trigger_node(0));
            receiver.received.borrow_mut().replay = Replay::default();
            let table = TableName::new(TABLE).unwrap();
            let deleted = port.view().streams_named(TABLE).pop().filter(|_| deletes_stream);
            let mut changes = TableChange::deleting_streams(&table, deleted.map(|(stream, _)| (stream, true)));
            changes.push(TableChange::Drop { table });
            let change = TableChange::Guarded { bindings: Vec::new(), changes };
            scene.ask(&ChangeTables { change }).await.unwrap();
            let workload = StreamWorkload::new(scene.stage.clone(), scene.cluster.api_ports(), &scene.plan, 0).unwrap();
            assert!(workload.create().await);
            scene.wait(Duration::from_secs(1)).await;
        }
        assert!(nodes.len() > 1, "the trigger has never moved");
        assert_eq!(receiver.received.borrow().disorder, None);
    });
}

#[test]
fn an_idle_trigger_reads_its_stream_once_a_minute() {
    assert_holds(&trigger_plan(1), &async |scene: &mut Scene| {
        scene.begin_trigger().await;
        let queries = |scene: &Scene| {
            let metrics = scene.cluster.metrics(scene.trigger_node(0)).render();
            let of_queries = metrics.lines().filter(|line| line.starts_with("slipring_requests_total{op=\"query\""));
            of_queries.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum::<u64>()
        };
        let before = queries(scene);
        scene.wait(Duration::from_secs(60)).await;
        assert_eq!(queries(scene) - before, 1);
    });
}
