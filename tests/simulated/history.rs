//! A node records its requests and the cluster's events before an operator asks for them.

use std::time::Duration;

use serde_json::Value;
use slipring_dynamo::history::intervals::Period;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::history::{ReadHistory, ReadKeptHistories, ReadSlowRequests, SlowRequest};
use slipring_sim::{Plan, Scene, Seen};

use crate::seeded::play;

/// Longer than the time between two readings of the meters.
const A_READING: Duration = Duration::from_secs(3);

fn calm(nodes: usize) -> Plan {
    Plan { nodes, n: 3, r: 2, w: 2, faults: Vec::new(), ..Plan::drawn_from(0).without_moves() }
}

async fn put_five(scene: &mut Scene, prefix: &str) {
    let mut writer = scene.client("writer", 0);
    for number in 0..5 {
        writer.put(&format!("{prefix}-{number}"), &Seen::default()).await.expect("it is written");
    }
}

/// Returns the last five minutes as JSON, because the fields are private.
async fn history_of(scene: &mut Scene, node: usize) -> Value {
    let reply = scene.client("operator", node).ask(&ReadHistory::default()).await;
    serde_json::to_value(reply.expect("it is sent").expect("it is answered")).expect("JSON")
}

fn puts_in(history: &Value) -> u64 {
    let totals = history["totals"].as_array().expect("a list");
    let puts = totals.iter().filter(|total| total[0]["kind"]["operation"] == "put");
    puts.map(|total| total[1]["requests"].as_u64().expect("a count")).sum()
}

fn node_events_in(history: &Value) -> Vec<&str> {
    let events = history["events"].as_array().expect("a list");
    let of_nodes = events.iter().filter(|event| event["kind"] == "node");
    of_nodes.map(|event| event["text"].as_str().expect("a sentence")).collect()
}

#[test]
fn a_crash_is_recorded_once_and_each_request_only_by_its_coordinator() {
    let ending = play(&calm(3), async |scene: &mut Scene| {
        put_five(scene, "before").await;
        scene.crash(2).await;
        scene.settle().await;
        put_five(scene, "meanwhile").await;
        scene.start(2);
        scene.settle().await;
        scene.wait(A_READING).await;

        let history = history_of(scene, 0).await;
        assert_eq!(puts_in(&history), 10);
        let expected = ["node `n0` started", "node `n2` became unreachable", "node `n2` is reachable again"];
        assert_eq!(node_events_in(&history), expected);
        assert_eq!(puts_in(&history_of(scene, 1).await), 0);
        assert_eq!(node_events_in(&history_of(scene, 2).await), ["node `n2` started"; 2]);
    });
    assert_eq!(ending.expect("a run").violations, []);
}

#[test]
fn two_other_members_keep_the_requests_of_a_node_that_has_crashed() {
    let ending = play(&calm(5), async |scene: &mut Scene| {
        scene.settle().await;
        put_five(scene, "before").await;
        scene.wait(A_READING).await;
        scene.crash(0).await;
        scene.settle().await;

        let asked = ReadKeptHistories::new(vec![NodeId::new("n0").expect("a name")], ReadHistory::default());
        let mut kept = Vec::new();
        for node in 1..5 {
            let copies = scene.client("operator", node).ask(&asked).await.expect("it is sent").expect("it is answered");
            kept.extend(copies.into_values().map(|copy| puts_in(&serde_json::to_value(copy).expect("JSON"))));
        }
        assert_eq!(kept, [5, 5]);
    });
    assert_eq!(ending.expect("a run").violations, []);
}

async fn restart_one_by_one(scene: &mut Scene) {
    for node in scene.members() {
        scene.crash(node).await;
        scene.start(node);
        scene.settle().await;
    }
    scene.wait(A_READING).await;
}

#[test]
fn the_past_outlives_two_rolling_restarts_and_is_counted_once() {
    let ending = play(&calm(3), async |scene: &mut Scene| {
        scene.settle().await;
        for round in ["first", "second"] {
            put_five(scene, round).await;
            scene.wait(A_READING).await;
            restart_one_by_one(scene).await;
        }
        for period in [Period::Hour, Period::Day] {
            let reply = scene.client("operator", 0).ask(&ReadHistory { period, table: None }).await;
            let history = serde_json::to_value(reply.expect("it is sent").expect("it is answered")).expect("JSON");
            assert_eq!(puts_in(&history), 10, "{period:?}");
            assert_eq!(node_events_in(&history).iter().filter(|text| **text == "node `n0` started").count(), 3);
        }
    });
    assert_eq!(ending.expect("a run").violations, []);
}

#[test]
fn the_past_of_a_member_that_has_left_outlives_a_rolling_restart() {
    let ending = play(&calm(4), async |scene: &mut Scene| {
        scene.settle().await;
        scene.client("writer", 3).put("key", &Seen::default()).await.expect("it is written");
        scene.wait(A_READING).await;
        assert!(scene.leave(3).await);
        scene.settle().await;
        restart_one_by_one(scene).await;

        let asked = ReadKeptHistories::new(Vec::new(), ReadHistory { period: Period::Hour, table: None });
        let mut kept = Vec::new();
        for node in 0..3 {
            let copies = scene.client("operator", node).ask(&asked).await.expect("it is sent").expect("it is answered");
            kept.extend(copies.into_values().map(|copy| puts_in(&serde_json::to_value(copy).expect("JSON"))));
        }
        assert_eq!(kept, [1, 1]);
    });
    assert_eq!(ending.expect("a run").violations, []);
}

async fn slow_requests_at(scene: &mut Scene, node: usize, wants_details: bool) -> Vec<SlowRequest> {
    let reply = scene.client("operator", node).ask(&ReadSlowRequests { wants_details }).await;
    reply.expect("it is sent").expect("it is answered").requests
}

#[test]
fn a_request_over_the_bridge_that_lacks_a_quorum_is_listed_with_the_missing_replicas() {
    let ending = play(&Plan { sloppy: false, ..calm(5) }, async |scene: &mut Scene| {
        scene.settle().await;
        let (primaries, others) = scene.primaries_and_others("key");
        for node in [primaries[1], primaries[2]] {
            scene.crash(node).await;
        }
        scene.settle().await;
        assert!(scene.client("reader", others[0]).get("key", None).await.is_none());

        let listed = slow_requests_at(scene, others[0], true).await.pop().expect("a request");
        assert_eq!((&*listed.operation, &*listed.stage, listed.status), ("get", "quorum", Some(503)));
        let details = listed.details.expect("details");
        let mut dead = [primaries[1], primaries[2]].map(|node| format!("n{node}"));
        dead.sort();
        assert_eq!(Vec::from_iter(details.missing.iter().map(NodeId::as_str)), dead);
        assert_eq!(details.key.as_deref(), Some("key"));
        assert!(details.reason.is_some_and(|reason| reason.contains("quorum not reached")));
        assert!(slow_requests_at(scene, others[0], false).await.iter().all(|listed| listed.details.is_none()));
        primaries[1..].iter().for_each(|node| scene.start(*node));
    });
    assert_eq!(ending.expect("a run").violations, []);
}
