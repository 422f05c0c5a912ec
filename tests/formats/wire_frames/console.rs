//! A node's history, and the jobs of its console. Their fields are private, so they come from JSON.

use serde_json::{from_value, json};
use slipring_messages::LinkError;
use slipring_messages::admin::AdminError;
use slipring_messages::console::{JobReply, ReadJob};
use slipring_messages::history::{
    KeepHistory, NodeHistory, ReadHistory, ReadKeptHistories, ReadSlowRequests, RecallHistory, ShareReading, SlowReport,
};

use super::Records;

const HISTORY: &str = r#"{
    "uptime_ms": 9000,
    "points": {"2000": {
        "reads_per_s": 1.5, "writes_per_s": 2.5, "rejected_per_s": 0.5, "failed_per_s": 0.25,
        "count": {"requests": 8, "timed": 7, "total_us": 900, "slowest_us": 300}, "latencies": {"40": 7}
    }},
    "totals": [[
        {"table": "t", "kind": {"operation": "PutItem", "is_read": false, "ending": "failed", "error": "E"}},
        {"requests": 8, "timed": 7, "total_us": 900, "slowest_us": 300}
    ]],
    "events": [{"at_ms": 1000, "kind": "node", "text": "why"}],
    "busy_percent": 12,
    "disk_growth_per_hour": 4096
}"#;

pub fn operations(records: &mut Records) {
    let request: ReadHistory = serde_json::from_str(r#"{"period": "Day", "table": "t"}"#).expect("a request");
    let history: NodeHistory = serde_json::from_str(HISTORY).expect("a history");
    records.operation(&request, &history, &[AdminError::Stopping]);

    let shared =
        json!({"from": "n1", "at_ms": 1999, "measured_ms": 2000, "counts": history.totals, "latencies": {"40": 7}});
    let shared: ShareReading = from_value(shared).expect("a request");
    records.operation(&shared, &(), &[LinkError::TimedOut]);
    let interval = json!({
        "period": "Hour", "span_ms": [1999, 3999], "measured_ms": 4000, "counts": history.totals, "latencies": {"40": 7},
    });
    let part = json!({"node": "n1", "intervals": [interval], "events": history.events});
    let part: KeepHistory = from_value(part).expect("a request");
    records.operation(&part, &(), &[LinkError::TimedOut]);
    records.operation(&RecallHistory { from: part.node }, &(), &[LinkError::TimedOut]);
    let kept = ReadKeptHistories::new(vec![shared.from.clone()], request);
    records.operation(&kept, &[(shared.from, history)].into(), &[AdminError::Stopping]);

    let slow = json!({
        "at_ms": 1000, "id": "1f", "operation": "PutItem", "table": "t", "status": 503, "error": "E", "took_ms": 800,
        "waited_for": "n1", "stage": "leader", "stage_ms": 790,
    });
    let report =
        json!({"requests": [slow], "waits": [{"peer": "n1", "stage": "leader", "count": 2, "longest_ms": 790}]});
    let mut report: SlowReport = from_value(report).expect("a reply");
    records.operation(&ReadSlowRequests::default(), &report, &[AdminError::Stopping]);
    records.another("details", &ReadSlowRequests { wants_details: true });
    let details = json!({"missing": ["n1", "n2"], "reason": "why", "access_key": "app", "key": "k", "sort": "s"});
    report.requests[0].details = from_value(details).expect("details");
    records.another_answer(&ReadSlowRequests::default(), "detailed", &report);

    let request = r#"{"key_id": "ops", "id": "1f.a", "part": {"Outcome": {"is_detailed": true}}}"#;
    let request: ReadJob = serde_json::from_str(request).expect("a request");
    records.operation(&request, &JobReply::Part("done".into()), &[AdminError::Stopping]);
}
