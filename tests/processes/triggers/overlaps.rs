//! A slow call ends before the next call for its item begins.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::Signal;

use super::{COPY, owner, started};
use crate::streams::{TABLE, put};
use crate::support::cluster::{Cluster, PRODUCTION_TIMEOUT, wait_until};
use crate::support::receiver::{Receiver, Response, TriggersFile};

/// It outlasts the ten seconds that an owner has to let go.
const SLOW_CALL: Duration = Duration::from_secs(13);
const KEYS: &str = "timeout_s = 16";

/// Writes the values 1 and 2, disturbs the first call, and returns the values in the order in which
/// their calls have ended.
fn applied_around(nodes: usize, disturb: impl FnOnce(&mut Cluster, &Receiver, &TriggersFile)) -> Vec<String> {
    let (mut cluster, receiver, file) = started(nodes, KEYS, &[PRODUCTION_TIMEOUT]);
    let (has_begun, begins) = std::sync::mpsc::channel();
    let is_first = AtomicBool::new(true);
    receiver.handle(move |_| {
        if is_first.swap(false, Ordering::SeqCst) {
            has_begun.send(()).expect("the test waits");
            std::thread::sleep(SLOW_CALL);
        }
        Response::Accept
    });
    put(&cluster.nodes[0], "item", 1);
    begins.recv_timeout(Duration::from_secs(60)).expect("a call");
    put(&cluster.nodes[0], "item", 2);
    disturb(&mut cluster, &receiver, &file);
    // The receiver lists a call once it has ended.
    wait_until("the slow call ends", || receiver.calls().iter().any(|call| call.records.len() == 1));

    let value_of =
        |record: &serde_json::Value| record["dynamodb"]["NewImage"]["count"]["N"].to_string().replace('"', "");
    let applied = || Vec::from_iter(receiver.accepted(COPY).iter().map(value_of));
    wait_until("the second value arrives", || applied().contains(&"2".to_owned()));
    applied()
}

fn restart_the_owner(cluster: &mut Cluster, _: &Receiver, _: &TriggersFile) {
    let stopped = cluster.at(&owner(&cluster.nodes[0]));
    cluster.nodes[stopped].tell(Signal::TERM);
    assert_eq!(cluster.nodes[stopped].wait_until_ended(), Some(0));
    cluster.start_all();
}

#[test]
#[ignore = "slow"]
fn an_edit_waits_for_the_call_under_way() {
    let edit = |_: &mut Cluster, receiver: &Receiver, file: &TriggersFile| {
        file.write(&receiver.trigger("copy", TABLE, &format!("{KEYS}\nbatch_size = 50")));
    };
    assert_eq!(applied_around(1, edit), ["1", "2"]);
}

#[test]
#[ignore = "slow"]
fn the_next_owner_waits_for_the_call_of_a_stopped_node() {
    assert_eq!(applied_around(3, restart_the_owner), ["1", "1", "2"]);
}

#[test]
#[ignore = "slow"]
fn a_restarted_node_waits_for_the_call_of_its_earlier_process() {
    assert_eq!(applied_around(1, restart_the_owner), ["1", "1", "2"]);
}
