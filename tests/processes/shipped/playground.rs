//! `slipring-node playground`: several nodes that one command starts, finds again and ends.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use crate::cluster::{PATIENCE, PortLease, can_be_bound, lease_port_range};
use crate::machine;

/// Of which all ports follow each other: first those of the bridges.
struct Nodes(Vec<PortLease>);

impl Nodes {
    fn new(count: usize) -> Self {
        Self(lease_port_range(2 * count))
    }

    fn bridge(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.0[node].port)
    }

    fn http(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.0[self.0.len() / 2 + node].port)
    }

    fn start(&self, dir: &Path) -> Playground {
        let count = self.0.len() / 2;
        let [bridge, http] = [0, count].map(|at| self.0[at].port.to_string());
        Playground::start(dir, &["--nodes", &count.to_string(), "--bridge-port", &bridge, "--http-port", &http])
    }
}

struct Playground {
    process: Child,
    /// What it says goes to a file, so that it never waits for a reader.
    said: NamedTempFile,
}

impl Playground {
    fn start(dir: &Path, arguments: &[&str]) -> Self {
        let said = NamedTempFile::new().expect("a file");
        let output = said.reopen().expect("the file");
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
        command.arg("playground").arg("--dir").arg(dir).args(arguments).stdin(Stdio::null());
        command.stderr(output.try_clone().expect("a file")).stdout(output);
        Self { process: command.spawn().expect("the playground starts"), said }
    }

    fn said(&self) -> String {
        std::fs::read_to_string(&self.said).expect("what it said")
    }

    fn wait_until_it_says(&self, text: &str) {
        wait_until(|| self.said().contains(text), || format!("{text:?} never came: {}", self.said()));
    }

    /// Waits for its end. Returns its exit code and what it has said.
    fn end(mut self) -> (Option<i32>, String) {
        let code = self.process.wait().expect("it can be waited for").code();
        (code, self.said())
    }

    fn signal(&self, signal: Signal) {
        let id = i32::try_from(self.process.id()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(id, signal).expect("it can be signalled");
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            self.signal(Signal::TERM);
            let _ = self.process.wait();
        }
    }
}

fn wait_until(mut is_so: impl FnMut() -> bool, complaint: impl Fn() -> String) {
    let begun = Instant::now();
    while !is_so() {
        assert!(begun.elapsed() < PATIENCE, "{}", complaint());
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn admin(bridge: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    let output = command.args(["--connect", bridge]).args(arguments).output().expect("slipring-admin starts");
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn it_has_its_ports_for_itself_and_its_nodes_end_with_it() {
    let _share = machine::share();
    let folder = tempfile::tempdir().expect("a folder");
    let (here, elsewhere) = (folder.path().join("here"), folder.path().join("elsewhere"));
    let nodes = Nodes::new(2);
    let first = nodes.start(&here);
    first.wait_until_it_says("a cluster of 2 node(s) is serving");
    assert!(first.said().contains(&nodes.http(1)), "{}", first.said());
    admin(&nodes.bridge(0), &["put", "kv", "kept", r#"{"n": 1}"#]);

    for (dir, what) in [(&here, "the same folder"), (&elsewhere, "another folder")] {
        let (code, said) = nodes.start(dir).end();
        assert_eq!(code, Some(1), "{what}: {said}");
        let cause = format!("{} cannot be had", nodes.bridge(0));
        assert!(said.contains(&cause) && said.contains("--bridge-port"), "{what}: {said}");
    }
    let (code, said) = Playground::start(&elsewhere, &["--add"]).end();
    assert!(code == Some(1) && said.contains("there is no playground in"), "{said}");

    first.signal(Signal::KILL);
    first.end();
    wait_until(
        || can_be_bound(&nodes.http(0)) && can_be_bound(&nodes.http(1)),
        || "its nodes go on without it".to_owned(),
    );

    // Its folder knows the ports.
    let second = Playground::start(&here, &["--nodes", "2"]);
    second.wait_until_it_says("a cluster of 2 node(s) is serving");
    assert!(admin(&nodes.bridge(1), &["get", "kv", "kept"]).contains("\"n\""));
}

#[test]
fn a_node_that_has_left_does_not_keep_the_others_from_starting() {
    let _share = machine::share();
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("data");
    let nodes = Nodes::new(4);
    let first = nodes.start(&dir);
    first.wait_until_it_says("a cluster of 4 node(s) is serving");
    admin(&nodes.bridge(0), &["cluster", "leave", "d"]);
    admin(&nodes.bridge(0), &["cluster", "commit"]);
    first.wait_until_it_says("node d has ended (exit status: 0)");
    drop(first);

    let second = Playground::start(&dir, &["--nodes", "4"]);
    second.wait_until_it_says("a cluster of 3 node(s) is serving");
    let said = second.said();
    assert!(said.contains("node d has ended") && said.contains("has left the cluster"), "{said}");
}
