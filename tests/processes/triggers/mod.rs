//! Triggers on durable nodes. `in_memory::triggers` has those of tests, and Lambda's rules.

mod accounting;
pub mod faults;
mod file;
mod overlaps;
mod proxies;
mod receivers;

use serde_json::Value;

use crate::streams::{BOTH, TABLE, create};
use crate::support::cluster::{Cluster, Node, ask};
use crate::support::receiver::{Receiver, TriggersFile};

const FILE: &str = "streams.triggers_file";

/// The path to which the trigger `copy` posts.
const COPY: &str = "/copy";

/// Starts nodes with the trigger `copy` on [`TABLE`], which has these further keys.
fn started(nodes: usize, keys: &str, settings: &[(&str, &str)]) -> (Cluster, Receiver, TriggersFile) {
    let receiver = Receiver::start();
    let file = TriggersFile::new(&receiver.trigger("copy", TABLE, keys));
    let cluster = Cluster::start_with(nodes, &[&[(FILE, file.path())], settings].concat());
    create(&cluster.nodes[0], TABLE, BOTH);
    (cluster, receiver, file)
}

/// Returns the first row of `triggers`.
fn row(node: &Node) -> Value {
    ask(node, &["triggers"])[0].take()
}

/// Waits until a node runs the first trigger, and returns that node's name.
fn owner(node: &Node) -> String {
    let mut found = Value::Null;
    node.wait_until("finds the trigger's node", || {
        found = row(node);
        found["delivered"].is_number()
    });
    found["node"].as_str().expect("a node").to_owned()
}

/// Returns the messages of the warnings with this code, as one text.
fn warnings(node: &Node, code: &str) -> String {
    let problems = ask(node, &["status"])["problems"].take();
    let with_code = problems.as_array().expect("problems").iter().filter(|problem| problem["code"] == code);
    with_code.map(|problem| problem["message"].to_string()).collect()
}

fn wait_for_warning(node: &Node, code: &str, words: &str) {
    node.wait_until(&format!("warns that {words}"), || warnings(node, code).contains(words));
}
