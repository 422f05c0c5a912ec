//! A commit applies the plan that its operator has seen, or nothing.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use serde_json::json;

use crate::console::{run, visit};
use crate::support::cluster::{Cluster, ask, refusal};

const CONFLICT: i32 = 4;

#[test]
fn a_commit_that_names_another_plan_is_refused() {
    let cluster = Cluster::start(2);
    let node = &cluster.nodes[0];
    let seen = ask(node, &["cluster", "weight", "n0", "2"])["number"].to_string();
    let page = visit(node, ("GET", "nodes"), "", &[]).body;
    assert!(page.contains(&format!(r#"name="--plan" value="{seen}""#)), "{page}");
    let changed = ask(node, &["cluster", "weight", "n1", "3"])["number"].to_string();

    assert_eq!(refusal(node, &["cluster", "commit", "--plan", &seen]).0, CONFLICT);
    for line in [&format!("cluster commit --plan {seen}"), "cluster commit"] {
        assert!(run(node, "", line).body.contains("othing was committed"), "{line}");
    }
    let committed = ask(node, &["cluster", "commit", "--plan", &changed]);
    assert_eq!(committed["staged"], json!(["n0 gets the weight 2", "n1 gets the weight 3"]));
}

#[test]
fn a_session_commits_only_the_plan_that_it_has_shown() {
    let cluster = Cluster::start(2);
    let node = &cluster.nodes[0];
    let commit_after = |meanwhile: &[&str]| {
        let mut session = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
        session.args(["--connect", &node.bridge, "--json"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut session = session.spawn().expect("it starts");
        let mut typed = session.stdin.take().expect("a pipe");
        let mut shown = BufReader::new(session.stdout.take().expect("a pipe")).lines();
        writeln!(typed, "cluster weight n0 2").expect("it reads");
        shown.next().expect("a plan").expect("text");
        ask(node, meanwhile);
        writeln!(typed, "cluster commit").expect("it reads");
        drop(typed);
        session.wait().expect("it ends").code()
    };
    assert_eq!(commit_after(&["cluster", "weight", "n1", "3"]), Some(CONFLICT));
    ask(node, &["cluster", "abort"]);
    assert_eq!(commit_after(&["cluster", "plan"]), Some(0));
}
