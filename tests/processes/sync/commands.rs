//! What the commands print, and what they refuse.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Job, SMALL};
use crate::security::write_private;
use crate::support::cluster::{Cluster, Node, ask, http_get, wait_until};
use crate::support::pages::{Terminal, read, steps};

const SECRET: &str = "a-secret-that-nobody-may-see";

pub(super) fn create(node: &Node, table: &str, items: usize) {
    ask(node, &["create", table, "--key", "id", "--mode", "leader"]);
    let lines: String = (0..items).map(|id| json!({"id": id.to_string(), "n": id}).to_string() + "\n").collect();
    let file = write_private(node.log.parent().expect("a folder"), "items.jsonl", &lines);
    ask(node, &["import", table, &file]);
}

pub(super) fn count(node: &Node, table: &str) -> Value {
    ask(node, &["count", table])["items"].clone()
}

#[test]
#[ignore = "slow"]
fn the_commands_of_the_page_work() {
    let (old, new) = (Cluster::start_with(1, &SMALL), Cluster::start_with(1, &SMALL));
    create(&old.nodes[0], "orders", 3);
    let mut terminal = Terminal::open([(old.nodes[0].bridge.clone(), old.nodes[0].http.clone())]);
    terminal.redirect("old.example:8000", &old.nodes[0].http);
    terminal.redirect("new.example:8000", &new.nodes[0].http);
    let page = read("docs/use/sync.md");
    let (_, sections) = page.split_once("\n## ").expect("a section");
    terminal.follow(&steps(sections)).unwrap_or_else(|failure| panic!("{failure}"));
    assert_eq!(count(&new.nodes[0], "orders"), 3);
}

#[test]
fn verify_finds_each_kind_of_difference_and_a_repair_mends_it() {
    let cluster = Cluster::start_with(1, &SMALL);
    let node = &cluster.nodes[0];
    create(node, "orders", 3_000);
    let job = Job::new(&node.http, &node.http, "orders=copy");
    job.expect(&["run"], 4, "--enable-stream");
    job.expect(&["run", "--once"], 0, "3,000");
    job.expect(&["run", "--once"], 4, "has made its copy already");
    ask(node, &["put", "copy", "7", "{}"]);
    ask(node, &["delete", "copy", "8"]);
    ask(node, &["put", "copy", "more", "{}"]);
    let printed = job.expect(&["verify"], 9, "1 changed, 1 missing, 1 surplus, 0 undecided");
    assert!(printed.contains(r#"missing    {"id":{"S":"8"}}"#), "{printed}");
    job.expect(&["run", "--once", "--repair"], 0, "copied");
    assert_eq!((&job.table()["repaired"], &job.json("verify")["equal"]), (&json!(3), &json!(true)));

    let saved = job.folder.path().join(job.table()["saved_to"].as_str().expect("a file"));
    assert_eq!(std::fs::metadata(&saved).expect("the file").permissions().mode() & 0o777, 0o600);
    ask(node, &["import", "copy", saved.to_str().expect("a path"), "--replace"]);
    job.expect(&["verify"], 9, "1 changed, 0 missing, 1 surplus");
}

#[test]
fn a_wrong_pair_of_tables_is_refused_and_nothing_changes() {
    let cluster = Cluster::start_with(3, &SMALL);
    let [node, other, _] = &cluster.nodes[..] else { unreachable!() };
    create(node, "orders", 3);
    create(node, "full", 5);
    ask(node, &["create", "numbered", "--key", "id:N", "--mode", "leader"]);
    let job = |table| Job::new(&node.http, &other.http, table);
    job("orders=full").expect(&["run", "--enable-stream"], 4, "has items");
    job("orders").expect(&["run", "--enable-stream", "--repair"], 4, "the same table");
    job("orders=numbered").expect(&["run", "--enable-stream"], 4, "has the key (id:N), but the source has (id:S)");
    job("absent").expect(&["run", "--enable-stream"], 3, "the source has no table `absent`");
    job("orders=a/b").expect(&["run"], 2, "is not a table");
    job("orders=copy").expect(&["status"], 3, "has not begun");
    assert_eq!([count(node, "orders"), count(node, "full")], [3, 5]);
    assert_eq!(ask(node, &["streams"]), json!([]));
}

#[test]
#[ignore = "slow"]
fn one_process_runs_a_job_at_its_rate_and_in_one_direction() {
    let mut cluster = Cluster::start_with(1, &SMALL);
    let metrics = cluster.lease_addresses(1).remove(0);
    let node = &cluster.nodes[0];
    create(node, "orders", 300);
    let (mut job, began) = (Job::new(&node.http, &node.http, "orders=copy"), Instant::now());
    let running = job.start(&["--enable-stream", "--target-rate", "60", "--metrics-listen", &metrics]);
    job.wait_for("the job has begun", |table| table.is_object());
    job.wait_for("the table is copied", |table| table["stage"] == "following");
    assert!(began.elapsed() > Duration::from_secs(4));
    let (_, scraped) = http_get(&metrics, "/metrics").expect("an answer");
    assert!(scraped.contains(r#"slipring_sync_copied_items_total{table="orders"} 300"#), "{scraped}");
    let page = read("docs/use/sync.md");
    for name in scraped.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split(['{', ' ']).next()) {
        assert!(page.contains(name), "the page lacks {name}");
    }
    let alerts = read("config/prometheus/sync-alerts.yml");
    let words = alerts.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    for name in words.filter(|word| word.starts_with("slipring_")) {
        assert!(scraped.contains(&format!("\n{name}")), "the job lacks {name}");
    }
    job.expect(&["run"], 4, "another process");
    job.expect(&["finish"], 2, "--confirm");
    assert_eq!(job.json("status")["running"], true);
    running.stop();
    job.expect(&["status"], 0, "not running");
    job.arguments = Job::new(&node.http, &node.http, "copy=orders").arguments;
    job.expect(&["run", "--no-copy", "--enable-stream"], 4, "the other way");
    assert_eq!(ask(node, &["streams", "copy"]), json!([]));
    create(node, "others", 1);
    job.arguments = Job::new(&node.http, &node.http, "others=copy").arguments;
    job.expect(&["run", "--once", "--repair"], 4, "to the same target");
}

#[test]
#[ignore = "slow"]
fn a_trimmed_stream_is_reported_and_repaired() {
    // The job stops before the first record, in the middle of a shard, and before a shard's child.
    for (is_idle, lifetime_s) in [(true, "0"), (false, "0"), (false, "1")] {
        let cluster =
            Cluster::start_with(1, &[SMALL[0], ("streams.retention_s", "3"), ("streams.shard_lifetime_s", lifetime_s)]);
        let node = &cluster.nodes[0];
        create(node, "orders", 3);
        let job = Job::new(&node.http, &node.http, "orders=copy");
        let running = job.start(&["--enable-stream"]);
        job.wait_for("the table is copied", |table| table["stage"] == "following");
        if !is_idle {
            ask(node, &["put", "orders", "seen", "{}"]);
            job.wait_for("the change arrives", |table| table["changes"] == 1);
        }
        running.stop();
        ask(node, &["put", "orders", "unseen", "{}"]);
        node.wait_until("trims", || ask(node, &["streams"])[0]["records"] == 0);
        let _running = job.start(&[]);
        job.wait_for("it has repaired", |table| table["gaps"] == 1 && table["stage"] == "following");
        assert!(job.log().contains("the stream was trimmed"), "{}", job.log());
        job.expect(&["finish", "--confirm"], 0, "finished");
        assert_eq!(count(node, "copy"), if is_idle { 4 } else { 5 });
        job.expect(&["run"], 4, "is finished");
    }
}

#[test]
#[ignore = "slow"]
fn a_source_that_is_back_with_an_older_disk_stops_the_job() {
    let target = Cluster::start_with(1, &SMALL);
    // In the second round, the source has used the lost records' numbers again.
    for (table, later_writes) in [("behind", 0), ("ahead", 5)] {
        let mut source = Cluster::start_with(1, &SMALL);
        create(&source.nodes[0], table, 3);
        let job = Job::new(&source.nodes[0].http, &target.nodes[0].http, table);
        let mut running = job.start(&["--enable-stream"]);
        job.wait_for("the table is copied", |table| table["stage"] == "following");
        source.nodes[0].kill();
        let snapshot = source.copy_machine(0);
        let snapshot = source.nodes.remove(snapshot).data_dir.clone();
        source.start_all();
        ask(&source.nodes[0], &["put", table, "lost", "{}"]);
        job.wait_for("the change arrives", |table| table["changes"] == 1);
        source.nodes[0].kill();
        source.nodes[0].data_dir = snapshot;
        wait_until("the job notices the outage", || job.json("status")["problems"].to_string().contains("GetRecords"));
        running.signal(Signal::STOP);
        source.start_all();
        for id in 0..later_writes {
            ask(&source.nodes[0], &["put", table, &format!("later{id}"), "{}"]);
        }
        running.signal(Signal::CONT);
        assert_eq!(running.exit_code(), Some(4));
        job.expect(&["run"], 4, "has gone back to an earlier state");
        assert_eq!(count(&target.nodes[0], table), 4);
    }
}

#[test]
#[ignore = "slow"]
fn keys_are_renewed_and_never_shown() {
    let mut cluster = Cluster::prepare(1, &SMALL);
    let folder = cluster.nodes[0].log.parent().expect("a folder").to_owned();
    let accepted = write_private(&folder, "keys", &format!("first {SECRET} admin\n"));
    cluster.nodes[0].require_keys(&accepted);
    cluster.start_all();
    let node = &cluster.nodes[0];
    create(node, "orders", 3);
    let mut job = Job::new("", "", "");
    let own = job.folder.path().to_owned();
    let hand_out = |id: &str, secret: &str| {
        write_private(&own, "key", &format!("{id} {secret}\n"));
        write_private(
            &own,
            "printed",
            &json!({"Version": 1, "AccessKeyId": id, "SecretAccessKey": secret}).to_string(),
        );
    };
    let endpoint = format!("endpoint = 'http://{}'", node.http);
    let text = format!(
        "tables = ['orders=copy']\n[source]\n{endpoint}\nkey_file = 'key'\n[target]\n{endpoint}\ncredential_process = 'cat printed'\n"
    );
    job.arguments = vec![write_private(&own, "job.toml", &format!("{text}secret = '{SECRET}'"))];
    let mut shown = job.expect(&["run"], 2, "line 8: unknown field `secret`");
    write_private(&own, "job.toml", &format!("\u{feff}{}", text.replace('\n', "\r\n")));
    hand_out("first", &format!("{SECRET}-not"));
    shown += &job.expect(&["run", "--enable-stream"], 7, "at the source: InvalidSignatureException");

    hand_out("first", SECRET);
    let running = job.start(&["--enable-stream"]);
    job.wait_for("the table is copied", |table| table["stage"] == "following");
    write_private(&folder, "keys", &format!("second {SECRET} admin\n"));
    wait_until("the job says so", || job.json("status")["problems"].to_string().contains("UnrecognizedClient"));
    ask(node, &["put", "orders", "later", "{}"]);
    hand_out("second", SECRET);
    job.wait_for("the change arrives", |table| table["changes"] == 1);
    running.stop();
    shown += &(job.log() + &std::fs::read_to_string(own.join("job.sync.json")).expect("the state"));
    assert!(!shown.contains(SECRET), "{shown}");
}

#[test]
fn no_redirect_or_proxy_is_followed_and_no_token_is_echoed() {
    let [named, unnamed] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let [address, elsewhere] =
        [&named, &unnamed].map(|listener| listener.local_addr().expect("an address").to_string());
    let body = json!({"message": format!("your token is {SECRET}")}).to_string();
    let reply =
        format!("HTTP/1.1 307 Moved\r\nlocation: http://{elsewhere}/\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let server = std::thread::spawn(move || {
        let (mut connection, _) = named.accept().expect("a client");
        let mut request = [0; 4_096];
        assert!(connection.read(&mut request).expect("a request") > 0);
        connection.write_all(reply.as_bytes()).expect("it is sent");
        let _ = connection.read_to_end(&mut Vec::new());
    });
    let job = Job::new(&address, &address, "orders=copy");
    let key = write_private(job.folder.path(), "key", &format!("id password {SECRET}"));
    let mut command = job.command(&["run", "--once", "--source-key-file", &key]);
    command.env("http_proxy", format!("http://{elsewhere}")).env_remove("no_proxy").env_remove("NO_PROXY");
    let printed = String::from_utf8_lossy(&command.output().expect("it runs").stderr).into_owned();
    assert!(printed.contains("HTTP 307") && printed.contains("your token is (secret)"), "{printed}");
    server.join().expect("the server has answered");
    unnamed.set_nonblocking(true).expect("a socket");
    assert!(unnamed.accept().is_err());
}
