//! What the console refuses to everybody.

use super::{run, visit};
use crate::support::cluster::{Cluster, ask};
use crate::support::http_client;

const DROP: &str = "line=drop+people+--confirm+people";

#[test]
fn without_keys_it_answers_only_its_own_pages_on_loopback() {
    let cluster = Cluster::start_with(1, &[("http.cors_origins", r#"["https://example.com"]"#)]);
    let (node, own) = (&cluster.nodes[0], cluster.nodes[0].http.as_str());
    ask(node, &["create", "people", "--key", "id"]);
    let send = |what: &str, host: &str, headers: &str| {
        http_client::ask(own, what, &format!("Host: {host}\r\n{headers}"), DROP)
    };
    for origin in ["", "Origin: null\r\n", "Origin: http://127.0.0.1:1\r\n", "Origin: https://example.com\r\n"] {
        assert_eq!(send("POST /console/run", own, origin).status, 403, "{origin}");
    }
    assert_eq!(send(&format!("GET /console/run?{DROP}"), own, "").status, 404);
    for (host, headers) in [("rebound.example", ""), ("192.0.2.7", ""), (own, "X-Forwarded-For: 192.0.2.7\r\n")] {
        for what in ["GET /console/items", "POST /console/run"] {
            assert_eq!(send(what, host, &format!("Origin: http://{host}\r\n{headers}")).status, 403, "{what} {host}");
        }
    }
    let page = send("GET /console/tables", "localhost:1", "Origin: https://example.com\r\n");
    assert!(page.body.contains(">people<") && !page.headers.contains_key("access-control-allow-origin"));
    assert!(page.headers["content-security-policy"].starts_with("default-src 'none'; script-src 'self';"));
    assert_eq!(node.metric_sum("slipring_console_requests_total"), 12.0);
}

#[test]
fn an_insecure_cluster_serves_other_machines_but_no_rebound_name() {
    let cluster = Cluster::start_with(1, &[("cluster.insecure", "true")]);
    for (host, status) in [("192.0.2.7:8000", 200), ("rebound.example.com", 403)] {
        let answer = http_client::ask(&cluster.nodes[0].http, "GET /console/", &format!("Host: {host}\r\n"), "");
        assert_eq!(answer.status, status, "{host}");
    }
}

#[test]
fn no_file_that_the_browser_names_is_read_or_written() {
    let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().expect("a folder"));
    let (node, path) = (&cluster.nodes[0], folder.path().join("items.jsonl").display().to_string());
    let content = "{\"key\": \"from-the-disk\"}\n";
    std::fs::write(&path, content).expect("a file");
    for line in ["import kv", "export kv", "watch 1 export kv"] {
        let answer = run(node, "", &format!("{line} {path}")).body;
        assert!(answer.contains("outcome failed") && !answer.contains("class=\"command\""), "{answer}");
    }
    let import = visit(node, ("POST", &format!("import?table=kv&line=import+kv+{path}")), "", &[]);
    let export = visit(node, ("POST", "export?table=kv"), "", &[("line", &format!("export kv {path}"))]);
    assert!([import, export].iter().all(|answer| answer.body.contains("class=\"command\"")));
    assert_eq!(std::fs::read_to_string(&path).expect("the file"), content);
    assert!(!run(node, "", "scan kv").body.contains("from-the-disk"));
}

#[test]
fn an_upload_that_is_cut_off_imports_nothing() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let headers = format!("Host: {0}\r\nOrigin: http://{0}\r\n", node.http);
    let upload = |key: &str| {
        let lines = format!("{{\"key\": \"{key}\"}}\n{{\"key\": \"last\"}}\n");
        http_client::request("POST /console/import?table=kv&line=import+kv+a.jsonl", &headers, lines.as_bytes())
    };
    let (cut, whole) = (upload("cut"), upload("whole"));
    for (sent, count) in [(&cut[..cut.len() - 1], 1.0), (&whole[..], 2.0)] {
        let mut connection = http_client::Connection::open(&node.http).expect("a connection");
        connection.send_bytes(sent).and_then(|()| connection.end()).expect("it is sent");
        node.wait_until("it is answered", || node.metric_sum("slipring_console_requests_total") == count);
    }
    node.wait_until("the whole file is imported", || run(node, "", "scan kv").body.contains("whole"));
    assert!(!run(node, "", "scan kv").body.contains("cut"));
}

#[test]
fn a_node_without_a_console_shows_its_front_page() {
    let cluster = Cluster::start_with(1, &[("console.enabled", "false")]);
    let node = &cluster.nodes[0];
    assert_eq!(visit(node, ("GET", ""), "", &[]).status, 404);
    assert_eq!(http_client::ask(&node.http, "GET /", "Accept: text/html\r\n", "").status, 200);
}
