//! `update` and `delete --where` change what matches and nothing else, once, and say if their
//! result is not whole.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;

use bytes::BytesMut;
use serde_json::{Value, json};
use slipring_wire::frame::Frame;
use slipring_wire::operation::Operation;

use crate::support::cluster::{Cluster, Node, admin, ask, refusal};
use crate::support::dynamodb::TIME_LIMIT;

const MODES: [&str; 3] = ["leader", "lww", "siblings"];
const OF_ACME: &str = r#"begins_with(id, "acme/")"#;
const ADD_ONCE: [&str; 3] = ["set n = n + 1, run = 7", "--where", "run != 7"];
const CHUNK_BYTES: usize = 1 << 16;

/// Creates a table that is named after its mode. Each of two tenants has this many items.
fn create(node: &Node, mode: &str, items: usize) {
    ask(node, &["create", mode, "--key", "id", "--mode", mode]);
    let ids = (0..items).flat_map(|at| [format!("acme/{at}"), format!("bolt/{at}")]);
    let file = node.log.with_file_name("items.jsonl");
    std::fs::write(&file, String::from_iter(ids.map(|id| format!("{}\n", json!({"id": id, "n": 0}))))).expect("a file");
    ask(node, &["import", mode, file.to_str().expect("a path")]);
}

fn count(node: &Node, table: &str, condition: &str) -> u64 {
    ask(node, &["count", table, condition])["items"].as_u64().expect("a count")
}

fn start(addresses: &str, arguments: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    command.args(["--json", "--timeout-ms", "30000", "--connect", addresses]).args(arguments);
    command.stdout(Stdio::piped()).spawn().expect("it starts")
}

/// Returns the exit code, and how many items were changed, unchanged, spared and failed.
fn end(program: Child) -> (i32, Value) {
    let output = program.wait_with_output().expect("it ends");
    let view: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let counts = ["changed", "unchanged", "spared", "failed"].map(|name| view[name].clone());
    (output.status.code().expect("it exits"), json!(counts))
}

fn run(node: &Node, arguments: &[&str]) -> (i32, Value) {
    end(start(&node.bridge, arguments))
}

#[derive(PartialEq)]
enum Reply {
    Arrives,
    IsLost,
}

/// A proxy that holds back the first request of one operation.
struct Gate {
    address: String,
    held: Receiver<Sender<Reply>>,
}

/// Tells the test of the held request. Only one connection ever gets it.
type Bell = Arc<Mutex<Option<Sender<Sender<Reply>>>>>;

impl Gate {
    fn before(node: &Node, operation: Operation) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        let (bridge, (bell, held)) = (node.bridge.clone(), mpsc::channel());
        let bell = Arc::new(Mutex::new(Some(bell)));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (node, bell) = (TcpStream::connect(&bridge).expect("the node"), Arc::clone(&bell));
                thread::spawn(move || pass_requests(client, node, operation, &bell));
            }
        });
        Self { address, held }
    }

    /// Runs a command, and does something else while its request is held back.
    fn run(&self, arguments: &[&str], reply: Reply, meanwhile: impl FnOnce()) -> (i32, Value) {
        let program = start(&self.address, arguments);
        let release = self.held.recv_timeout(TIME_LIMIT).expect("the request");
        meanwhile();
        release.send(reply).expect("the proxy waits");
        end(program)
    }
}

fn pass_requests(mut client: TcpStream, mut node: TcpStream, operation: Operation, bell: &Bell) -> io::Result<()> {
    let (replies, back, is_lost) = (node.try_clone()?, client.try_clone()?, Arc::new(AtomicBool::new(false)));
    let shared = Arc::clone(&is_lost);
    thread::spawn(move || pass_replies(replies, back, &shared));
    let mut chunk = vec![0; CHUNK_BYTES];
    while let read @ 1.. = client.read(&mut chunk)? {
        // The first request of a batch begins its chunk.
        let frame = Frame::take(&mut BytesMut::from(&chunk[..read]), CHUNK_BYTES);
        let is_awaited = matches!(frame, Ok(Some(frame)) if frame.operation == operation.number());
        if let Some(bell) = bell.lock().expect("no panic").take_if(|_| is_awaited) {
            let (release, released) = mpsc::channel();
            bell.send(release).expect("the test waits");
            is_lost.store(released.recv() == Ok(Reply::IsLost), Ordering::SeqCst);
        }
        node.write_all(&chunk[..read])?;
    }
    node.shutdown(Shutdown::Both)
}

fn pass_replies(mut node: TcpStream, mut client: TcpStream, is_lost: &AtomicBool) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let read @ 1.. = node.read(&mut chunk)?
        && !is_lost.load(Ordering::SeqCst)
    {
        client.write_all(&chunk[..read])?;
    }
    client.shutdown(Shutdown::Both)
}

#[test]
fn only_the_matches_change_and_only_after_a_confirmation() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    for table in MODES {
        create(node, table, 300);
        let update = ["update", table, r#"set plan = "pro" remove n"#, "--where", OF_ACME];
        let delete = ["delete", table, "--where", OF_ACME];
        let with = |command: &[&str], options: &[&str]| run(node, &[command, options].concat());
        let all = json!([300, 0, 0, 0]);
        for command in [&update[..], &delete] {
            assert_eq!(with(command, &[]), (2, all.clone()), "{table}");
            assert_eq!(with(command, &["--dry-run", "--confirm", table]), (0, all.clone()), "{table}");
            assert!(refusal(node, &[command, &["--confirm", "other"]].concat()).1.contains("nothing was"));
        }
        let sample = ask(node, &[&update[..], &["--dry-run"]].concat())["samples"][0].take();
        assert_eq!(sample["after"], json!({"id": sample["before"]["id"], "plan": "pro"}));
        assert_eq!(count(node, table, "n = 0"), 600, "{table}");

        assert_eq!(with(&update, &["--confirm", table]), (0, all.clone()), "{table}");
        assert_eq!(count(node, table, &format!(r#"{OF_ACME} and plan = "pro""#)), 300, "{table}");
        assert_eq!(with(&update, &["--confirm", table]), (0, json!([0, 300, 0, 0])), "{table}");
        assert_eq!(with(&delete, &["--confirm", table]), (0, all), "{table}");
        assert_eq!([count(node, table, OF_ACME), count(node, table, "n = 0")], [0, 300], "{table}");
    }
}

#[test]
fn a_slip_changes_nothing() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    create(node, "leader", 2);
    let slips: [(&[&str], &str); 11] = [
        (&["update", "leader", "set n = n + 1", "--where", OF_ACME], "would update the item"),
        (&["update", "leader", "set plan=pro", "--where", OF_ACME], "`pro` has no quotes"),
        (&["update", "leader", r#"set id = "x""#, "--where", OF_ACME], "part of the key"),
        (&["delete", "leader", "--where", r#"begins_with(id, "")"#], "empty text"),
        (&["delete", "leader", "--where", "id!=acme"], "`acme` has no quotes"),
        (&["delete", "leader", "--where", r#"not begins_with(Id, "acme/")"#], "no item has `Id`"),
        (&["delete", "leader", "--where", "id != 1"], "no item has `id` with a value of the type N"),
        (&["delete", "leader", "--where", r#"n != "0""#], "no item has `n` with a value of the type S"),
        (&["update", "leader", r#"set plan = "pro""#, "--where", "nn != 0"], "no item has `nn`"),
        (&["delete", "leader", "--where", ""], "cannot be used"),
        (&["delete", "leader", "acme/0"], "cannot be used with"),
    ];
    for (command, advice) in slips {
        let (code, said) = refusal(node, &[command, &["--confirm", "leader"]].concat());
        assert!(code == 2 && said.contains(advice), "{command:?}: {code} {said}");
    }
    assert_eq!(count(node, "leader", "n = 0 and attribute_not_exists(plan)"), 4);

    let none = admin(node, &["delete", "leader", "--where", r#"begins_with(Id, "acme/")"#, "--confirm", "leader"]);
    assert!(none.status.success() && String::from_utf8_lossy(&none.stderr).contains("no item has `Id`"), "{none:?}");
}

#[test]
fn an_item_that_a_client_changes_meanwhile_is_spared() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    for table in MODES {
        create(node, table, 2);
        let is_siblings = table == "siblings";
        let commands: [(&[&str], &str, Operation); 3] = [
            (&["update", table, "set m = 1"], "acme/0", Operation::Get),
            (&["update", table, "set m = 2"], "acme/0", Operation::Put),
            (&["delete", table], "acme/1", Operation::Delete),
        ];
        for (turn, (command, key, of_siblings)) in commands.into_iter().enumerate() {
            let gate = Gate::before(node, if is_siblings { of_siblings } else { Operation::Modify });
            let theirs = json!({"id": key, "turn": turn});
            let change = || {
                let context = ask(node, &["get", table, key])["context"].take();
                ask(node, &["put", table, key, &theirs.to_string(), "--context", context.as_str().expect("a text")]);
            };
            let selection = ["--where", &format!("id = {key:?}"), "--confirm", table];
            assert_eq!(gate.run(&[command, &selection].concat(), Reply::Arrives, change), (10, json!([0, 0, 1, 0])));
            let stored = ask(node, &["get", table, key])["siblings"].take();
            assert!(stored.as_array().expect("a list").contains(&theirs), "{table}: {stored}");
        }
    }
}

#[test]
fn a_write_whose_answer_is_lost_takes_effect_once() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    for table in MODES {
        create(node, table, 1);
        let gate = |of_siblings| Gate::before(node, if table == "siblings" { of_siblings } else { Operation::Modify });
        let once = (0, json!([1, 0, 0, 0]));
        let delete = ["delete", table, "--where", OF_ACME, "--confirm", table];
        assert_eq!(gate(Operation::Delete).run(&delete, Reply::IsLost, || ()), once, "{table}");
        let update = [&["update", table, "--confirm", table], &ADD_ONCE[..]].concat();
        assert_eq!(gate(Operation::Put).run(&update, Reply::IsLost, || ()), once, "{table}");
        assert_eq!(ask(node, &["scan", table])["items"], json!([{"id": "bolt/0", "n": 1, "run": 7}]), "{table}");
    }
}

#[test]
fn a_later_table_of_the_same_name_is_left_alone() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    create(node, "leader", 1);
    let replace = || {
        ask(node, &["drop", "leader", "--confirm", "leader"]);
        create(node, "leader", 1);
    };
    let delete = ["delete", "leader", "--where", OF_ACME, "--confirm", "leader"];
    let outcome = Gate::before(node, Operation::Modify).run(&delete, Reply::Arrives, replace);
    assert_eq!(outcome, (3, json!([0, 0, 0, 1])));
    assert_eq!(count(node, "leader", OF_ACME), 1);
}

#[test]
fn each_item_is_updated_once_although_the_program_and_a_node_are_killed() {
    const ITEMS: u64 = 60;
    let mut cluster = Cluster::start(3);
    create(&cluster.nodes[0], "leader", ITEMS as usize / 2);
    let addresses = format!("{},{}", cluster.nodes[2].bridge, cluster.nodes[0].bridge);
    let update = [&["update", "leader", "--confirm", "leader", "--rate", "4"], &ADD_ONCE[..]].concat();
    let updated = |node: &Node| count(node, "leader", "run = 7");

    let mut first = start(&addresses, &update);
    cluster.nodes[0].wait_until("has an update", || updated(&cluster.nodes[0]) > 0);
    first.kill().and_then(|()| first.wait()).expect("it is killed");
    let by_first = updated(&cluster.nodes[0]);
    assert!(by_first < ITEMS);

    let second = start(&addresses, &update);
    cluster.nodes[0].wait_until("has further updates", || updated(&cluster.nodes[0]) > by_first + 1);
    cluster.kill(&[2]);
    assert_eq!(end(second).0, 0);
    assert_eq!(count(&cluster.nodes[0], "leader", "n = 1"), ITEMS);
}

#[test]
fn an_item_that_cannot_take_the_change_is_named_and_the_others_get_it() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    create(node, "siblings", 2);
    ask(node, &["put", "siblings", "acme/0", r#"{"n": 5}"#]);
    assert_eq!(count(node, "siblings", r#"id = "acme/0" and n = 0"#), 1, "the put has left a sibling");
    ask(node, &["put", "siblings", "cleo/0", r#"{"n": "text"}"#]);
    let update = [&["update", "siblings", "--confirm", "siblings"], &ADD_ONCE[..]].concat();
    assert_eq!(run(node, &update), (10, json!([3, 0, 0, 2])));
    let said = String::from_utf8(admin(node, &update).stdout).expect("a text");
    assert!(said.contains(r#""acme/0" fails: its siblings differ"#) && said.contains(r#""cleo/0" fails"#), "{said}");

    let delete = |condition| run(node, &["delete", "siblings", "--where", condition, "--confirm", "siblings"]);
    assert_eq!(delete("n = 5"), (10, json!([0, 0, 0, 1])));
    assert_eq!(delete(OF_ACME), (0, json!([2, 0, 0, 0])));
}

#[test]
fn an_item_keeps_its_own_time_to_live() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    for table in MODES {
        create(node, table, 1);
        ask(node, &["put", table, "brief", r#"{"n": 0}"#, "--ttl", "7000"]);
        ask(node, &[&["update", table, "--confirm", table], &ADD_ONCE[..]].concat());
        let shown = |key| String::from_utf8(admin(node, &["get", table, key]).stdout).expect("a text");
        assert!(shown("brief").contains("expires in 1 h 5") && shown("brief").contains("run"), "{}", shown("brief"));
        assert!(!shown("acme/0").contains("expires"), "{table}");
    }
}

#[test]
fn indexes_and_streams_follow_and_an_index_replaces_the_scan() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    create(node, "leader", 2);
    ask(node, &["index", "create", "leader", "by-n", "--key", "n:N"]);
    ask(node, &["alter", "leader", "--stream", "new-and-old-images"]);
    node.wait_until("has built it", || ask(node, &["index", "list", "leader"])[0]["state"] == "active");
    let wrong_key = ["update", "leader", r#"set n = "x""#, "--where", OF_ACME, "--dry-run"];
    assert_eq!(run(node, &wrong_key), (10, json!([0, 0, 0, 2])));
    ask(node, &["update", "leader", "set n = 1", "--where", OF_ACME, "--confirm", "leader"]);

    let gate = Gate::before(node, Operation::Scan);
    let delete = ["delete", "leader", "--where", "n = 1", "--confirm", "leader"];
    // A scan would be held back until it times out.
    assert_eq!(end(start(&gate.address, &delete)), (0, json!([2, 0, 0, 0])));
    assert!(gate.held.try_recv().is_err(), "the table was scanned");
    let records = || String::from_utf8(admin(node, &["stream", "leader", "--json"]).stdout).expect("a text");
    node.wait_until("has the records", || ["MODIFY", "REMOVE"].map(|event| records().matches(event).count()) == [2, 2]);
}
