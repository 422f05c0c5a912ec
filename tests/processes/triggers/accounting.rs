//! No record goes missing without a report, and none is given up for another's fault.

use serde_json::json;

use super::{COPY, FILE, owner, row, started, wait_for_warning, warnings};
use crate::streams::{BOTH, TABLE, call, create, put};
use crate::support::cluster::{Cluster, ask, http_get};
use crate::support::receiver::{Receiver, Response, TriggersFile};

#[test]
fn an_outdated_filter_discards_nothing_and_status_names_its_member() {
    let receiver = Receiver::start();
    let narrow = receiver.trigger("copy", TABLE, r#"filters = ['{"eventName": ["INSERT"]}']"#);
    let files = [(); 3].map(|()| TriggersFile::new(&narrow));
    let mut cluster = Cluster::prepare(3, &[]);
    cluster.nodes.iter_mut().zip(&files).for_each(|(node, file)| node.set(FILE, file.path()));
    cluster.start_all();
    cluster.wait_for_feature_level();
    let node = &cluster.nodes[0];
    create(node, TABLE, BOTH);
    put(node, "a", 1);
    node.wait_until("delivers", || receiver.accepted_ids(COPY) == ["a"]);

    let stale = cluster.at(&owner(node));
    let wide = receiver.trigger("copy", TABLE, "");
    (1..3).for_each(|other| files[(stale + other) % 3].write(&wide));
    for node in &cluster.nodes {
        wait_for_warning(node, "files_differ", &format!("`copy` is different on n{stale},"));
    }
    put(node, "a", 2);
    wait_for_warning(node, "trigger_stuck", "discards no record");

    files[stale].write(&wide);
    node.wait_until("delivers the update", || receiver.accepted_ids(COPY) == ["a", "a"]);
    node.wait_until("ends the warning", || warnings(node, "files_differ").is_empty());
}

#[test]
fn a_trigger_finishes_a_dropped_table_but_a_later_one_does_not_begin_there() {
    let (mut cluster, receiver, file) = started(1, "", &[]);
    receiver.respond(Response::With(503, String::new()));
    let node = &cluster.nodes[0];
    put(node, "old", 1);
    node.wait_until("fails to deliver", || row(node)["state"] == "failing");
    call(node, "DeleteTable", json!({"TableName": TABLE}));
    cluster.kill(&[0]);
    cluster.start_all();
    let node = &cluster.nodes[0];
    file.write(&(receiver.trigger("copy", TABLE, "") + &receiver.trigger("late", TABLE, "")));
    create(node, TABLE, BOTH);
    put(node, "new", 1);
    receiver.respond(Response::Accept);
    node.wait_until("delivers both tables", || receiver.accepted_ids(COPY) == ["old", "new"]);
    node.wait_until("delivers only the new table", || receiver.accepted_ids("/late") == ["new"]);
    assert_eq!(node.metric_sum("slipring_trigger_gaps_total"), 0.0);
}

#[test]
fn a_deleted_stream_is_a_gap_only_for_the_trigger_that_was_behind() {
    let (cluster, receiver, file) = started(1, "enabled = false", &[]);
    let node = &cluster.nodes[0];
    (0..3).for_each(|id| put(node, &id.to_string(), 1));
    let (release, released) = std::sync::mpsc::channel::<()>();
    let (has_begun, begins) = std::sync::mpsc::channel();
    let released = std::sync::Mutex::new(released);
    receiver.handle(move |call| {
        if call.path == "/slow" {
            let _ = has_begun.send(());
            let _ = released.lock().expect("a lock").recv();
        }
        Response::Accept
    });
    file.write(&(receiver.trigger("quick", TABLE, "") + &receiver.trigger("slow", TABLE, "batch_size = 1")));
    begins.recv().expect("a call");
    node.wait_until("delivers", || row(node)["delivered"] == 3);

    ask(node, &["drop-streams", TABLE, "--all", "--confirm", TABLE]);
    node.wait_until("ends the quick trigger", || row(node)["state"] == "waiting");
    drop(release);
    wait_for_warning(node, "trigger_gap", "up to 2 undelivered record(s)");
    assert_eq!(node.metric_sum("slipring_trigger_gaps_total"), 1.0);
}

#[test]
fn a_record_that_crashes_the_handler_is_given_up_alone() {
    let (cluster, receiver, file) = started(1, "enabled = false", &[]);
    let node = &cluster.nodes[0];
    ["a", "b", "bad", "c"].into_iter().for_each(|id| put(node, id, 1));
    receiver.handle(|call| {
        let crashes = call.path == COPY && call.ids().contains(&"bad".to_owned());
        if crashes { Response::HangUp } else { Response::Accept }
    });
    let keys = format!("retries = 1\nbisect = true\nfailure_url = '{}/failed'", receiver.url);
    file.write(&receiver.trigger("copy", TABLE, &keys));
    node.wait_until("passes the bad record", || receiver.accepted_ids(COPY) == ["a", "b", "c"]);
    assert_eq!(receiver.accepted_ids("/failed"), ["bad"]);
}

#[test]
#[ignore = "slow"]
fn a_bad_record_does_not_let_younger_ones_grow_too_old() {
    let (cluster, receiver, file) = started(1, "enabled = false", &[]);
    let node = &cluster.nodes[0];
    receiver.handle(|call| {
        if call.ids().contains(&"bad".to_owned()) { Response::With(500, String::new()) } else { Response::Accept }
    });
    // The pauses are random, and have grown to over six seconds by then.
    file.write(&String::from_iter((0..4).map(|at| receiver.trigger(&format!("t{at}"), TABLE, "max_age_s = 13"))));
    node.wait_until("loads the file", || ask(node, &["triggers"])[3].is_object());
    put(node, "bad", 1);
    node.wait_until("falls behind", || row(node)["delay_ms"].as_u64() > Some(1_500));
    put(node, "good", 1);
    let totals = |name| node.metric_sum(&format!("slipring_trigger_{name}_records_total"));
    node.wait_until("passes both records", || totals("delivered") + totals("skipped") == 8.0);
    assert_eq!(totals("delivered"), 4.0);
}

#[test]
fn rejected_records_are_passed_in_full_pages() {
    let (cluster, receiver, file) = started(1, "enabled = false", &[]);
    let node = &cluster.nodes[0];
    for batch in 0..20 {
        let puts = (0..25).map(|at| json!({"PutRequest": {"Item": {"id": {"S": format!("{batch}-{at}")}}}}));
        call(node, "BatchWriteItem", json!({"RequestItems": {TABLE: Vec::from_iter(puts)}}));
    }
    ["x", "y"].into_iter().for_each(|id| put(node, id, 1));
    let queries = || {
        let (_, metrics) = http_get(&node.http, "/metrics").expect("metrics");
        let of_queries = metrics.lines().filter(|line| line.starts_with("slipring_requests_total{op=\"query\""));
        of_queries.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>()
    };
    let before = queries();
    let keys = r#"filters = ['{"dynamodb": {"NewImage": {"count": {"N": ["1"]}}}}']"#;
    file.write(&receiver.trigger("copy", TABLE, &format!("batch_size = 1\n{keys}")));
    node.wait_until("delivers", || receiver.accepted_ids(COPY) == ["x", "y"]);
    assert_eq!(receiver.calls().len(), 2);
    assert!((1.0..50.0).contains(&(queries() - before)), "{} queries", queries() - before);
}

#[test]
fn a_record_that_a_handler_lists_as_failed_is_repeated() {
    let (cluster, receiver, _file) = started(1, "", &[]);
    let node = &cluster.nodes[0];
    receiver.handle(|call| {
        let failure = json!({"itemIdentifier": call.records[0]["dynamodb"]["SequenceNumber"]});
        Response::With(200, json!({"batchItemFailures": [failure]}).to_string())
    });
    put(node, "a", 1);
    node.wait_until("keeps the record", || row(node)["state"] == "failing");
    assert_eq!(row(node)["delivered"], 0);
    receiver.respond(Response::Accept);
    node.wait_until("delivers it", || row(node)["delivered"] == 1);
}

#[test]
fn failures_that_a_handler_reports_in_vain_are_pointed_out() {
    let (cluster, receiver, _file) = started(1, "partial_failures = false", &[]);
    let node = &cluster.nodes[0];
    receiver.respond(Response::With(200, r#"{"batchItemFailures": [{"itemIdentifier": "1"}]}"#.to_owned()));
    put(node, "a", 1);
    node.wait_until("remarks on it", || row(node)["last_error"].to_string().contains("partial failures turned off"));
}
