//! A receiver that misbehaves stops only its own trigger.

use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::{COPY, FILE, row, started, wait_for_warning, warnings};
use crate::security::authority::Authority;
use crate::streams::{BOTH, TABLE, call, create, put};
use crate::support::cluster::{Cluster, ask};
use crate::support::receiver::{Receiver, Response, TriggersFile};

#[test]
fn status_tells_what_a_receiver_does_wrong_and_nothing_is_lost() {
    let (cluster, receiver, _file) = started(1, "timeout_s = 2", &[]);
    let node = &cluster.nodes[0];
    let cases = [
        (Response::HangUp, "the call has broken off"),
        (Response::Redirect, "redirects with status 307"),
        (Response::Endless, "the handler has not answered within 2 s"),
        (Response::With(200, " ".repeat(7 << 20)), "the reply is longer than 6 MiB"),
        (Response::Hang, "the handler has not answered within 2 s"),
    ];
    for (count, (response, words)) in (1..).zip(cases) {
        receiver.respond(response.clone());
        put(node, &format!("{count}"), count);
        // A fast machine reaches the limit of an endless reply before the timeout.
        let says_it = |text: String| text.contains(words) || response == Response::Endless && text.contains("6 MiB");
        node.wait_until(words, || says_it(warnings(node, "trigger_stuck")));
        receiver.respond(Response::Accept);
        node.wait_until("recovers", || row(node)["delivered"] == count && warnings(node, "trigger_stuck").is_empty());
    }
    assert_eq!(receiver.accepted_ids(COPY), ["1", "2", "3", "4", "5"]);
    assert!(receiver.calls().iter().all(|call| call.path == COPY), "a redirect was followed");
    assert!(node.metric_sum("slipring_trigger_failed_calls_total") >= 5.0);
}

fn tls_of(authority: &Authority) -> Arc<ServerConfig> {
    let certificate = CertificateDer::from_pem_file(authority.path("node.pem")).expect("a certificate");
    let key = PrivateKeyDer::from_pem_file(authority.path("node.key")).expect("a key");
    #[expect(deprecated, reason = "the other provider is a much larger library in C")]
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("versions").with_no_client_auth();
    Arc::new(builder.with_single_cert(vec![certificate], key).expect("they match"))
}

#[test]
fn a_new_authority_is_trusted_without_a_restart() {
    let [old, new] = [Authority::new(), Authority::new()];
    let tls = tls_of(&new);
    let receiver = Receiver::listen("https", move |receiver, stream| {
        let connection = ServerConnection::new(Arc::clone(&tls)).expect("a connection");
        receiver.serve(StreamOwned::new(connection, stream))
    });
    let file = TriggersFile::new(&receiver.trigger("copy", TABLE, ""));
    let mut cluster = Cluster::prepare(1, &[(FILE, file.path())]);
    let node = &mut cluster.nodes[0];
    let log = std::fs::File::create(&node.log).expect("a log file");
    node.adopt(node.command().env("SSL_CERT_FILE", old.path("ca.pem")).stderr(log).spawn().expect("it starts"));
    node.wait_until_ready();
    create(node, TABLE, BOTH);
    put(node, "a", 1);
    wait_for_warning(node, "trigger_stuck", "invalid peer certificate");

    std::fs::copy(new.path("ca.pem"), old.path("ca.pem")).expect("a copy");
    node.wait_until("delivers", || receiver.accepted_ids(COPY) == ["a"]);
}

#[test]
fn a_hanging_call_leaves_room_for_another_receiver_on_a_small_node() {
    let (cluster, hanging, file) = started(1, "enabled = false", &[("node.memory_bytes", "536870912")]);
    let node = &cluster.nodes[0];
    let numbers = vec![json!({"N": "1"}); 2_000];
    for id in 0..100 {
        call(
            node,
            "PutItem",
            json!({"TableName": TABLE, "Item": {"id": {"S": id.to_string()}, "list": {"L": numbers}}}),
        );
    }
    create(node, "other", BOTH);
    let healthy = Receiver::start();
    hanging.respond(Response::Hang);
    file.write(&(hanging.trigger("copy", TABLE, "timeout_s = 900") + &healthy.trigger("other", "other", "")));
    node.wait_until("makes the large call", || hanging.calls().iter().any(|call| call.records.len() == 100));
    call(node, "PutItem", json!({"TableName": "other", "Item": {"id": {"S": "a"}}}));
    node.wait_until("delivers to the other receiver", || healthy.accepted_ids("/other") == ["a"]);
}

#[test]
#[ignore = "slow"]
fn hanging_receivers_leave_most_of_the_memory_to_clients() {
    const TRIGGERS: usize = 60;
    let (cluster, receiver, file) = started(1, "", &[("node.memory_bytes", "536870912")]);
    let node = &cluster.nodes[0];
    let large = |id: usize| json!({"TableName": TABLE, "Item": {"id": {"S": id.to_string()}, "text": {"S": "x".repeat(390_000)}}});
    (0..4).for_each(|id| drop(call(node, "PutItem", large(id))));
    node.wait_until("delivers", || row(node)["delivered"] == 4);
    receiver.respond(Response::Hang);
    let hanging: String =
        (0..TRIGGERS).map(|at| receiver.trigger(&format!("t{at}"), TABLE, "timeout_s = 900")).collect();
    file.write(&hanging);
    wait_for_warning(node, "trigger_stuck", "s behind");

    let memory = ask(node, &["status"])["memory"].take();
    let replies =
        memory["uses"].as_array().expect("uses").iter().find(|pool| pool["name"] == "replies").expect("a pool");
    let [used, limit] = ["used_bytes", "limit_bytes"].map(|name| replies[name].as_u64().expect("bytes"));
    assert!((1 << 20..=limit / 4).contains(&used), "{memory}");
    (4..12).for_each(|id| drop(call(node, "PutItem", large(id))));
    assert_eq!(call(node, "Scan", json!({"TableName": TABLE, "Limit": 2}))["Count"], 2);

    file.write(&(hanging + &receiver.trigger("late", TABLE, "")));
    wait_for_warning(node, "trigger_stuck", "waits for memory");
}
