//! A node with few open files refuses clients, and keeps what it needs to store and to speak to
//! other nodes.

use crate::support::cluster::{Cluster, ask};
use crate::support::http_client::{self, Connection};

/// Starts the node with a very low limit on open files.
const FEW: &str = "ulimit -n 320; exec \"$0\"";

#[test]
#[ignore = "slow"]
fn idle_clients_do_not_end_a_node_that_may_open_few_files() {
    let mut cluster = Cluster::prepare(1, &[]);
    let node = &mut cluster.nodes[0];
    let log = std::fs::File::create(&node.log).expect("a log file");
    let process = node.shell(FEW).stderr(log).spawn().expect("a shell");
    node.adopt(process);
    node.wait_until_ready();
    let mut working = Connection::open(&node.http).expect("the first client");
    // After a second, a connection without a successful request would make way for a new one.
    assert_eq!(working.ask("PUT /kv/kv/first", "", "{}").expect("an answer").status, 200);
    let (mut idle, mut refused) = (Vec::new(), 0);
    for _ in 0..400 {
        // Far beyond the limit, the node does not even accept a connection.
        let Ok(mut client) = Connection::open(&node.http) else { continue };
        match client.ask("GET /kv/kv/first", "", "") {
            Ok(answer) if answer.status == 200 => idle.push(client),
            Ok(answer) => {
                assert!(answer.status == 429 && answer.body.contains("limits.connections"), "{answer:?}");
                refused += 1;
            }
            Err(_) => refused += 1,
        }
    }
    assert!(idle.len() >= 50 && refused >= 200, "{} were let in, {refused} refused", idle.len());
    // The storage engine needs open files, too.
    let value = "x".repeat(60_000);
    for number in 0..300 {
        let put = working.ask(&format!("PUT /kv/kv/k{number}"), "", &format!("{{\"v\": \"{number}{value}\"}}"));
        assert_eq!(put.expect("an answer").status, 200, "put {number}");
    }
    let status = ask(node, &["status"]);
    let warnings = status["warnings"].to_string();
    assert!(warnings.contains("may have 320 files open"), "{warnings}");
    assert!(node.metric_sum("slipring_http_refused_connections_total") >= 200.0);
    node.assert_unharmed();
}

#[test]
fn a_node_raises_the_usual_limit_of_its_shell() {
    let mut cluster = Cluster::prepare(1, &[]);
    let node = &mut cluster.nodes[0];
    let process = node.shell("ulimit -Sn 256; exec \"$0\"").spawn().expect("a shell");
    node.adopt(process);
    node.wait_until_ready();
    assert!(node.metric_sum("slipring_open_files_max") > 256.0);
    node.wait_until("counts its open files", || node.metric_sum("slipring_open_files") > 10.0);
    let answer = http_client::ask(&node.http, "HEAD /health", "", "");
    assert_eq!(answer.status, 200);
}
