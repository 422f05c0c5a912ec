//! A node's history, and the jobs of its console. Their fields are private, so they come from JSON.

use slipring::messages::admin::AdminError;
use slipring::messages::console::{JobReply, ReadJob};
use slipring::messages::history::{NodeHistory, ReadHistory};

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

    let request = r#"{"key_id": "ops", "id": "1f.a", "part": {"Outcome": {"is_detailed": true}}}"#;
    let request: ReadJob = serde_json::from_str(request).expect("a request");
    records.operation(&request, &JobReply::Part("done".into()), &[AdminError::Stopping]);
}
