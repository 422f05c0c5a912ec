//! A copy of a node's machine starts beside the original: other members refuse it, all of them say
//! so, and nothing that was acknowledged is missing.

use crate::support::cluster::{Cluster, admin, ask, do_put, put};

/// What the copy writes, if it is let.
const KEYS: u32 = 60;

#[tokio::test]
async fn a_copied_machine_is_refused_and_both_say_where_the_other_runs() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[2].kill();
    let copy = cluster.copy_machine(2);
    cluster.nodes[2].start();
    cluster.nodes[..2].iter().for_each(|node| node.wait_until_sees("n2", true));
    cluster.nodes[2].wait_until_ready();
    cluster.nodes[copy].start();
    let client = cluster.nodes[0].client().await;
    for key in 0..KEYS {
        do_put(&client, &put(&format!("k{key}"), "v", None)).await.expect("the others go on");
    }
    assert_eq!(cluster.nodes[copy].wait_until_ended(), Some(2));
    let (original, other) = (cluster.nodes[2].bridge.clone(), cluster.nodes[copy].bridge.clone());
    let said = cluster.nodes[copy].log_text();
    assert!(said.contains("this node runs twice") && said.contains(&original), "{said}");
    for node in &cluster.nodes[..3] {
        node.wait_until("says who runs twice", || {
            let warnings = ask(node, &["status"])["warnings"].to_string();
            warnings.contains("n2 runs twice") && warnings.contains(&original) && warnings.contains(&other)
        });
        let text = String::from_utf8(admin(node, &["status"]).stdout).expect("text");
        assert!(text.contains("n2 runs twice"), "{text}");
        node.wait_until("counts it", || node.metric_sum("slipring_nodes_running_twice") >= 1.0);
        node.wait_until("logs it", || node.log_text().contains("runs twice") && node.log_text().contains(&other));
        node.assert_unharmed();
    }
    assert!(cluster.nodes[2].log_text().contains("this node runs twice"));
    for key in 0..KEYS {
        assert!(admin(&cluster.nodes[1], &["get", "kv", &format!("k{key}")]).status.success(), "k{key} is there");
    }
}
