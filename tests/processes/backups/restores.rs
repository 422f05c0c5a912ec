//! A table that is being restored is served nowhere, its restore outlives its node, and no long
//! task reaches a later table of the same name. Real processes.

use std::assert_matches;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use slipring_client::CallError;
use slipring_messages::backup::{BackupProgress, BackupTask, DescribeBackupTask, StartBackupTask};
use slipring_messages::client::{GetError, PutError};
use tempfile::TempDir;

use crate::support::block_on;
use crate::support::cluster::{Cluster, Node, PRODUCTION_PARTITIONS, admin, ask, do_get, do_put, get, put, refusal};
use crate::support::{dynamodb, http_client};

/// Enough items that a test can interrupt their restore, which writes them in two batches.
const ITEMS: u64 = 3_000;

/// The second batch then comes a second after the first.
pub(super) const SLOWLY: (&str, &str) = ("backup.records_per_s", "1200");

/// Nodes that share a folder for backups. Commands go to the first one.
struct Site {
    cluster: Cluster,
    folder: TempDir,
}

impl Site {
    fn start() -> Self {
        Self::with_nodes(1)
    }

    fn with_nodes(count: usize) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = format!("{:?}", folder.path().join("backups"));
        let settings = [PRODUCTION_PARTITIONS, SLOWLY, ("backup.directory", &directory)];
        Self { cluster: Cluster::start_with(count, &settings), folder }
    }

    fn node(&self) -> &Node {
        &self.cluster.nodes[0]
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn create(&self, table: &str, conflict: &str, items: u64) {
        ask(self.node(), &["create", table, "--key", "key", "--conflict", conflict]);
        let file = self.path("items.jsonl");
        std::fs::write(&file, lines(items)).expect("written");
        ask(self.node(), &["import", table, file.to_str().expect("a path in UTF-8")]);
    }

    /// Begins the task with the number 1, and waits until it has put an item.
    fn begin(&self, task: BackupTask) {
        block_on(async { self.node().admin().await.request(&StartBackupTask { number: 1, task }).await })
            .expect("begun");
        let progress = self.wait_for_task(1, |progress| progress.items > 0 || progress.ended.is_some());
        assert_eq!(progress.ended, None, "the restore was over too soon");
    }

    fn wait_for_task(&self, number: u64, is_reached: impl Fn(&BackupProgress) -> bool) -> BackupProgress {
        block_on(async {
            let admin = self.node().admin().await;
            loop {
                let told = admin.request(&DescribeBackupTask { number }).await.expect("an answer");
                let progress = told.expect("the node knows the task");
                if is_reached(&progress) {
                    return progress;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        })
    }

    fn restart(&mut self) {
        self.cluster.nodes[0].kill();
        self.cluster.start_all();
    }

    /// Restarts the node without the backup `nightly`, so that its restore stands still.
    fn restart_without_the_backup(&mut self, table: &str) {
        self.cluster.nodes[0].kill();
        std::fs::rename(self.path("backups/nightly.backup"), self.path("away")).expect("renamed");
        self.cluster.start_all();
        self.node().wait_until("says why the restore stands still", || {
            ask(self.node(), &["describe", table])["restore"]["last_error"].is_string()
        });
    }

    /// Waits until a table is served, and counts its values. It fails if a key has siblings.
    fn count(&self, table: &str) -> u64 {
        let file = self.path("export.jsonl");
        let export = ["export", table, file.to_str().expect("a path in UTF-8")];
        self.node().wait_until("serves the table", || admin(self.node(), &["scan", table]).status.success());
        ask(self.node(), &export)["items"].as_u64().expect("a number")
    }

    /// Begins to import the bucket `imports` as the table `imported`. Returns the import's ARN and
    /// the number of its task.
    fn import_csv(&self) -> (Value, u64) {
        let table = json!({
            "TableName": "imported",
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "BillingMode": "PAY_PER_REQUEST",
        });
        let import =
            json!({"S3BucketSource": {"S3Bucket": "imports"}, "InputFormat": "CSV", "TableCreationParameters": table});
        let arn = self.call("ImportTable", &import).json()["ImportTableDescription"]["ImportArn"].take();
        let number = arn.as_str().and_then(|arn| u64::from_str_radix(arn.rsplit('/').next()?, 16).ok()).expect("an id");
        (arn, number)
    }

    fn call(&self, operation: &str, parameters: &Value) -> dynamodb::Answer {
        let connection = dynamodb::Connection::open(&self.node().http);
        connection.and_then(|mut connection| connection.ask(operation, parameters)).expect("an answer")
    }
}

fn lines(items: u64) -> String {
    (0..items).map(|at| format!("{{\"key\": \"{at}\"}}\n")).collect()
}

fn restore_nightly(tables: &[[&str; 2]]) -> BackupTask {
    let tables = tables.iter().map(|names| names.map(str::to_owned)).collect();
    BackupTask::Restore { name: "nightly".to_owned(), tables, settings: None, left_out: Vec::new() }
}

#[test]
#[ignore = "slow"]
fn an_interrupted_restore_is_served_nowhere_and_goes_on_by_itself() {
    let mut site = Site::start();
    site.create("notes", "siblings", ITEMS);
    site.create("orders", "lww", 10);
    ask(site.node(), &["backup", "create", "nightly"]);
    site.begin(restore_nightly(&[["notes", "kv"], ["orders", "again"]]));
    site.restart_without_the_backup("again");

    let node = site.node();
    for table in ["kv", "again"] {
        for (method, body) in [("GET", ""), ("PUT", "{}"), ("DELETE", "")] {
            let answer = http_client::ask(&node.http, &format!("{method} /kv/{table}/1"), "", body);
            assert!(answer.status == 503 && answer.body.contains("table_restoring"), "{method}: {answer:?}");
        }
        for command in [&["get", table, "1"][..], &["put", table, "1", "{}"], &["scan", table], &["export", table]] {
            let (exit, said) = refusal(node, command);
            assert!(exit == 4 && said.contains("is being restored"), "{command:?}: {exit} {said}");
        }
    }
    block_on(async {
        let client = node.client().await;
        assert_matches!(do_get(&client, &get("1")).await, Err(CallError::Refused(GetError::Restoring { .. })));
        let written = do_put(&client, &put("1", "new", None)).await;
        assert_matches!(written, Err(CallError::Refused(PutError::Restoring { .. })));
    });
    for text in ["SELECT * FROM again WHERE \"key\" = '1'", "INSERT INTO again VALUE {'key': 'new'}"] {
        let one = json!({"Statement": text});
        let request = json!({"Statement": text, "Statements": [one], "TransactStatements": [one]});
        for operation in ["ExecuteStatement", "ExecuteTransaction"] {
            assert_eq!(site.call(operation, &request).error(), "ResourceNotFoundException", "{operation}: {text}");
        }
        let batch = site.call("BatchExecuteStatement", &request).json();
        assert_eq!(batch["Responses"][0]["Error"]["Code"], "ResourceNotFound", "{text}");
        let (exit, said) = refusal(node, &["sql", text]);
        assert!(exit == 4 && said.contains("is being restored"), "{text}: {exit} {said}");
    }
    let backup = json!({"TableName": "again", "BackupName": "half"});
    assert_eq!(site.call("CreateBackup", &backup).error(), "TableInUseException");
    let update = json!({"TableName": "again", "DeletionProtectionEnabled": true});
    assert_eq!(site.call("UpdateTable", &update).error(), "ResourceInUseException");

    assert!(ask(node, &["status"])["warnings"].to_string().contains("`again` is neither served nor backed up"));
    assert_eq!(ask(node, &["tasks"])[0]["id"], "restore-again");
    assert_eq!(node.metric_sum("slipring_tables_restoring"), 2.0);
    for command in ["create", "verify"] {
        assert_eq!(refusal(node, &["backup", command, "next"]).0, 10, "{command}");
    }
    assert_eq!(ask(node, &["backup", "show", "next"])["left_out"], json!(["again", "kv"]));

    std::fs::rename(site.path("away"), site.path("backups/nightly.backup")).expect("renamed");
    // The restart ends the pause between two tries.
    site.restart();
    assert_eq!([site.count("kv"), site.count("again")], [ITEMS, 10]);
}

#[test]
fn a_killed_node_restores_only_the_remaining_items_and_all_are_in_the_index() {
    let mut site = Site::with_nodes(3);
    ask(site.node(), &["create", "orders", "--key", "key", "--mode", "leader"]);
    ask(site.node(), &["index", "create", "orders", "by-shelf", "--key", "shelf"]);
    let padding = "x".repeat(500);
    let line = |at: u64| format!(r#"{{"key":"{at}","padding":"{padding}","shelf":"s{}"}}"#, at % 7);
    let lines: BTreeSet<String> = (0..ITEMS / 2).map(line).collect();
    let file = site.path("items.jsonl");
    std::fs::write(&file, Vec::from_iter(lines.iter().cloned()).join("\n")).expect("written");
    ask(site.node(), &["import", "orders", file.to_str().expect("a path in UTF-8")]);
    ask(site.node(), &["backup", "create", "nightly", "--table", "orders"]);

    site.begin(restore_nightly(&[["orders", "again"]]));
    let saved = site.wait_for_task(1, |_| true).items;
    site.restart();
    assert_eq!(site.count("again"), ITEMS / 2);
    let written = |way: &str| site.node().metric_sum(&format!("slipring_restore_{way}_items_total")) as u64;
    assert!(written("paged") + written("put") <= ITEMS / 2 - saved, "{saved} items were saved");
    let exported = std::fs::read_to_string(site.path("export.jsonl")).expect("read");
    assert!(exported.lines().map(str::to_owned).collect::<BTreeSet<_>>() == lines);
    site.node().wait_until("has a sound index", || {
        admin(site.node(), &["index", "verify", "again", "by-shelf"]).status.success()
    });
}

#[test]
#[ignore = "slow"]
fn a_restore_that_cannot_go_on_can_be_given_up() {
    let mut site = Site::start();
    site.create("notes", "siblings", ITEMS);
    ask(site.node(), &["backup", "create", "nightly"]);
    site.begin(restore_nightly(&[["notes", "kv"]]));
    site.restart_without_the_backup("kv");
    ask(site.node(), &["alter", "kv", "--end-restore"]);
    assert!((1..ITEMS).contains(&site.count("kv")));
}

#[test]
#[ignore = "slow"]
fn a_backup_cannot_be_deleted_while_a_restore_needs_it() {
    let mut site = Site::with_nodes(2);
    site.create("orders", "lww", ITEMS);
    ask(site.node(), &["backup", "create", "nightly", "--table", "orders"]);
    site.begin(restore_nightly(&[["orders", "copy"]]));
    // The restore waits for its node, and the test goes on through the other one.
    site.cluster.kill(&[0]);
    site.cluster.nodes.swap(0, 1);
    site.node().wait_until("knows the table", || admin(site.node(), &["describe", "copy"]).status.success());
    let (_, said) = refusal(site.node(), &["backup", "delete", "nightly", "--confirm", "nightly"]);
    assert!(said.contains("is being restored from the backup nightly"), "{said}");
    let arn = "arn:aws:dynamodb:us-east-1:000000000000:table/orders/backup/nightly";
    let answer = site.call("DeleteBackup", &json!({"BackupArn": arn})).json();
    assert!(answer.to_string().contains("BackupInUseException"), "{answer}");
}

#[test]
#[ignore = "slow"]
fn a_restore_of_a_time_and_an_import_go_on_by_themselves() {
    let mut site = Site::start();
    site.create("orders", "lww", ITEMS);
    ask(site.node(), &["archive", "on", "orders"]);
    let (table, target) = ("orders".to_owned(), "earlier".to_owned());
    site.begin(BackupTask::RestoreTime { table, at_ms: None, target, settings: None, left_out: Vec::new() });
    site.restart();
    assert_eq!(site.count("earlier"), ITEMS);

    let bucket = site.path("backups/buckets/imports");
    std::fs::create_dir_all(&bucket).expect("a folder");
    let rows: String = (0..ITEMS).map(|at| format!("{at}\n")).collect();
    std::fs::write(bucket.join("items.csv"), format!("id\n{rows}")).expect("written");
    let (arn, number) = site.import_csv();
    let progress = site.wait_for_task(number, |progress| progress.items > 0 || progress.ended.is_some());
    assert_eq!(progress.ended, None, "the import was over too soon");
    site.restart();
    site.node().wait_until("completes the import", || {
        let status = site.call("DescribeImport", &json!({"ImportArn": arn})).json();
        assert_ne!(status["ImportTableDescription"]["ImportStatus"], "FAILED", "{status}");
        status["ImportTableDescription"]["ImportStatus"] == "COMPLETED"
    });
    assert_eq!(site.count("imported"), ITEMS);
}

#[test]
#[ignore = "slow"]
fn an_import_of_one_file_is_paced_shows_its_progress_and_resumes_in_the_middle() {
    const LARGE_ITEMS: u64 = 44;
    let mut site = Site::start();
    // A batch has eleven such items, and then takes two seconds.
    site.cluster.nodes[0].set("backup.bytes_per_s", "2097152");
    site.restart();
    let bucket = site.path("backups/buckets/imports");
    std::fs::create_dir_all(&bucket).expect("a folder");
    let rows: String = (0..LARGE_ITEMS).map(|at| format!("{at},{}\n", "x".repeat(390_000))).collect();
    std::fs::write(bucket.join("items.csv"), format!("id,text\n{rows}")).expect("written");
    let (_, number) = site.import_csv();
    let halfway = site.wait_for_task(number, |progress| progress.items > LARGE_ITEMS / 4 || progress.ended.is_some());
    assert_eq!(halfway.ended, None, "the import was over too soon");
    assert_eq!(halfway.percent.map(u64::from), Some(halfway.items * 100 / LARGE_ITEMS));
    let mut task = Value::Null;
    site.node().wait_until("tells the time left", || {
        task = ask(site.node(), &["tasks"])[0].take();
        task["eta_s"].is_u64()
    });
    let megabytes = |field: &str| task[field].as_u64().map(|bytes| bytes / 1_000_000);
    assert_matches!([megabytes("bytes_done"), megabytes("bytes_total")], [Some(4..17), Some(17)], "{task}");
    site.restart();
    assert_eq!(site.count("imported"), LARGE_ITEMS);
    let put_again = site.node().metric_sum("slipring_restore_put_items_total");
    assert!(put_again > 0.0 && put_again < LARGE_ITEMS as f64, "{put_again}");
}

#[test]
#[ignore = "slow"]
fn a_restore_and_an_import_end_with_their_table() {
    let site = Site::start();
    let node = site.node();
    let create_again = || {
        ask(node, &["drop", "again", "--confirm", "again"]);
        ask(node, &["create", "again", "--key", "key", "--conflict", "lww"]);
    };
    site.create("orders", "lww", 3 * ITEMS);
    ask(node, &["backup", "create", "nightly"]);
    site.begin(restore_nightly(&[["orders", "again"]]));
    create_again();
    let ended = site.wait_for_task(1, |progress| progress.ended.is_some()).ended;
    assert_eq!(site.count("again"), 0, "{ended:?}");

    let mut import = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    import.args(["--connect", &node.bridge, "import", "again", "-"]).stdin(Stdio::piped());
    let mut import = import.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut input = import.stdin.take().expect("a pipe");
    // The program reads the beginning of its input to tell the encoding.
    let padding = "x".repeat(100_000);
    for key in 0..20 {
        writeln!(input, r#"{{"key": "{key}", "padding": "{padding}"}}"#).expect("written");
    }
    node.wait_until("has taken the first items", || admin(node, &["get", "again", "0"]).status.success());
    create_again();
    writeln!(input, r#"{{"key": "late"}}"#).expect("written");
    drop(input);
    let said = String::from_utf8(import.wait_with_output().expect("it ends").stderr).expect("text");
    assert_eq!(site.count("again"), 0);
    assert!(said.contains("`again` was dropped meanwhile"), "{said}");
}

#[test]
fn a_restored_table_has_no_expiry_and_no_tags_and_names_its_origin() {
    let site = Site::start();
    dynamodb::create_table(&site.node().http, "orders");
    let arn = |table: &str| site.call("DescribeTable", &json!({"TableName": table})).json()["Table"]["TableArn"].take();
    let tags = json!({"ResourceArn": arn("orders"), "Tags": [{"Key": "stage", "Value": "live"}]});
    assert!(site.call("TagResource", &tags).is_done());
    ask(site.node(), &["alter", "orders", "--ttl-attribute", "until"]);
    let created = site.call("CreateBackup", &json!({"TableName": "orders", "BackupName": "nightly"})).json();
    let backup = &created["BackupDetails"]["BackupArn"];
    site.node().wait_until("has taken the backup", || ask(site.node(), &["backup", "list"]) != json!([]));
    let restore = json!({"BackupArn": backup, "TargetTableName": "again"});
    let (_, begun) = dynamodb::restore(&site.node().http, "RestoreTableFromBackup", &restore);
    let summary = &begun["TableDescription"]["RestoreSummary"];
    assert_eq!((&summary["SourceBackupArn"], &summary["SourceTableArn"]), (backup, &arn("orders")), "{begun}");
    assert_eq!(site.count("again"), 0);
    assert_eq!(site.call("ListTagsOfResource", &json!({"ResourceArn": arn("again")})).json()["Tags"], json!([]));
    assert_eq!(ask(site.node(), &["describe", "again"])["ttl_attribute"], Value::Null);

    ask(site.node(), &["archive", "on", "orders"]);
    let said = String::from_utf8(admin(site.node(), &["restore", "orders", "--as", "latest"]).stderr).expect("text");
    assert!(said.contains("expiry is off in `latest`"), "{said}");
    assert_eq!(ask(site.node(), &["describe", "latest"])["ttl_attribute"], Value::Null);
}

#[test]
fn the_bounds_of_a_list_of_backups_have_fractions() {
    let site = Site::start();
    dynamodb::create_table(&site.node().http, "orders");
    site.call("CreateBackup", &json!({"TableName": "orders", "BackupName": "nightly"}));
    let list = |parameters: Value| site.call("ListBackups", &parameters).json()["BackupSummaries"].take();
    site.node().wait_until("lists the backup", || list(json!({})) != json!([]));
    let later_s = list(json!({}))[0]["BackupCreationDateTime"].as_f64().expect("a time") + 0.001;
    assert_ne!(list(json!({"TimeRangeUpperBound": later_s})), json!([]));
    assert_eq!(list(json!({"TimeRangeLowerBound": later_s})), json!([]));
}

#[test]
fn the_latest_time_of_a_table_is_not_that_of_a_dropped_namesake() {
    let site = Site::start();
    let node = site.node();
    dynamodb::create_table(&node.http, "orders");
    ask(node, &["put", "orders", "1", "{}"]);
    ask(node, &["archive", "on", "orders"]);
    ask(node, &["drop", "orders", "--confirm", "orders"]);
    dynamodb::create_table(&node.http, "orders");
    let restore = json!({"SourceTableName": "orders", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let answer = site.call("RestoreTableToPointInTime", &restore);
    assert!(answer.json().to_string().contains("PointInTimeRecoveryUnavailableException"), "{}", answer.json());
}

#[test]
fn a_restore_of_a_name_that_several_tables_have_had_asks_for_a_time() {
    let site = Site::start();
    let node = site.node();
    dynamodb::create_table(&node.http, "orders");
    ask(node, &["put", "orders", "1", "{}"]);
    ask(node, &["archive", "on", "orders"]);
    ask(node, &["drop", "orders", "--confirm", "orders"]);
    dynamodb::create_table(&node.http, "orders");
    assert_eq!(refusal(node, &["restore", "orders", "--as", "empty"]).0, 2);

    ask(node, &["archive", "on", "orders"]);
    let restore = json!({"SourceTableName": "orders", "TargetTableName": "empty", "UseLatestRestorableTime": true});
    let answer = site.call("RestoreTableToPointInTime", &restore).json().to_string();
    assert!(answer.contains("ValidationException") && answer.contains("RestoreDateTime"), "{answer}");
    let (exit, said) = refusal(node, &["restore", "orders", "--as", "empty"]);
    assert_eq!(exit, 2, "{said}");
    let advice = said.split('`').find(|part| part.starts_with("restore orders --at")).expect(&said);
    assert_eq!(ask(node, &Vec::from_iter(advice.split(' ')))["items"], 1);
}

#[test]
fn the_end_of_an_archive_does_not_pass_for_the_latest_time_of_its_table() {
    let site = Site::start();
    let node = site.node();
    dynamodb::create_table(&node.http, "orders");
    ask(node, &["archive", "on", "orders", "--days", "365"]);
    assert_eq!(ask(node, &["archive", "on", "orders"])[0]["days"], 365);
    ask(node, &["archive", "off", "orders"]);
    let (exit, said) = refusal(node, &["restore", "orders", "--as", "stale"]);
    assert!(exit == 2 && said.contains("restore orders --at"), "{said}");
    let restore = json!({"SourceTableName": "orders", "TargetTableName": "stale", "UseLatestRestorableTime": true});
    let answer = site.call("RestoreTableToPointInTime", &restore).json().to_string();
    assert!(answer.contains("PointInTimeRecoveryUnavailableException"), "{answer}");
}

#[test]
fn a_drop_does_not_make_the_end_of_an_older_archive_the_latest_time() {
    let site = Site::start();
    let node = site.node();
    for table in ["off", "reused", "resumed"] {
        dynamodb::create_table(&node.http, table);
        ask(node, &["put", table, "1", "{}"]);
        ask(node, &["archive", "on", table]);
    }
    ask(node, &["archive", "off", "off"]);
    ask(node, &["drop", "reused", "--confirm", "reused"]);
    dynamodb::create_table(&node.http, "reused");
    ask(node, &["archive", "off", "resumed"]);
    ask(node, &["archive", "on", "resumed"]);
    for table in ["off", "reused", "resumed"] {
        ask(node, &["put", table, "2", "{}"]);
        ask(node, &["drop", table, "--confirm", table]);
    }

    assert_eq!(ask(node, &["restore", "resumed", "--as", "resumed"])["items"], 2);
    for table in ["off", "reused"] {
        let (exit, said) = refusal(node, &["restore", table, "--as", table]);
        assert_eq!(exit, 2, "{said}");
        let advice = said.split('`').find(|part| part.contains(" --at ")).expect(&said).replace("NEW", table);
        assert_eq!(ask(node, &Vec::from_iter(advice.split(' ')))["items"], 1);
    }
}
