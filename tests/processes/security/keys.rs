//! Secrets, keys and certificates change without a restart, and their use leaves a trace.

use std::process::Command;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use serde_json::json;

use crate::console::roles::sign_in;
use crate::console::visit;
use crate::security::authority::Authority;
use crate::security::roles::{self, SECRET, call, key_file, write_beside};
use crate::security::write_private;
use crate::support::cluster::{Cluster, admin, ask};
use crate::support::http_client::Connection;

#[test]
fn status_names_the_member_whose_key_differs_and_the_one_without_a_key_file() {
    let mut cluster = Cluster::prepare(3, &[("ring.partitions", "8")]);
    let keys = key_file(&[("ops", "admin"), ("shop", "write")]);
    for (at, node) in cluster.nodes.iter_mut().enumerate() {
        let file = write_beside(node, &format!("keys{at}"), &keys);
        node.require_keys(&file);
    }
    cluster.start_all();
    let problems = |cluster: &Cluster| ask(&cluster.nodes[0], &["status"])["problems"].to_string();
    let expect = |cluster: &Cluster, words: &str| {
        cluster.nodes[0].wait_until(words, || problems(cluster).contains(words));
    };
    write_beside(&cluster.nodes[2], "keys2", &format!("ops {SECRET} admin\nshop another-{SECRET} write\n"));
    expect(&cluster, "the access key `shop` is different on n2");
    assert!(!problems(&cluster).contains(SECRET));
    write_beside(&cluster.nodes[2], "keys2", &format!("# reordered\nshop {SECRET} write\nops {SECRET} admin\n"));
    cluster.nodes[0].wait_until("ends the warning", || !problems(&cluster).contains("files_differ"));
    cluster.nodes[1].unset("http.access_keys_file");
    cluster.nodes[1].restart();
    expect(&cluster, "the access keys `ops`, `shop` are missing on n1");
}

#[test]
fn a_long_poll_and_an_export_end_with_their_key() {
    let cluster = roles::started_with(&key_file(&[("ops", "admin"), ("shop", "read")]), &[], &[]);
    let node = &cluster.nodes[0];
    let mut poll = Connection::open(&node.http).unwrap();
    poll.send(&roles::signed_request("shop", ("GET", "/kv/mine/a?wait_ms=20000"), "", "", "")).unwrap();
    // An export waits once it has filled the buffers of its download.
    for id in 0..16 {
        let item = json!({"id": {"S": id.to_string()}, "text": {"S": "x".repeat(390_000)}});
        assert_eq!(call(node, "ops", "PutItem", &json!({"TableName": "other", "Item": item})).status, 200);
    }
    let form = [("command", "export"), ("argument", "other")];
    assert!(visit(node, ("POST", "export?table=other"), &sign_in(node, "shop"), &form).body.contains("download?"));
    node.wait_until("polls", || node.metric_sum("slipring_kv_waiters") == 1.0);

    write_beside(node, "keys", &format!("ops {SECRET} admin\nshop another-{SECRET} read\n"));
    let answer = poll.read().unwrap();
    assert!(answer.status == 403 && answer.body.contains("its secret has changed"), "{answer:?}");
    roles::audit_record(node, &json!({"action": "export", "key": "shop", "message": "a request was denied"}));
    roles::audit_record(node, &json!({"changed": "shop", "message": "the access keys have changed"}));
}

#[test]
fn both_secrets_work_during_a_rotation_and_only_the_new_one_afterwards() {
    let mut cluster = Cluster::prepare(1, &[]);
    let [old, new] = ["the-old-cluster-secret", "the-new-cluster-secret"];
    let file = write_beside(&cluster.nodes[0], "secret", old);
    cluster.nodes[0].set("cluster.secret_file", &file);
    cluster.start_all();
    let node = &cluster.nodes[0];
    let works = |secret| admin(node, &["--secret-file", &write_beside(node, "own", secret), "nodes"]).status.success();
    assert!(works(old) && !works(new));
    let next = write_beside(node, "secret.next", new);
    node.wait_until("accepts both secrets", || works(new));
    assert!(works(old) && !works("yet-another-cluster-secret"));
    std::fs::rename(next, &file).unwrap();
    node.wait_until("accepts only the new secret", || !works(old));

    // A broken next secret does not keep a replaced one alive.
    write_beside(node, "secret.next", "short");
    write_beside(node, "secret", old);
    node.wait_until("accepts only the secret of the file", || works(old) && !works(new));
    assert_eq!(node.command().arg("--check").output().unwrap().status.code(), Some(2));

    let mut health_check = Command::new(env!("CARGO_BIN_EXE_slipring-admin"));
    health_check.args(["--connect", &node.bridge, "status"]).env("SLIPRING__CLUSTER__SECRET_FILE", &file);
    assert!(health_check.output().unwrap().status.success());
}

#[test]
fn refused_keys_are_counted_and_administrative_actions_are_logged() {
    let cluster = roles::started();
    let node = &cluster.nodes[0];
    for _ in 0..7 {
        call(node, "revoked", "ListTables", &json!({}));
    }
    assert_eq!(ask(node, &["security"])[0]["security"]["failed_authentications"], 7);
    call(node, "admin-mine", "DeleteTable", &json!({"TableName": "mine"}));
    ask(node, &["drop", "other", "--confirm", "other"]);
    for words in [["DeleteTable", "admin-mine", "127.0.0.1:"], ["Drop", "other", "127.0.0.1:"]] {
        node.wait_until("logs the drop", || {
            node.log_text().lines().any(|line| words.iter().all(|word| line.contains(word)))
        });
    }
}

/// Issues a certificate of six days, whose intermediate expires in this year.
fn issue_through_intermediate(authority: &Authority, year: i32) {
    let mut middle = CertificateParams::default();
    middle.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    middle.distinguished_name.push(DnType::CommonName, "intermediate");
    middle.not_after = date_time_ymd(year, 1, 1);
    let middle = CertifiedIssuer::self_signed(middle, KeyPair::generate().expect("a key")).expect("a CA");
    let now = date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().expect("a date");
    let mut own = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a host");
    own.not_before = now - Duration::from_secs(60);
    own.not_after = now + Duration::from_secs(6 * 86_400);
    let key = KeyPair::generate().expect("a key");
    let chain = own.signed_by(&key, &middle).expect("it is signed").pem() + &middle.pem();
    write_private(authority.folder.path(), "node.pem", &chain);
    write_private(authority.folder.path(), "node.key", &key.serialize_pem());
}

#[test]
fn a_short_lived_certificate_is_no_problem_but_an_expired_intermediate_is() {
    let authority = Authority::new();
    issue_through_intermediate(&authority, 2100);
    let mut cluster = Cluster::prepare(1, &[]);
    authority.equip(&mut cluster.nodes[0], "off", "allow");
    cluster.start_all();
    let node = &cluster.nodes[0];
    assert_eq!(node.metric_sum("slipring_tls_certificate_problems"), 0.0);
    issue_through_intermediate(&authority, 2020);
    let refuses = |line: &str| line.contains("the earlier files stay in use") && line.contains("expired at 2020");
    node.wait_until("refuses the renewal", || node.log_text().lines().any(refuses));
}
