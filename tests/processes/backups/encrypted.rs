//! Backups and archives are encrypted, survive a rotation of the key, and come to no harm from a
//! wrong one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::security::roles::write_beside;
use crate::support::cluster::{Cluster, Node, admin, ask, refusal};
use crate::support::dynamodb::Connection;

fn key(digit: char) -> String {
    digit.to_string().repeat(64)
}

fn key_file(digits: &str) -> String {
    digits.chars().map(|digit| key(digit) + "\n").collect()
}

/// Starts a new cluster. Each of `digits` stands for a key, and without any it has no key file.
fn started(settings: &[(&str, &str)], digits: &str) -> Cluster {
    let mut cluster =
        Cluster::prepare(1, &[&[("ring.partitions", "8"), ("backup.archive_interval_s", "1")], settings].concat());
    if !digits.is_empty() {
        let file = write_beside(&cluster.nodes[0], "backup-keys", &key_file(digits));
        cluster.nodes[0].set("backup.encryption_key_file", &file);
    }
    cluster.start_all();
    cluster.wait_for_feature_level();
    cluster
}

fn started_in(folder: &Path, digits: &str) -> Cluster {
    started(&[("backup.directory", &format!("{folder:?}"))], digits)
}

fn key_ids(node: &Node) -> Vec<Value> {
    ask(node, &["security"])[0]["security"]["backup_keys"].as_array().expect("a list").clone()
}

/// Makes the backup `first` of an archived table. Its item does not compress to a single segment.
fn fill(node: &Node) {
    let noise: String = (0..1_000_u32).map(|at| hex::encode(Sha256::digest(at.to_le_bytes()))).collect();
    ask(node, &["create", "orders", "--key", "id", "--mode", "leader"]);
    ask(node, &["put", "orders", "a", &json!({"noise": noise}).to_string()]);
    ask(node, &["archive", "on", "orders"]);
    ask(node, &["backup", "create", "first"]);
}

fn files(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { [path].into() }).collect()
}

/// Backs up, rotates the key, backs up again, and restores into a new cluster.
fn rotate_and_restore(settings: &[(&str, &str)]) {
    let cluster = started(settings, "a");
    let node = &cluster.nodes[0];
    fill(node);
    write_beside(node, "backup-keys", &key_file("ba"));
    node.wait_until("has both keys", || key_ids(node).len() == 2);
    ask(node, &["put", "orders", "b", "{}"]);
    ask(node, &["backup", "create", "second"]);
    ask(node, &["backup", "create", "third", "--full"]);
    // A restore to the latest time waits for the archive.
    assert_eq!(ask(node, &["restore", "orders", "--as", "latest"])["items"], 2);
    let mut ids = key_ids(node);
    assert_eq!(ask(node, &["backup", "verify", "third"])["needed_keys"], json!(ids[..1]));
    ids.sort_by_key(Value::to_string);
    assert_eq!(ask(node, &["backup", "verify", "second"])["needed_keys"], json!(ids));
    assert_eq!(ask(node, &["archive", "verify", "orders"])[0]["needed_keys"], json!(ids));
    assert!(!node.log_text().contains(&key('a')));
    drop(cluster);

    let successor = started(settings, "ba");
    let node = &successor.nodes[0];
    ask(node, &["backup", "restore", "second", "--table", "orders=restored"]);
    assert_eq!(ask(node, &["count", "restored"])["items"], 2);
    let archive = format!("orders@{}", ask(node, &["archive", "list"])[0]["other_cluster"].as_str().expect("an id"));
    assert_eq!(ask(node, &["restore", &archive, "--as", "from-archive"])["items"], 2);
}

#[test]
fn a_new_cluster_restores_a_folder_after_a_rotation() {
    let folder = tempfile::tempdir().unwrap();
    rotate_and_restore(&[("backup.directory", &format!("{:?}", folder.path()))]);
    let is_marker = |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with("slipring-");
    for path in files(folder.path()).iter().filter(|path| !is_marker(path) && path.extension().is_some()) {
        assert!(std::fs::read(path).unwrap().starts_with(b"slipring-encrypted 1\n"), "{path:?}");
    }
}

#[test]
fn an_archive_whose_key_is_missing_is_named_and_no_older_one_stands_in_for_it() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = started_in(folder.path(), "a");
    let node = &cluster.nodes[0];
    fill(node);
    ask(node, &["archive", "off", "orders"]);
    write_beside(node, "backup-keys", &key_file("ba"));
    node.wait_until("has both keys", || key_ids(node).len() == 2);
    ask(node, &["archive", "on", "orders"]);
    let missing = key_ids(node)[0].as_str().unwrap().to_owned();
    drop(cluster);

    let successor = started_in(folder.path(), "a");
    let node = &successor.nodes[0];
    let notes = |command: &[&str]| String::from_utf8(admin(node, command).stderr).unwrap();
    assert!(notes(&["archive", "list"]).contains(&missing));
    let (_, said) = refusal(node, &["restore", "orders", "--as", "orders"]);
    assert!(said.contains("may be the newest") && said.contains(&missing), "{said}");
    let listed = admin(node, &["archive", "list", "--json"]);
    assert_eq!(listed.status.code(), Some(10));
    assert_eq!(refusal(node, &["archive", "verify", "orders"]).0, 10);
    let listed: serde_json::Value = serde_json::from_slice(&listed.stdout).unwrap();
    let until = listed[0]["spans"][0]["until"].as_str().unwrap().to_owned();
    assert!(notes(&["restore", "orders", "--at", &until, "--as", "older"]).contains(&missing));
    assert_eq!(ask(node, &["count", "older"])["items"], 1);
}

#[test]
fn encrypted_files_are_known_without_their_marker() {
    let folder = tempfile::tempdir().unwrap();
    fill(&started_in(folder.path(), "a").nodes[0]);
    let marker = folder.path().join("slipring-encrypted");
    std::fs::remove_file(&marker).unwrap();

    let keyless = started_in(folder.path(), "");
    for command in [["backup", "verify", "first"], ["backup", "create", "plain"]] {
        let (_, said) = refusal(&keyless.nodes[0], &command);
        assert!(said.contains("is encrypted: set backup.encryption_key_file"), "{said}");
    }
    let cluster = started_in(folder.path(), "a");
    ask(&cluster.nodes[0], &["backup", "restore", "first"]);
    assert_eq!(ask(&cluster.nodes[0], &["count", "orders"])["items"], 1);
    ask(&cluster.nodes[0], &["backup", "create", "second"]);
    assert!(marker.exists());
}

#[test]
fn exports_are_listed_after_the_key_of_an_older_one_has_gone() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = started_in(folder.path(), "a");
    let node = &cluster.nodes[0];
    let call = |operation, request| Connection::open(&node.http).unwrap().ask(operation, &request).unwrap().json();
    let export = |table: &str| {
        ask(node, &["create", table, "--key", "id", "--mode", "leader"]);
        ask(node, &["archive", "on", table]);
        let begun = call("ExportTableToPointInTime", json!({"TableArn": table, "S3Bucket": "exports"}));
        let arn = begun["ExportDescription"]["ExportArn"].clone();
        let status = || call("DescribeExport", json!({"ExportArn": arn}))["ExportDescription"]["ExportStatus"].take();
        node.wait_until("has exported", || status() == "COMPLETED");
        arn
    };
    let (older, old_key) = (export("before"), key_ids(node).remove(0));
    write_beside(node, "backup-keys", &key_file("b"));
    node.wait_until("has the new key", || key_ids(node)[0] != old_key);
    let newer = export("after");
    let listed = call("ListExports", json!({}))["ExportSummaries"].take();
    assert_eq!(Vec::from_iter(listed.as_array().expect("a list").iter().map(|it| &it["ExportArn"])), [&newer]);
    let described = call("DescribeExport", json!({"ExportArn": older})).to_string();
    assert!(described.contains(old_key.as_str().unwrap()), "{described}");
}

#[test]
fn a_member_that_encrypts_with_another_key_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::prepare(3, &[("backup.directory", &format!("{:?}", folder.path()))]);
    for (node, digits) in cluster.nodes.iter_mut().zip(["ba", "ba", "ab"]) {
        let file = write_beside(node, &format!("{}-keys", node.name), &key_file(digits));
        node.set("backup.encryption_key_file", &file);
    }
    cluster.start_all();
    let node = &cluster.nodes[0];
    let warns = || ask(node, &["status"])["warnings"].to_string().contains("encrypts backups is different on n2");
    node.wait_until("warns", warns);
    write_beside(node, "n2-keys", &key_file("ba"));
    node.wait_until("is content", || !warns());
}

#[test]
fn a_wrong_key_deletes_nothing_and_notes_no_damage() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = started_in(folder.path(), "a");
    fill(&cluster.nodes[0]);
    let id = key_ids(&cluster.nodes[0])[0].as_str().unwrap().to_owned();
    cluster.nodes[0].kill();
    let before: BTreeSet<_> =
        files(folder.path()).into_iter().filter(|path| !path.to_string_lossy().contains("/.")).collect();

    write_beside(&cluster.nodes[0], "backup-keys", &key_file("b"));
    cluster.nodes[0].set("backup.interval_s", "1");
    cluster.nodes[0].set("backup.keep_last", "1");
    cluster.nodes[0].start();
    let node = &cluster.nodes[0];
    node.wait_until_ready();
    let delete = ["backup", "delete", "first", "--confirm", "first"];
    for command in [&["backup", "verify", "first"][..], &delete, &["archive", "verify", "orders"]] {
        let (exit, said) = refusal(node, command);
        assert!(exit != 9 && said.contains(&format!("needs the key {id}")), "{command:?}: {exit} {said}");
    }
    node.wait_until("runs its schedule", || node.log_text().matches("create backup").count() >= 3);
    assert!(files(folder.path()).is_superset(&before) && !folder.path().join("damaged").exists());
}

#[test]
fn after_the_loss_of_a_key_status_names_it_and_new_times_and_backups_can_be_restored() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = started_in(folder.path(), "a");
    let node = &cluster.nodes[0];
    fill(node);
    let lost = format!("need the key {}", key_ids(node)[0].as_str().unwrap());
    write_beside(node, "backup-keys", &key_file("ba"));
    node.wait_until("has both keys", || key_ids(node).len() == 2);
    ask(node, &["backup", "create", "second"]);
    write_beside(node, "backup-keys", &key_file("b"));
    node.wait_until("warns", || ask(node, &["status"])["warnings"].to_string().contains(&lost));
    assert!(ask(node, &["archive", "list"])[0]["problems"].to_string().contains(&lost));

    ask(node, &["put", "orders", "b", "{}"]);
    assert_eq!(ask(node, &["restore", "orders", "--as", "latest"])["items"], 2);
    ask(node, &["backup", "create", "third"]);
    assert_eq!(ask(node, &["backup", "verify", "third"])["needed_keys"], json!(key_ids(node)));
}

#[test]
fn the_lists_name_the_key_that_a_backup_or_an_ended_archive_needs() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = started_in(folder.path(), "a");
    let node = &cluster.nodes[0];
    fill(node);
    let lost = format!("the key {}, which", key_ids(node)[0].as_str().unwrap());
    write_beside(node, "backup-keys", &key_file("ba"));
    node.wait_until("has both keys", || key_ids(node).len() == 2);
    ask(node, &["backup", "create", "second"]);
    ask(node, &["backup", "create", "third", "--full"]);
    ask(node, &["archive", "off", "orders"]);
    write_beside(node, "backup-keys", &key_file("b"));
    node.wait_until("has one key", || key_ids(node).len() == 1);

    let problem = json!([format!("cannot be restored: it needs {lost} backup.encryption_key_file lacks")]);
    let listed = ask(node, &["backup", "list"]);
    let problems = Vec::from_iter(listed.as_array().unwrap().iter().map(|backup| &backup["problems"]));
    assert_eq!(problems, [&problem, &problem, &json!([])]);
    let shown = admin(node, &["backup", "show", "second"]);
    assert!(shown.status.code() == Some(1) && !String::from_utf8_lossy(&shown.stdout).contains("damaged"), "{shown:?}");
    let archives = ask(node, &["archive", "list"]);
    assert!(archives[0]["problems"].to_string().contains(&lost), "{archives}");
}

/// The archive's next round is due only long after the test has given up.
#[test]
#[ignore = "slow"]
fn the_warning_of_a_missing_key_comes_and_goes_with_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = started_in(folder.path(), "a");
    cluster.nodes[0].set("backup.archive_interval_s", "120");
    cluster.nodes[0].restart();
    let node = &cluster.nodes[0];
    node.wait_until_ready();
    fill(node);
    let warns = || ask(node, &["status"])["warnings"].to_string().contains("encryption_key_file lacks");
    for (digits, is_missing) in [("b", true), ("ba", false)] {
        write_beside(node, "backup-keys", &key_file(digits));
        node.wait_until(&format!("warns: {is_missing}"), || warns() == is_missing);
    }
}

#[test]
fn status_names_a_member_that_lacks_a_key() {
    let mut cluster = Cluster::prepare(3, &[("ring.partitions", "8")]);
    for (node, digits) in cluster.nodes.iter_mut().zip(["ab", "ba", "a"]) {
        let file = write_beside(node, &format!("keys-of-{}", node.name), &key_file(digits));
        node.set("backup.encryption_key_file", &file);
    }
    cluster.start_all();
    let warnings = || ask(&cluster.nodes[0], &["status"])["warnings"].to_string();
    cluster.nodes[0].wait_until("warns", || warnings().contains("is missing on n2, compared with n0, n1"));
    write_beside(&cluster.nodes[2], "keys-of-n2", &key_file("ab"));
    cluster.nodes[0].wait_until("stops warning", || !warnings().contains("backup key"));
}

#[test]
fn plain_and_encrypted_locations_are_never_mixed_and_an_archive_moves_to_the_new_one() {
    let [plain, encrypted] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut cluster = started_in(plain.path(), "");
    fill(&cluster.nodes[0]);
    let file = write_beside(&cluster.nodes[0], "backup-keys", &key_file("a"));
    cluster.nodes[0].set("backup.encryption_key_file", &file);
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_until_ready();
    assert!(refusal(&cluster.nodes[0], &["backup", "create", "second"]).1.contains("that are not encrypted"));

    cluster.nodes[0].set("backup.directory", &format!("{:?}", encrypted.path()));
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_until_ready();
    let node = &cluster.nodes[0];
    ask(node, &["put", "orders", "b", "{}"]);
    ask(node, &["backup", "create", "second"]);
    ask(node, &["archive", "on", "orders"]);
    assert_eq!(ask(node, &["restore", "orders", "--as", "latest"])["items"], 2);

    let without_key = started_in(encrypted.path(), "");
    assert!(refusal(&without_key.nodes[0], &["backup", "list"]).1.contains("set backup.encryption_key_file"));
    let of_old_location = started_in(plain.path(), "");
    ask(&of_old_location.nodes[0], &["backup", "restore", "first", "--table", "orders"]);
    assert_eq!(ask(&of_old_location.nodes[0], &["count", "orders"])["items"], 1);
}

#[test]
fn a_node_with_an_invalid_key_file_does_not_start() {
    let mut cluster = Cluster::prepare(1, &[]);
    let node = &mut cluster.nodes[0];
    let file = write_beside(node, "backup-keys", "my-passphrase\n");
    node.set("backup.encryption_key_file", &file);
    let ended = node.command().output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(2));
    assert!(said.contains("line 1 must be 64 hexadecimal digits") && !said.contains("my-passphrase"), "{said}");
}

mod needs_python {
    use super::{fill, key, key_file, rotate_and_restore, started_in};
    use crate::backups::buckets::Server;
    use crate::security::roles::write_beside;
    use crate::support::cluster::{Cluster, ask};
    use crate::support::http_client;
    use crate::support::python::run_client_with;

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn tink_decrypts_every_file_and_the_node_restores_what_tink_has_encrypted() {
        let folder = tempfile::tempdir().unwrap();
        let mut cluster = started_in(folder.path(), "a");
        fill(&cluster.nodes[0]);
        cluster.nodes[0].kill();
        let arguments = [&folder.path().display().to_string(), &key('a'), &key('b')].map(String::clone);
        run_client_with("judges/encrypted_files.py", "unused", &arguments.each_ref().map(String::as_str));
        write_beside(&cluster.nodes[0], "backup-keys", &key_file("b"));
        cluster.start_all();
        let node = &cluster.nodes[0];
        ask(node, &["backup", "restore", "first", "--table", "orders=restored"]);
        assert_eq!(ask(node, &["count", "restored"])["items"], 1);
        assert_eq!(ask(node, &["restore", "orders", "--as", "latest"])["items"], 1);
    }

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn a_new_cluster_restores_a_bucket_after_a_rotation() {
        let mut spare = Cluster::prepare(1, &[]);
        let address = spare.lease_addresses(1).remove(0);
        let _server = Server::start(&address);
        assert_eq!(http_client::ask(&address, "PUT /nightly", "", "").status, 200);
        let key_file = write_beside(&spare.nodes[0], "bucket-key", "AKIDBACKUPS a-secret-for-the-bucket\n");
        rotate_and_restore(&[
            ("backup.directory", "\"s3://nightly/db\""),
            ("backup.s3_endpoint", &format!("\"http://{address}\"")),
            ("backup.s3_key_file", &key_file),
        ]);
    }
}
