//! Foreign web pages cannot use a node without access keys, neither by their origin nor by a name
//! that leads to it (DNS rebinding).

use crate::support::cluster::Cluster;
use crate::support::http_client::{Answer, ask};

const LIST: &str = "X-Amz-Target: DynamoDB_20120810.ListTables\r\nContent-Type: application/x-amz-json-1.0\r\n";

/// The answers of both APIs to a request with these headers.
fn both(address: &str, headers: &str) -> [Answer; 2] {
    let kv = ask(address, "PUT /kv/kv/page", headers, "{\"v\": 1}");
    [kv, ask(address, "POST /", &format!("{headers}{LIST}"), "{}")]
}

#[track_caller]
fn assert_served(address: &str, headers: &str) {
    let answers = both(address, headers);
    assert!(answers.iter().all(|answer| answer.status == 200), "{headers}: {answers:?}");
}

#[track_caller]
fn assert_refused(address: &str, headers: &str, code: &str) {
    let [kv, dynamodb] = both(address, headers);
    assert!(kv.status == 403 && kv.body.contains(code), "{headers}: {kv:?}");
    assert!(dynamodb.status == 400 && dynamodb.body.contains("AccessDeniedException"), "{headers}: {dynamodb:?}");
}

#[test]
fn a_page_that_has_a_name_lead_to_the_node_is_refused() {
    let settings = [("http.hosts", "[\"db.example.com\", \"*.shop.example\"]")];
    let cluster = Cluster::start_with(1, &settings);
    let node = &cluster.nodes[0];
    for host in ["page.example:8000", "127.0.0.1.page.example", "example.com", "shop.example"] {
        assert_refused(&node.http, &format!("Host: {host}\r\n"), "host_not_allowed");
    }
    for host in [node.http.as_str(), "localhost:8000", "db1", "db1.internal", "DB.example.com:8000", "a.shop.example"] {
        assert_served(&node.http, &format!("Host: {host}\r\n"));
    }
    assert_refused(&node.http, "Origin: https://page.example\r\n", "origin_not_allowed");
    assert_refused(&node.http, "Origin: null\r\n", "origin_not_allowed");
    assert_served(&node.http, "Origin: http://localhost:3000\r\n");
    assert_eq!(node.metric_sum("slipring_http_refused_pages_total"), 12.0);
    // A load balancer may ask by any name.
    assert_eq!(ask(&node.http, "GET /health", "Host: db.example.org\r\n", "").status, 200);
}
