//! A folder for backups that is shared with another cluster, is damaged, or is not mounted.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, admin, ask, refusal};
use crate::support::http_client::Connection;

fn start(nodes: usize, directory: &Path) -> Cluster {
    Cluster::start_with(nodes, &[("backup.directory", &format!("{directory:?}"))])
}

/// The body of the answer.
fn dynamodb(node: &Node, operation: &str, request: &Value) -> String {
    let headers =
        format!("Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\n");
    let mut connection = Connection::open(&node.http).expect("a connection");
    connection.ask("POST /", &headers, &request.to_string()).expect("an answer").body
}

#[test]
fn no_member_takes_an_empty_mount_point_for_the_folder() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mount, share) = (folder.path().join("mount"), folder.path().join("share"));
    let mut cluster = start(3, &mount);
    ask(&cluster.nodes[0], &["backup", "create", "monday"]);
    std::fs::rename(&mount, &share).expect("renamed");
    std::fs::create_dir(&mount).expect("a folder");
    cluster.nodes[2].kill();
    cluster.nodes[2].lose_disk();
    cluster.nodes[2].start();
    cluster.nodes[2].wait_until_ready();
    cluster.wait_until_connected();
    // A backup needs a majority of the voters.
    cluster.nodes[2].wait_until("votes again", || {
        let metadata = ask(&cluster.nodes[2], &["metadata"]);
        metadata["takes_part"] == true && metadata["voters"].as_array().is_some_and(|voters| voters.len() == 3)
    });
    cluster.nodes[0].kill();

    // The second member was told of the folder, and the third has forgotten it with its disk.
    for (node, command) in
        [(1, &["backup", "create", "tuesday"][..]), (1, &["backup", "list"]), (2, &["backup", "create", "x"])]
    {
        let (_, said) = refusal(&cluster.nodes[node], command);
        assert!(said.contains("is its disk mounted?"), "{node} {command:?}: {said}");
    }
    assert_eq!(std::fs::read_dir(&mount).expect("a folder").count(), 0);
}

#[test]
fn the_backups_of_a_lost_cluster_are_marked_and_deleted_only_by_name() {
    let folder = tempfile::tempdir().expect("a folder");
    let lost = start(1, folder.path());
    ask(&lost.nodes[0], &["backup", "create", "old"]);
    drop(lost);
    let cluster = start(1, folder.path());
    let node = &cluster.nodes[0];
    ask(node, &["backup", "create", "new"]);
    let listed = ask(node, &["backup", "list"]);
    assert!(listed[0]["other_cluster"].is_string() && listed[1]["other_cluster"].is_null(), "{listed}");

    let request = json!({"BackupArn": "arn:aws:dynamodb:us-east-1:000000000000:table/kv/backup/old"});
    assert!(dynamodb(node, "DeleteBackup", &request).contains("belongs to another cluster"));
    ask(node, &["backup", "delete", "old", "--confirm", "old"]);
}

#[test]
fn the_archives_and_exports_of_another_cluster_are_not_taken_for_own_ones() {
    let folder = tempfile::tempdir().expect("a folder");
    let clusters = [start(1, folder.path()), start(1, folder.path())];
    let [staging, production] = clusters.each_ref().map(|cluster| &cluster.nodes[0]);
    for node in [staging, production] {
        ask(node, &["create", "orders", "--key", "id", "--conflict", "lww"]);
    }
    ask(staging, &["put", "orders", "toy", "{}"]);
    ask(staging, &["archive", "on", "orders"]);
    let export = json!({"TableArn": "orders", "S3Bucket": "moving"});
    assert!(dynamodb(staging, "ExportTableToPointInTime", &export).contains("ExportArn"));

    assert!(refusal(production, &["restore", "orders", "--as", "back"]).1.contains("TABLE@UUID"));
    assert!(!dynamodb(production, "ListExports", &json!({})).contains("ExportArn"));
    let listed = ask(production, &["archive", "list"]);
    let name = format!("orders@{}", listed[0]["other_cluster"].as_str().expect("a UUID"));
    assert_eq!(ask(production, &["restore", &name, "--as", "back"])["items"], 1);
}

#[test]
#[ignore = "slow"]
fn a_bucket_that_is_away_is_an_error_on_every_surface() {
    let mut cluster = Cluster::prepare(1, &[]);
    // The test holds the lease of this address, and nothing listens on it.
    let endpoint = format!("http://{}", cluster.lease_addresses(1).remove(0));
    let key_file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&key_file, "dummy short dummy-token\n").expect("written");
    cluster.nodes[0].set("backup.directory", "\"s3://nightly/db\"");
    cluster.nodes[0].set("backup.s3_endpoint", &format!("{endpoint:?}"));
    cluster.nodes[0].set("backup.s3_key_file", &format!("{:?}", key_file.path()));
    cluster.start_all();
    let node = &cluster.nodes[0];
    assert!(check(node).contains("cannot use backup.directory: s3://nightly/db"));
    assert!(refusal(node, &["backup", "show", "x"]).1.contains("the backups cannot be read"));
    assert!(dynamodb(node, "ListBackups", &json!({})).contains("ServiceUnavailable"));
    let request = json!({"BackupArn": "arn:aws:dynamodb:us-east-1:000000000000:table/kv/backup/x"});
    assert!(dynamodb(node, "DescribeBackup", &request).contains("ServiceUnavailable"));
}

#[test]
fn a_sound_table_is_restored_from_a_damaged_backup_and_a_full_backup_stands_alone() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = start(1, folder.path());
    let node = &cluster.nodes[0];
    for table in ["logs", "orders"] {
        ask(node, &["create", table, "--key", "id", "--conflict", "lww"]);
    }
    ask(node, &["put", "logs", "a", "{}"]);
    ask(node, &["backup", "create", "first"]);
    let files = std::fs::read_dir(folder.path()).expect("a folder").map(|file| file.expect("a file").path());
    let packs: Vec<_> = files.filter(|path| path.extension().is_some_and(|extension| extension == "pack")).collect();
    ask(node, &["put", "orders", "a", "{}"]);
    ask(node, &["backup", "create", "second"]);
    let full = ask(node, &["backup", "create", "full", "--full"]);
    assert_eq!(full["bytes"], full["new_bytes"]);

    packs.iter().for_each(|pack| std::fs::write(pack, "x").expect("written"));
    assert_eq!(admin(node, &["backup", "verify", "second"]).status.code(), Some(9));
    assert!(refusal(node, &["backup", "restore", "second", "--table", "logs=lost"]).1.contains("damaged"));
    ask(node, &["backup", "restore", "second", "--table", "orders=back"]);
    assert_eq!(ask(node, &["get", "back", "a"])["siblings"], json!([{"id": "a"}]));
    assert_eq!(ask(node, &["backup", "verify", "full"])["problems"], json!([]));
}

#[test]
fn the_list_names_a_pack_that_is_missing() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = start(1, folder.path());
    let node = &cluster.nodes[0];
    ask(node, &["backup", "create", "first"]);
    let mut names = std::fs::read_dir(folder.path()).expect("a folder").map(|file| file.expect("a file").file_name());
    let pack = names.find(|name| name.to_string_lossy().ends_with(".pack")).expect("a pack");
    std::fs::remove_file(folder.path().join(&pack)).expect("removed");
    assert_eq!(ask(node, &["backup", "list"])[0]["problems"], json!([format!("{} is missing", pack.display())]));
}

/// Returns the warnings of `--check`, which must pass because the node would start.
fn check(node: &Node) -> String {
    let checked = node.command().arg("--check").output().expect("it runs");
    assert!(checked.status.success(), "{checked:?}");
    String::from_utf8_lossy(&checked.stderr).into_owned()
}

#[test]
fn the_check_warns_of_a_folder_that_cannot_be_used_and_leaves_nothing_behind() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name);
    let mut cluster = Cluster::prepare(1, &[]);
    let mut check_of = |name: &str| {
        cluster.nodes[0].set("backup.directory", &format!("{:?}", path(name)));
        check(&cluster.nodes[0])
    };
    for usable in ["", "new/backups"] {
        assert!(!check_of(usable).contains("backup.directory"), "{usable}");
    }
    assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 0);

    std::fs::write(path("slipring-encrypted"), "").expect("written");
    for (name, reason) in [
        ("", "is encrypted: set backup.encryption_key_file"),
        ("slipring-encrypted", "slipring-encrypted: "),
        ("slipring-encrypted/backups", "it cannot be created in"),
    ] {
        let said = check_of(name);
        assert!(said.contains("cannot use backup.directory") && said.contains(reason), "{name}: {said}");
    }
}

#[test]
fn other_users_can_read_neither_a_new_folder_nor_one_that_was_made_for_the_backups() {
    let folder = tempfile::tempdir().expect("a folder");
    let (new, made) = (folder.path().join("new"), folder.path().join("made"));
    std::fs::create_dir(&made).expect("a folder");
    std::fs::set_permissions(&made, Permissions::from_mode(0o755)).expect("its mode");
    for directory in [new, made] {
        let cluster = start(1, &directory);
        ask(&cluster.nodes[0], &["backup", "create", "nightly"]);
        ask(&cluster.nodes[0], &["archive", "on", "kv"]);
        drop(cluster);
        let mut paths = vec![directory];
        while let Some(path) = paths.pop() {
            assert_eq!(path.metadata().expect("it exists").permissions().mode() & 0o077, 0, "{}", path.display());
            paths.extend(std::fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
    }
}
