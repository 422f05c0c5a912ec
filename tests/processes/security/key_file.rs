//! A mistake in the file of access keys never grants anything.

use serde_json::json;

use crate::console::roles::sign_in;
use crate::console::visit;
use crate::security::roles::{self, SECRET, call, key_file, write_beside};
use crate::support::cluster::{Cluster, Node, ask};
use crate::support::http_client::Connection;

fn works(node: &Node, key: &str) -> bool {
    call(node, key, "ListTables", &json!({})).status == 200
}

fn wait_for_warning(node: &Node, words: &str) {
    node.wait_until(words, || ask(node, &["status"])["problems"].to_string().contains(words));
}

/// Returns what `--check` says as it refuses the node's configuration.
fn refusal_of_check(node: &Node) -> String {
    let checked = node.command().arg("--check").output().expect("it runs");
    assert_eq!(checked.status.code(), Some(2), "{checked:?}");
    String::from_utf8_lossy(&checked.stderr).into_owned()
}

#[test]
fn the_check_names_each_line_that_could_be_a_slip_and_what_to_write() {
    let mut cluster = Cluster::prepare(1, &[]);
    let node = &mut cluster.nodes[0];
    let keys = key_file(&[("ops", ""), ("shop", "write orders read payroll"), ("old", "write #orders")]);
    node.require_keys(&write_beside(node, "keys", &keys));
    let said = refusal_of_check(node);
    for advice in ["line 1: the key has no role: add", "line 2: `read` stands among", "line 3: the comment may hide"] {
        assert!(said.contains(advice) && !said.contains(SECRET), "{said}");
    }
}

#[test]
fn access_keys_need_a_cluster_secret() {
    let mut cluster = Cluster::prepare(1, &[]);
    let node = &mut cluster.nodes[0];
    node.set("http.access_keys_file", &write_beside(node, "keys", &key_file(&[("ops", "admin")])));
    assert!(refusal_of_check(node).contains("needs cluster.secret_file"));
    node.set("cluster.insecure", "true");
    assert!(node.command().arg("--check").output().unwrap().status.success());
}

#[test]
fn a_broken_line_disables_only_its_key_while_other_changes_take_effect() {
    let keys = key_file(&[("ops", "admin"), ("shop", "write mine"), ("leaked", "write")]);
    let cluster = roles::started_with(&keys, &[], &[]);
    let node = &cluster.nodes[0];
    write_beside(node, "keys", &key_file(&[("ops", "admin"), ("shop", "write #mine"), ("new", "read")]));
    wait_for_warning(node, "has disabled the access key `shop`: http.access_keys_file line 2");
    assert_eq!(["ops", "shop", "leaked", "new"].map(|key| works(node, key)), [true, false, false, true]);
    assert_eq!(ask(node, &["security"])[0]["security"]["access_keys"]["disabled"], 1);

    write_beside(node, "keys", &keys);
    node.wait_until("ends the warning", || !ask(node, &["status"])["problems"].to_string().contains("key_file"));
    assert!(works(node, "shop"));
}

#[test]
fn without_a_valid_key_every_surface_refuses_every_request() {
    let keys = key_file(&[("ops", "admin")]);
    let cluster = roles::started_with(&keys, &[], &[]);
    let node = &cluster.nodes[0];
    let cookie = sign_in(node, "ops");
    let unsigned = |line: &str, headers: &str| {
        let mut connection = Connection::open(&node.http).unwrap();
        let request = format!("{line} HTTP/1.1\r\nHost: {}\r\n{headers}Content-Length: 2\r\n\r\n{{}}", node.http);
        connection.send(&request).unwrap();
        connection.read().unwrap().body
    };
    let file = node.log.with_file_name("keys");
    let (empty, delete) = (|| std::fs::write(&file, "").unwrap(), || std::fs::remove_file(&file).unwrap());
    for spoil in [&empty as &dyn Fn(), &delete] {
        spoil();
        wait_for_warning(node, "refuses every access key");
        assert!(!works(node, "ops"));
        let target = "X-Amz-Target: DynamoDB_20120810.ListTables\r\nContent-Type: application/x-amz-json-1.0\r\n";
        assert!(unsigned("POST /", target).contains("MissingAuthenticationToken"));
        assert!(unsigned("PUT /kv/mine/a", "").contains("signature_missing"));
        for cookie in ["", &cookie] {
            assert!(!visit(node, ("GET", "tables"), cookie, &[]).body.contains("mine"));
        }
        write_beside(node, "keys", &keys);
        node.wait_until("has the key again", || works(node, "ops"));
        node.wait_until("ends the warning", || !ask(node, &["status"])["problems"].to_string().contains("key_file"));
    }
}
