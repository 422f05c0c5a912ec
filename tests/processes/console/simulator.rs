//! A simulation cannot hurt its node: it is bounded, and its end costs only a message.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::visit;
use crate::support::cluster::{Cluster, Node, ask, wait_until};
use crate::support::http_client;

/// `slipring-sim serve`, which is killed when this is dropped.
pub struct Served {
    process: Child,
    pub url: String,
}

impl Served {
    pub fn start() -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-sim"));
        command.args(["serve", "--listen", "127.0.0.1:0"]).env("SLIPRING__CONSOLE__SIMULATION_TIMEOUT_S", "900");
        let mut process = command.stdout(Stdio::piped()).spawn().expect("the program starts");
        let mut greeting = String::new();
        BufReader::new(process.stdout.as_mut().expect("a pipe")).read_line(&mut greeting).expect("a line");
        let page = greeting.split_whitespace().last().expect("an address");
        Self { url: page.trim_end_matches("/console/simulator").to_owned(), process }
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// More than an hour of a large cluster, which takes far longer than any of these tests.
const LONG: [(&str, &str); 3] = [("cluster.nodes", "12"), ("workload.gets", "20000"), ("workload.pause_ms", "1000")];

const SHORT: [(&str, &str); 1] = [("lesson", "quorum-write")];

fn simulate(node: &Node, form: &[(&str, &str)]) -> String {
    visit(node, ("POST", "simulate"), "", form).body
}

/// Asks as a page does, until the run has ended.
fn outcome(node: &Node, form: &[(&str, &str)]) -> String {
    let mut page = String::new();
    node.wait_until("the run ends", || {
        page = simulate(node, form);
        page.contains("id=\"simulation\"")
    });
    page
}

fn children(node: &Node) -> Vec<Pid> {
    let parent = format!("PPid:\t{}\n", node.process_id().expect("it runs"));
    let is_child =
        |pid: &i32| std::fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|it| it.contains(&parent));
    let names = std::fs::read_dir("/proc").expect("processes").flatten().map(|entry| entry.file_name());
    names.filter_map(|name| name.to_str()?.parse().ok()).filter(is_child).filter_map(Pid::from_raw).collect()
}

#[test]
fn a_node_runs_no_simulation_unless_its_configuration_says_so() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    for page in [visit(node, ("GET", "simulator"), "", &[]).body, simulate(node, &SHORT)] {
        assert!(page.contains("This node runs no simulations"), "{page}");
    }
}

#[test]
fn a_simulation_is_stopped_at_its_bounds() {
    let bounds =
        [("simulation_timeout_s", "1", "stopped after 1 s"), ("simulation_memory_bytes", "2000000", "of memory")];
    for (setting, value, message) in bounds {
        let cluster = Cluster::start_with(1, &[("console.simulations", "1"), (&format!("console.{setting}"), value)]);
        let node = &cluster.nodes[0];
        let page = outcome(node, &LONG);
        assert!(page.contains(message) && page.contains(setting), "{page}");
        assert_eq!((children(node), node.metric_sum("slipring_console_simulations_total")), (vec![], 1.0));
    }
}

#[test]
#[ignore = "slow"]
fn a_crashed_or_abandoned_simulation_makes_room_for_the_next() {
    let cluster = Cluster::start_with(1, &[("console.simulations", "1")]);
    let node = &cluster.nodes[0];
    assert!(simulate(node, &[("cluster.nodes", "1000000")]).contains("from 1 to 32") && children(node).is_empty());

    assert!(simulate(node, &LONG).contains("Running"));
    assert!(simulate(node, &SHORT).contains("Waiting for another simulation"));
    assert!(simulate(node, &LONG).contains("Running"));
    kill_process(children(node)[0], Signal::ABORT).expect("the simulation runs");
    assert!(outcome(node, &LONG).contains("The simulation has crashed (signal: 6"));

    assert!(simulate(node, &LONG).contains("Running"));
    assert!(outcome(node, &SHORT).contains("the put is acknowledged"));
    assert_eq!(children(node), []);
    ask(node, &["put", "kv", "still-serving", "{}"]);
    node.assert_unharmed();
}

#[test]
fn a_simulation_ends_with_its_node() {
    let mut cluster = Cluster::start_with(1, &[("console.simulations", "1")]);
    simulate(&cluster.nodes[0], &LONG);
    let command_line = format!("/proc/{}/cmdline", children(&cluster.nodes[0])[0].as_raw_nonzero());
    cluster.kill(&[0]);
    // A process that has ended has an empty command line until it is reaped.
    wait_until("the simulation ends", || std::fs::read(&command_line).unwrap_or_default().is_empty());
}

#[test]
fn without_a_cluster_the_page_takes_runs_only_from_itself() {
    let served = Served::start();
    let address = served.url.trim_start_matches("http://");
    let status = |host: &str, origin: &str| {
        let headers = format!("Host: {host}\r\nOrigin: http://{origin}\r\n");
        http_client::ask(address, "POST /console/simulate", &headers, "lesson=quorum-write").status
    };
    let rebound = "rebound.example.com";
    assert_eq!([status(address, address), status(address, "127.0.0.1:1"), status(rebound, rebound)], [200, 403, 403]);
}
