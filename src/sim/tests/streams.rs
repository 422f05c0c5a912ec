//! A defect in feeding a stream.

use std::assert_matches;

use serde_json::json;
use slipring_http::dynamodb::Operation;

use super::{plan, provokes};
use crate::workloads::streams::{ITEMS, StreamWorkload, TABLE};
use crate::{Defect, Plan, StreamPlan};

/// Each leader dies after it has fed an entry, and before its followers have trimmed that entry.
#[test]
#[ignore = "slow"]
fn a_feed_that_repeats_after_a_failover() {
    let streams = Some(StreamPlan { shards: 1, retention_s: 86_400, shard_lifetime_s: 0, is_alone: true });
    provokes(Defect::FeedRepeatsAfterFailover, "a change is repeated", Plan { streams, ..plan(3) }, async |scene| {
        let ports = scene.cluster.api_ports();
        let workload = StreamWorkload::new(scene.stage.clone(), ports.clone(), &scene.plan, 0).unwrap();
        assert!(workload.create().await);
        for id in (0..ITEMS).map(|number| format!("item{number}")) {
            scene.settle().await;
            let leader = scene.sequencer(&id).unwrap();
            let put = json!({"TableName": TABLE, "Item": {"id": {"S": id}}});
            let reply = ports.connect(leader, 0).unwrap().call(Operation::PutItem, put.to_string()).await;
            assert_matches!(reply, Some(Ok(_)));
            scene.crash(leader).await;
            scene.settle().await;
            scene.start(leader);
        }
        // The workload adds no writes of its own now.
        scene.stage.at_rest.set(true);
        scene.stage.over.set(true);
        let final_check = workload.work().await;
        final_check.await;
    });
}
