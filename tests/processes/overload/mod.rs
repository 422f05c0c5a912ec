//! Nodes stay within their memory under any load, and throttle what does not fit.

mod alone;
mod single_faults;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::inputs;
use crate::support::cluster::{Node, wait_until};
use crate::support::dynamodb::{Answer, Connection};

const MEMORY_MIB: u64 = 512;
const SMALL_NODE: [(&str, &str); 2] = [("node.memory_bytes", "536870912"), ("node.workers", "2")];

/// Returns the most memory that the process has occupied since the last call, with its program.
pub(crate) fn peak_mib_of(process: u32) -> Option<u64> {
    let process = format!("/proc/{process}");
    let status = std::fs::read_to_string(format!("{process}/status")).expect("a status");
    let peak =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    // A kernel that cannot reset the peak only makes the test stricter.
    let _ = std::fs::write(format!("{process}/clear_refs"), "5");
    Some(peak? >> 10)
}

fn peak_mib(node: &Node) -> u64 {
    peak_mib_of(node.process_id().expect("the node was started")).unwrap_or_else(|| panic!("{} has ended", node.name))
}

fn call(node: &Node, operation: &str, parameters: &Value) -> Answer {
    Connection::open(&node.http).and_then(|mut connection| connection.ask(operation, parameters)).expect("an answer")
}

fn insist(node: &Node, operation: &str, parameters: &Value) -> Value {
    let mut reply = Value::Null;
    wait_until(&format!("{operation} succeeds"), || {
        let answer = call(node, operation, parameters);
        reply = answer.json();
        assert_ne!(answer.error(), "ValidationException", "{reply}");
        answer.is_done()
    });
    reply
}

/// Runs the clients at once, and counts their outcomes.
fn together(clients: usize, client: impl Fn(usize) -> Vec<String> + Sync) -> BTreeMap<String, usize> {
    let mut outcomes = BTreeMap::new();
    std::thread::scope(|scope| {
        let client = &client;
        let running: Vec<_> = (0..clients).map(|number| scope.spawn(move || client(number))).collect();
        for outcome in running.into_iter().flat_map(|client| client.join().expect("a client")) {
            *outcomes.entry(outcome).or_default() += 1;
        }
    });
    outcomes
}

/// A string that the storage engine cannot compress. Each call returns another one.
fn text(bytes: usize) -> Value {
    static TEXTS: AtomicU64 = AtomicU64::new(0);
    let mut rng = StdRng::seed_from_u64(inputs::seed() ^ TEXTS.fetch_add(1, Ordering::Relaxed));
    let parts = std::iter::repeat_with(|| format!("{:032x}", rng.random::<u128>()));
    json!({"S": parts.take(bytes / 32).collect::<String>()})
}

/// A list of nested maps, which take more than a hundred times their size once they are decoded.
fn maps(bytes: usize) -> Value {
    let nested = (0..8).fold(json!({"NULL": true}), |value, _| json!({"M": {"a": value}}));
    json!({"L": vec![nested; bytes / 42]})
}
