//! The cluster's settings reach every member, and stay.

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, ask, refusal};
use crate::support::pages;

const CEILING: &str = "background.bytes_per_s";

fn wait_for_ceiling(node: &Node, mebibytes: u32) {
    let gauge = format!("slipring_setting{{name=\"{CEILING}\"}}");
    node.wait_until("has the value", || node.metric_sum(&gauge) == f64::from(mebibytes << 20));
    assert_eq!(ask(node, &["settings"])[0]["value"], mebibytes << 20);
}

#[test]
fn a_change_reaches_a_member_that_was_down_and_survives_restarts() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    wait_for_ceiling(&cluster.nodes[2], 100);
    cluster.kill(&[2]);
    cluster.nodes[0].wait_until("has a leader", || {
        let leader = ask(&cluster.nodes[0], &["metadata"])["leader"].clone();
        leader == "n0" || leader == "n1"
    });
    let shown = ask(&cluster.nodes[0], &["settings", "set", CEILING, "50MiB"]);
    assert_eq!(json!([shown[0]["value"], shown[0]["default"], shown[0]["set"]]), json!([50 << 20, 100 << 20, true]));
    let log = cluster.nodes[0].log_text();
    assert!(log.lines().any(|line| line.contains("ChangeSetting") && line.contains("50MiB")), "{log}");

    cluster.kill(&[0, 1]);
    cluster.start_all();
    cluster.wait_until_connected();
    cluster.nodes.iter().for_each(|node| wait_for_ceiling(node, 50));
    assert_eq!(ask(&cluster.nodes[2], &["settings", "reset", CEILING])[0]["set"], false);
    cluster.nodes.iter().for_each(|node| wait_for_ceiling(node, 100));
}

#[test]
fn a_wrong_name_or_value_changes_nothing() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let mistakes: [(&[&str], i32, &str); 5] = [
        (&["settings", "set", "background.byte_per_s", "2MiB"], 3, "did you mean `background.bytes_per_s`?"),
        (&["settings", "reset", "speed"], 3, "`settings` lists them"),
        (&["settings", "set", "backup.bytes_per_s", "2MiB"], 2, "its own configuration"),
        (&["settings", "set", CEILING, "1000"], 2, "from 1MiB to 1TiB"),
        (&["settings", "set", CEILING, "-5"], 2, "cannot be `-5`"),
    ];
    for (command, code, advice) in mistakes {
        let (exit, said) = refusal(node, command);
        assert!(exit == code && said.contains(advice), "{command:?}: {exit}: {said}");
    }
    assert_eq!(ask(node, &["settings"])[0]["set"], false);
}

#[test]
fn the_manual_lists_every_setting() {
    let cluster = Cluster::start(1);
    let page = pages::read("docs/reference/configuration.md");
    let Value::Array(settings) = ask(&cluster.nodes[0], &["settings"]) else { panic!("not a list") };
    for name in settings.iter().map(|setting| setting["name"].as_str().expect("a name")) {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}
