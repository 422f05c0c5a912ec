//! The command lines of `docs/quickstart.md` do what the page says, but for those that start, stop
//! and kill the playground: other tests do that.

use std::path::Path;

use crate::cluster::{Cluster, Node};
use crate::pages::{Step, follow, steps};

/// What is done before a reader has typed the next line, but not always before a script runs it: a
/// part of a command, and a check that succeeds once the command has had all its effect.
const TAKES_A_MOMENT: [(&str, &str); 2] = [
    // A put is answered when two of three replicas hold it.
    ("put kv cart:1", "slipring-admin where kv cart:1 | grep -q 'primaries agree'"),
    ("guestbook.py", "curl -s -o /dev/null 127.0.0.1:7490"),
];

fn at_a_readers_pace(mut step: Step) -> Step {
    if let Some((_, is_done)) = TAKES_A_MOMENT.iter().find(|(part, _)| step.command.contains(part)) {
        step.command += &format!("\nfor _ in $(seq 300); do {is_done} && break; sleep 0.1; done");
    }
    step
}

#[test]
fn the_lines_of_the_page_do_what_it_says() {
    let page =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/quickstart.md")).expect("the page");
    let cluster = Cluster::start(3);
    let nodes: Vec<&Node> = cluster.nodes.iter().collect();
    // The application knows the playground's nodes; these have other addresses.
    let addresses = nodes.iter().map(|node| format!(" {}", node.http)).collect::<String>();
    let at_nodes = |step: Step| {
        let command = step.command.replace("guestbook.py", &format!("guestbook.py{addresses}"));
        Step { command, ..step }
    };
    // The playground's fourth node is not there.
    let is_here = |step: &Step| !step.command.contains("cluster join");
    let steps: Vec<Step> = steps(&page).into_iter().filter(is_here).map(at_nodes).map(at_a_readers_pace).collect();
    assert!(follow(&steps, &nodes, 7480) > 12, "the page has lost its lines");
    cluster.nodes.iter().for_each(Node::assert_unharmed);
}
