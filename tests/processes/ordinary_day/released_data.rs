//! The data directory of each released version opens whole: three nodes of a playground, and what
//! its tables exported then. Its backups and archives verify and restore, and its streams continue.
//!
//! The nodes know each other by the playground's ports. So each test runs in a network of its own,
//! where it may.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{PATIENCE, holds_within, wait_until};
use crate::dynamodb::Connection;
use crate::machine;

/// The exit code of a command that succeeded in part.
const PARTIAL: i32 = 10;

#[test]
fn a_released_data_directory_opens_whole() {
    in_own_network("a_released_data_directory_opens_whole", || {
        let release = Release::unpack("6910282");
        for _ in 0..2 {
            let _playground = release.start();
            release.assert_whole();
        }
    });
}

#[cfg(target_os = "linux")]
#[test]
fn released_indexes_backups_and_archives_still_work() {
    /// 2026-12-26T17:00:00Z, a few minutes after the directory was written.
    const THEN_S: i64 = 1_798_304_400;
    in_own_network("released_indexes_backups_and_archives_still_work", || {
        let mut release = Release::unpack("4bc2f75");
        release.set_clock(THEN_S);
        {
            let _playground = release.start();
            release.assert_whole();
            release.assert_indexes_are_right("orders", &["by-city", "by-total"]);
            assert_eq!(release.ask(&["describe", "orders"])["ttl_attribute"], "until");

            assert_eq!(release.ask(&["backup", "verify", "released"])["problems"], json!([]));
            release.ask(&["backup", "restore", "released", "--table", "kv=kv-copy", "--table", "orders=copy"]);
            release.assert_holds("kv-copy", "kv");
            release.assert_holds("copy", "orders");
            release.assert_indexes_are_right("copy", &["by-city", "by-total"]);

            assert_eq!(release.ask(&["archive", "verify", "orders"])[0]["problems"], json!([]));
            release.ask(&["restore", "orders", "--at", "2026-12-26T16:57:30Z", "--as", "earlier"]);
            release.assert_holds("earlier", "orders");
        }
        let _playground = release.start();
        release.assert_whole();
    });
}

#[cfg(target_os = "linux")]
#[test]
fn released_leader_logs_and_streams_still_work() {
    /// 2027-01-05T00:00:00Z, a week after the directory was written.
    const LATER_S: i64 = 1_799_107_200;
    in_own_network("released_leader_logs_and_streams_still_work", || {
        let mut release = Release::unpack("240831e");
        // The longest retention is a year, so the clock is set as well.
        release.set_clock(LATER_S);
        release.environment.push(("SLIPRING__STREAMS__RETENTION_S", "31536000".into()));
        let stream: Value = serde_json::from_str(include_str!("../../released/240831e-stream.json")).expect("JSON");
        let released_records = stream["records"].as_array().expect("a list of records");
        {
            let _playground = release.start();
            release.assert_whole();
            release.assert_indexes_are_right("orders", &["by-city"]);
            assert_eq!(&read_stream(&stream), released_records);

            assert_eq!(release.ask(&["backup", "verify", "released"])["problems"], json!([]));
            release.ask(&["backup", "restore", "released", "--table", "orders=copy"]);
            release.assert_holds("copy", "orders");
        }
        let _playground = release.start();
        release.assert_whole();

        let item = json!({"id": {"S": "new"}, "n": {"N": "1"}});
        call("PutItem", &json!({"TableName": "orders", "Item": item}));
        wait_until("the stream has the new record", || read_stream(&stream).len() > released_records.len());
        let mut records = read_stream(&stream);
        let newest = records.pop().expect("the new record");
        assert_eq!(newest["dynamodb"]["NewImage"], item);
        assert_eq!(&records, released_records);
    });
}

/// Calls the DynamoDB API of the playground's first node, and expects success.
#[cfg(target_os = "linux")]
fn call(operation: &str, parameters: &Value) -> Value {
    let mut connection = Connection::open("127.0.0.1:8000").expect("the node listens");
    let answer = connection.ask(operation, parameters).expect("the node answers");
    assert!(answer.is_done(), "{operation}: {}", answer.json());
    answer.json()
}

/// Returns all records of the shard that `stream` names.
#[cfg(target_os = "linux")]
fn read_stream(stream: &Value) -> Vec<Value> {
    let start = json!({"StreamArn": stream["arn"], "ShardId": stream["shard"], "ShardIteratorType": "TRIM_HORIZON"});
    let mut iterator = call("GetShardIterator", &start)["ShardIterator"].take();
    let mut records = Vec::new();
    loop {
        let mut page = call("GetRecords", &json!({"ShardIterator": iterator}));
        let found = page["Records"].as_array_mut().expect("a list of records");
        if found.is_empty() {
            return records;
        }
        records.append(found);
        iterator = page["NextShardIterator"].take();
    }
}

/// Runs the named test again in a network namespace, where it calls `story`. On a machine without
/// namespaces `story` runs here, and needs the default ports to be free.
fn in_own_network(name: &str, story: fn()) {
    if machine::is_inside_namespace() {
        return story();
    }
    let _share = machine::share();
    let in_network = |command: &str| {
        let mut unshare = Command::new("unshare");
        unshare.args(["--user", "--map-root-user", "--net", "sh", "-c", &format!("ip link set lo up && {command}")]);
        unshare
    };
    if !in_network("true").output().is_ok_and(|output| output.status.success()) {
        println!("no network of one's own here: the playground's usual ports are used");
        let _ports = machine::lock("default-ports");
        return story();
    }
    let program = std::env::current_exe().expect("this program");
    let mut test =
        in_network(&format!("exec '{}' ordinary_day::released_data::{name} --exact --nocapture", program.display()));
    let ended = test.env(machine::INSIDE_NAMESPACE, "1").output().expect("the test starts again");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success() && said.contains("1 passed"), "{said}\n{}", String::from_utf8_lossy(&ended.stderr));
}

/// A running playground. Dropping it stops its nodes.
struct Playground(Child);

impl Drop for Playground {
    fn drop(&mut self) {
        let id = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(id, Signal::TERM).expect("the playground can be stopped");
        self.0.wait().expect("the playground ends");
    }
}

/// The unpacked data directory of a release.
struct Release {
    folder: TempDir,
    /// The lines that each table exported.
    expected: BTreeMap<String, Vec<String>>,
    /// Variables for the nodes and the admin program.
    environment: Vec<(&'static str, OsString)>,
}

impl Release {
    fn unpack(commit: &str) -> Self {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
        let expected = std::fs::read(released.join(format!("{commit}.json"))).expect("what was exported");
        let folder = tempfile::tempdir().expect("a folder");
        let mut unpack = Command::new("tar");
        unpack.arg("-xzf").arg(released.join(format!("{commit}.tar.gz"))).arg("-C").arg(folder.path());
        assert!(unpack.status().expect("tar starts").success());
        Self {
            folder,
            expected: serde_json::from_slice(&expected).expect("tables and their lines"),
            environment: Vec::new(),
        }
    }

    /// Shows the programs this time, because an archive keeps a time for 35 days only.
    #[cfg(target_os = "linux")]
    fn set_clock(&mut self, time_s: i64) {
        let now_s = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_secs().cast_signed();
        let ahead = self.folder.path().join("ahead");
        std::fs::write(&ahead, (time_s - now_s).to_string()).expect("a file");
        let library = super::clocks::compiled(self.folder.path());
        self.environment = vec![("LD_PRELOAD", library.into()), ("CLOCK_AHEAD", ahead.into())];
    }

    fn start(&self) -> Playground {
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-node"));
        command.args(["playground", "--nodes", "3", "--dir"]).arg(self.folder.path().join("data"));
        command.envs(self.environment.clone()).stdout(Stdio::null()).stdin(Stdio::null());
        let playground = Playground(command.spawn().expect("the playground starts"));
        self.wait_for(&["status"], |status| status["reachable"] == 3);
        playground
    }

    /// The output of an admin command, or its error. Partial success counts as success, because an
    /// export reports it for items with siblings.
    fn admin(&self, arguments: &[&str]) -> Result<Value, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
        command.envs(self.environment.clone()).args(["--connect", "127.0.0.1:7400", "--json"]).args(arguments);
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
        let is_reached = holds_within(PATIENCE, || self.admin(arguments).is_ok_and(|answer| holds(&answer)));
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

    /// These indexes of `orders` have an entry for each item on each of the three nodes.
    #[cfg(target_os = "linux")]
    fn assert_indexes_are_right(&self, table: &str, indexes: &[&str]) {
        let is_active = |index: &Value| index["state"] == "active";
        self.wait_for(&["index", "list", table], |list| list.as_array().is_some_and(|list| list.iter().all(is_active)));
        for index in indexes {
            let entries = 3 * self.expected["orders"].len();
            self.wait_for(&["index", "verify", table, index], |found| {
                found["wrong"] == 0 && found["entries"] == entries
            });
        }
    }
}
