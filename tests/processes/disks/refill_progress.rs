//! Any member shows a refill, with its bytes and its time left.

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, ask, http_get};

#[test]
fn tasks_the_console_and_the_metrics_show_how_far_a_refill_is() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    let file = cluster.nodes[0].log.with_file_name("items.jsonl");
    let lines = (0..500).map(|id| format!("{}\n", json!({"id": id, "text": "x".repeat(2_000)})));
    std::fs::write(&file, String::from_iter(lines)).expect("a file");
    ask(&cluster.nodes[0], &["create", "notes", "--key", "id:N", "--mode", "lww", "--w", "3"]);
    ask(&cluster.nodes[0], &["import", "notes", file.to_str().expect("a path")]);
    let size = ask(&cluster.nodes[0], &["count", "notes"]);

    cluster.kill(&[2]);
    cluster.nodes[2].lose_disk();
    cluster.nodes[2].set("anti_entropy.records_per_s", "5");
    cluster.start_all();
    let onlooker = &cluster.nodes[0];
    let mut task = Value::Null;
    onlooker.wait_until("shows the time left", || {
        task = ask(onlooker, &["tasks"])[0].clone();
        task["eta_s"].is_u64() && task["items_total"] == size["items"]
    });
    assert_eq!(
        json!([task["id"], task["state"], task["bytes_total"]]),
        json!(["refill-n2", "refilling", size["bytes"]])
    );
    assert!(cluster.nodes[2].metric_sum(r#"slipring_task_left_bytes{kind="refill"}"#) > 0.0);
    let (_, page) = http_get(&onlooker.http, "/console/nodes").expect("an answer");
    assert!(page.contains("refill-n2") && page.contains(" of 500"), "{page}");

    cluster.nodes[2].unset("anti_entropy.records_per_s");
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_until_ready();
    let refilled = &cluster.nodes[2];
    refilled.wait_until("is refilled", || refilled.metric_sum("slipring_aae_partitions_unfilled") == 0.0);
    refilled.wait_until("shows no task", || ask(refilled, &["tasks"]) == json!([]));
}
