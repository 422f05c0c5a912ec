//! Slow, failed and abandoned requests can be found by their ids, and their lines hold no items.

use std::assert_matches;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, admin, ask};
use crate::support::dynamodb::{Connection, create_table, headers};
use crate::support::http_client::{self, Answer};

const JSON: (&str, &str) = ("log.format", "json");
const MARK: &str = "MarkedSecret";

/// Returns the fields of each line of the request log.
fn lines(node: &Node) -> Vec<Value> {
    let log = node.log_text();
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["target"] == "slipring::requests").map(|mut line| line["fields"].take()).collect()
}

fn line_of(node: &Node, answer: &Answer) -> Value {
    let id = answer.headers.get("x-amzn-requestid").or(answer.headers.get("x-slipring-trace")).expect("an id");
    let find = || lines(node).into_iter().find(|line| line["id"] == **id);
    node.wait_until("logs the request", || find().is_some());
    find().expect("a line")
}

fn send(node: &Node, operation: &str, more_headers: &str, body: &Value) -> Answer {
    http_client::ask(&node.http, "POST /", &(headers(operation) + more_headers), &body.to_string())
}

fn marked_put() -> Value {
    json!({"TableName": "orders", "Item": {"id": {"S": MARK}, "note": {"S": MARK}}})
}

#[test]
fn a_line_describes_its_request_without_keys_or_values() {
    let cluster = Cluster::start_with(1, &[JSON, ("log.requests", "all")]);
    let node = &cluster.nodes[0];
    create_table(&node.http, "orders");
    let statement = |text: String| ("ExecuteStatement", json!({"Statement": text}));
    let requests = [
        ("PutItem", marked_put()),
        ("PutItem", json!({"TableName": "orders", "Item": {"id": {"N": MARK}}})),
        ("GetItem", json!({"TableName": MARK, "Key": {"id": {"S": MARK}}})),
        statement(format!("SELECT * FROM orders WHERE id = '{MARK}'")),
        statement(format!("SELECT 'a FROM {MARK} b' FROM orders")),
        (MARK, json!({})),
    ];
    for (operation, body) in requests {
        line_of(node, &send(node, operation, "", &body));
    }
    for what in [format!("PUT /kv/orders/{MARK}"), format!("GET /kv/{MARK}"), format!("GET /kv/orders?{MARK}=1")] {
        line_of(node, &http_client::ask(&node.http, &what, "", &json!({"note": MARK}).to_string()));
    }
    assert!(!node.log_text().contains(MARK), "{}", node.log_text());

    let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
    let scan = json!({"TableName": "orders", "FilterExpression": "attribute_exists(nothing)"});
    let answer = send(node, "Scan", &format!("traceparent: 00-{trace}-00f067aa0ba902b7-01\r\n"), &scan);
    let line = line_of(node, &answer);
    let expected = json!({
        "operation": "Scan", "table": "orders", "status": 200, "scanned": 1, "returned": 0, "trace_id": trace,
        "request_bytes": scan.to_string().len(), "reply_bytes": answer.body.len(),
    });
    assert!(expected.as_object().expect("fields").iter().all(|(name, value)| line[name] == *value), "{line}");
}

#[test]
fn a_line_has_the_root_of_an_amazon_trace() {
    let cluster = Cluster::start_with(1, &[JSON, ("log.requests", "all")]);
    let (node, root) = (&cluster.nodes[0], "1-5759e988-bd862e3fe1be46a994272793");
    let answer = send(node, "ListTables", &format!("X-Amzn-Trace-Id: Root={root};Sampled=1\r\n"), &json!({}));
    assert_eq!(line_of(node, &answer)["trace_id"], root);
}

#[test]
#[ignore = "slow"]
fn a_batch_that_fails_in_part_is_logged_with_the_count_and_a_reason() {
    let mut cluster = Cluster::start_with(3, &[JSON, PRODUCTION_TIMEOUT, ("log.slow_request_ms", "0")]);
    ask(&cluster.nodes[0], &["create", "orders", "--key", "id", "--mode", "leader", "--n", "1"]);
    let puts = Vec::from_iter((0..25).map(|id| json!({"PutRequest": {"Item": {"id": {"S": format!("{MARK}{id}")}}}})));
    let batch = json!({"RequestItems": {"orders": puts}});
    let whole = send(&cluster.nodes[0], "BatchWriteItem", "", &batch);
    assert_eq!(whole.body, r#"{"UnprocessedItems":{}}"#);
    cluster.kill(&[2]);

    let node = &cluster.nodes[0];
    let partial = send(node, "BatchWriteItem", "", &batch);
    let reply: Value = serde_json::from_str(&partial.body).expect("JSON");
    let unprocessed = reply["UnprocessedItems"]["orders"].as_array().expect("unprocessed writes").len();
    let line = line_of(node, &partial);
    assert!(line["status"] == 200 && line["unprocessed"] == unprocessed && line["reason"].is_string(), "{line}");
    assert!(!node.log_text().contains(&whole.headers["x-amzn-requestid"]) && !node.log_text().contains(MARK));
}

#[test]
fn a_client_cannot_forge_a_line_or_a_field() {
    let cluster = Cluster::start_with(1, &[("log.requests", "all")]);
    let node = &cluster.nodes[0];
    let forged = "X-Forwarded-For: a\" status=500\r\nAuthorization: AWS4-HMAC-SHA256 \
                  Credential=k\"\u{2028}/20270101/us-east-1/dynamodb/aws4_request, SignedHeaders=host, Signature=00\r\n";
    let answer = send(node, "ListTables", forged, &json!({}));
    node.wait_until("logs the request", || node.log_text().contains(&answer.headers["x-amzn-requestid"]));
    let log = node.log_text();
    assert!(log.contains(r#" for a\" status=500" status=200 "#) && !log.contains('\u{2028}'), "{log}");
}

#[test]
fn only_problems_are_logged_and_only_ten_in_a_second() {
    let cluster = Cluster::start_with(3, &[JSON, ("limits.request_timeout_ms", "3000"), ("log.slow_request_ms", "0")]);
    let node = &cluster.nodes[0];
    create_table(&node.http, "orders");
    let ordinary = send(node, "ListTables", "", &json!({}));
    cluster.nodes[1..].iter().for_each(Node::hang);

    let mut impatient =
        http_client::Connection::open_with_timeout(&node.http, Duration::from_millis(200)).expect("a connection");
    assert!(impatient.ask("POST /", &headers("PutItem"), &marked_put().to_string()).is_err());
    drop(impatient);
    let abandoned =
        || Vec::from_iter(lines(node).into_iter().filter(|line| line["message"] == "a request was abandoned"));
    node.wait_until("logs the abandoned request", || !abandoned().is_empty());
    let failed = line_of(node, &send(node, "PutItem", "", &marked_put()));
    assert!(failed["status"] == 503 && failed["table"] == "orders" && failed["reason"].is_string(), "{failed}");
    assert_matches!(&abandoned()[..], [line] if line["operation"] == "PutItem" && line["status"].is_null());
    assert!(!node.log_text().contains(&ordinary.headers["x-amzn-requestid"]) && !node.log_text().contains(MARK));

    let get = json!({"TableName": "orders", "Key": {"id": {"S": "a"}}, "ConsistentRead": true});
    let (began, before) = (Instant::now(), lines(node).len());
    std::thread::scope(|scope| {
        for _ in 0..100 {
            scope.spawn(|| Connection::open(&node.http).and_then(|mut connection| connection.ask("GetItem", &get)));
        }
    });
    node.wait_until("tells what it has left out", || {
        send(node, "GetItem", "", &get);
        lines(node).iter().any(|line| line["left_out"].is_number())
    });
    assert!(lines(node).len() - before <= 10 * (began.elapsed().as_secs() as usize + 2));

    cluster.nodes[1..].iter().for_each(Node::go_on);
    node.wait_until("shows it in the history", || {
        ask(node, &["history", "--last", "5m"]).to_string().contains("(abandoned)")
    });
}

#[test]
fn a_slow_request_is_logged_but_a_long_poll_is_not() {
    let cluster = Cluster::start_with(1, &[JSON, ("log.slow_request_ms", "20")]);
    let node = &cluster.nodes[0];
    let put = http_client::ask(&node.http, "PUT /kv/kv/a", "", "{}");
    let context = format!("x-slipring-context: {}\r\n", put.headers["x-slipring-context"]);
    let poll = http_client::ask(&node.http, "GET /kv/kv/a?wait_ms=100", &context, "");
    assert_eq!(poll.status, 304);

    let mut connection = http_client::Connection::open(&node.http).expect("a connection");
    let head = format!(
        "POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n{}Content-Length: 2\r\n\r\n",
        headers("ListTables")
    );
    connection.send(&head).expect("it is sent");
    assert_eq!(connection.read().expect("an answer").status, 100);
    // The time between the head and the body is the subject here.
    std::thread::sleep(Duration::from_millis(300));
    connection.send("{}").expect("it is sent");
    let line = line_of(node, &connection.read().expect("an answer"));
    assert_eq!([&line["message"], &line["stage"]], ["a request was slow", "client"]);
    assert!(lines(node).iter().all(|line| line["id"] != poll.headers["x-slipring-trace"]));
    assert!(node.metric_sum("slipring_slow_requests_total") >= 1.0);
}

#[test]
fn a_put_that_waits_for_a_stalled_leader_names_it_in_the_log_and_in_the_list() {
    let cluster = Cluster::start_with(3, &[JSON, ("log.slow_request_ms", "400")]);
    let (node, stalled) = (&cluster.nodes[0], &cluster.nodes[2]);
    create_table(&node.http, "orders");
    let is_led_there = |key: &String| ask(node, &["where", "orders", key])["leadership"]["leader"] == "n2";
    let mut key = None;
    node.wait_until("knows a key that n2 leads", || {
        key = (0..20).map(|number| format!("{MARK}{number}")).find(is_led_there);
        key.is_some()
    });
    let put = json!({"TableName": "orders", "Item": {"id": {"S": key}}});
    send(node, "PutItem", "", &put);

    stalled.hang();
    let answer = std::thread::scope(|scope| {
        let answer = scope.spawn(|| send(node, "PutItem", "", &put));
        // The length of the stall is the subject here.
        std::thread::sleep(Duration::from_millis(800));
        stalled.go_on();
        answer.join().expect("an answer")
    });
    let line = line_of(node, &answer);
    assert_eq!(json!([line["waited_for"], line["stage"]]), json!(["n2", "leader"]), "{line}");
    let slow = ask(&cluster.nodes[1], &["slow", "--node", "n2", "--id", &answer.headers["x-amzn-requestid"]]);
    let listed = &slow["requests"][0];
    assert_eq!(json!([listed["node"], listed["waited_for"], listed["table"]]), json!(["n0", "n2", "orders"]), "{slow}");
    assert!(!slow.to_string().contains(MARK) && node.metric_sum("slipring_long_waits_total") >= 1.0);
}

#[test]
fn with_two_nodes_dead_each_surface_lists_its_failure_with_both_of_them() {
    let mut cluster = Cluster::start_with(3, &[JSON, ("limits.request_timeout_ms", "500")]);
    create_table(&cluster.nodes[0].http, "orders");
    cluster.kill(&[1, 2]);
    let node = &cluster.nodes[0];
    node.wait_until("misses both", || ["n1", "n2"].iter().all(|peer| node.sees(peer) == Some(false)));

    let answer = send(node, "PutItem", "", &marked_put());
    http_client::ask(&node.http, &format!("GET /kv/orders/{MARK}"), "", "");
    admin(node, &["put", "orders", MARK, "{}"]);
    admin(node, &["sql", &format!("SELECT * FROM orders WHERE id = '{MARK}'")]);
    let line = line_of(node, &answer);
    assert_eq!(json!([line["waited_for"], line["stage"]]), json!(["n1,n2", "quorum"]), "{line}");

    let slow = ask(node, &["slow", "--keys", "--node", "n2"]);
    for (operation, key) in [("PutItem", Some(MARK)), ("get", Some(MARK)), ("put", Some(MARK)), ("sql", None)] {
        let mut requests = slow["requests"].as_array().expect("a list").iter();
        let row = requests.find(|row| row["operation"] == operation).unwrap_or(&Value::Null);
        assert_eq!(json!([row["stage"], row["missing"], row["key"]]), json!(["quorum", ["n1", "n2"], key]), "{slow}");
    }
    assert!(!ask(node, &["slow"]).to_string().contains(MARK));
}

#[test]
fn the_requests_that_a_node_has_refused_before_its_join_are_not_in_the_history() {
    let mut cluster = Cluster::start(1);
    let new = cluster.add_node();
    cluster.nodes[new].start();
    let (founder, newcomer) = (&cluster.nodes[0], &cluster.nodes[new]);
    newcomer.wait_until_waiting();
    assert_eq!(send(newcomer, "PutItem", "", &marked_put()).status, 503);
    ask(founder, &["cluster", "join", &newcomer.bridge]);
    ask(founder, &["cluster", "commit"]);
    newcomer.wait_until_healthy();

    send(newcomer, "ListTables", "", &json!({}));
    let history = || ask(founder, &["history", "--last", "5m"]);
    founder.wait_until("counts the newcomer's request", || history()["operations"].to_string().contains("ListTables"));
    assert_eq!(history()["errors"], json!([]));
}

#[test]
fn the_requests_of_a_killed_node_stay_in_the_history() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_feature_level();
    create_table(&cluster.nodes[0].http, "orders");
    (0..7).for_each(|_| drop(send(&cluster.nodes[2], "PutItem", "", &marked_put())));
    let puts = |node: &Node| {
        let history = ask(node, &["history", "orders", "--last", "5m"]);
        let mut operations = history["operations"].as_array().expect("a list").iter();
        operations.find(|row| row["operation"] == "PutItem").map(|row| row["requests"].clone())
    };
    cluster.nodes[0].wait_until("counts the puts", || puts(&cluster.nodes[0]) == Some(json!(7)));
    cluster.kill(&[2]);
    assert_eq!(puts(&cluster.nodes[0]), Some(json!(7)));
    cluster.nodes[2].start();
    cluster.wait_until_connected();
    assert_eq!(puts(&cluster.nodes[2]), Some(json!(7)));

    cluster.kill(&[2]);
    let node = &cluster.nodes[0];
    ask(node, &["cluster", "remove", "n2"]);
    ask(node, &["cluster", "commit"]);
    node.wait_until("has two members", || ask(node, &["status"])["members"] == 2);
    assert_eq!(puts(node), Some(json!(7)));
}
