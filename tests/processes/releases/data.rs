//! The data directory of each released version opens whole: three nodes of a playground, and what
//! its tables exported then. Its backups and archives verify and restore, and its streams continue.
//!
//! The nodes know each other by the playground's ports. A preloaded library moves those to leased
//! ones, so that a test never meets another playground on this machine.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use slipring_dynamo::failure_detection::processes::Claim;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_wire::handshake::{Hello, Role, greet};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::shipped::playground::Nodes;
use crate::streams;
use crate::support::cluster::{Cluster, LONG_TIMEOUT, TIME_LIMIT, ask, holds_within, http_get, wait_until};
use crate::support::dynamodb::Connection;
use crate::support::preload;

/// The exit code of a command that succeeded in part.
const PARTIAL: i32 = 10;

/// 2027-01-09T00:00:00Z, after all the directories were written.
const LATER_S: i64 = 1_799_452_800;

#[test]
fn a_released_data_directory_opens_whole() {
    let release = Release::unpack("6910282");
    for _ in 0..2 {
        let _playground = release.start();
        release.assert_whole();
    }
}

#[test]
fn every_released_data_directory_opens_with_one_node_absent() {
    for commit in ["6910282", "4bc2f75", "240831e", "82ae9b5", "d3a1dec", "a570dfd", "33f9e9c"] {
        let mut release = Release::unpack(commit);
        release.set_clock(LATER_S);
        let _majority = [release.start_node(0), release.start_node(1)];
        release.wait_until_ready(0);
        release.assert_whole();
        release.wait_for_level(FeatureLevel::FLOOR);

        let _last = release.start_node(2);
        release.wait_for_level(FeatureLevel::CURRENT);
        release.assert_whole();
    }
}

#[test]
fn a_single_node_of_an_old_release_serves_nothing_and_refuses_old_members_until_it_is_recovered() {
    let mut release = Release::unpack("a570dfd");
    release.set_clock(LATER_S);
    let _node = release.start_node(0);
    let awaited = "the cluster to record feature level 6";
    let health = || http_get(&release.nodes.http(0), "/health");
    wait_until("/health says why", || health().is_some_and(|(status, body)| status == 503 && body.contains(awaited)));
    release.wait_for(&["status"], |status| status["problems"].to_string().contains(awaited));
    let refusal = release.admin(&["get", "kv", "sib", "--r", "1"]).expect_err("the node serves no data");
    assert!(refusal.contains(awaited), "{refusal}");

    let refusal = release.refusal_of_second_member(FeatureLevel::TABLE_FENCES);
    assert_eq!(refusal, "refused: `b` has feature level 5, and the cluster needs 6: upgrade that node");

    release.ask(&["cluster", "recover", "--lost", "b,c", "--confirm", "a"]);
    release.wait_for_level(FeatureLevel::FLOOR);
    release.ask(&["get", "kv", "sib", "--r", "1"]);
}

#[test]
fn released_indexes_backups_and_archives_still_work() {
    /// 2026-12-26T17:00:00Z, a few minutes after the directory was written.
    const THEN_S: i64 = 1_798_304_400;
    let mut release = Release::unpack("4bc2f75");
    release.set_clock(THEN_S);
    {
        let _playground = release.start();
        release.assert_whole();
        release.assert_indexes_are_right("orders", "orders", &["by-city", "by-total"]);
        release.assert_entries_get_their_items("orders", "by-city");
        assert_eq!(release.ask(&["describe", "orders"])["ttl_attribute"], "until");

        assert_eq!(release.ask(&["backup", "verify", "released"])["problems"], json!([]));
        release.ask(&["backup", "restore", "released", "--table", "kv=kv-copy", "--table", "orders=copy"]);
        release.assert_holds("kv-copy", "kv");
        release.assert_holds("copy", "orders");
        release.assert_indexes_are_right("copy", "orders", &["by-city", "by-total"]);

        assert_eq!(release.ask(&["archive", "verify", "orders"])[0]["problems"], json!([]));
        release.ask(&["restore", "orders", "--at", "2026-12-26T16:57:30Z", "--as", "earlier"]);
        release.assert_holds("earlier", "orders");
    }
    let _playground = release.start();
    release.assert_whole();
}

#[test]
fn released_leader_logs_and_streams_still_work() {
    let (release, stream) = Release::unpack_with_stream("240831e");
    {
        let _playground = release.start();
        release.assert_whole();
        release.assert_indexes_are_right("orders", "orders", &["by-city"]);
        assert_eq!(json!(read_stream(&release, &stream)), stream["records"]);
        wait_until_counted(&release, "orders");

        assert_eq!(release.ask(&["backup", "verify", "released"])["problems"], json!([]));
        release.ask(&["backup", "restore", "released", "--table", "orders=copy"]);
        release.assert_holds("copy", "orders");
    }
    let _playground = release.start();
    release.assert_whole();
    assert_stream_continues(&release, &stream);
}

#[test]
fn released_log_segments_and_vector_indexes_still_work() {
    assert_tables_backup_and_stream_work("82ae9b5");
}

#[test]
fn released_tables_with_stored_counts_still_work() {
    assert_tables_backup_and_stream_work("d3a1dec");
}

#[test]
fn released_tables_with_fences_still_work() {
    assert_tables_backup_and_stream_work("a570dfd");
}

#[test]
fn released_tables_with_cluster_settings_still_work() {
    assert_tables_backup_and_stream_work("33f9e9c");
}

#[test]
fn released_items_expire_and_leave_their_count_and_index() {
    assert_items_expire("d3a1dec");
}

#[test]
fn released_items_expire_in_tables_with_fences() {
    assert_items_expire("a570dfd");
}

/// The sample holds a backup location and its key, but no data directory.
#[test]
fn a_new_cluster_restores_a_released_encrypted_backup() {
    let folder = unpacked("a570dfd-encrypted-backup.tar.gz");
    let location = format!("{:?}", folder.path().join("backups"));
    let key_file = format!("{:?}", folder.path().join("key"));
    let cluster = Cluster::start_with(1, &[("backup.directory", &location), ("backup.encryption_key_file", &key_file)]);
    cluster.wait_for_feature_level();
    let node = &cluster.nodes[0];

    assert_eq!(ask(node, &["backup", "verify", "released"])["problems"], json!([]));
    ask(node, &["backup", "restore", "released", "--table", "payroll"]);

    let page = streams::call(node, "Scan", json!({"TableName": "payroll", "ConsistentRead": true}));
    let items = page["Items"].as_array().expect("a list of items");
    assert_eq!(items.len(), 50);
    for number in 0..50 {
        let item = json!({"k": {"S": format!("item{number}")}, "s": {"S": "-"}, "n": {"N": "7"}});
        assert!(items.contains(&item), "{item} is missing from {page}");
    }
}

/// The expired items of `orders` leave the table, its count and its index.
fn assert_items_expire(commit: &str) {
    /// 2100-01-02T00:00:00Z, a day after the time in each attribute `until`.
    const EXPIRED_S: i64 = 4_102_531_200;
    let mut release = Release::unpack(commit);
    release.set_clock(EXPIRED_S);
    release.environment.push(("SLIPRING__GARBAGE__WALK_INTERVAL_S", "1".into()));
    let orders = release.expected.get_mut("orders").expect("the exported orders");
    orders.retain(|line| !line.contains("until"));

    let _playground = release.start();
    wait_until_counted(&release, "orders");
    release.assert_indexes_are_right("orders", "orders", &["by-city"]);
    release.assert_whole();
}

/// The last writes to the table `tail` are in log segments, and are newer than the backup.
fn assert_tables_backup_and_stream_work(commit: &str) {
    let (release, stream) = Release::unpack_with_stream(commit);
    let assert_indexes_and_siblings = |orders: &str, places: &str, kv: &str| {
        release.assert_indexes_are_right(orders, "orders", &["by-city"]);
        release.assert_indexes_are_right(places, "places", &["near"]);
        release.wait_for(&["index", "search", places, "near", "--vector", "6,0.25", "--limit", "3"], |found| {
            attributes(&found["results"], "name") == ["p6", "p7", "p5"]
        });
        release.wait_for(&["where", kv, "sib"], |found| {
            let siblings = attributes(&found["replicas"][0]["versions"], "v");
            siblings == [1, 2] || siblings == [2, 1]
        });
    };
    {
        let _playground = release.start();
        release.assert_whole();
        assert_indexes_and_siblings("orders", "places", "kv");
        assert_eq!(json!(read_stream(&release, &stream)), stream["records"]);
        wait_until_counted(&release, "orders");
        wait_until_counted(&release, "tail");

        assert_eq!(release.ask(&["backup", "verify", "released"])["problems"], json!([]));
        for table in ["orders", "places", "kv"] {
            release.ask(&["backup", "restore", "released", "--table", &format!("{table}={table}-copy")]);
        }
        release.assert_holds("orders-copy", "orders");
        release.assert_holds("places-copy", "places");
        assert_indexes_and_siblings("orders-copy", "places-copy", "kv-copy");
    }
    let _playground = release.start();
    release.assert_whole();
    assert_indexes_and_siblings("orders", "places", "kv");
    assert_stream_continues(&release, &stream);
}

fn wait_until_counted(release: &Release, table: &str) {
    let count = || call(release, "DescribeTable", &json!({"TableName": table}))["Table"]["ItemCount"].take();
    wait_until("the released items are counted", || count() == release.expected[table].len());
}

/// Returns one attribute of the item in each row.
fn attributes(rows: &Value, name: &str) -> Vec<Value> {
    rows.as_array().into_iter().flatten().map(|row| row["item"][name].clone()).collect()
}

/// A new write to `orders` follows the released records of its stream.
fn assert_stream_continues(release: &Release, stream: &Value) {
    let released_records = stream["records"].as_array().expect("a list of records");
    let item = json!({"id": {"S": "new"}, "n": {"N": "1"}});
    call(release, "PutItem", &json!({"TableName": "orders", "Item": item}));
    wait_until("the stream has the new record", || read_stream(release, stream).len() > released_records.len());
    let mut records = read_stream(release, stream);
    let newest = records.pop().expect("the new record");
    assert_eq!(newest["dynamodb"]["NewImage"], item);
    assert_eq!(&records, released_records);
}

/// Calls the DynamoDB API of the playground's first node, and expects success.
fn call(release: &Release, operation: &str, parameters: &Value) -> Value {
    let mut connection = Connection::open(&release.nodes.http(0)).expect("the node listens");
    let answer = connection.ask(operation, parameters).expect("the node answers");
    assert!(answer.is_done(), "{operation}: {}", answer.json());
    answer.json()
}

/// Returns all records of the shard that `stream` names.
fn read_stream(release: &Release, stream: &Value) -> Vec<Value> {
    let start = json!({"StreamArn": stream["arn"], "ShardId": stream["shard"], "ShardIteratorType": "TRIM_HORIZON"});
    let mut iterator = call(release, "GetShardIterator", &start)["ShardIterator"].take();
    let mut records = Vec::new();
    loop {
        let mut page = call(release, "GetRecords", &json!({"ShardIterator": iterator}));
        let found = page["Records"].as_array_mut().expect("a list of records");
        if found.is_empty() {
            return records;
        }
        records.append(found);
        iterator = page["NextShardIterator"].take();
    }
}

/// Returns the path of a file that a release has written.
fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

/// Unpacks a sample into a new folder.
fn unpacked(name: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let mut unpack = Command::new("tar");
    unpack.arg("-xzf").arg(sample(name)).arg("-C").arg(folder.path());
    assert!(unpack.status().expect("tar starts").success());
    folder
}

/// A running playground or node. Dropping it stops it.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let id = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(id, Signal::TERM).expect("it can be stopped");
        self.0.wait().expect("it ends");
    }
}

/// The unpacked data directory of a release.
struct Release {
    folder: TempDir,
    nodes: Nodes,
    /// The lines that each table exported.
    expected: BTreeMap<String, Vec<String>>,
    /// Variables for the nodes and the admin program.
    environment: Vec<(&'static str, OsString)>,
}

impl Release {
    fn unpack(commit: &str) -> Self {
        let expected = std::fs::read(sample(&format!("{commit}.json"))).expect("what was exported");
        let folder = unpacked(&format!("{commit}.tar.gz"));
        let nodes = Nodes::new(3);
        let mut libraries = OsString::from(preload::compiled(folder.path(), include_str!("ports.c")));
        libraries.push(":");
        libraries.push(preload::clock(folder.path()));
        let environment = vec![("LD_PRELOAD", libraries), ("FIRST_PORT", nodes.first_port().to_string().into())];
        Self {
            folder,
            nodes,
            expected: serde_json::from_slice(&expected).expect("tables and their lines"),
            environment,
        }
    }

    /// Also returns the ARN, the shard and the records of the stream of `orders`.
    fn unpack_with_stream(commit: &str) -> (Self, Value) {
        let mut release = Self::unpack(commit);
        // The longest retention is a year, so the clock is set as well.
        release.set_clock(LATER_S);
        release.environment.push(("SLIPRING__STREAMS__RETENTION_S", "31536000".into()));
        let stream = std::fs::read(sample(&format!("{commit}-stream.json"))).expect("the stream");
        (release, serde_json::from_slice(&stream).expect("JSON"))
    }

    /// Shows the programs this time, because an archive keeps a time for 35 days only.
    fn set_clock(&mut self, time_s: i64) {
        let now_s = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_secs().cast_signed();
        let ahead = self.folder.path().join("ahead");
        std::fs::write(&ahead, (time_s - now_s).to_string()).expect("a file");
        self.environment.push(("CLOCK_AHEAD", ahead.into()));
    }

    fn start(&self) -> Running {
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
        command.args(["playground", "--nodes", "3", "--dir"]).arg(self.folder.path().join("data"));
        command.env("SLIPRING__LIMITS__REQUEST_TIMEOUT_MS", LONG_TIMEOUT.1);
        command.envs(self.environment.clone()).stdout(Stdio::null()).stdin(Stdio::null());
        let playground = Running(command.spawn().expect("the playground starts"));
        self.wait_for(&["status"], |status| status["reachable"] == 3);
        self.wait_until_ready(0);
        playground
    }

    /// Starts one node with the settings that the playground would give it.
    fn start_node(&self, number: usize) -> Running {
        let name = ["a", "b", "c"][number];
        let folder = |name: &str| format!("{:?}", self.folder.path().join("data").join(name));
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
        command.envs([
            ("SLIPRING__NODE__NAME", name.to_owned()),
            ("SLIPRING__NODE__DATA_DIR", folder(name)),
            ("SLIPRING__NODE__WORKERS", "1".to_owned()),
            ("SLIPRING__BACKUP__DIRECTORY", folder("backups")),
            ("SLIPRING__CLUSTER__NAME", "playground".to_owned()),
            ("SLIPRING__BRIDGE__LISTEN", format!("127.0.0.1:{}", 7400 + number)),
            ("SLIPRING__HTTP__LISTEN", format!("127.0.0.1:{}", 8000 + number)),
            ("SLIPRING__LIMITS__REQUEST_TIMEOUT_MS", LONG_TIMEOUT.1.to_owned()),
        ]);
        command.envs(self.environment.clone()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Running(command.spawn().expect("the node starts"))
    }

    fn wait_until_ready(&self, number: usize) {
        let health = || http_get(&self.nodes.http(number), "/health");
        assert!(holds_within(TIME_LIMIT, || matches!(health(), Some((200, _)))), "{:?}", health());
    }

    fn wait_for_level(&self, level: FeatureLevel) {
        let line = format!("slipring_feature_level {level}\n");
        let metrics = || http_get(&self.nodes.http(0), "/metrics");
        wait_until(&format!("the cluster has level {level}"), || {
            metrics().is_some_and(|(_, text)| text.contains(&line))
        });
    }

    /// Dials the first node as the second member of a version with this level.
    #[tokio::main(flavor = "current_thread")]
    async fn refusal_of_second_member(&self, level: FeatureLevel) -> String {
        let connect = async || TcpStream::connect(self.nodes.bridge(0)).await.expect("the node listens");
        let admin = Hello { cluster_name: None, cluster_uuid: None, role: Role::Admin, nonce: [7; 16] };
        let greeted = greet(connect().await, &admin, None, None).await.expect("an admin is admitted");
        let cluster = greeted.welcome.founded.expect("the node belongs to a cluster");
        let member = cluster.members[1].clone();
        let role = Role::Peer { directory: cluster.log_ids[&member.member.id], member };
        let hello = Hello { cluster_uuid: Some(cluster.identity.uuid), role, ..admin };
        let claim = Claim { level, ..Claim::of_this_version() };
        greet(connect().await, &hello, Some(&claim), None).await.err().expect("the member is refused").to_string()
    }

    /// The output of an admin command, or its error. Partial success counts as success, because an
    /// export reports it for items with siblings.
    fn admin(&self, arguments: &[&str]) -> Result<Value, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
        command.envs(self.environment.clone()).args(["--connect", &self.nodes.bridge(0), "--json"]);
        command.args(["--timeout-ms", &TIME_LIMIT.as_millis().to_string()]).args(arguments);
        let output = command.output().expect("slipring-admin starts");
        match output.status.code() {
            Some(0 | PARTIAL) => Ok(serde_json::from_slice(&output.stdout).expect("JSON")),
            _ => Err(format!("{output:?}")),
        }
    }

    fn ask(&self, arguments: &[&str]) -> Value {
        self.admin(arguments).unwrap_or_else(|complaint| panic!("{arguments:?}: {complaint}"))
    }

    fn wait_for(&self, arguments: &[&str], holds: impl Fn(&Value) -> bool) {
        let is_reached = holds_within(TIME_LIMIT, || self.admin(arguments).is_ok_and(|answer| holds(&answer)));
        assert!(is_reached, "{arguments:?}: {:?}", self.admin(arguments));
    }

    fn assert_whole(&self) {
        self.expected.keys().for_each(|table| self.assert_holds(table, table));
    }

    /// `table` holds what `original` exported.
    fn assert_holds(&self, table: &str, original: &str) {
        let file = self.folder.path().join("export.jsonl");
        self.ask(&["export", table, file.to_str().expect("a path")]);
        let exported = std::fs::read_to_string(&file).expect("the export");
        let mut exported: Vec<&str> = exported.lines().collect();
        exported.sort_unstable();
        let mut lines: Vec<&str> = self.expected[original].iter().map(String::as_str).collect();
        lines.sort_unstable();
        assert!(!lines.is_empty());
        assert_eq!(exported, lines, "{table}");
    }

    /// Each scan of the index finds the same items, and in the end one reads no record for that.
    fn assert_entries_get_their_items(&self, table: &str, index: &str) {
        let records_read = || {
            let pages = (0..3).filter_map(|number| http_get(&self.nodes.http(number), "/metrics"));
            let counter = |text: &str| {
                text.lines().find(|line| line.starts_with("slipring_index_records_read")).map(str::to_owned)
            };
            Vec::from_iter(pages.map(|(_, text)| counter(&text).expect("the counter")))
        };
        let mut connection = Connection::open(&self.nodes.http(0)).expect("the node takes connections");
        let request = json!({"TableName": table, "IndexName": index});
        let mut scan = || connection.ask("Scan", &request).expect("an answer").json();
        let first = scan();
        assert_eq!(first["Count"], self.expected[table].len(), "{first}");
        wait_until("the entries have their items", || {
            let before = records_read();
            assert_eq!(scan(), first);
            records_read() == before
        });
    }

    /// These indexes of `table` have an entry for each item of `original` on each of the three
    /// nodes.
    fn assert_indexes_are_right(&self, table: &str, original: &str, indexes: &[&str]) {
        let is_active = |index: &Value| index["state"] == "active";
        self.wait_for(&["index", "list", table], |list| list.as_array().is_some_and(|list| list.iter().all(is_active)));
        for index in indexes {
            let entries = 3 * self.expected[original].len();
            self.wait_for(&["index", "verify", table, index], |found| {
                found["wrong"] == 0 && found["entries"] == entries
            });
        }
    }
}
