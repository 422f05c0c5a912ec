//! A script must be able to tell a finished comparison of replicas from one that stands still.

use crate::support::cluster::{Cluster, admin, ask};

#[test]
fn a_run_that_is_paused_does_not_succeed() {
    let cluster = Cluster::start(2);
    let node = &cluster.nodes[0];
    ask(node, &["repair", "pause"]);
    assert_eq!(admin(node, &["repair", "run"]).status.code(), Some(10));
    ask(node, &["repair", "resume"]);
    ask(node, &["repair", "run", "--detach"]);
}
